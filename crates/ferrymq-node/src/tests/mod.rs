//! Tests of the application API: a real engine and store in this process, and no listener.

mod application;
mod autoconfig;
mod browse_pages;
mod closed_queues;
mod closed_senders;
mod homes;
mod other_groups;
mod ownership;
mod pressure;
mod putters;
mod queue_names;
mod rig;
