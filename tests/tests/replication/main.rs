//! Replicated queue managers, with real processes.

mod channels;
mod clients;
mod conversion;
mod failover;
mod manual;
mod repair;
mod site;
mod support;
