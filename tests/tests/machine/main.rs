//! A node on a machine in trouble, and the recovery procedures of docs/reference/backup.md and docs/reference/nodes.md.

mod cluster;
mod damage;
mod disk;
mod failed_publications;
mod identity;
mod process;
mod support;
mod threads;
