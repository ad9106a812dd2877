# Runs three nodes on one machine:
#   export RINGHOLD_SECRET=$(openssl rand -hex 32)
#   docker compose -f docs/deploy/compose.yaml up
# Clients on the same Docker network connect to ringhold://cache1:7400,cache2:7400,cache3:7400.
x-node: &node
  image: ringhold
  build:
    context: ../..
    dockerfile: docs/deploy/Dockerfile
  restart: unless-stopped
  # Allow time for the final snapshot at shutdown.
  stop_grace_period: 1m
  # RINGHOLD_MEMORY plus 192 MiB of process overhead.
  mem_limit: 448m

x-environment: &environment
  RINGHOLD_JOIN: cache1:7400,cache2:7400,cache3:7400
  RINGHOLD_SECRET: ${RINGHOLD_SECRET:?must be set to your own secret}
  RINGHOLD_MEMORY: 256mb
  RINGHOLD_DATA: /data

services:
  cache1:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache1, RINGHOLD_ADVERTISE: "cache1:7400" }
    volumes: [ "cache1:/data" ]
  cache2:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache2, RINGHOLD_ADVERTISE: "cache2:7400" }
    volumes: [ "cache2:/data" ]
  cache3:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache3, RINGHOLD_ADVERTISE: "cache3:7400" }
    volumes: [ "cache3:/data" ]

volumes: { cache1: {}, cache2: {}, cache3: {} }
