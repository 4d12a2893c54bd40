//! Tests of the application API: a real engine and store in this process, and no listener.

mod application;
mod pressure;
mod rig;
