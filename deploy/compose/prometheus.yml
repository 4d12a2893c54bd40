global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

scrape_configs:
  - job_name: ferrymq
    scheme: https
    tls_config:
      ca_file: /prometheus/ca.crt
      cert_file: /prometheus/client.crt
      key_file: /prometheus/client.key
    static_configs:
      - targets: ["mq1:9157", "mq2:9157", "mq3:9157"]
