use bytes::Bytes;
use prost::Message as _;

use ferrymq_objects::{
    Action, AttributeValue, Attributes, Authority, AuthorityChange, AuthorityObject,
    AuthorityProfile, Command, CommandError, DeleteKind, Entity, ObjectKind, Remembered,
};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;

use super::{by, command, create, define};
use crate::codec::{
    decode_command, decode_request, encode_command, encode_request, load_definition,
    outcome_from_proto, outcome_to_proto,
};

fn attributes() -> Attributes {
    [
        ("DESCR", AttributeValue::Text("a 'b' é".to_owned())),
        (
            "LIST",
            AttributeValue::List(vec!["x".to_owned(), String::new()]),
        ),
        ("MAXDEPTH", AttributeValue::Number(u64::MAX)),
        ("TRIGGER", AttributeValue::Flag(false)),
        ("USAGE", AttributeValue::Word("XMITQ".to_owned())),
    ]
    .into_iter()
    .collect()
}

fn every_action() -> Vec<Command> {
    let name = "A.B".to_owned();
    let mut actions = vec![
        Action::AlterQueueManager {
            attributes: attributes(),
        },
        Action::SetChannelRule {
            profile: "SHIP.*".into(),
            rule_type: ferrymq_objects::ChannelRuleType::BlockUser,
            attributes: [(
                "USERLIST",
                AttributeValue::List(vec!["nobody".into(), "*MQADMIN".into()]),
            )]
            .into_iter()
            .collect(),
            change: ferrymq_objects::RuleChange::Add,
        },
        Action::Delete {
            kind: DeleteKind::Channel,
            name: name.clone(),
        },
        Action::DeleteAlone {
            kind: DeleteKind::Kind(ObjectKind::LocalQueue),
            name: name.clone(),
        },
    ];
    let profile = AuthorityProfile::new(AuthorityObject::Queue, "A.**").unwrap();
    let entities = vec![
        Entity::new("PRINCIPAL", "app").unwrap(),
        Entity::new("GROUP", "ops").unwrap(),
    ];
    for change in [
        AuthorityChange::Delete,
        AuthorityChange::Set {
            add: [Authority::Get, Authority::Put].into(),
            remove: [Authority::Browse].into(),
        },
    ] {
        actions.push(Action::ChangeAuthorities {
            profile: profile.clone(),
            entities: entities.clone(),
            change,
        });
    }
    for kind in ObjectKind::ALL {
        for (like, replace) in [
            (None, false),
            (Some(String::new()), true),
            (Some(name.clone()), false),
        ] {
            actions.push(Action::Define {
                kind,
                name: name.clone(),
                attributes: attributes(),
                like,
                replace,
            });
        }
        actions.push(Action::Alter {
            kind,
            name: name.clone(),
            attributes: Attributes::new(),
        });
        actions.push(Action::Delete {
            kind: DeleteKind::Kind(kind),
            name: name.clone(),
        });
    }
    let mut commands = vec![create(1)];
    commands.extend(actions.into_iter().map(|action| command(2, action)));
    commands
}

#[test]
fn every_command_reads_back_as_it_was() {
    for command in every_action() {
        let by_somebody = by("CN=ann", 7, command.clone());
        for command in [command, by_somebody] {
            assert_eq!(decode_command(&encode_command(&command)), Ok(command));
        }
    }
}

/// Bytes as hexadecimal digits.
fn bytes(hex: &str) -> Bytes {
    let digit = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(digit).collect()
}

