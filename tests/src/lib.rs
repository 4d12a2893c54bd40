//! The harness of the system tests. `simulators.rs` beside this file is the root of another package.

pub mod amqp;
pub mod cgroup;
pub mod chaos;
pub mod cluster;
pub mod command_line;
pub mod file_faults;
pub mod power;
pub mod skip;
pub mod slow_disk;
pub mod small_disk;
pub mod traffic;
pub mod wait;
pub mod warnings;
