//! When channels start: the initiator's decisions, and a start that meets a stop.

use ferrymq_engine::ChannelRecords;
use ferrymq_objects::{Action, AttributeValue, Command, Definitions, ObjectKind};
use ferrymq_types::{ChannelName, QueueManagerId};

use super::pair::Pair;
use super::{PERSISTENT, START, channel_name, qmgr, receiver_config};
use crate::{ChannelState, Initiator, InitiatorEffect, ReceiverMca, StopMode, StopStatus};

type Effects = Vec<(ChannelName, InitiatorEffect)>;

/// Two queue managers, and the initiator of one.
struct Site {
    definitions: Definitions,
    initiator: Initiator,
}

fn apply(definitions: &mut Definitions, on: &str, action: Action) {
    let index = definitions.applied_index + 1;
    let command = Command::new(
        qmgr(on),
        START,
        u128::from(index).to_be_bytes(),
        None,
        action,
    );
    definitions.apply(index, &command).unwrap();
}

fn define(kind: ObjectKind, name: &str, address: &str) -> Action {
    let cluster = (kind == ObjectKind::ClusterReceiverChannel).then_some(("CLUSTER", "C"));
    let attributes = cluster.into_iter().chain([("CONNAME", address)]);
    Action::Define {
        kind,
        name: name.into(),
        attributes: attributes
            .map(|(key, text)| (key, AttributeValue::text(text)))
            .collect(),
        like: None,
        replace: true,
    }
}

impl Site {
    /// QM2 has the channel's receiving end, of this kind. The channel ran before.
    fn new(own: &str, kind: ObjectKind) -> Self {
        let mut definitions = Definitions::new();
        definitions.command_version = Command::VERSION;
        for (name, id) in [("QM1", 1), ("QM2", 2)] {
            let id = QueueManagerId::new([id; 16]);
            apply(
                &mut definitions,
                name,
                Action::CreateQueueManager { id, node: 1 },
            );
        }
        apply(
            &mut definitions,
            "QM1",
            define(ObjectKind::ClusterReceiverChannel, "TO.QM1", "one"),
        );
        apply(&mut definitions, "QM2", define(kind, "QM1.TO.QM2", "two"));
        let rows = ChannelRecords {
            senders: Vec::new(),
            receivers: Vec::new(),
            stopped: Vec::new(),
            started: vec![channel_name()],
        };
        let objects = definitions.known_by(&qmgr(own)).unwrap();
        let initiator = Initiator::recover(objects, rows, &mut Vec::new());
        Self {
            definitions,
            initiator,
        }
    }

    fn cluster_sender(state: ChannelState) -> Self {
        let mut site = Self::new("QM1", ObjectKind::ClusterReceiverChannel);
        site.enters(state);
        site
    }

    /// The names of the effects, or of the inputs that they hand on.
    fn decide<T>(&mut self, decide: impl FnOnce(&mut Initiator, &mut Effects) -> T) -> String {
        let mut effects = Vec::new();
        decide(&mut self.initiator, &mut effects);
        let names = effects.iter().map(|(_, effect)| {
            let text = match effect {
                InitiatorEffect::Sender(input) => format!("{input:?}"),
                InitiatorEffect::Requester(input) => format!("{input:?}"),
                other => format!("{other:?}"),
            };
            text.split(['(', ' ']).next().unwrap().to_owned()
        });
        Vec::from_iter(names).join(" ")
    }

    fn enters(&mut self, state: ChannelState) -> String {
        self.decide(|it, effects| it.state_changed(&channel_name(), state, effects))
    }

    fn hears_of(&mut self, partner: &str) -> String {
        let partner = self.definitions.known_by(&qmgr(partner)).unwrap();
        self.decide(|it, effects| it.partner_started(&partner, effects))
    }

    fn partner_moves_to(&mut self, address: &str) -> String {
        let action = define(ObjectKind::ClusterReceiverChannel, "QM1.TO.QM2", address);
        apply(&mut self.definitions, "QM2", action);
        let objects = self.definitions.known_by(&qmgr("QM1")).unwrap();
        self.decide(|it, effects| it.definitions_changed(objects, effects))
    }

    fn stops(&mut self, status: StopStatus) {
        self.decide(|it, effects| it.stop(&channel_name(), StopMode::Quiesce, status, effects));
    }

    fn conversation_begins(&mut self) {
        self.decide(|it, effects| it.conversation_began(&channel_name(), effects));
    }

    fn conversation_ends(&mut self) -> String {
        let status = ReceiverMca::new(receiver_config()).status();
        self.decide(|it, effects| it.conversation_ended(&status, effects))
    }
}

#[test]
fn a_sender_retries_when_its_partner_starts_or_as_soon_as_its_outdated_attempt_fails() {
    let mut site = Site::cluster_sender(ChannelState::Retrying);
    assert_eq!(site.hears_of("QM1"), "");
    assert_eq!(site.hears_of("QM2"), "StartRequested");
    for state in [ChannelState::Binding, ChannelState::Running] {
        site.enters(state);
        assert_eq!(site.hears_of("QM2"), "");
        assert_eq!(site.enters(ChannelState::Retrying), "StartRequested");
        site.enters(ChannelState::Starting);
        assert_eq!(site.enters(ChannelState::Retrying), "", "only once");
    }
}

#[test]
fn a_cluster_sender_gives_up_its_old_address_and_tries_the_new_one() {
    let mut site = Site::cluster_sender(ChannelState::Retrying);
    assert_eq!(site.partner_moves_to("two"), "");
    assert_eq!(
        site.partner_moves_to("a,b"),
        "DefinitionChanged ConnectFailed StartRequested Tell"
    );
    site.enters(ChannelState::Binding);
    assert_eq!(
        site.partner_moves_to("c"),
        "DefinitionChanged ConnectFailed ConnectFailed Tell"
    );
    assert_eq!(site.enters(ChannelState::Retrying), "StartRequested");
}

#[test]
fn no_early_retry_undoes_a_stop_or_a_shutdown() {
    let mut site = Site::cluster_sender(ChannelState::Binding);
    site.hears_of("QM2");
    site.stops(StopStatus::Stopped);
    // The machine had failed before the stop reached it.
    assert_eq!(site.enters(ChannelState::Retrying), "");
    assert_eq!(site.hears_of("QM2"), "");
    assert_eq!(site.partner_moves_to("a"), "DefinitionChanged Tell");
    assert_eq!(site.decide(Initiator::quiesce), "StopRequested Remove");
    assert_eq!(site.enters(ChannelState::Inactive), "");
    assert_eq!(site.partner_moves_to("b"), "");
}

#[test]
fn a_requester_calls_again_after_its_last_conversation_until_it_is_stopped() {
    let mut site = Site::new("QM2", ObjectKind::RequesterChannel);
    site.conversation_begins();
    site.conversation_begins();
    assert_eq!(site.conversation_ends(), "");
    assert_eq!(site.conversation_ends(), "CallAgain");

    site.conversation_begins();
    site.stops(StopStatus::Stopped);
    assert_eq!(
        site.decide(|it, effects| it.start(&channel_name(), effects)),
        ""
    );
    assert_eq!(site.conversation_ends(), "CallAgain");

    site.conversation_begins();
    assert_eq!(site.decide(Initiator::suspend_requesters), "StopRequested");
    assert_eq!(site.conversation_ends(), "");
    assert_eq!(site.decide(Initiator::resume_requesters), "StartRequested");

    site.conversation_begins();
    site.stops(StopStatus::Inactive);
    assert_eq!(site.conversation_ends(), "");
    assert_eq!(site.decide(Initiator::resume_requesters), "");
}

#[test]
fn regression_a_start_waits_for_the_stop_and_the_last_command_wins() {
    for (last, expected) in [
        (None, ChannelState::Running),
        (Some(StopStatus::Inactive), ChannelState::Inactive),
        (Some(StopStatus::Stopped), ChannelState::Stopped),
    ] {
        let mut pair = Pair::running();
        pair.hold_down = true;
        pair.from.put("a", "Q", PERSISTENT);
        pair.settle();
        pair.stop(StopMode::Quiesce, StopStatus::Stopped);
        pair.start();
        if let Some(status) = last {
            pair.stop(StopMode::Quiesce, status);
        }
        assert_eq!(pair.sender.state(), ChannelState::Stopping);
        assert_eq!(pair.from.stopped, expected == ChannelState::Stopped);
        pair.hold_down = false;
        pair.settle();
        assert_eq!(pair.sender.state(), expected);
        assert_eq!(pair.to.bodies("Q"), ["a"]);
    }
}

#[test]
fn regression_a_deleted_channel_is_no_longer_stopped() {
    let mut site = Site::new("QM2", ObjectKind::RequesterChannel);
    site.stops(StopStatus::Stopped);
    let mut objects = site.definitions.known_by(&qmgr("QM2")).unwrap();
    std::sync::Arc::make_mut(&mut objects)
        .channels
        .remove(&channel_name());
    assert_eq!(
        site.decide(|it, effects| it.definitions_changed(objects, effects)),
        "StopRequested Remove"
    );
    assert!(site.initiator.stopped().is_empty());
}

#[test]
fn a_start_during_an_attempt_skips_the_next_wait() {
    let mut site = Site::cluster_sender(ChannelState::Binding);
    site.decide(|it, effects| it.start(&channel_name(), effects));
    assert_eq!(site.enters(ChannelState::Retrying), "StartRequested");
}
