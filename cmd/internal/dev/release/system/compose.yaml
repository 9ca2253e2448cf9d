# Three nodes on one machine. Put the module flow.py in ./code, and then:
#   docker build -f Containerfile -t coflux-node .
#   (set -C && umask 077 && docker run --rm coflux-node init --env >.env)
#   docker compose up
# The web UI is at https://localhost:7777, and COFLUX_TOKEN in .env is the admin token.
#
# If you have used an earlier version of this file, move its data to the named volumes BEFORE you
# run "up" or "down": see "Keep the data of an earlier compose.yaml" in the guide to upgrading.
x-node: &node
  build: {context: ., dockerfile: Containerfile}
  command: >-
    --repo=flow --bind=0.0.0.0 --bootstrap-expect=3 --join=node1:7946,node2:7946,node3:7946
    --print-tokens=false --drain-timeout=2m
  stop_grace_period: 150s # longer than --drain-timeout
  restart: unless-stopped
  healthcheck: {test: [CMD, coflux-node, probe], interval: 10s, start_period: 60s}

x-secret: &secret
  COFLUX_MESH_SECRET: ${COFLUX_MESH_SECRET:?restore .env, or for a new mesh create it with 'coflux-node init --env'}

services:
  node1:
    <<: *node
    hostname: node1
    environment: {<<: *secret, COFLUX_NODE_ADVERTISE: node1}
    volumes: ["node1:/data", "./code:/code:ro"]
    ports: ["127.0.0.1:7777:7777"]
  node2:
    <<: *node
    hostname: node2
    environment: {<<: *secret, COFLUX_NODE_ADVERTISE: node2}
    volumes: ["node2:/data", "./code:/code:ro"]
  node3:
    <<: *node
    hostname: node3
    environment: {<<: *secret, COFLUX_NODE_ADVERTISE: node3}
    volumes: ["node3:/data", "./code:/code:ro"]

volumes:
  node1:
  node2:
  node3:
