//! Replicated queue managers, with real processes.

mod catch_up;
mod channels;
mod clients;
mod conversion;
mod divergence;
mod failover;
mod manual;
mod repair;
mod site;
mod support;
