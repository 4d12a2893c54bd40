//! Uniform clusters, with real nodes.
#![cfg(test)]

mod balancing;
mod definitions;
mod grow;
mod mesh;
mod redistribution;
