//! Replicated queue managers, with real processes.

mod channels;
mod clients;
mod manual;
mod site;
