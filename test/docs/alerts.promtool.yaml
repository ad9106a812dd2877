# For `promtool test rules`; prometheus.test.ts runs it where promtool is installed.
rule_files: [../../docs/deploy/alerts.yaml]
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
