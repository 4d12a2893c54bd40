# promtool test rules rules_hourly_test.yml
# Alerts that take days to fire. promtool evaluates every rule at every step, so this file uses steps of an hour.
rule_files: [rules.yml]
evaluation_interval: 1h
tests:
  # A certificate with a lifetime of 160 hours.
  - interval: 1h
    input_series:
      - {series: 'ferrymq_tls_certificate_expiry_timestamp_seconds{node="node1",subject="CN=QM1"}', values: 576000x160}
      - {series: 'ferrymq_tls_certificate_lifetime_seconds{node="node1",subject="CN=QM1"}', values: 576000x160}
    alert_rule_test:
      - {alertname: FerryMQCertificateExpiresIn30Days, eval_time: 119h, exp_alerts: []}
      - alertname: FerryMQCertificateExpiresIn30Days
        eval_time: 120h
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1", subject: "CN=QM1"}
            exp_annotations: {summary: "Renew CN=QM1 on node1.", runbook: "docs/reference/alerts.md#ferrymqcertificateexpiresin30days"}
      - {alertname: FerryMQCertificateExpiresIn7Days, eval_time: 143h, exp_alerts: []}
      - alertname: FerryMQCertificateExpiresIn7Days
        eval_time: 144h
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", subject: "CN=QM1"}
            exp_annotations: {summary: "Renew CN=QM1 on node1.", runbook: "docs/reference/alerts.md#ferrymqcertificateexpiresin7days"}

  - interval: 1h
    input_series:
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node1",qmgr="QM1"}', values: 60x29}
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node2",qmgr="QM1"}', values: 3600x29}
      # The node that made the backup goes down.
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node1",qmgr="QM2"}', values: 0x29}
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node2",qmgr="QM2"}', values: _x9 36000x1}
      # Deleted.
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node2",qmgr="QM3"}', values: 60x9}
    alert_rule_test:
      - {alertname: FerryMQBackupOverdue, eval_time: 28h, exp_alerts: []}
      - alertname: FerryMQBackupOverdue
        eval_time: 29h
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: QM1}
            exp_annotations: {summary: "QM1 has had no current backup for a day. Check the job that makes it.", runbook: "docs/reference/alerts.md#ferrymqbackupoverdue"}

  # Created after 30 hours, and never backed up.
  - interval: 1h
    input_series:
      - {series: 'ferrymq_last_backup_timestamp_seconds{node="node1",qmgr="QM1"}', values: _x30 0x25}
    alert_rule_test:
      - {alertname: FerryMQBackupOverdue, eval_time: 53h, exp_alerts: []}
      - alertname: FerryMQBackupOverdue
        eval_time: 55h
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: QM1}
            exp_annotations: {summary: "QM1 has had no current backup for a day. Check the job that makes it.", runbook: "docs/reference/alerts.md#ferrymqbackupoverdue"}

  - interval: 1h
    input_series:
      - {series: 'ferrymq_upgrade_unconfirmed{job="mq"}', values: 1x72}
    alert_rule_test:
      - {alertname: FerryMQUpgradeUnconfirmed, eval_time: 71h, exp_alerts: []}
      - alertname: FerryMQUpgradeUnconfirmed
        eval_time: 72h
        exp_alerts:
          - exp_labels: {severity: warning, job: mq}
            exp_annotations: {summary: "The upgrade of mq has been unconfirmed for three days. Run ferrymq cluster upgrade.", runbook: "docs/reference/alerts.md#ferrymqupgradeunconfirmed"}
