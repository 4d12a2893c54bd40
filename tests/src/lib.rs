//! Harness and simulator for the suites in `tests/`.

pub mod amqp;
pub mod cgroup;
pub mod chaos;
pub mod cluster;
pub mod command_line;
pub mod file_faults;
mod invariants;
mod oracle;
pub mod power;
pub mod sim;
pub mod skip;
pub mod slow_disk;
pub mod small_disk;
pub mod traffic;
pub mod wait;
pub mod warnings;
