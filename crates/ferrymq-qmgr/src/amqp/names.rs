//! The names that AMQP addresses and links have in a queue manager. They are stored, so these rules must never change.

use ferrymq_amqp::AttachRequest;
use ferrymq_types::QueueName;
use xxhash_rust::xxh3::xxh3_64;

/// Characters of an adapted name before its hash.
const STEM_LENGTH_MAX: usize = QueueName::LENGTH_MAX - 17;

/// The name itself if MQ allows it. Otherwise its start, with `_` for other characters, and a hash of the whole.
pub(super) fn queue(address: &str) -> QueueName {
    let own = QueueName::new(address).ok();
    own.filter(|name| name.as_str() == address)
        .unwrap_or_else(|| {
            let is_allowed = |c: &char| c.is_ascii_alphanumeric() || "./_%".contains(*c);
            let stem = address.chars().take(STEM_LENGTH_MAX);
            let stem: String = stem
                .map(|c| Some(c).filter(is_allowed).unwrap_or('_'))
                .collect();
            let adapted = format!("{stem}.{:016X}", xxh3_64(address.as_bytes()));
            QueueName::new(&adapted).expect("its characters and length are those of a queue name")
        })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_mq_allows_stays_and_others_are_adapted_without_meeting() {
        assert_eq!(queue("ORDERS.in/1").as_str(), "ORDERS.in/1");
        assert_eq!(
            queue("order-events").as_str(),
            "order_events.90025F8E59BEBED3"
        );
        let long = "x".repeat(49);
        let all = [
            "a-b",
            "a b",
            "a_b",
            "a_b ",
            "aüb",
            "",
            &long,
            &format!("{long}y"),
        ];
        let names = std::collections::BTreeSet::from(all.map(queue));
        assert_eq!(names.len(), all.len());
    }
}
