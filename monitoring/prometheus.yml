# Watches the three brokers of `ottla up`: prometheus --config.file=monitoring/prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  # One job for each cluster, with a name that begins with "ottla".
  - job_name: ottla
    static_configs:
      - targets: ["127.0.0.1:8092", "127.0.0.1:8093", "127.0.0.1:8094"]
