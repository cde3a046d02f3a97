# Scrape configuration for StreamBus brokers and running load tests. Tests check it with `promtool check config`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # StreamBus's native metrics.
  - job_name: streambus
    static_configs:
      - targets: ["127.0.0.1:9644"]

  # The metric names of Kafka's exporters, for existing dashboards and lag alerts.
  - job_name: kafka
    metrics_path: /metrics/kafka
    static_configs:
      - targets: ["127.0.0.1:9644"]

  # loadscript run --prometheus 127.0.0.1:9646
  - job_name: loadscript
    scrape_interval: 1s
    static_configs:
      - targets: ["127.0.0.1:9646"]
