# An example configuration of Prometheus for a cluster with TLS and users. docs/how-to/monitoring.md explains it.
# Paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # Add one job for each cluster. The alerts need the word "remex" in its name, as in remex-staging.
  - job_name: remex
    static_configs:
      # The client port of every node. Do not scrape through a load balancer.
      - targets: ["127.0.0.1:7480", "127.0.0.1:7490", "127.0.0.1:7500"]

    # Without TLS, remove these three lines.
    scheme: https
    tls_config:
      ca_file: ca.crt

    # Without users, remove these two lines.
    authorization:
      credentials_file: remex.token
