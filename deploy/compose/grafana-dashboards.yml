apiVersion: 1
providers:
  - name: FerryMQ
    folder: FerryMQ
    type: file
    options:
      path: /etc/grafana/dashboards
