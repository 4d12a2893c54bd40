//! Replicated queue managers, with real processes.

mod addresses;
mod amqp;
mod catch_up;
mod channels;
mod clients;
mod conversion;
mod divergence;
mod failover;
mod full_journal;
mod load_balancer;
mod manual;
mod names;
mod operations;
mod readiness;
mod recovery_site;
mod relay;
mod repair;
mod sick_leader;
mod site;
mod slow_disks;
mod startup_scripts;
mod support;
