# Development in a container, for macOS and Windows. The project is mounted, and needs no .env:
#   docker compose -f compose.dev.yaml up
#   docker compose -f compose.dev.yaml run --rm dev pytest
name: shop-dev
services:
  db: # its port is not published, and its data is temporary
    image: postgres:17
    environment: {POSTGRES_PASSWORD: development}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]

  dev:
    build: {context: ., dockerfile: Containerfile}
    # --python keeps it from choosing a .venv of the host.
    command: [coflux, dev, --repo=billing, --python=python, --listen=0.0.0.0:8777]
    init: true
    depends_on: [db]
    environment:
      DATABASE_URL: postgresql://postgres:development@db/postgres
      PYTHONDONTWRITEBYTECODE: "1"
      PYTEST_ADDOPTS: -p no:cacheprovider
    volumes: [".:/app"]
    ports: ["127.0.0.1:7777:8777"] # it needs no token, so never publish it beyond 127.0.0.1
