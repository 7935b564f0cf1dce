# For /etc/prometheus/prometheus.yml. Copy the "metrics" token from the nodes' token file into /etc/prometheus/concord-token.
rule_files: [concord-alerts.yml]
scrape_configs:
  - job_name: concord
    scheme: https
    tls_config: { ca_file: /etc/prometheus/concord-ca.crt }
    authorization: { credentials_file: /etc/prometheus/concord-token }
    static_configs:
      - targets: ["n1.example.org:8001", "n2.example.org:8001", "n3.example.org:8001"]
