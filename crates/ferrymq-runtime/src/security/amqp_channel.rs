//! The channel of an AMQP connection. AMQP clients cannot name one, so the listener's port selects it.

use ferrymq_objects::{Channel, QueueManager, ServerConnectionChannel};
use ferrymq_types::ChannelName;

use super::admission::TEMPLATE_PREFIX;

/// The AMQP channel with this `PORT`; if none has it, any AMQP channel. A stopped one is the result only if no candidate runs,
/// so that `STOP CHANNEL` refuses clients and does not pass them to the channel of another port.
///
/// # Errors
/// The cause and the remedy, if several candidates run.
pub fn select_amqp_channel(
    objects: &QueueManager,
    port: u16,
    is_stopped: impl Fn(&ChannelName) -> bool,
) -> Result<Option<&ServerConnectionChannel>, String> {
    let defined = objects
        .channels
        .values()
        .filter_map(|channel| match channel {
            Channel::Amqp(it) => Some((it, channel.amqp()?.port)),
            _ => None,
        });
    let mut candidates: Vec<_> = defined
        .filter(|(it, _)| !it.base.name.as_str().starts_with(TEMPLATE_PREFIX))
        .collect();
    if candidates.iter().any(|(_, own)| *own == u32::from(port)) {
        candidates.retain(|(_, own)| *own == u32::from(port));
    }
    let mut candidates = candidates.iter().map(|(channel, _)| *channel);
    let mut running = candidates.clone().filter(|it| !is_stopped(&it.base.name));
    match (running.next(), running.next()) {
        (Some(one), Some(other)) => Err(format!(
            "the AMQP channels {} and {} could both serve port {port}; give only one of them PORT({port}), or stop the other",
            one.base.name, other.base.name
        )),
        (only, _) => Ok(only.or_else(|| candidates.next())),
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_mqsc::parse;
    use ferrymq_scripts::Rehearsal;

    use super::*;

    fn selected(ports: &[(&str, u16)], stopped: &[&str]) -> Result<Option<String>, String> {
        let mut definitions = Rehearsal::new();
        let amqp = ports
            .iter()
            .map(|(name, port)| format!("DEFINE CHANNEL({name}) CHLTYPE(AMQP) PORT({port})"));
        for command in amqp.chain(["DEFINE CHANNEL(GRPC) CHLTYPE(SVRCONN)".to_owned()]) {
            definitions.make_true(&parse(&command).unwrap()).unwrap();
        }
        let is_stopped = |name: &ChannelName| stopped.contains(&name.as_str());
        let channel = select_amqp_channel(definitions.queue_manager(), 5672, is_stopped)?;
        Ok(channel.map(|channel| channel.base.name.to_string()))
    }

    #[test]
    fn the_port_selects_a_channel_and_a_stopped_one_is_not_bypassed() {
        let is = |name: &str| Ok(Some(name.to_owned()));
        assert_eq!(selected(&[], &[]), Ok(None));
        assert_eq!(selected(&[("A", 1)], &[]), is("A"));
        assert_eq!(selected(&[("A", 1), ("B", 5672)], &[]), is("B"));
        assert_eq!(selected(&[("A", 1), ("B", 5672)], &["B"]), is("B"));
        for port in [1, 5672] {
            let both = [("A", port), ("B", port)];
            assert_eq!(selected(&both, &["A"]), is("B"));
            assert!(selected(&both, &[]).unwrap_err().contains("A and B"));
        }
    }
}
