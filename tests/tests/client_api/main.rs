//! The messaging API as a client generated from `messaging.proto` sees it, with default settings, over TLS.

mod bindings;
mod connecting;
mod delivery;
mod documented;
mod hung_clients;
mod input;
mod isolation;
mod outcomes;
mod support;