#[test]
fn what_the_first_version_stored_is_read_as_it_was_meant() {
    let defined = decode_command(&bytes(
        "08011210050505050505050505050505050505051a03514d3120e8073a190a06514c4f43414c1201412a0c0a084d415844455054481007",
    ));
    let defined = defined.unwrap();
    assert_eq!((defined.version, &defined.author), (1, &None));
    assert_eq!(
        defined.action,
        Action::Define {
            kind: ObjectKind::LocalQueue,
            name: "A".to_owned(),
            attributes: [("MAXDEPTH", AttributeValue::Number(7))]
                .into_iter()
                .collect(),
            like: None,
            replace: false,
        }
    );
    let deleted = decode_command(&bytes(
        "08011210060606060606060606060606060606061a03514d3120e8074a0c0a074348414e4e454c120143",
    ));
    assert_eq!(
        deleted.unwrap().action,
        Action::Delete {
            kind: DeleteKind::Channel,
            name: "C".to_owned(),
        }
    );
    let mut definitions = ferrymq_objects::Definitions::new();
    definitions.apply(1, &create(1)).unwrap();
    let row = bytes(
        "12720a03514d31120b0a07414c5445524544104d120b0a07435245415445441042120c0a084d415844455054481007120c0a084f424a4543\
         5449441009120a0a0551554555451a014112090a0553484152452800120e0a04545950452206514c4f43414c120e0a055553414745220558\
         4d495451",
    );
    load_definition(&mut definitions, &row).unwrap();
    let owner = &definitions.queue_managers[&create(1).queue_manager];
    assert!(owner.changes.is_empty());
    let queue = owner
        .queues
        .values()
        .find(|q| q.base().name.as_str() == "A");
    let Some(ferrymq_objects::Queue::Local(queue)) = queue else {
        panic!("{queue:?}");
    };
    assert_eq!((queue.max_depth, queue.share), (7, false));
    assert!(queue.base.kept.is_empty());
}

#[test]
fn a_command_of_another_version_is_refused() {
    let mut newer = define(1, "Q");
    newer.version = Command::VERSION + 1;
    let refused = decode_command(&encode_command(&newer));
    assert_eq!(
        refused,
        Err(FormatError::Value {
            field: "version",
            value: newer.version.to_string(),
        })
    );
}

#[test]
fn a_command_that_lacks_something_is_refused() {
    let good = pb::DefinitionProposal::decode(encode_command(&create(1))).unwrap();
    let check = |change: &dyn Fn(&mut pb::DefinitionProposal)| {
        let mut bad = good.clone();
        change(&mut bad);
        assert!(
            decode_command(&Bytes::from(bad.encode_to_vec())).is_err(),
            "{bad:?}"
        );
    };
    check(&|p| p.action = None);
    check(&|p| p.request_id = Bytes::from_static(&[1; 15]));
    check(&|p| p.queue_manager = "no such name!".to_owned());
    check(&|p| {
        let create = pb::CreateQueueManager {
            id: Bytes::from_static(&[1; 17]),
            node: 1,
        };
        p.action = Some(pb::definition_proposal::Action::CreateQueueManager(create));
    });
    check(&|p| {
        let alter = pb::AlterQueueManager {
            attributes: vec![pb::DefinitionAttribute::default()],
        };
        p.action = Some(pb::definition_proposal::Action::AlterQueueManager(alter));
    });
    check(&|p| {
        let delete = pb::DeleteObject {
            kind: "QCLUSTER".to_owned(),
            name: "A".to_owned(),
            keep_authorities: false,
        };
        p.action = Some(pb::definition_proposal::Action::Delete(delete));
    });
    assert!(decode_command(&Bytes::from_static(b"\xff\xff\xff")).is_err());
    assert!(decode_command(&Bytes::new()).is_err());
}

#[test]
fn answers_read_back_as_they_were() {
    let refused = CommandError::NotFound {
        class: ferrymq_objects::ObjectClass::Queue,
        name: "Q".to_owned(),
    };
    for outcome in [
        Ok(ferrymq_objects::Applied::QueueManagerAltered),
        Err(refused),
    ] {
        let remembered = Remembered {
            request: [9; 16],
            index: 12,
            outcome,
        };
        let stored = encode_request(&remembered);
        assert_eq!(decode_request(&stored), Ok(remembered.clone()));
        let sent = outcome_to_proto(&remembered);
        assert_eq!(outcome_from_proto([9; 16], &sent), Ok(remembered.outcome));
    }
    assert!(decode_request(b"").is_err());
}
