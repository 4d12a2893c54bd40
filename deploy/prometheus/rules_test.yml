# promtool test rules rules_test.yml
# Each alert is checked a minute before it is due, and when it is due.
rule_files: [rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'ferrymq_dlq_depth{qmgr="QM1",dlq="D",usage="dlq"}', values: 0x9 1x30}
      - {series: 'ferrymq_dlq_depth{usage="expiry"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQDeadLettersPresent, eval_time: 24m, exp_alerts: []}
      - alertname: FerryMQDeadLettersPresent
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: "QM1", dlq: "D", usage: "dlq"}
            exp_annotations: {summary: "D at QM1 has held dead letters for 15 minutes. Run ferrymq dlq groups.", runbook: "docs/reference/alerts.md#ferrymqdeadletterspresent"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_alert{qmgr="QM1",queue="Q",alert="growing"}', values: 0x9 1x30}
      - {series: 'ferrymq_alert{alert="unattended"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQDeadLettersGrowing, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQDeadLettersGrowing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", queue: "Q", alert: "growing"}
            exp_annotations: {summary: "Q at QM1 fills faster than it drains. Run ferrymq dlq groups.", runbook: "docs/reference/alerts.md#ferrymqdeadlettersgrowing"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_alert{qmgr="QM1",queue="Q",alert="urgent"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQHighValueDeadLetter, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQHighValueDeadLetter
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: emergency, qmgr: "QM1", queue: "Q", alert: "urgent"}
            exp_annotations: {summary: "A dead letter on Q at QM1 matched a rule with ALERT(YES). Run ferrymq dlq alerts.", runbook: "docs/reference/alerts.md#ferrymqhighvaluedeadletter"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_alert{qmgr="QM1",queue="Q",alert="held"}', values: 0x9 1x30}
      - {series: 'ferrymq_alert{alert="urgent"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQDeadLetterHandling, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQDeadLetterHandling
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", queue: "Q", alert: "held"}
            exp_annotations: {summary: "Q at QM1 has the alert held. Run ferrymq dlq alerts.", runbook: "docs/reference/alerts.md#ferrymqdeadletterhandling"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_alert{qmgr="QM1",queue="Q",alert="unordered"}', values: 1x5}
    alert_rule_test:
      - {alertname: FerryMQDeadLetterHandling, eval_time: 1m, exp_alerts: []}
      - alertname: FerryMQGroupsUnordered
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: "QM1", queue: "Q", alert: "unordered"}
            exp_annotations: {summary: "Q at QM1 delivers JMS groups in any order. Set its ORDERKEY.", runbook: "docs/reference/alerts.md#ferrymqgroupsunordered"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_queue_depth{qmgr="QM1",queue="Q"}', values: 80x9 81x30}
      - {series: 'ferrymq_queue_max_depth{qmgr="QM1",queue="Q"}', values: 100x40}
    alert_rule_test:
      - {alertname: FerryMQQueueNearFull, eval_time: 11m, exp_alerts: []}
      - alertname: FerryMQQueueNearFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: "QM1", queue: "Q"}
            exp_annotations: {summary: "Q at QM1 is over 80% full. Check its consumers or raise MAXDEPTH.", runbook: "docs/reference/alerts.md#ferrymqqueuenearfull"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_channel_state{qmgr="QM1",channel="C",state="RETRYING"}', values: 1 1 stale 1 1 1}
      - {series: 'ferrymq_channel_state{channel="OTHER",state="RUNNING"}', values: 1x5}
    alert_rule_test:
      - {alertname: FerryMQChannelDown, eval_time: 4m, exp_alerts: []}
      - alertname: FerryMQChannelDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: "QM1", channel: "C"}
            exp_annotations: {summary: "C at QM1 is retrying or stopped. Run DISPLAY CHSTATUS.", runbook: "docs/reference/alerts.md#ferrymqchanneldown"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_transmission_held{qmgr="QM1",queue="A",channel="C",cause="MESSAGE",message_id="0a1b"}', values: 1 1 stale 1 1 1}
      - {series: 'ferrymq_transmission_held{qmgr="QM1",queue="B",cause="NOCHANNEL"}', values: 1x5}
      - {series: 'ferrymq_transmission_held{qmgr="QM1",queue="BRIEF",cause="ERROR"}', values: 1 1 stale}
    alert_rule_test:
      - {alertname: FerryMQTransmissionHeld, eval_time: 4m, exp_alerts: []}
      - alertname: FerryMQTransmissionHeld
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", queue: "A", channel: "C", cause: "MESSAGE", message_id: "0a1b"}
            exp_annotations: {summary: "No channel is sending the messages on A at QM1: MESSAGE 0a1b. Run ferrymq cluster health.", runbook: "docs/reference/alerts.md#ferrymqtransmissionheld"}
          - exp_labels: {severity: critical, qmgr: "QM1", queue: "B", cause: "NOCHANNEL"}
            exp_annotations: {summary: "No channel is sending the messages on B at QM1: NOCHANNEL. Run ferrymq cluster health.", runbook: "docs/reference/alerts.md#ferrymqtransmissionheld"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_problems{qmgr="QM1",kind="paused",level="critical",channel="C"}', values: 1x5}
      - {series: 'ferrymq_problems{qmgr="QM1",kind="held",level="critical",queue="X"}', values: 1x5}
      - {series: 'ferrymq_problems{qmgr="QM1",kind="unread",level="warning",queue="Q"}', values: 1x5}
    alert_rule_test:
      - alertname: FerryMQProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", kind: paused, level: critical, channel: "C"}
            exp_annotations: {summary: "QM1 has the problem paused at C. Run ferrymq cluster health.", runbook: "docs/reference/alerts.md#ferrymqproblem"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_channel_in_doubt{qmgr="QM1",channel="C"}', values: 1x40}
      - {series: 'ferrymq_channel_batches_total{qmgr="QM1",channel="C"}', values: 0+1x9 10x30}
    alert_rule_test:
      - {alertname: FerryMQChannelInDoubt, eval_time: 16m, exp_alerts: []}
      - alertname: FerryMQChannelInDoubt
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", channel: "C"}
            exp_annotations: {summary: "C at QM1 has an unconfirmed batch and makes no progress. Check its partner.", runbook: "docs/reference/alerts.md#ferrymqchannelindoubt"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_conservation_imbalance{qmgr="QM1"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQMessagesUnaccounted, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQMessagesUnaccounted
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1"}
            exp_annotations: {summary: "The message counts of QM1 do not balance. Keep its log and report the defect.", runbook: "docs/reference/alerts.md#ferrymqmessagesunaccounted"}

  - interval: 1m
    input_series:
      - {series: 'up{job="ferrymq",instance="mq1:9157"}', values: 1x9 0x30}
      - {series: 'up{job="other"}', values: 0x40}
    alert_rule_test:
      - {alertname: FerryMQScrapeFailing, eval_time: 11m, exp_alerts: []}
      - alertname: FerryMQScrapeFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ferrymq", instance: "mq1:9157"}
            exp_annotations: {summary: "mq1:9157 cannot be scraped. Check the node and metrics.peers.", runbook: "docs/reference/alerts.md#ferrymqscrapefailing"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_cluster_member_up{node="node1",member="node3"}', values: 1x9 0x30}
      - {series: 'ferrymq_cluster_member_up{node="node2",member="node3"}', values: 1x9 0x30}
    alert_rule_test:
      - {alertname: FerryMQMemberDown, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQMemberDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, member: "node3"}
            exp_annotations: {summary: "node3 is unreachable from another node. Run ferrymq cluster health.", runbook: "docs/reference/alerts.md#ferrymqmemberdown"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_raft_has_quorum{node="node1"}', values: 1x9 0x30}
    alert_rule_test:
      - {alertname: FerryMQNoQuorum, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQNoQuorum
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1"}
            exp_annotations: {summary: "node1 has no majority and cannot change definitions. Run ferrymq cluster health.", runbook: "docs/reference/alerts.md#ferrymqnoquorum"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_qmgr_up{node="node1",qmgr="QM1"}', values: 1x9 0x30}
    alert_rule_test:
      - {alertname: FerryMQQueueManagerDown, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQQueueManagerDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", qmgr: "QM1"}
            exp_annotations: {summary: "QM1 is down. Read the log of node1.", runbook: "docs/reference/alerts.md#ferrymqqueuemanagerdown"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_degraded{node="node1",check="storage"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQDegraded, eval_time: 11m, exp_alerts: []}
      - alertname: FerryMQDegraded
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", check: "storage"}
            exp_annotations: {summary: "The storage check of node1 reports a problem. Read /readyz.", runbook: "docs/reference/alerts.md#ferrymqdegraded"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_disk_free_bytes{node="node1"}', values: 3000000000x9 2000000000x30}
    alert_rule_test:
      - {alertname: FerryMQDiskLow, eval_time: 14m, exp_alerts: []}
      - alertname: FerryMQDiskLow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1"}
            exp_annotations: {summary: "node1 has less than 2 GiB free. Drain its queues or add space.", runbook: "docs/reference/alerts.md#ferrymqdisklow"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_tls_certificate_expiry_timestamp_seconds{node="node1",subject="CN=QM1"}', values: 2592600x20}
    alert_rule_test:
      - {alertname: FerryMQCertificateExpiresIn30Days, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQCertificateExpiresIn30Days
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1", subject: "CN=QM1"}
            exp_annotations: {summary: "Renew CN=QM1 on node1.", runbook: "docs/reference/alerts.md#ferrymqcertificateexpiresin30days"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_tls_certificate_expiry_timestamp_seconds{node="node1",subject="CN=QM1"}', values: 605400x20}
    alert_rule_test:
      - {alertname: FerryMQCertificateExpiresIn7Days, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQCertificateExpiresIn7Days
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", subject: "CN=QM1"}
            exp_annotations: {summary: "Renew CN=QM1 on node1.", runbook: "docs/reference/alerts.md#ferrymqcertificateexpiresin7days"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_tls_reload_failed{node="node1"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQTlsReloadFailed, eval_time: 14m, exp_alerts: []}
      - alertname: FerryMQTlsReloadFailed
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1"}
            exp_annotations: {summary: "node1 refused its new TLS files. Look for FMQ9047E in its log.", runbook: "docs/reference/alerts.md#ferrymqtlsreloadfailed"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_replica_quorum{node="node1",qmgr="QM1"}', values: 0x40}
      - {series: 'ferrymq_replica_quorum{node="node2",qmgr="QM1"}', values: 1x9 0x30}
    alert_rule_test:
      - {alertname: FerryMQReplicaQuorumLost, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQReplicaQuorumLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: emergency, qmgr: "QM1"}
            exp_annotations: {summary: "QM1 has no majority of replicas and is unavailable. Run ferrymq replica status.", runbook: "docs/reference/alerts.md#ferrymqreplicaquorumlost"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_replica_in_sync{node="node1",qmgr="QM1",replica="node3"}', values: 1x9 0x2 stale}
      - {series: 'ferrymq_replica_in_sync{node="node2",qmgr="QM1",replica="node3"}', values: _x13 0x20}
    alert_rule_test:
      - {alertname: FerryMQReplicaNotInSync, eval_time: 14m, exp_alerts: []}
      - alertname: FerryMQReplicaNotInSync
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1", replica: "node3"}
            exp_annotations: {summary: "The replica of QM1 on node3 is down or behind. Run ferrymq replica status.", runbook: "docs/reference/alerts.md#ferrymqreplicanotinsync"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_site_lag_seconds{node="node1",qmgr="QM1",replica="node4"}', values: 0+60x20}
      - {series: 'ferrymq_site_lag_seconds{node="node1",qmgr="QM1",replica="node5"}', values: 0x20}
      - {series: 'ferrymq_site_lag_seconds{node="node5",qmgr="QM1",replica="node5"}', values: 0x9 60+60x10}
    alert_rule_test:
      - {alertname: FerryMQRecoverySiteBehind, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQRecoverySiteBehind
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: "QM1"}
            exp_annotations: {summary: "The recovery site lacks more than 30 s of QM1. Run ferrymq replica status.", runbook: "docs/reference/alerts.md#ferrymqrecoverysitebehind"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_replica_faults_total{node="node1",qmgr="QM1",kind="diverged"}', values: 0x9 1x500}
      - {series: 'ferrymq_replica_faults_total{node="node2",qmgr="QM1",kind="damaged"}', values: _x10 1x500}
    alert_rule_test:
      - {alertname: FerryMQReplicaStoreFault, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQReplicaStoreFault
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", qmgr: "QM1", kind: "diverged"}
            exp_annotations: {summary: "The replica of QM1 on node1 was found diverged. Check its rebuild and the node's disk and memory.", runbook: "docs/reference/alerts.md#ferrymqreplicastorefault"}
          - exp_labels: {severity: critical, node: "node2", qmgr: "QM1", kind: "damaged"}
            exp_annotations: {summary: "The replica of QM1 on node2 was found damaged. Check its rebuild and the node's disk and memory.", runbook: "docs/reference/alerts.md#ferrymqreplicastorefault"}
      - {alertname: FerryMQReplicaStoreFault, eval_time: 7h, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_replica_epoch{node="node1",qmgr="QM1"}', values: 1x9 2+1x10}
    alert_rule_test:
      - {alertname: FerryMQFrequentFailovers, eval_time: 14m, exp_alerts: []}
      - alertname: FerryMQFrequentFailovers
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: "QM1"}
            exp_annotations: {summary: "QM1 changed its active replica more than five times in 15 minutes. Check disks, network and CPU.", runbook: "docs/reference/alerts.md#ferrymqfrequentfailovers"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_tls_crl_expiry_timestamp_seconds{node="node1",issuer="CN=CA"}', values: 3000x60}
      - {series: 'ferrymq_tls_crl_lifetime_seconds{node="node1",issuer="CN=CA"}', values: 3000x60}
    alert_rule_test:
      - {alertname: FerryMQRevocationListDue, eval_time: 37m, exp_alerts: []}
      - alertname: FerryMQRevocationListDue
        eval_time: 38m
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1", issuer: "CN=CA"}
            exp_annotations: {summary: "Fetch the current revocation list of CN=CA for node1.", runbook: "docs/reference/alerts.md#ferrymqrevocationlistdue"}
      - {alertname: FerryMQRevocationListExpiring, eval_time: 44m, exp_alerts: []}
      - alertname: FerryMQRevocationListExpiring
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1", issuer: "CN=CA"}
            exp_annotations: {summary: "The revocation list of CN=CA on node1 is nearly outdated. The node then refuses new connections.", runbook: "docs/reference/alerts.md#ferrymqrevocationlistexpiring"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_memory_used_bytes{node="node1"}', values: 60x9 61x30}
      - {series: 'ferrymq_memory_limit_bytes{node="node1"}', values: 100x40}
      - {series: 'ferrymq_memory_refused_puts_total{node="node1"}', values: 0x9 1x30}
    alert_rule_test:
      - {alertname: FerryMQMemoryLow, eval_time: 19m, exp_alerts: []}
      - alertname: FerryMQMemoryLow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, node: "node1"}
            exp_annotations: {summary: "node1 uses over 60% of its memory limit, and refuses puts at 70%. Drain its queues or raise the limit.", runbook: "docs/reference/alerts.md#ferrymqmemorylow"}
      - {alertname: FerryMQMemoryRefusesPuts, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQMemoryRefusesPuts
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, node: "node1"}
            exp_annotations: {summary: "node1 has refused puts for lack of memory. Drain its queues or raise the limit.", runbook: "docs/reference/alerts.md#ferrymqmemoryrefusesputs"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_queue_oldest_message_age_seconds{qmgr="QM1",queue="IDLE"}', values: 0+60x30}
      - {series: 'ferrymq_queue_input_handles{qmgr="QM1",queue="IDLE"}', values: 0x30}
      - {series: 'ferrymq_queue_oldest_message_age_seconds{qmgr="QM1",queue="SERVED"}', values: 0+60x30}
      - {series: 'ferrymq_queue_input_handles{qmgr="QM1",queue="SERVED"}', values: 1x30}
      - {series: 'ferrymq_queue_oldest_message_age_seconds{qmgr="QM1",queue="DLQ"}', values: 0+60x30}
      - {series: 'ferrymq_queue_input_handles{qmgr="QM1",queue="DLQ"}', values: 0x30}
      - {series: 'ferrymq_queue_oldest_message_age_seconds{qmgr="QM1",queue="QM2"}', values: 0+60x30}
      - {series: 'ferrymq_queue_input_handles{qmgr="QM1",queue="QM2"}', values: 0x30}
      - {series: 'ferrymq_subscription_oldest_message_age_seconds{qmgr="QM1",subscription="archive"}', values: 0+60x30}
      - {series: 'ferrymq_subscription_input_handles{qmgr="QM1",subscription="archive"}', values: 0x30}
      - {series: 'ferrymq_subscription_oldest_message_age_seconds{qmgr="QM1",subscription="live"}', values: 0+60x30}
      - {series: 'ferrymq_subscription_input_handles{qmgr="QM1",subscription="live"}', values: 1x30}
      - {series: 'ferrymq_queue_oldest_message_age_seconds{qmgr="QM1",queue="POLLED"}', values: 0+60x30}
      - {series: 'ferrymq_queue_input_handles{qmgr="QM1",queue="POLLED"}', values: 0x30}
      - {series: 'ferrymq_queue_get_total{qmgr="QM1",queue="POLLED"}', values: 0+1x30}
      - {series: 'ferrymq_dlq_depth{qmgr="QM1",dlq="DLQ",usage="dlq"}', values: 1x30}
      - {series: 'ferrymq_dlq_depth{qmgr="QM1",dlq="IDLE",usage="backout"}', values: 0x30}
      - {series: 'ferrymq_transmission_held{qmgr="QM1",queue="QM2",cause="STOP"}', values: 1x30}
      - {series: 'ferrymq_subscription_fill_ratio{qmgr="QM1",subscription="archive"}', values: 0.8x9 0.9x20}
    alert_rule_test:
      - {alertname: FerryMQBacklogWithoutConsumer, eval_time: 20m, exp_alerts: []}
      - alertname: FerryMQBacklogWithoutConsumer
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: QM1, queue: IDLE}
            exp_annotations: {summary: "IDLE at QM1 has messages older than 15 minutes and no consumer. Start its application.", runbook: "docs/reference/alerts.md#ferrymqbacklogwithoutconsumer"}
          - exp_labels: {severity: warning, qmgr: QM1, subscription: archive}
            exp_annotations: {summary: "Subscription archive at QM1 has messages older than 15 minutes and no consumer. Start its application.", runbook: "docs/reference/alerts.md#ferrymqbacklogwithoutconsumer"}
      - {alertname: FerryMQQueueNearFull, eval_time: 11m, exp_alerts: []}
      - alertname: FerryMQQueueNearFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: QM1, subscription: archive}
            exp_annotations: {summary: "Subscription archive at QM1 is over 80% full. Check its consumers or raise MAXDEPTH.", runbook: "docs/reference/alerts.md#ferrymqqueuenearfull"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_commit_seconds_bucket{qmgr="QM1",le="0.5"}', values: 0+100x20 2090+90x20}
      - {series: 'ferrymq_commit_seconds_bucket{qmgr="QM1",le="1.0"}', values: 0+100x41}
      - {series: 'ferrymq_commit_seconds_bucket{qmgr="QM1",le="+Inf"}', values: 0+100x41}
      - {series: 'ferrymq_sign_ins_refused_total{node="node1",interface="rest"}', values: 0+1x9 50x9}
    alert_rule_test:
      - {alertname: FerryMQSlowCommits, eval_time: 25m, exp_alerts: []}
      - alertname: FerryMQSlowCommits
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, qmgr: QM1}
            exp_annotations: {summary: "Over 1% of the commits of QM1 take more than 500 ms. Check its disks and network.", runbook: "docs/reference/alerts.md#ferrymqslowcommits"}
      - {alertname: FerryMQSignInsRefused, eval_time: 9m, exp_alerts: []}
      - alertname: FerryMQSignInsRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, node: node1, interface: rest}
            exp_annotations: {summary: "node1 refused over 20 rest sign-ins in five minutes. Run ferrymq log audit.", runbook: "docs/reference/alerts.md#ferrymqsigninsrefused"}

  - interval: 1m
    input_series:
      - {series: 'ferrymq_xa_oldest_branch_age_seconds{qmgr="QM1"}', values: 0+60x20}
      - {series: 'ferrymq_xa_branches{qmgr="QM2",state="prepared"}', values: 5x20}
      - {series: 'ferrymq_xa_branches{qmgr="QM2",state="heuristic"}', values: 0x10 1x9}
    alert_rule_test:
      - {alertname: FerryMQXaBranchInDoubt, eval_time: 10m, exp_alerts: []}
      - alertname: FerryMQXaBranchInDoubt
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, qmgr: QM1}
            exp_annotations: {summary: "QM1 has an XA branch that its transaction manager has not finished. Run ferrymq xa list.", runbook: "docs/reference/alerts.md#ferrymqxabranchindoubt"}
          - exp_labels: {severity: critical, qmgr: QM2, state: heuristic}
            exp_annotations: {summary: "QM2 has an XA branch that its transaction manager has not finished. Run ferrymq xa list.", runbook: "docs/reference/alerts.md#ferrymqxabranchindoubt"}
