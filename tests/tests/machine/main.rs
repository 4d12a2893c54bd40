//! A node on a machine in trouble, and the recovery procedures of docs/backup.md and docs/cluster.md.

mod cluster;
mod damage;
mod disk;
mod failed_publications;
mod identity;
mod process;
mod support;
mod threads;
