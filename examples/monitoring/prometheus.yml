global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: redflag
    scheme: https
    authorization:
      credentials_file: /etc/prometheus/redflag.token
    tls_config:
      # The authority of the API's certificate. For this server name it is the
      # cluster's, "authorities" in a credential file.
      ca_file: /etc/prometheus/redflag-api-ca.pem
      server_name: node.redflag.internal
    static_configs:
      - targets: [eu1.example.net:7421, us1.example.net:7421, ap1.example.net:7421]
