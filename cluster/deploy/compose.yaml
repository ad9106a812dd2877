# Runs three nodes on one machine:
#   export RINGHOLD_SECRET=$(openssl rand -hex 32)
#   docker compose -f cluster/deploy/compose.yaml up --build --wait
#
# Containers on the same network connect to ringhold://cache1,cache2,cache3. Programs on the host connect to
# ringhold://127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402, and Redis clients to port 6379, 6380 or 6381.
# Redis clients and Prometheus send their passwords in clear text, so give them these instead of the secret:
#   docker compose -f cluster/deploy/compose.yaml exec cache1 ringhold secret password redis
#   docker compose -f cluster/deploy/compose.yaml exec cache1 ringhold secret password monitor
name: ringhold

x-node: &node
  build:
    context: ../..
    dockerfile: cluster/deploy/Dockerfile
  restart: unless-stopped
  # Time to hand over keys and to write the final snapshot.
  stop_grace_period: 1m
  # RINGHOLD_MEMORY plus 320 MiB of process overhead.
  mem_limit: 576m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:7400/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    timeout: 5s
    start_period: 1m

x-environment: &environment
  RINGHOLD_JOIN: cache1:7400,cache2:7400,cache3:7400
  RINGHOLD_SECRET: ${RINGHOLD_SECRET:?must be set to your own secret}
  RINGHOLD_REDIS: 0.0.0.0:6379
  # Set it to true for an application that shares one Redis connection among its requests: see docs/redis.md.
  RINGHOLD_REDIS_UNORDERED: ${RINGHOLD_REDIS_UNORDERED:-false}
  RINGHOLD_MEMORY: 256mb
  RINGHOLD_DATA: /data

services:
  cache1:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache1, RINGHOLD_ADVERTISE: "cache1:7400" }
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:6379:6379"]
    volumes: ["cache1:/data"]
  cache2:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache2, RINGHOLD_ADVERTISE: "cache2:7400" }
    ports: ["127.0.0.1:7401:7400", "127.0.0.1:6380:6379"]
    volumes: ["cache2:/data"]
  cache3:
    <<: *node
    environment: { <<: *environment, RINGHOLD_NAME: cache3, RINGHOLD_ADVERTISE: "cache3:7400" }
    ports: ["127.0.0.1:7402:7400", "127.0.0.1:6381:6379"]
    volumes: ["cache3:/data"]

volumes: { cache1: {}, cache2: {}, cache3: {} }
