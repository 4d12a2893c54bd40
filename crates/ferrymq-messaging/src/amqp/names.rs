//! The names that AMQP addresses and links have in a queue manager. They are stored, so these rules must never change.

use ferrymq_amqp::AttachRequest;
use ferrymq_types::QueueName;

/// The queue at an address.
pub(super) fn queue(address: &str) -> QueueName {
    QueueName::from_address(address)
}

/// `CLIENTID:NAME`, or `:NAME` for one that all clients share.
pub(super) fn subscription(client_id: &str, request: &AttachRequest) -> String {
    let owner = if request.terminus.is_global {
        ""
    } else {
        client_id
    };
    let owner = owner.replace('\\', r"\\").replace(':', r"\:");
    format!("{owner}:{}", request.subscription_name())
}
