//! A connection, driven by a scripted peer and a scripted owner.
#![allow(clippy::arithmetic_side_effects, reason = "tests")]

mod conformance;
mod consumers;
mod handshake;
mod input;
mod links;
mod peer;
mod producers;
mod sessions;
mod transactions;

use std::time::Duration;

use bytes::Bytes;
use fe2o3_amqp_types::messaging::DeliveryState;
use fe2o3_amqp_types::performatives::Performative;
use serde_amqp::Value;

use ferrymq_types::{ReasonCode, Timestamp};

use self::peer::*;
pub(crate) use self::peer::{described, encode};
use crate::*;
