// Usage texts of `ringhold bench`, printed for --help and after a usage error. They have their own file so
// that printing help does not load the benchmarks. No option has an environment variable.

import { CLIENT_NAMES, OPERATIONS } from "./load/client-interface.ts";

const UNITS = "Counts, sizes and times take units: 3k, 1kb, 500ms.";

export const LOAD_USAGE = `Usage: ringhold bench load [options]

  --operation NAME     ${OPERATIONS.join(", ")} (default get)
  --mix NAME:N,...     several operations by weight instead, such as get:65,delete:22,set:13.
                       add sets a key only if it is absent; increment has keys of its own
  --zipf X             skew of the keys' popularity, such as 1.2 (default 0: uniform)
  --outstanding N      number of concurrent calls (default 64)
  --rate R             make this many calls per second instead (open loop)
  --processes N        client processes, which share --outstanding or --rate (default 1). Several schedule
                       --rate at random (Poisson) and send every 4 ms, which counts as latency
  --timeout S          time limit of a call, for ringhold (default 1, as in an application) and ioredis
  --value-bytes N      size of a value (default 100)      --keys N     different keys (default 100000)
  --batch N            keys per getMany and setMany (default 100)
  --write MODE         async, quorum or all               --nodes N    nodes of the fresh cluster (default 3)
  --replicas N         copies of each key in the fresh cluster (default 3)
  --seconds S          measured time (default 5)          --warmup S   warm-up time (default 2)
  --client NAME        ${CLIENT_NAMES.join(", ")} (default ringhold)
  --server A,B         use these running servers (or ringhold://A,B) instead of a fresh cluster.
                       Their CPU time is not measured. Required for another cache's client.
                       The keys expire after two minutes plus twice the length of the run
  --json               prints the measurement as JSON

${UNITS} --bytes is another name for --value-bytes.
`;

export const REBALANCE_USAGE = `Usage: ringhold bench rebalance [options]

  --keys N             number of keys (default 1000000)   --value-bytes N    size of a value (default 100)
  --nodes N            initial node count (default 3)     --replicas N       copies of each key (default 3)
  --rate R             calls a second (default 2000)      --quiet-seconds S  pause around each step (default 8)
  --steps A,B          add, remove, add:3 or remove:3 for several nodes at once, replace for all of them, and
                       for Ringhold kill (SIGKILL) and restart; default add,remove
  --zones N            deals the nodes to this many zones in turn (Ringhold only)
  --full SIZE          gives each node this much memory and snapshots, pins the keys, and keeps the cache
                       full with others (Ringhold only)
  --timeout S          a call that takes longer counts as failed (default 5; an application's is 1)
  --only NAME          ringhold, redis (moves key by key) or valkey-atomic (atomic slot migration)
  --svg FILE           where the chart goes (default rebalance.svg; "" for none)
  --json               prints the results as JSON

${UNITS} --copies is another name for --replicas.
The comparison needs valkey-server or redis-server (or its path in VALKEY_SERVER), and the package ioredis.
`;

export const FAILOVER_USAGE = `Usage: ringhold bench failover [options]

  --rate R             calls a second (default 2000)
  --keys N             different keys (default: a new one for each set)
  --value-bytes N      size of a value (default 5)
  --replicas N         copies of each key in Ringhold (default 3)
  --timeout S          a call that takes longer counts as failed (default 5; an application's is 1)
  --quick              skips the one-minute run with Redis Cluster's default node timeout
  --only NAME          ringhold or redis

${UNITS}
`;

export const RING_USAGE = `Usage: ringhold bench ring [options]

  --nodes N,N          the sizes to compare, up to 1023 (default 5,10,50). 3+3+1 has zones of these sizes
  --replicas N         copies of each key (default 3)
  --zones N            spreads the nodes evenly over this many zones (default: each is a machine of its own)
  --weights N,N        the weights of node-1, node-2 and so on (default 1)
  --svg FILE           draws the slots by owner, and which of them move
  --json               prints the results as JSON, with shares from 0 to 1

Computes the rings without starting a node. A node joins a smallest zone, or is removed from a largest.
`;
