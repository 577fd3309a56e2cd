# Three nodes, the ledger and PostgreSQL on one machine, to try them: docker compose -f deploy/compose.yaml up
# The first time, create the store: docker compose -f deploy/compose.yaml exec node-1 lease-store cluster init --hold-off 0s
# No TLS and no real password, because only this host can connect. Not for production: the host is a single point of failure.
# Sentinel clients are sent to the host's ports. For clients inside the Compose network, remove LEASE_STORE_ADVERTISE.
#
#   nodes        127.0.0.1:7420, :7430 and :7440; dashboards on :7421, :7431 and :7441
#   ledger       http://127.0.0.1:7450, which is also its console
#   PostgreSQL   postgres://ledger:ledger@127.0.0.1:7432/ledger

# node-1 builds the image, and the other services use it. It is on no registry.
x-program: &program
  image: lease-store:0.10.0
  pull_policy: never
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
    <<: *program
    build: {context: .., dockerfile: deploy/Dockerfile}
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "1", LEASE_STORE_ADVERTISE: "127.0.0.1:7420"}
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:7421:7421"]
    volumes: ["node-1:/data"]
  node-2:
    <<: *program
    depends_on: [node-1]
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "2", LEASE_STORE_ADVERTISE: "127.0.0.1:7430"}
    ports: ["127.0.0.1:7430:7420", "127.0.0.1:7431:7421"]
    volumes: ["node-2:/data"]
  node-3:
    <<: *program
    depends_on: [node-1]
    environment: {<<: *environment, LEASE_STORE_NODE_ID: "3", LEASE_STORE_ADVERTISE: "127.0.0.1:7440"}
    ports: ["127.0.0.1:7440:7420", "127.0.0.1:7441:7421"]
    volumes: ["node-3:/data"]
  ledger:
    <<: *program
    depends_on:
      node-1: {condition: service_started}
      postgres: {condition: service_healthy}
    # It restarts until its ledger has been created, once: docker compose -f deploy/compose.yaml run --rm ledger migrate
    entrypoint: [reward-ledger]
    command: [serve]
    environment:
      REWARD_LEDGER_STORE: postgres://ledger:ledger@postgres/ledger?sslmode=disable
      REWARD_LEDGER_LISTEN: 0.0.0.0:7430
      REWARD_LEDGER_INSECURE: "true"
    ports: ["127.0.0.1:7450:7430"]
  postgres:
    image: postgres:15
    restart: unless-stopped
    environment: {POSTGRES_USER: ledger, POSTGRES_PASSWORD: ledger}
    # Over TCP, because the server that initializes the database listens only on its socket.
    healthcheck: {test: [CMD, pg_isready, --host, 127.0.0.1, --username, ledger], interval: 2s, retries: 30}
    ports: ["127.0.0.1:7432:5432"]
    volumes: ["postgres:/var/lib/postgresql/data"]

volumes:
  node-1:
  node-2:
  node-3:
  postgres:
