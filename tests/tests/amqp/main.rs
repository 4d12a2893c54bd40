//! The AMQP 1.0 listener of real nodes, with Qpid JMS, Proton and rhea. The clients' side is in `tests/amqp-clients`.

mod artemis;
mod bad_input;
mod library;
mod order;
mod planned_stops;
mod released_addresses;
mod stock_clients;
