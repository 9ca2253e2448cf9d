# Try out three nodes on one machine: podman compose up (or docker compose up). The web UI is at
# http://localhost:7777. Put the module flow.py in ./code. COFLUX_MESH_SECRET must be set:
#   export COFLUX_MESH_SECRET=$(openssl rand -hex 32)
x-node: &node
  build: {context: ., dockerfile: Containerfile}
  environment: {COFLUX_MESH_SECRET: "${COFLUX_MESH_SECRET:?}"}
  volumes: ["./code:/code:ro"]
  stop_grace_period: 150s
  restart: unless-stopped

services:
  node1:
    <<: *node
    hostname: node1
    command: [--repo=flow, --bind=0.0.0.0, --advertise=node1, --insecure, --bootstrap-expect=3, --join=node2:7946, --join=node3:7946]
    ports: ["127.0.0.1:7777:7777"]
  node2:
    <<: *node
    hostname: node2
    command: [--repo=flow, --bind=0.0.0.0, --advertise=node2, --insecure, --bootstrap-expect=3, --join=node1:7946, --join=node3:7946]
  node3:
    <<: *node
    hostname: node3
    command: [--repo=flow, --bind=0.0.0.0, --advertise=node3, --insecure, --bootstrap-expect=3, --join=node1:7946, --join=node2:7946]
