//! The simulators, and the invariants that they check. They are a package apart from the system tests, because they link the engine.

mod invariants;
mod oracle;
pub mod sim;
