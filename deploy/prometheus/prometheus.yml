global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: eastguard
    static_configs:
      # List the http_port of every broker.
      - targets: ['127.0.0.1:2924']
