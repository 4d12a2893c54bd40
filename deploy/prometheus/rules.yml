# Alerts for FerryMQ. Use one scrape job per cluster, with "ferrymq" in its name.
groups:
  - name: ferrymq-dead-letters
    rules:
      - alert: FerryMQDeadLettersPresent
        expr: ferrymq_dlq_depth{usage!="expiry"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dlq }} at {{ $labels.qmgr }} has held dead letters for 15 minutes. Run ferrymq dlq groups."
          runbook: docs/reference/alerts.md#ferrymqdeadletterspresent

      - alert: FerryMQDeadLettersGrowing
        expr: ferrymq_alert{alert="growing"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.queue }} at {{ $labels.qmgr }} fills faster than it drains. Run ferrymq dlq groups."
          runbook: docs/reference/alerts.md#ferrymqdeadlettersgrowing

      - alert: FerryMQHighValueDeadLetter
        expr: ferrymq_alert{alert="urgent"} == 1
        labels: {severity: emergency}
        annotations:
          summary: "A dead letter on {{ $labels.queue }} at {{ $labels.qmgr }} matched a rule with ALERT(YES). Run ferrymq dlq alerts."
          runbook: docs/reference/alerts.md#ferrymqhighvaluedeadletter

      - alert: FerryMQDeadLetterHandling
        expr: ferrymq_alert{alert!~"unattended|growing|urgent|unordered"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.queue }} at {{ $labels.qmgr }} has the alert {{ $labels.alert }}. Run ferrymq dlq alerts."
          runbook: docs/reference/alerts.md#ferrymqdeadletterhandling

  - name: ferrymq-messaging
    rules:
      - alert: FerryMQGroupsUnordered
        expr: ferrymq_alert{alert="unordered"} == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.queue }} at {{ $labels.qmgr }} delivers JMS groups in any order. Set its ORDERKEY."
          runbook: docs/reference/alerts.md#ferrymqgroupsunordered

      - alert: FerryMQQueueNearFull
        expr: ferrymq_queue_depth > 0.8 * ferrymq_queue_max_depth or ferrymq_subscription_fill_ratio > 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.subscription }}Subscription {{ . }}{{ else }}{{ $labels.queue }}{{ end }} at {{ $labels.qmgr }} is over 80% full. Check its consumers or raise MAXDEPTH."
          runbook: docs/reference/alerts.md#ferrymqqueuenearfull

      # A consumer that polls keeps no handle. Dead letters and held channels have their own alerts.
      - alert: FerryMQBacklogWithoutConsumer
        expr: >-
          (ferrymq_queue_oldest_message_age_seconds > 900 and ferrymq_queue_input_handles == 0 unless increase(ferrymq_queue_get_total[5m]) > 0
          unless on (job, qmgr, queue) (label_replace(ferrymq_dlq_depth > 0, "queue", "$1", "dlq", "(.+)") or ferrymq_transmission_held))
          or (ferrymq_subscription_oldest_message_age_seconds > 900 and ferrymq_subscription_input_handles == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.subscription }}Subscription {{ . }}{{ else }}{{ $labels.queue }}{{ end }} at {{ $labels.qmgr }} has messages older than 15 minutes and no consumer. Start its application."
          runbook: docs/reference/alerts.md#ferrymqbacklogwithoutconsumer

      # The range bridges the connection attempts between two retries.
      - alert: FerryMQChannelDown
        expr: max without (state) (max_over_time(ferrymq_channel_state{state=~"RETRYING|STOPPED"}[90s])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.channel }} at {{ $labels.qmgr }} is retrying or stopped. Run DISPLAY CHSTATUS."
          runbook: docs/reference/alerts.md#ferrymqchanneldown

      - alert: FerryMQTransmissionHeld
        expr: max_over_time(ferrymq_transmission_held[90s]) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No channel is sending the messages on {{ $labels.queue }} at {{ $labels.qmgr }}: {{ $labels.cause }}{{ with $labels.message_id }} {{ . }}{{ end }}. Run ferrymq cluster health."
          runbook: docs/reference/alerts.md#ferrymqtransmissionheld

      - alert: FerryMQProblem
        expr: max_over_time(ferrymq_problems{level="critical",kind!~"held|channel|alert|degraded|store"}[90s]) > 0 or ferrymq_problems{kind="lost-copies"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.qmgr }} has the problem {{ $labels.kind }}{{ with $labels.queue }} at {{ . }}{{ end }}{{ with $labels.channel }} at {{ . }}{{ end }}. Run ferrymq cluster health."
          runbook: docs/reference/alerts.md#ferrymqproblem

      # A busy channel nearly always has a batch in doubt.
      - alert: FerryMQChannelInDoubt
        expr: ferrymq_channel_in_doubt == 1 unless increase(ferrymq_channel_batches_total[150s]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.channel }} at {{ $labels.qmgr }} has an unconfirmed batch and makes no progress. Check its partner."
          runbook: docs/reference/alerts.md#ferrymqchannelindoubt

      - alert: FerryMQXaBranchInDoubt
        expr: ferrymq_xa_oldest_branch_age_seconds > 600 or ferrymq_xa_branches{state="heuristic"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.qmgr }} has an XA branch that its transaction manager has not finished. Run ferrymq xa list."
          runbook: docs/reference/alerts.md#ferrymqxabranchindoubt

      - alert: FerryMQMessagesUnaccounted
        expr: ferrymq_conservation_imbalance != 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The message counts of {{ $labels.qmgr }} do not balance. Keep its log and report the defect."
          runbook: docs/reference/alerts.md#ferrymqmessagesunaccounted

  - name: ferrymq-replicas
    rules:
      - alert: FerryMQReplicaQuorumLost
        expr: max by (job, qmgr) (ferrymq_replica_quorum) == 0
        for: 1m
        labels: {severity: emergency}
        annotations:
          summary: "{{ $labels.qmgr }} has no majority of replicas and is unavailable. Run ferrymq replica status."
          runbook: docs/reference/alerts.md#ferrymqreplicaquorumlost

      - alert: FerryMQReplicaNotInSync
        expr: min by (job, qmgr, replica) (ferrymq_replica_in_sync) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.qmgr }} on {{ $labels.replica }} is down or behind. Run ferrymq replica status."
          runbook: docs/reference/alerts.md#ferrymqreplicanotinsync

      # The best copy counts, because a forced switch continues from it. Each is judged by the site that sees more lag.
      - alert: FerryMQRecoverySiteBehind
        expr: min by (job, qmgr) (max by (job, qmgr, replica) (ferrymq_site_lag_seconds)) > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The recovery site lacks more than 30 s of {{ $labels.qmgr }}. Run ferrymq replica status."
          runbook: docs/reference/alerts.md#ferrymqrecoverysitebehind

      # The second part is for a fault that a node counted before its first scrape.
      - alert: FerryMQReplicaStoreFault
        expr: increase(ferrymq_replica_faults_total[6h]) > 0 or (ferrymq_replica_faults_total > 0 unless ferrymq_replica_faults_total offset 6h)
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.qmgr }} on {{ $labels.node }} was found {{ $labels.kind }}. Check its rebuild and the node's disk and memory."
          runbook: docs/reference/alerts.md#ferrymqreplicastorefault

      - alert: FerryMQFrequentFailovers
        expr: max by (job, qmgr) (changes(ferrymq_replica_epoch[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.qmgr }} changed its active replica more than five times in 15 minutes. Check disks, network and CPU."
          runbook: docs/reference/alerts.md#ferrymqfrequentfailovers

  - name: ferrymq-nodes
    rules:
      - alert: FerryMQScrapeFailing
        expr: up{job=~".*ferrymq.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped. Check the node and metrics.peers."
          runbook: docs/reference/alerts.md#ferrymqscrapefailing

      - alert: FerryMQMemberDown
        expr: min by (job, member) (ferrymq_cluster_member_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} is unreachable from another node. Run ferrymq cluster health."
          runbook: docs/reference/alerts.md#ferrymqmemberdown

      - alert: FerryMQNoQuorum
        expr: ferrymq_raft_has_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has no majority and cannot change definitions. Run ferrymq cluster health."
          runbook: docs/reference/alerts.md#ferrymqnoquorum

      - alert: FerryMQQueueManagerDown
        expr: ferrymq_qmgr_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.qmgr }} is down. Read the log of {{ $labels.node }}."
          runbook: docs/reference/alerts.md#ferrymqqueuemanagerdown

      - alert: FerryMQDegraded
        expr: ferrymq_degraded == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.check }} check of {{ $labels.node }} reports a problem. Read /readyz."
          runbook: docs/reference/alerts.md#ferrymqdegraded

      - alert: FerryMQDiskLow
        expr: ferrymq_disk_free_bytes < 2 * 1024 ^ 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has less than 2 GiB free. Drain its queues or add space."
          runbook: docs/reference/alerts.md#ferrymqdisklow

      - alert: FerryMQSlowCommits
        expr: histogram_quantile(0.99, sum by (job, qmgr, le) (rate(ferrymq_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1% of the commits of {{ $labels.qmgr }} take more than 500 ms. Check its disks and network."
          runbook: docs/reference/alerts.md#ferrymqslowcommits

      - alert: FerryMQSignInsRefused
        expr: increase(ferrymq_sign_ins_refused_total[5m]) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} refused over 20 {{ $labels.interface }} sign-ins in five minutes. Run ferrymq log audit."
          runbook: docs/reference/alerts.md#ferrymqsigninsrefused

      # For queue managers that exist now and existed a day ago. The backup of a node that is down still counts.
      - alert: FerryMQBackupOverdue
        expr: >-
          time() - max by (job, qmgr) (max_over_time(ferrymq_last_backup_timestamp_seconds[26h])) > 26 * 3600
          and on (job, qmgr) ferrymq_last_backup_timestamp_seconds
          and on (job, qmgr) last_over_time(ferrymq_last_backup_timestamp_seconds[1d] offset 1d)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.qmgr }} has had no current backup for a day. Check the job that makes it."
          runbook: docs/reference/alerts.md#ferrymqbackupoverdue

      - alert: FerryMQUpgradeUnconfirmed
        expr: max by (job) (ferrymq_upgrade_unconfirmed) == 1
        for: 3d
        labels: {severity: warning}
        annotations:
          summary: "The upgrade of {{ $labels.job }} has been unconfirmed for three days. Run ferrymq cluster upgrade."
          runbook: docs/reference/alerts.md#ferrymqupgradeunconfirmed

      - alert: FerryMQMemoryLow
        expr: ferrymq_memory_used_bytes > 0.6 * ferrymq_memory_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} uses over 60% of its memory limit, and refuses puts at 70%. Drain its queues or raise the limit."
          runbook: docs/reference/alerts.md#ferrymqmemorylow

      - alert: FerryMQMemoryRefusesPuts
        expr: increase(ferrymq_memory_refused_puts_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has refused puts for lack of memory. Drain its queues or raise the limit."
          runbook: docs/reference/alerts.md#ferrymqmemoryrefusesputs

      # Short-lived certificates and lists alert in the last quarter and the last tenth of their lifetime.
      - alert: FerryMQCertificateExpiresIn30Days
        expr: >-
          ferrymq_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
          unless ferrymq_tls_certificate_expiry_timestamp_seconds - time() > ferrymq_tls_certificate_lifetime_seconds / 4
        labels: {severity: warning}
        annotations:
          summary: "Renew {{ $labels.subject }} on {{ $labels.node }}."
          runbook: docs/reference/alerts.md#ferrymqcertificateexpiresin30days

      - alert: FerryMQCertificateExpiresIn7Days
        expr: >-
          ferrymq_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
          unless ferrymq_tls_certificate_expiry_timestamp_seconds - time() > ferrymq_tls_certificate_lifetime_seconds / 10
        labels: {severity: critical}
        annotations:
          summary: "Renew {{ $labels.subject }} on {{ $labels.node }}."
          runbook: docs/reference/alerts.md#ferrymqcertificateexpiresin7days

      - alert: FerryMQRevocationListDue
        expr: >-
          ferrymq_tls_crl_expiry_timestamp_seconds - time() < 30 * 86400
          unless ferrymq_tls_crl_expiry_timestamp_seconds - time() > ferrymq_tls_crl_lifetime_seconds / 4
        labels: {severity: warning}
        annotations:
          summary: "Fetch the current revocation list of {{ $labels.issuer }} for {{ $labels.node }}."
          runbook: docs/reference/alerts.md#ferrymqrevocationlistdue

      - alert: FerryMQRevocationListExpiring
        expr: >-
          ferrymq_tls_crl_expiry_timestamp_seconds - time() < 7 * 86400
          unless ferrymq_tls_crl_expiry_timestamp_seconds - time() > ferrymq_tls_crl_lifetime_seconds / 10
        labels: {severity: critical}
        annotations:
          summary: "The revocation list of {{ $labels.issuer }} on {{ $labels.node }} is nearly outdated. The node then refuses new connections."
          runbook: docs/reference/alerts.md#ferrymqrevocationlistexpiring

      - alert: FerryMQTlsReloadFailed
        expr: ferrymq_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} refused its new TLS files. Look for FMQ9047E in its log."
          runbook: docs/reference/alerts.md#ferrymqtlsreloadfailed
