# Input of `promtool test rules`. rules.yml is the chart's PrometheusRule for the mirror of the release streambus in the
# namespace shop.
rule_files: [rules.yml]
tests:
  - name: the pod is down, returns and vanishes, while another release's runs
    interval: 1m
    input_series:
      - {series: 'up{job="streambus-mirror",namespace="shop",instance="streambus-mirror"}', values: 0+0x6 1+0x3 stale}
      - {series: 'up{job="streambus-mirror",namespace="shop",instance="audit-mirror"}', values: 1+0x20}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="StreamBusMirrorDown"}', value: 1}]}
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 17m, exp_samples: [{labels: '{alertname="StreamBusMirrorDown"}', value: 1}]}

  - name: one topic and the offsets stop following, and a user is missing
    interval: 1m
    input_series:
      - {series: 'up{job="streambus-mirror",namespace="shop",instance="streambus-mirror"}', values: 1+0x70}
      - {series: 'streambus_mirror_staleness_seconds{namespace="shop",instance="streambus-mirror",topic="stuck"}', values: 0+60x70}
      - {series: 'streambus_mirror_staleness_seconds{namespace="shop",instance="streambus-mirror",topic="fine"}', values: 1+0x70}
      - {series: 'streambus_mirror_offsets_staleness_seconds{namespace="shop",instance="streambus-mirror"}', values: 0+60x70}
      - {series: 'streambus_mirror_ready{namespace="shop",instance="streambus-mirror"}', values: 1 1 0+0x68}
      - {series: 'streambus_mirror_missing_users{namespace="shop",instance="streambus-mirror"}', values: 1+0x70}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="StreamBusMirrorStale"}', value: 1}
          - {labels: '{alertname="StreamBusMirrorOffsetsStale"}', value: 1}
      - expr: *firing
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="StreamBusMirrorStale"}', value: 1}
          - {labels: '{alertname="StreamBusMirrorOffsetsStale"}', value: 1}
          - {labels: '{alertname="StreamBusMirrorNotReady"}', value: 1}
          - {labels: '{alertname="StreamBusMirrorUsersMissing"}', value: 1}

  - name: the primary deletes a topic, and its copy expires
    interval: 1m
    input_series:
      - {series: 'up{job="streambus-mirror",namespace="shop",instance="streambus-mirror"}', values: 1+0x5}
      - {series: 'streambus_mirror_deleted_topics{namespace="shop",instance="streambus-mirror"}', values: 0 0 1 1 0 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="StreamBusMirrorTopicDeleted"}', value: 1}]}
      - {expr: *firing, eval_time: 5m, exp_samples: []}
