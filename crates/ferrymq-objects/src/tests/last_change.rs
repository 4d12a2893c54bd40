//! Two who change the same definition: the second is told of the first.

use ferrymq_types::Timestamp;

use super::{Bench, assert_read_back, attributes, text};
use crate::{
    Action, Applied, AttributeValue, Author, AuthorityChange, AuthorityObject, AuthorityProfile,
    ChannelRuleType, Command, CommandError, DefinitionKey, DeleteKind, Entity, LastChange,
    ObjectClass, ObjectKind, RuleChange,
};

/// A queue manager of a cluster whose nodes all understand this release.
fn bench() -> Bench {
    let mut b = Bench::new();
    b.definitions.command_version = Command::VERSION;
    b
}

impl Bench {
    /// A command of somebody who had seen the definitions up to `seen`.
    fn by(&mut self, name: &str, seen: u64, action: Action) -> Result<Applied, CommandError> {
        self.index += 1;
        let mut command = self.command(action);
        let name = name.to_owned();
        command = Command::new(
            command.queue_manager,
            command.time,
            command.request,
            Some(Author { name, seen }),
            command.action,
        );
        self.definitions.apply(self.index, &command)
    }
}

fn alter(description: &str) -> Action {
    Action::Alter {
        kind: ObjectKind::LocalQueue,
        name: "Q".into(),
        attributes: attributes(&[("DESCR", text(description))]),
    }
}

fn define(replace: bool) -> Action {
    Action::Define {
        kind: ObjectKind::LocalQueue,
        name: "Q".into(),
        attributes: attributes(&[]),
        like: None,
        replace,
    }
}

fn delete(kind: DeleteKind) -> Action {
    Action::Delete {
        kind,
        name: "Q".into(),
    }
}

fn queue() -> DefinitionKey {
    DefinitionKey::Object(ObjectClass::Queue, "Q".into())
}

#[test]
fn what_changed_since_it_was_looked_at_is_not_overwritten() {
    let mut b = bench();
    b.by("ann", 1, define(false)).unwrap();
    let seen = b.index;
    b.by("bob", seen, alter("bob's")).unwrap();
    let changed = LastChange {
        index: b.index,
        time: Timestamp::from_millis(1_000_000 + b.index),
        author: "bob".into(),
    };
    for action in [
        alter("ann's"),
        define(true),
        delete(DeleteKind::Kind(ObjectKind::LocalQueue)),
    ] {
        let refused = b.by("ann", seen, action.clone()).unwrap_err();
        let what = "QUEUE(Q)".to_owned();
        let last = changed.clone();
        assert_eq!(refused, CommandError::Changed { what, last });
        assert_eq!(refused.reason().get(), 9014);
        let told = refused.message().text;
        let by = "QUEUE(Q) was changed by bob on 1970-01-01 at 00.16.40 UTC";
        assert!(told.starts_with(by), "{told}");
        // Who has seen it may.
        let mut fresh = Bench {
            definitions: b.definitions.clone(),
            index: b.index,
        };
        fresh.by("ann", changed.index, action).unwrap();
    }
    // It is there: who did not know that is told so as ever.
    let exists = b.by("ann", seen, define(false)).unwrap_err();
    assert_eq!(exists.reason().get(), 4001);
    // Other definitions are nobody's business here.
    let qmgr = Action::AlterQueueManager {
        attributes: attributes(&[("DESCR", text("x"))]),
    };
    b.by("ann", seen, qmgr.clone()).unwrap();
    assert!(b.by("bob", seen, qmgr).is_err());
}

#[test]
fn a_program_whose_change_depends_on_nothing_is_not_asked_what_it_saw() {
    let mut b = bench();
    b.by("ann", 1, define(false)).unwrap();
    b.must(alter("a program's"));
    let last = &b.qm1().changes[&queue()];
    assert_eq!((last.index, last.author.as_str()), (b.index, ""));
    let refused = b.by("ann", 1, alter("ann's")).unwrap_err();
    assert!(refused.message().text.contains("by a program on"));
}

