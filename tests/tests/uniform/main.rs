//! Uniform clusters, with real nodes.
#![cfg(test)]

mod definitions;
