//! The two listeners that serve AMQP. Stock clients use `listen.amqp`. The Java library uses `listen.mq`, which its CCDT names.

use ferrymq_amqp::{Error, OpenRequest};
use ferrymq_channel::parse_connection_name;
use ferrymq_cluster::replication::ReplicaStatus;
use ferrymq_runtime::host::Host;
use ferrymq_transport::Target;
use ferrymq_types::ReasonCode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    Amqp,
    Mq,
}

/// The server-connection channel that the Java library asks for.
pub(super) fn named_channel(request: &OpenRequest) -> Option<&str> {
    request.property("ferrymq.channel")
}

impl Port {
    /// Refuses a client of the other listener, so that each type of channel is reached through one port only.
    pub(super) fn check(self, request: &OpenRequest) -> Result<(), Error> {
        let text = match (self, named_channel(request)) {
            (Self::Amqp, None) | (Self::Mq, Some(_)) => return Ok(()),
            (Self::Amqp, Some(_)) => {
                "this port is for stock AMQP clients; the CCDT must name the port of listen.mq"
            }
            (Self::Mq, None) => {
                "this port is for FerryMQ's own libraries; a stock AMQP client needs the port of listen.amqp"
            }
        };
        Err(Error::from_reason(ReasonCode::CHANNEL_NOT_AVAILABLE, text))
    }

    /// The gossip topic of the members that this listener serves.
    pub(super) const fn topic(self) -> &'static str {
        match self {
            Self::Amqp => "amqp",
            Self::Mq => "amqp-mq",
        }
    }

    pub(super) fn own_address(self, host: &Host) -> Option<Target> {
        match self {
            Self::Amqp => host.amqp_address(),
            Self::Mq => target(&host.client_address()),
        }
    }

    pub(super) fn address_of(self, replica: &ReplicaStatus) -> Option<Target> {
        match self {
            Self::Amqp => replica.amqp_address.clone(),
            Self::Mq => target(&replica.address),
        }
    }
}

pub(super) fn target(connection_name: &str) -> Option<Target> {
    let address = parse_connection_name(connection_name).ok()?.pop()?;
    Some(Target {
        host: address.host,
        port: address.port,
    })
}