#[test]
fn records_that_add_to_others_overwrite_nothing() {
    let mut b = bench();
    let rule = |change, user: &str| Action::SetChannelRule {
        profile: "C.*".into(),
        rule_type: ChannelRuleType::BlockUser,
        attributes: attributes(&[("USERLIST", AttributeValue::List(vec![user.to_owned()]))]),
        change,
    };
    let profile = AuthorityProfile::new(AuthorityObject::Queue, "Q").unwrap();
    let authority = |user: &str, change| Action::ChangeAuthorities {
        profile: profile.clone(),
        entities: vec![Entity::new("PRINCIPAL", user).unwrap()],
        change,
    };
    let none = || AuthorityChange::Set {
        add: Default::default(),
        remove: Default::default(),
    };
    b.by("ann", 1, rule(RuleChange::Add, "x")).unwrap();
    b.by("ann", 1, authority("x", none())).unwrap();
    b.by("bob", 1, authority("y", none())).unwrap();
    for overwrites in [
        rule(RuleChange::Replace, "y"),
        authority("x", AuthorityChange::Delete),
    ] {
        let refused = b.by("bob", 1, overwrites.clone()).unwrap_err();
        assert_eq!(refused.reason().get(), 9014);
        b.by("bob", b.index, overwrites).unwrap();
    }
}

#[test]
fn what_is_gone_has_no_last_change() {
    let mut b = bench();
    let profile = AuthorityProfile::new(AuthorityObject::Queue, "Q").unwrap();
    b.must(define(false));
    b.must(Action::ChangeAuthorities {
        profile: profile.clone(),
        entities: vec![Entity::new("GROUP", "ops").unwrap()],
        change: AuthorityChange::Set {
            add: Default::default(),
            remove: Default::default(),
        },
    });
    assert!(b.qm1().changes.contains_key(&queue()));
    b.must(delete(DeleteKind::Kind(ObjectKind::LocalQueue)));
    assert!(b.qm1().changes.is_empty(), "{:?}", b.qm1().changes);
}

#[test]
fn inv_r7_a_command_that_some_node_may_not_understand_is_refused_until_the_log_says_that_all_do() {
    let mut b = Bench::new();
    let refused = b.by("ann", 1, define(false)).unwrap_err();
    assert_eq!(refused, CommandError::NotYet { version: 13 });
    assert_eq!(refused.reason().get(), 9015);
    assert!(b.qm1().changes.is_empty());
    // What every release understands goes on meanwhile, and nodes of both note the same.
    b.must(define(false));
    assert!(b.qm1().changes.is_empty());
    b.definitions.command_version = Command::VERSION;
    b.by("ann", 1, alter("x")).unwrap();
    assert_eq!(b.qm1().changes[&queue()].author, "ann");
}

#[test]
fn refusals_are_remembered_with_who_was_first() {
    for refused in [
        CommandError::NotYet { version: 9 },
        CommandError::Changed {
            what: "QMGR".into(),
            last: LastChange {
                index: 7,
                time: Timestamp::from_millis(8),
                author: "CN=bob".into(),
            },
        },
    ] {
        assert_read_back([1; 16], Err(refused));
    }
}

#[test]
fn who_adds_a_record_does_not_see_those_of_others_by_it() {
    let rule = |change| Action::SetChannelRule {
        profile: "C".into(),
        rule_type: ChannelRuleType::BlockUser,
        attributes: attributes(&[("USERLIST", AttributeValue::List(vec!["x".to_owned()]))]),
        change,
    };
    let add = rule(RuleChange::Add);
    let mut b = bench();
    let displayed = b.index;
    assert_eq!(b.qm1().unseen_change(&add, displayed), None);
    b.by("bob", displayed, add.clone()).unwrap();
    let (key, last) = b.qm1().unseen_change(&add, displayed).unwrap();
    assert_eq!(key.to_string(), "CHLAUTH(C)");
    assert_eq!(last.author, "bob");
    // What she knows is still what was displayed.
    let removal = b.by("ann", displayed, rule(RuleChange::RemoveAll));
    assert!(matches!(removal, Err(CommandError::Changed { .. })));
    assert_eq!(b.qm1().unseen_change(&add, b.index), None);
}
