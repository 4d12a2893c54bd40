//! The suites that run nodes, as one program: each program of its own would compile and link the same code again.
#![cfg(test)]

#[path = "amqp/main.rs"]
mod amqp;
mod backup;
mod browsing;
mod byte_limits;
mod channel_bad_input;
mod channel_commands;
mod channel_delivery;
mod channel_holds;
mod channel_load;
mod chaos;
mod cli;
#[path = "client_api/main.rs"]
mod client_api;
#[path = "clients/main.rs"]
mod clients;
mod cluster;
mod configuration;
mod dead_letter_service;
mod dead_letters;
#[path = "dlq_operations/main.rs"]
mod dlq_operations;
mod dynamic_queues;
mod events;
mod groups;
#[path = "identity/main.rs"]
mod identity;
mod large_messages;
#[path = "machine/main.rs"]
mod machine;
mod message_options;
mod metadata_cluster;
mod metrics;
#[path = "operating/main.rs"]
mod operating;
mod properties;
mod publish_subscribe;
mod queues_api;
#[path = "replication/main.rs"]
mod replication;
mod request_reply;
mod selectors;
mod sessions;
mod spilling;
mod storage_faults;
#[path = "tls/main.rs"]
mod tls;
#[path = "uniform/main.rs"]
mod uniform;
