# Prometheus alerting rules for problems that need an operator. Add this file to rule_files.
groups:
  - name: ringhold
    rules:
      # The other rules fire only if a node can be scraped. With several clusters, repeat this rule per job label.
      - alert: RingholdIsDown
        expr: absent(ringhold_ready == 1)
        for: 2m
        annotations:
          summary: No node is ready, or none can be scraped.
      # Most outages end by themselves within seconds, when replacements for the missing nodes have started.
      - alert: RingholdIsUnavailable
        expr: max(ringhold_slots_unavailable) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Writes fail for {{ $value }} of 16384 slots because nodes are missing; `ringhold status` says what happens next.
      - alert: RingholdLacksCopies
        expr: min(ringhold_safe) == 0
        for: 10m
        annotations:
          summary: Some keys have fewer copies than they should; `ringhold doctor` says why.
      # Processor time shows no headroom, because a node batches more as its load grows.
      - alert: RingholdIsNearCapacity
        expr: rate(ringhold_queue_delay_seconds_bucket{le="0.0025"}[5m]) / ignoring(le) rate(ringhold_queue_delay_seconds_count[5m]) < 0.75
        for: 10m
        annotations:
          summary: Over a quarter of the requests to {{ $labels.instance }} wait longer than 2.5 ms; add nodes or processor time.
      - alert: RingholdRefusesCalls
        expr: sum(rate(ringhold_requests_total{outcome=~"ERR_(NO_QUORUM|OVERLOADED|TIMEOUT)"}[5m])) / sum(rate(ringhold_requests_total[5m])) > 0.01
        for: 5m
        annotations:
          summary: More than 1% of requests fail because of overload, timeouts or a missing quorum.
      - alert: RingholdRefusesConnections
        expr: increase(ringhold_connections_refused_total{code=~"total|address|back-off"}[5m]) > 0
        annotations:
          summary: The node {{ $labels.instance }} refuses clients at its connection limit ({{ $labels.code }}); `ringhold doctor` says what to do.
      - alert: RingholdRedisClientIsHeldUp
        expr: rate(ringhold_redis_held_up_seconds_total[5m]) > 0.5
        for: 5m
        annotations:
          summary: A Redis connection to {{ $labels.instance }} is held up by the order of its commands; use --redis-unordered, more connections or the SDK.
      - alert: RingholdClockIsOff
        expr: abs(ringhold_clock_skew_seconds) > 0.5
        for: 1m
        annotations:
          summary: The clock of {{ $labels.instance }} is off; the node uses the other nodes' time until it is corrected.
      - alert: RingholdSnapshotsFail
        expr: ringhold_snapshot_failing == 1
        for: 15m
        annotations:
          summary: The node {{ $labels.instance }} cannot write snapshots; `ringhold doctor` says why.
      - alert: RingholdCertificateExpires
        expr: ringhold_certificate_expiring == 1
        annotations:
          summary: A certificate of {{ $labels.instance }} expires soon or has expired; its log names it.
