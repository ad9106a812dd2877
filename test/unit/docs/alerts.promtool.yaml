# For `promtool test rules`; metric-writer.test.ts runs it where promtool is installed.
rule_files: [../../../cluster/deploy/alerts.yaml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - { series: 'ringhold_ready{instance="a"}', values: "1 1 stale" }
      - { series: 'ringhold_ready{instance="b"}', values: "1x9 stale" }
    alert_rule_test:
      - { eval_time: 8m, alertname: RingholdIsDown, exp_alerts: [] }
      - eval_time: 13m
        alertname: RingholdIsDown
        exp_alerts:
          - exp_annotations: { summary: "No node is ready, or none can be scraped." }
  - interval: 1m
    input_series:
      - { series: 'ringhold_snapshot_failing{instance="a"}', values: "0 1x20" }
    alert_rule_test:
      - eval_time: 17m
        alertname: RingholdSnapshotsFail
        exp_alerts:
          - exp_labels: { instance: a }
            exp_annotations: { summary: "The node a cannot write snapshots; `ringhold doctor` says why." }
  - interval: 15s
    input_series:
      # An outage of 30 s that heals, then one that lasts.
      - { series: 'ringhold_slots_unavailable{instance="a"}', values: "0 16384x2 0x7 16384x20" }
      - { series: 'ringhold_slots_unavailable{instance="b"}', values: "0x32" }
    alert_rule_test:
      - { eval_time: 45s, alertname: RingholdIsUnavailable, exp_alerts: [] }
      - { eval_time: 2m, alertname: RingholdIsUnavailable, exp_alerts: [] }
      - eval_time: 5m
        alertname: RingholdIsUnavailable
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "Writes fail for 16384 of 16384 slots because nodes are missing; `ringhold status` says what happens next."
  - interval: 1m
    input_series:
      - { series: 'ringhold_certificate_expiring{instance="a"}', values: "0 1x10" }
    alert_rule_test:
      - eval_time: 1m
        alertname: RingholdCertificateExpires
        exp_alerts:
          - exp_labels: { instance: a }
            exp_annotations: { summary: "A certificate of a expires soon or has expired; its log names it." }
  - interval: 1m
    input_series:
      - { series: 'ringhold_connections_refused_total{instance="a",code="address"}', values: "0 0 1x10" }
      - { series: 'ringhold_connections_refused_total{instance="a",code="time"}', values: "0+1x12" }
    alert_rule_test:
      - eval_time: 3m
        alertname: RingholdRefusesConnections
        exp_alerts:
          - exp_labels: { instance: a, code: address }
            exp_annotations:
              summary: "The node a refuses clients at its connection limit (address); `ringhold doctor` says what to do."
      - { eval_time: 10m, alertname: RingholdRefusesConnections, exp_alerts: [] }
  - interval: 1m
    input_series:
      # An import of one minute, and a connection that stays held up.
      - { series: 'ringhold_redis_held_up_seconds_total{instance="a"}', values: "0 0 60x12" }
      - { series: 'ringhold_redis_held_up_seconds_total{instance="b"}', values: "0+60x14" }
    alert_rule_test:
      - eval_time: 9m
        alertname: RingholdRedisClientIsHeldUp
        exp_alerts:
          - exp_labels: { instance: b }
            exp_annotations:
              summary: "A Redis connection to b is held up by the order of its commands; use --redis-unordered, more connections or the SDK."
  - interval: 1m
    input_series:
      - { series: 'ringhold_queue_delay_seconds_bucket{instance="a",le="0.0025"}', values: "0+60x20" }
      - { series: 'ringhold_queue_delay_seconds_count{instance="a"}', values: "0+100x20" }
      - { series: 'ringhold_queue_delay_seconds_bucket{instance="b",le="0.0025"}', values: "0+90x20" }
      - { series: 'ringhold_queue_delay_seconds_count{instance="b"}', values: "0+100x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: RingholdIsNearCapacity
        exp_alerts:
          - exp_labels: { instance: a }
            exp_annotations:
              summary: "Over a quarter of the requests to a wait longer than 2.5 ms; add nodes or processor time."
