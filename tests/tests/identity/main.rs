//! Users, tokens, roles, security attributes and the audit log, on real nodes.

mod attributes;
mod audit;
mod explain;
mod manual;
mod roles;
mod support;
mod tokens;
mod users;
