//! Every metric, with its type and its help. `docs/reference/metrics.md` is generated from this table.

use prometheus_client::metrics::MetricType;

macro_rules! metrics {
    ($($kind:ident $name:ident: $help:literal,)+) => {
        /// A metric by its name without `ferrymq_`. A counter starts at 0 with the node, and `_total` is added to its name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(non_camel_case_types, reason = "a variant is the exported name")]
        pub(super) enum Metric {
            $($name,)+
        }

        impl Metric {
            /// Its name, help and type.
            pub(super) const fn describe(self) -> (&'static str, &'static str, MetricType) {
                match self {
                    $(Self::$name => (stringify!($name), $help, MetricType::$kind),)+
                }
            }
        }
    };
}

metrics! {
    // The node and its cluster
    Gauge build_info: "Version of the running program",
    Gauge upgrade_unconfirmed: "1 if the features of this release wait for the upgrade to be confirmed",
    Gauge certificate_expiry_timestamp_seconds: "When the node's certificate expires, in seconds since 1970",
    Gauge raft_is_leader: "1 if this node is the metadata leader",
    Gauge raft_has_quorum: "1 if the cluster has a quorum for definition changes",
    Gauge raft_term: "Current Raft election term",
    Gauge raft_commit_index: "Index of the last committed metadata log entry",
    Gauge raft_applied_index: "Index of the last metadata log entry applied on this node",
    Gauge degraded: "1 if this check of /readyz reports a problem",
    Gauge problems: "Problems that `ferrymq cluster health` lists for this node and its queue managers",
    Gauge qmgr_up: "1 if the queue manager runs, here or on another of its replicas",
    Gauge cluster_member_up: "1 if the cluster member answers this node",
    Gauge disk_free_bytes: "Free space on the file system of the data directory",
    Gauge memory_limit_bytes: "The memory that the node may use",
    Gauge memory_used_bytes: "The memory that the node uses, without cached files",
    Counter memory_refused_puts: "Puts refused with 2071 to stay inside the memory limit",
    Counter log_dropped_lines: "Log lines dropped because standard error was not writable",

    // Listeners and certificates
    Gauge listener_connections: "Open connections, handshakes included",
    Counter listener_refused: "Connections closed because of a connection limit or a failed handshake",
    Gauge tls_certificate_expiry_timestamp_seconds: "When a certificate of the node or of a CA expires, in seconds since 1970",
    Gauge tls_certificate_lifetime_seconds: "The length of a certificate's validity period",
    Gauge tls_crl_lifetime_seconds: "The time from the issue of a revocation list until it becomes outdated",
    Gauge tls_crl_expiry_timestamp_seconds: "When a revocation list becomes outdated, in seconds since 1970",
    Gauge tls_reload_failed: "1 if the TLS files on disk were refused and earlier ones are in use",
    Counter sign_ins_refused: "Sign-ins and connections refused for their credentials, certificate, channel or address",

    // Durability and replicas
    Histogram journal_sync_seconds: "Time of one sync of the journal on this node",
    Histogram commit_seconds: "Time until a batch of changes is durable, including its wait for earlier batches",
    Histogram replication_seconds: "Time from proposing a batch until a majority of the replicas has synced it",
    Gauge last_backup_timestamp_seconds: "When this node began its last complete and current backup of the queue manager, in seconds since 1970; 0 if never",
    Gauge replica_active: "1 if the replica on this node runs the queue manager",
    Gauge replica_quorum: "1 if the replica on this node is part of a connected majority",
    Gauge replica_epoch: "Rises with each takeover",
    Gauge replica_in_sync: "1 if the replica could take over now, as the active one sees it",
    Gauge replica_lag_bytes: "Log bytes that the replica lacks, as the active one sees it",
    Gauge replica_lag_entries: "Log entries that the replica lacks, as the active one sees it",
    Gauge site_lag_seconds: "Age of the oldest commit that a copy in the recovery site lacks; a copy that is cut off counts from its last contact",
    Gauge site_lag_bytes: "Log bytes that a copy in the recovery site lacks",
    Gauge site_in_sync: "1 if a copy in the recovery site is ready for a planned switch",
    Counter replica_faults: "Stores of the replica on this node that were found damaged, or diverged from the other replicas",

    // Queues and subscriptions
    Gauge queue_depth: "Messages on the queue, including uncommitted messages",
    Gauge queue_max_depth: "Maximum depth (MAXDEPTH)",
    Gauge queue_uncommitted_messages: "Messages in open units of work",
    Gauge queue_input_handles: "Handles open for input (IPPROCS)",
    Gauge queue_output_handles: "Handles open for output (OPPROCS)",
    Gauge queue_oldest_message_age_seconds: "Age of the oldest available message",
    Counter queue_put: "Messages put on the queue",
    Counter queue_stream_lost: "Copies that the queue's STREAMQ did not take under STRMQOS(BESTEF)",
    Counter queue_get: "Messages retrieved, including those backed out later",
    Gauge redelivery_scheduled: "Failed messages waiting for redelivery",
    Gauge queue_held_messages: "Messages held because no backout, dead-letter or expiry queue accepts them",
    Counter dlq_loop_blocked: "Messages held to prevent a dead-letter loop",
    Counter dead_letter_failures: "Times that another queue refused a failed message from this queue",
    Gauge queue_faulted: "1 if a poison message stopped the queue",
    Gauge metrics_truncated: "1 if there are more queues or subscriptions than metrics.max_objects; the rest are summed as _other",
    Counter queue_redistributed: "Messages that left the queue for another member of the uniform cluster",
    Counter queue_recalled: "Redistributed messages that came back unsent because the member could not be reached",
    Gauge subscription_depth: "Messages on the subscription's managed queue",
    Gauge subscription_fill_ratio: "Depth as a share of MAXDEPTH; of several subscriptions, the highest",
    Gauge subscription_oldest_message_age_seconds: "Age of the subscription's oldest available message",
    Gauge subscription_input_handles: "Handles open for input; of several subscriptions, those of the one with the oldest message",

    // Dead letters and the message log
    Gauge dlq_depth: "Dead letters on the queue",
    Gauge dlq_unattended_messages: "Dead letters that no rule or operator is handling",
    Gauge dlq_oldest_age_seconds: "Time since the oldest dead letter was dead-lettered",
    Counter dead_lettered: "Dead letters that arrived on the queue",
    Counter dlq_left: "Dead letters that left the queue for any reason",
    Gauge alert: "1 if this alert is active on the queue",
    Gauge jobs: "Redrive jobs",
    Gauge conservation_imbalance: "Difference between messages in and messages out, on queues or accounted for; must be 0",
    Counter conservation_in: "Messages recovered, put or received",
    Counter conservation_out: "Messages got, transmitted, or withdrawn by a rollback",
    Counter conservation_accounted: "Messages deleted with an entry in the message log",
    Gauge conservation_on_queues: "Messages on all queues",
    Counter message_events: "Entries written to the message log, by event and reason code",
    Gauge dlq_bytes: "Bytes of the dead letters on the queue",
    Counter dlq_arrivals: "Dead letters that arrived, by origin queue and reason code",
    Counter dlq_subscription_arrivals: "Dead letters of subscriptions that arrived, by topic, subscription and reason code",

    // Units of work
    Gauge xa_branches: "XA branches that are prepared, or that an operator has ended",
    Gauge xa_oldest_branch_age_seconds: "Time since the oldest XA branch in doubt was prepared",
    Gauge outcome_window_seconds: "How long the put ids and unit-of-work outcomes of the busiest producer are kept",

    // Channels
    Gauge channel_state: "1 if the channel is in this state",
    Counter channel_messages: "Messages transferred",
    Counter channel_batches: "Batches transferred",
    Counter channel_bytes_sent: "Bytes of data sent",
    Counter channel_bytes_received: "Bytes of data received",
    Counter channel_retries: "Times that the channel entered RETRYING",
    Counter channel_fast_lost: "Fast non-persistent messages that were lost with a connection",
    Counter channel_fast_unconfirmed: "Fast non-persistent messages that may have been lost in a crash of the partner",
    Counter channel_undelivered: "Undeliverable messages, by outcome and reason",
    Gauge channel_in_doubt: "1 if a batch is waiting for confirmation",
    Gauge transmission_held: "1 while no channel is sending the messages of a transmission queue",
}
