//! TLS on real nodes, with files made by `openssl` and with `curl` as a stock client.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as the tests do")]

mod certificates;
mod channels;
mod files;
mod limits;
mod live;
mod pki;
mod reload;
mod site;
