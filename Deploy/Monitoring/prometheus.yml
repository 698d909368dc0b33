# An example Prometheus configuration for one Warbler cluster. See `warbler guide Monitor#collect-metrics`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - warbler-alerts.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  # Use one job per cluster. The alert rules require that its name starts with "warbler".
  - job_name: warbler
    static_configs:
      # List the `metrics.listen` address of every node, not the load balancer.
      - targets: ["10.0.0.1:9008", "10.0.0.2:9008", "10.0.0.3:9008"]
