//! Users, tokens, roles, security attributes and the audit log, on real nodes.

mod amqp;
mod attributes;
mod audit;
mod closed_retries;
mod cluster_topics;
mod defaults;
mod explain;
mod installation;
mod late_names;
mod manual;
mod partner;
mod precedence;
mod revocation;
mod roles;
mod routes;
mod support;
mod tokens;
mod two_clusters;
mod users;
mod web;
