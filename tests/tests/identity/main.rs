//! Users, tokens, roles, security attributes and the audit log, on real nodes.

mod attributes;
mod audit;
mod explain;
mod manual;
mod partner;
mod roles;
mod routes;
mod support;
mod tokens;
mod users;
