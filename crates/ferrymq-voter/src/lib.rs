//! Voter.
