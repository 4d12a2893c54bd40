//! What somebody has seen of the definitions: a command of theirs is based on it, and undoes nothing that they have not seen.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{DisplayedObject, RunMqscResponse};
use ferrymq_mqsc::{DisplayNoun, Statement};
use ferrymq_objects::{DefinitionKey, ObjectClass, ObjectKind};
use ferrymq_types::ReasonCode;

use super::sugar::attribute;

/// Up to which index of the log somebody has seen each definition.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    definitions: BTreeMap<DefinitionKey, u64>,
    /// All that are not named above.
    others: Option<u64>,
}

impl Seen {
    /// All of them, up to `index`; 0 if a queue manager that has only just started does not know.
    pub(crate) fn all(index: u64) -> Self {
        Self {
            definitions: BTreeMap::new(),
            others: Some(index).filter(|index| *index != 0),
        }
    }

    /// What a command is based on. `None`: on what the queue manager has when the command comes.
    pub(crate) fn before(&self, statement: &Statement) -> Option<u64> {
        let key = statement.action()?.key()?;
        self.definitions.get(&key).copied().or(self.others)
    }

    /// Notes what the answer to a command has shown.
    pub(crate) fn note(&mut self, statement: &Statement, answer: &RunMqscResponse) {
        if answer.seen == 0 {
            // The queue manager has only just started, and does not know.
            return;
        }
        if let Statement::Display(display) = statement {
            for object in &answer.objects {
                let Some(key) = key(display.noun, object) else {
                    continue;
                };
                if display.shows_all() {
                    self.definitions.insert(key, answer.seen);
                } else {
                    // Of the rest they know what they knew.
                    self.definitions.entry(key).or_insert(answer.seen);
                }
            }
            return;
        }
        // Who is refused as somebody else was first is told so.
        let is_told = [0, ReasonCode::CHANGED_MEANWHILE.get()].contains(&answer.reason);
        if let Some(key) = statement.action().and_then(|action| action.key())
            && is_told
            && !answer.syntax_error
        {
            self.definitions.insert(key, answer.seen);
        }
    }
}

/// The definition that a displayed object is; its status is none.
fn key(noun: DisplayNoun, displayed: &DisplayedObject) -> Option<DefinitionKey> {
    let name = displayed.attributes.first()?.value.as_deref()?;
    let object = |class| Some(DefinitionKey::object(class, name));
    match noun {
        DisplayNoun::QueueManager => Some(DefinitionKey::QueueManager),
        DisplayNoun::Queue { .. } => object(ObjectClass::Queue),
        // Client-connection channels have names of their own.
        DisplayNoun::Channel { .. } => {
            let kind = attribute(displayed, "CHLTYPE").and_then(ObjectKind::from_type_word);
            object(kind.map_or(ObjectClass::Channel, ObjectKind::class))
        }
        DisplayNoun::Process => object(ObjectClass::Process),
        DisplayNoun::Redelivery { effective: false } => object(ObjectClass::Redelivery),
        DisplayNoun::DeadLetterRule => object(ObjectClass::DeadLetterRule),
        DisplayNoun::Kept { kind, .. } => object(ObjectClass::Kept(kind)),
        DisplayNoun::ChannelRule { .. } => Some(DefinitionKey::ChannelRules(name.to_owned())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_client::admin_wire::Attribute;
    use ferrymq_mqsc::parse;

    use super::*;

    fn answer(seen: u64, reason: u32, shown: &[&str]) -> RunMqscResponse {
        let object = |name: &&str| DisplayedObject {
            heading: String::new(),
            attributes: vec![Attribute {
                keyword: "QUEUE".to_owned(),
                value: Some((*name).to_owned()),
                number: false,
            }],
        };
        RunMqscResponse {
            seen,
            reason,
            objects: shown.iter().map(object).collect(),
            ..RunMqscResponse::default()
        }
    }

    #[test]
    fn a_command_is_based_on_what_was_displayed_last() {
        let mut seen = Seen::default();
        let alter = parse("ALTER QLOCAL(A) DESCR('x')").unwrap();
        assert_eq!(seen.before(&alter), None);
        let mut run = |command: &str, answer| {
            seen.note(&parse(command).unwrap(), &answer);
            seen.before(&alter)
        };
        assert_eq!(run("DISPLAY QLOCAL(B)", answer(4, 0, &["B"])), None);
        assert_eq!(run("DISPLAY QSTATUS(A)", answer(4, 0, &["A"])), None);
        assert_eq!(run("DISPLAY QLOCAL(A)", answer(0, 0, &["A"])), None);
        assert_eq!(run("DISPLAY QUEUE(*)", answer(5, 0, &["A", "B"])), Some(5));
        // One attribute is not all.
        let depth = "DISPLAY QLOCAL(A) CURDEPTH";
        assert_eq!(run(depth, answer(6, 0, &["A"])), Some(5));
        assert_eq!(run("DISPLAY QLOCAL(A)", answer(7, 0, &["A"])), Some(7));
        assert_eq!(run("DISPLAY Q(*) ALL", answer(8, 0, &["A"])), Some(8));
        // Done, refused for what was given, refused since somebody was first.
        let change = "ALTER QLOCAL(A) MAXDEPTH(9)";
        assert_eq!(run(change, answer(9, 0, &[])), Some(9));
        assert_eq!(run(change, answer(10, 4005, &[])), Some(9));
        assert_eq!(run(change, answer(11, 9014, &[])), Some(11));
    }

    #[test]
    fn a_client_connection_channel_is_not_the_other_channel_of_its_name() {
        let mut seen = Seen::default();
        let [other, client] = ["SDR", "CLNTCONN"].map(|of_type| {
            parse(&format!("ALTER CHANNEL(X) CHLTYPE({of_type}) DESCR('x')")).unwrap()
        });
        let mut shown = answer(5, 0, &["X"]);
        shown.objects[0].attributes.push(Attribute {
            keyword: "CHLTYPE".to_owned(),
            value: Some("CLNTCONN".to_owned()),
            number: false,
        });
        seen.note(&parse("DISPLAY CHANNEL(X)").unwrap(), &shown);
        assert_eq!((seen.before(&other), seen.before(&client)), (None, Some(5)));
    }

    #[test]
    fn a_plan_is_based_on_one_state_of_all_definitions() {
        let mut seen = Seen::all(3);
        let [a, b] = ["ALTER QMGR DESCR('x')", "DELETE CHANNEL(B)"].map(|c| parse(c).unwrap());
        seen.note(&a, &answer(7, 0, &[]));
        assert_eq!((seen.before(&a), seen.before(&b)), (Some(7), Some(3)));
    }
}
