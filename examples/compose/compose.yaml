# A web application, its database and one node. See README.md.
x-app: &app
  build: {context: ., dockerfile: Containerfile}
  restart: unless-stopped

x-database: &database
  DATABASE_URL: postgresql://postgres@db/postgres
  PGPASSWORD: &password ${POSTGRES_PASSWORD:?set it in .env}

services:
  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD: *password}
    volumes: ["db:/var/lib/postgresql/data", "./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]
    healthcheck: {test: [CMD, pg_isready, --host=127.0.0.1, --username=postgres], interval: 5s, start_period: 60s}

  node:
    <<: *app
    hostname: node
    command: coflux-node --repo=billing --bind=0.0.0.0 --advertise=node --new-mesh --print-tokens=false --drain-timeout=2m
    stop_grace_period: 150s # longer than --drain-timeout
    environment:
      <<: *database
      COFLUX_MESH_SECRET: ${COFLUX_MESH_SECRET:?restore .env, or for a new mesh create it with 'coflux-node init --env'}
    volumes: ["node:/data"]
    ports: ["127.0.0.1:7777:7777"]
    healthcheck: {test: [CMD, coflux-node, probe], interval: 5s, start_period: 60s}
    depends_on: {db: {condition: service_healthy}}

  web:
    <<: *app
    environment:
      <<: *database
      COFLUX_HOST: https://node:7777
      # In production, set WEB_TOKEN to a token that can only submit.
      COFLUX_TOKEN: ${WEB_TOKEN:-${COFLUX_TOKEN:?restore .env, or for a new mesh create it with 'coflux-node init --env'}}
    ports: ["127.0.0.1:8000:8000"]
    healthcheck:
      test: python -c "import urllib.request as u; u.urlopen('http://127.0.0.1:8000/health')"
      interval: 5s
      start_period: 60s
    depends_on: {node: {condition: service_healthy}}

volumes:
  db:
  node:
