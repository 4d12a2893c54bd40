use std::sync::Arc;

use ferrymq_objects::{Action, Command, Definitions};
use ferrymq_types::{Death, FailureRecord, Foreign, ReasonCode, Sequence, Timestamp};

use super::*;
use crate::channels::directory::KnownPartner;

/// A name, and the byte that fills its id.
type Identity = (&'static str, u8);

const OURS: &[Identity] = &[("QM1", 1), ("QM2", 2), ("QM3", 3)];
const BANK: Identity = ("BANK", 0xB0);
const THEIR_QM2: Identity = ("QM2", 0xB2);
const QUALIFIED: &str = "QM2.ID.B2B2B2B2";

/// A transmission queue named QM2, with the sender `OUT`.
pub(crate) const ROUTE: &str =
    "DEFINE QLOCAL(QM2) USAGE(XMITQ);DEFINE CHANNEL(OUT) CHLTYPE(SDR) CONNAME('h') XMITQ(QM2)";

pub(crate) fn name(text: &str) -> QueueManagerName {
    text.parse().unwrap()
}

pub(crate) fn id(byte: u8) -> QueueManagerId {
    QueueManagerId::new([byte; 16])
}

/// Each member has run its script, if it has one.
pub(crate) fn definitions(members: &[Identity], scripts: &[&str]) -> Arc<Definitions> {
    let mut definitions = Definitions::new();
    for (n, (member, byte)) in members.iter().enumerate() {
        let lines = scripts
            .get(n)
            .into_iter()
            .flat_map(|it| it.split_terminator(';'));
        let actions = lines.map(|line| ferrymq_mqsc::parse(line).unwrap().action().unwrap());
        let create = Action::CreateQueueManager {
            id: id(*byte),
            node: u64::from(*byte),
        };
        for action in [create].into_iter().chain(actions) {
            let index = definitions.applied_index + 1;
            let request = u128::from(index).to_be_bytes();
            let command = Command::new(name(member), Timestamp::ZERO, request, None, action);
            definitions.apply(index, &command).unwrap();
        }
    }
    Arc::new(definitions)
}

/// The directory of the first member.
fn directory(members: &[Identity], scripts: &[&str], met: &[(&str, Identity)]) -> Directory {
    let partners = met.iter().map(|(channel, it)| {
        let partner = KnownPartner {
            name: name(it.0),
            id: id(it.1),
            is_current: true,
        };
        (ChannelName::new(channel).unwrap(), vec![partner])
    });
    Directory::new(
        name(members[0].0),
        definitions(members, scripts),
        partners.collect(),
    )
}

fn request(reply_to: &str, hops: u32) -> Message {
    Message {
        descriptor: MessageDescriptor {
            reply_to_queue: "REPLIES".into(),
            reply_to_queue_manager: reply_to.into(),
            channel_hops: hops,
            ..MessageDescriptor::default()
        },
        header: Bytes::new(),
        body: "payment".into(),
    }
}

fn translator(sender: Identity) -> Translator {
    Translator::new("IN".parse().unwrap(), name(sender.0), id(sender.1))
}

/// The reply-to queue manager of a relayed request after a channel.
fn cross(reply_to: &str, from: &mut Directory, to: &mut Directory) -> String {
    let (mut message, sender) = (request(reply_to, 2), from.queue_manager().clone());
    let sender_id = from.member(&sender).unwrap();
    let mut translator = Translator::new("IN".parse().unwrap(), sender, sender_id);
    translator.stated = state_names(&message, from);
    translator.translate_message(&mut message, to);
    message.descriptor.reply_to_queue_manager
}

#[test]
fn regression_a_namesake_is_qualified_here_and_restored_on_its_own_side() {
    let ours = &mut directory(OURS, &[], &[]);
    let longest = "Q23456789012345678901234567890123456789012345678";
    for members in [&[THEIR_QM2][..], &[BANK, THEIR_QM2]] {
        let theirs = &mut directory(members, &[], &[]);
        assert_eq!(cross("QM2", theirs, ours), QUALIFIED);
        assert_eq!(cross(QUALIFIED, ours, theirs), "QM2");
        assert_eq!(cross(QUALIFIED, theirs, ours), QUALIFIED);
    }
    let [one, other] = &mut [1, 2].map(|byte| directory(&[(longest, byte)], &[], &[]));
    let qualified = cross(longest, one, other);
    assert_eq!(qualified, format!("{longest:.36}.ID.01010101"));
    assert_eq!(cross(&qualified, other, one), longest);
}

#[test]
fn our_request_returns_through_a_partner_with_its_name() {
    let ours = &mut directory(OURS, &[], &[]);
    for mut bank in [
        directory(&[BANK], &[], &[]),
        directory(&[BANK], &[ROUTE], &[("OUT", OURS[1])]),
        directory(&[BANK, THEIR_QM2], &[], &[]),
        directory(&[THEIR_QM2], &[], &[]),
    ] {
        for reply_to in ["QM1", "QM2", "REPLY.ALIAS"] {
            let there = cross(reply_to, ours, &mut bank);
            assert_eq!(cross(&there, &mut bank, ours), reply_to);
        }
    }
}

#[test]
fn a_name_is_kept_if_its_route_leads_to_the_partner_or_an_alias_replaces_it() {
    let theirs = &mut directory(&[THEIR_QM2], &[], &[]);
    let receiver = "DEFINE CHANNEL(OUT) CHLTYPE(RCVR)";
    let gateway = format!("{receiver};{}", ROUTE.replace("OUT", "ON"));
    let alias = ROUTE.replace("QM2", "X") + ";DEFINE QREMOTE(QM2) RQMNAME(QM2) XMITQ(X)";
    for (scripts, met, expected) in [
        ([ROUTE, "", ""], None, "QM2"),
        ([alias.as_str(), "", ""], Some(BANK), "QM2"),
        ([ROUTE, receiver, ""], Some(THEIR_QM2), "QM2"),
        ([ROUTE, "", gateway.as_str()], None, "QM2"),
        (["DEFINE QREMOTE(QM2) RQMNAME(BANK)", "", ""], None, "QM2"),
        ([ROUTE, receiver, ""], None, QUALIFIED),
        ([ROUTE, "", receiver], None, QUALIFIED),
        ([alias.as_str(), "", ""], Some(OURS[1]), QUALIFIED),
    ] {
        let met = met.map(|partner| ("OUT", partner));
        let ours = &mut directory(OURS, &scripts, met.as_slice());
        assert_eq!(cross("QM2", theirs, ours), expected, "{scripts:?} {met:?}");
    }
}

#[test]
fn regression_a_member_behind_the_gateway_does_not_answer_our_namesake() {
    let behind = &mut directory(&[OURS[2], OURS[0], OURS[1]], &[], &[]);
    for (partner, expected) in [
        (THEIR_QM2, QUALIFIED),
        (BANK, "QM2.ID.01010101"),
        (OURS[1], "QM2"),
    ] {
        let gateway = &mut directory(OURS, &[ROUTE], &[("OUT", partner)]);
        assert_eq!(cross("QM2", gateway, behind), expected);
    }
}

#[test]
fn regression_two_partners_with_one_name_do_not_get_each_others_replies() {
    let script = format!("{ROUTE};DEFINE CHANNEL(A) CHLTYPE(RCVR);DEFINE CHANNEL(B) CHLTYPE(RCVR)");
    let (theirs, other) = (&mut directory(&[THEIR_QM2], &[], &[]), ("QM2", 0xC2));
    for (channel, expected) in [("OUT", QUALIFIED), ("B", QUALIFIED), ("DELETED", "QM2")] {
        let hub = &mut directory(
            &OURS[..1],
            &[script.as_str()],
            &[("A", THEIR_QM2), (channel, other)],
        );
        assert_eq!(cross("QM2", theirs, hub), expected, "{channel}");
    }
}

#[test]
fn a_sender_that_states_nothing_is_judged_by_its_name() {
    let ours = &mut directory(OURS, &[], &[]);
    for (sender, reply_to, hops, expected) in [
        (THEIR_QM2, "QM2", 1, QUALIFIED),
        (THEIR_QM2, "QM3", 1, "QM3"),
        (THEIR_QM2, "QM3", 2, "QM3.ID.B2B2B2B2"),
        (BANK, "QM3", 2, "QM3"),
        (OURS[1], "QM3", 2, "QM3"),
    ] {
        let mut message = request(reply_to, hops);
        translator(sender).translate_message(&mut message, ours);
        assert_eq!(message.descriptor.reply_to_queue_manager, expected);
    }
}

#[test]
fn regression_every_dead_letter_header_of_a_namesake_is_qualified() {
    let dead = |origin: &str, hops| {
        let mut message = request("", hops);
        for origin in [origin, "", origin] {
            let (descriptor, reason) = (&mut message.descriptor, ReasonCode::Q_FULL);
            message.body = DeadLetterHeader::wrap(
                descriptor,
                &message.body,
                reason,
                "Q",
                origin,
                "IN",
                Timestamp::ZERO,
            );
        }
        message
    };
    let ours = &mut directory(OURS, &[], &[]);
    for (sender, hops, expected) in [
        (THEIR_QM2, 1, QUALIFIED),
        (BANK, 2, "QM2.ID.B0B0B0B0"),
        (OURS[2], 2, "QM2"),
    ] {
        let mut message = dead("QM2", hops);
        translator(sender).translate_message(&mut message, ours);
        assert_eq!(message, dead(expected, hops));
    }
}

#[test]
fn regression_the_origin_in_a_record_is_qualified_and_keeps_its_verdict() {
    let ours = &mut directory(OURS, &[], &[]);
    for (sender, verdict) in [
        (THEIR_QM2, None),
        (THEIR_QM2, Some(false)),
        (BANK, Some(true)),
    ] {
        let mut record = FailureRecord::default();
        let death = Death {
            reason: ReasonCode::Q_FULL,
            cause: String::new(),
            cause_hash: 0,
            queue_manager: name("QM2"),
            queue: QueueName::new("Q").unwrap(),
            sequence: Sequence::ZERO,
            failed: 0,
            last_consumer: String::new(),
            time: Timestamp::ZERO,
            by: String::new(),
        };
        record.die(death, 0);
        if let Some(is_returnable) = verdict {
            record.mark_foreign(is_returnable);
        }
        let mut message = request("", 1);
        message.descriptor.failure = Some(Box::new(record));
        translator(sender).translate_message(&mut message, ours);
        let record = message.descriptor.failure.unwrap();
        assert_eq!(
            record.foreign(),
            Some(Foreign::new(verdict.unwrap_or(true)))
        );
        assert_eq!(
            record.current.unwrap().queue_manager,
            name("QM2").qualified(id(sender.1))
        );
    }
}
