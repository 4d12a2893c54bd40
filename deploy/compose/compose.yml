# Three nodes, Prometheus and Grafana on one machine. Run setup.sh first.
name: ferrymq

x-ferrymq: &ferrymq
  image: ${FERRYMQ_IMAGE:-localhost/ferrymq}
  user: ${OWNER:?run setup.sh first}:0
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *ferrymq
  restart: unless-stopped
  stop_grace_period: 2m
  mem_limit: ${FERRYMQ_MEMORY:-1g}
  ulimits:
    nofile: 65536

services:
  mq1:
    <<: *node
    volumes: ["./cluster/node1:/etc/ferrymq:ro", "mq1:/var/lib/ferrymq", "./cluster/backup:/backup"]
    ports: ["127.0.0.1:9443:9443"]
  mq2:
    <<: *node
    volumes: ["./cluster/node2:/etc/ferrymq:ro", "mq2:/var/lib/ferrymq", "./cluster/backup:/backup"]
  mq3:
    <<: *node
    volumes: ["./cluster/node3:/etc/ferrymq:ro", "mq3:/var/lib/ferrymq", "./cluster/backup:/backup"]

  # The command line, as an administrator: docker compose run --rm cli status
  cli:
    <<: *ferrymq
    profiles: [cli]
    command: [status]
    volumes: ["./cluster/admin:/etc/ferrymq:ro"]
    environment:
      FERRYMQ_URL: https://mq1:1414,mq2:1414,mq3:1414
      FERRYMQ_QMGR: QM1
      FERRYMQ_CHANNEL: ADMIN.SVRCONN
      FERRYMQ_CA: /etc/ferrymq/ca.crt
      FERRYMQ_CERT: /etc/ferrymq/admin.crt
      FERRYMQ_KEY: /etc/ferrymq/admin.key

  prometheus:
    image: prom/prometheus:v2.53.0
    user: ${OWNER}:0
    restart: unless-stopped
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus/data]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/rules.yml:/etc/prometheus/rules.yml:ro
      - ./cluster/prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    image: grafana/grafana:11.6.0
    restart: unless-stopped
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?run setup.sh first}
    volumes:
      - ./grafana-datasource.yml:/etc/grafana/provisioning/datasources/ferrymq.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/ferrymq.yml:ro
      - ../grafana:/etc/grafana/dashboards:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  mq1:
  mq2:
  mq3:
