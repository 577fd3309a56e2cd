# Three nodes on one machine, to try a cluster: docker compose -f deploy/compose.yaml up
# No TLS or password, because only this host can connect. Not for production: the host is a single point of failure.
# Sentinel clients are sent to the host's ports. For clients inside the Compose network, remove LEASE_STORE_ADVERTISE.
x-node: &node
  image: lease-store
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  stop_grace_period: 30s

x-environment: &environment
  LEASE_STORE_LISTEN: 0.0.0.0:7420
  LEASE_STORE_ADMIN: 0.0.0.0:7421
  LEASE_STORE_PEER_LISTEN: 0.0.0.0:7422
  LEASE_STORE_CLUSTER: 1=node-1:7422,2=node-2:7422,3=node-3:7422
  LEASE_STORE_INSECURE: "true"

services:
  node-1:
    <<: *node
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "1", LEASE_STORE_ADVERTISE: "127.0.0.1:7420"}
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:7421:7421"]
    volumes: ["node-1:/data"]
  node-2:
    <<: *node
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "2", LEASE_STORE_ADVERTISE: "127.0.0.1:7430"}
    ports: ["127.0.0.1:7430:7420", "127.0.0.1:7431:7421"]
    volumes: ["node-2:/data"]
  node-3:
    <<: *node
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "3", LEASE_STORE_ADVERTISE: "127.0.0.1:7440"}
    ports: ["127.0.0.1:7440:7420", "127.0.0.1:7441:7421"]
    volumes: ["node-3:/data"]

volumes:
  node-1:
  node-2:
  node-3:
