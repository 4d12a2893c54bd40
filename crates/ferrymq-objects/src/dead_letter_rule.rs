//! Rules of the dead-letter service and the poison service: what they do with which dead messages. `DLQRULE`.
//!
//! Rules are ours; their patterns are those of the rules tables of IBM MQ's `runmqdlq`, their actions those of WCF's poison messages.

use core::time::Duration;

use ferrymq_deadletter::{
    Code, Conditions, DeadLetterAction, PoisonAction, QuarantineAction, Terms,
};
use ferrymq_types::{AttributeValue, ObjectId, ObjectName, QueueManagerName, QueueName, Timestamp};

use crate::attribute::{AttributeError, AttributeForm, AttributeProblem};
use crate::kind::ObjectKind;
use crate::table::codec::{Seconds, YesNo, codec, date, time};
use crate::table::forms::{DESCRIPTION, NAME, NINES, SHOWN, number, one_of, text};
use crate::table::{Row, Tabled, attributes, words};

words!(DeadLetterAction: "IGNORE" = Ignore, "RETRY" = Retry, "KILL" = Kill, "FORWARD" = Forward, "REJECT" = Reject, "HOLD" = Hold);
words!(PoisonAction: "MOVE" = Move, "DROP" = Drop, "REJECT" = Reject, "FAULT" = Fault);
words!(QuarantineAction: "IGNORE" = Ignore, "REPROCESS" = Reprocess, "KILL" = Kill, "REJECT" = Reject, "FAULT" = Fault);

/// `UNDOWINDOW` where a rule does not say another: a day.
pub const UNDO_WINDOW_DEFAULT: Duration = Duration::from_secs(86_400);

/// Longest delay or undo window, seconds: 999 days.
const SECONDS_MAX: u64 = 86_313_600;

/// Longest pattern, in characters.
const PATTERN_LENGTH_MAX: usize = 256;

/// What is done with dead messages of a kind. The first rule that fits, by `SEQ` and then by name, decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterRule {
    /// Never used again.
    pub id: ObjectId,
    /// The name.
    pub name: ObjectName,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `SEQ`: its place among the rules, the lowest first. Default 100.
    pub sequence: u32,
    /// Which messages it is for.
    pub conditions: Conditions,
    /// `SELECTOR`: a condition on their properties as well; blank is none.
    pub selector: String,
    /// What is done with them.
    pub terms: Terms,
    /// `UNDOWINDOW`, seconds in MQSC: how long what it removes can be brought back. Default a day.
    pub undo_window: Duration,
    /// `FWDQ`, for `DLQACT(FORWARD)`.
    pub forward_queue: Option<QueueName>,
    /// `FWDQM`; blank is this one.
    pub forward_queue_manager: Option<QueueManagerName>,
    /// `HEADER`: whether forwarded messages keep what says why they are dead. Default `YES`.
    pub header: bool,
    /// `ALERT`: operators are told at once of each message that it fits. Default `NO`.
    pub alert: bool,
    /// `OBSERVE`: it only says what it would do, and the next rule that fits decides. Default `NO`.
    pub observe: bool,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

const ANY: &str = "*";

/// A condition of a rule: `None` is `*`.
struct Condition;

codec!(
    Condition: Option<String>,
    |pattern| AttributeValue::text(pattern.as_deref().unwrap_or(ANY)),
    |v| Some(v.as_str().filter(|pattern| *pattern != ANY).map(str::to_owned))
);
codec!(
    Condition: Option<u32>,
    |code| code.map_or_else(|| AttributeValue::Word(ANY.to_owned()), AttributeValue::number),
    |v| Some(v.as_u32())
);

const PATTERN: AttributeForm = text(PATTERN_LENGTH_MAX);
const COUNT: AttributeForm = number(0, 1_000);
const SECONDS: AttributeForm = number(0, SECONDS_MAX);

attributes! {
    DeadLetterRule, &[ObjectKind::DeadLetterRule];
    ALERT: one_of::<YesNo>() => field(alert as YesNo);
    ALTDATE: SHOWN => computed(|o| Some(date(o.altered)));
    ALTTIME: SHOWN => computed(|o| Some(time(o.altered)));
    APPLIDAT: PATTERN => field(conditions.application_identity_data as Condition);
    APPLNAME: PATTERN => field(conditions.application_name as Condition);
    APPLTYPE: AttributeForm::Code(Code::ApplicationType) => field(conditions.application_type as Condition);
    CAUSE: PATTERN => field(conditions.cause as Condition);
    CYCLEDELAY: SECONDS => field(terms.cycle_delay as Seconds);
    DESCR: DESCRIPTION => field(description);
    DLQACT: one_of::<DeadLetterAction>() => field(terms.action);
    FEEDBACK: AttributeForm::Code(Code::Reason) => field(conditions.feedback as Condition);
    FORMAT: PATTERN => field(conditions.format as Condition);
    FWDQ: NAME => field(forward_queue);
    FWDQM: AttributeForm::QueueManagerName => field(forward_queue_manager);
    HEADER: one_of::<YesNo>() => field(header as YesNo);
    MAXCYCLES: COUNT => field(terms.cycles_max);
    MAXPOISONCYCLES: COUNT => field(terms.poison_cycles_max);
    MSGTYPE: AttributeForm::Code(Code::MessageType) => field(conditions.message_type as Condition);
    OBSERVE: one_of::<YesNo>() => field(observe as YesNo);
    OPERATION: PATTERN => field(conditions.operation as Condition);
    ORIGQ: PATTERN => field(conditions.origin_queue as Condition).synonyms(&["DESTQ"]);
    ORIGQM: PATTERN => field(conditions.origin_queue_manager as Condition).synonyms(&["DESTQM"]);
    PERSIST: AttributeForm::Code(Code::Persistence) => field(conditions.persistence as Condition);
    POISONACT: one_of::<PoisonAction>() => field(terms.poison_action);
    PSNACT: one_of::<QuarantineAction>() => field(terms.quarantine_action);
    PSNDELAY: SECONDS => field(terms.quarantine_delay as Seconds);
    REASON: AttributeForm::Code(Code::Reason) => field(conditions.reason as Condition);
    REPLYQ: PATTERN => field(conditions.reply_queue as Condition);
    REPLYQM: PATTERN => field(conditions.reply_queue_manager as Condition);
    SELECTOR: AttributeForm::Selector => field(selector);
    SEQ: NINES => field(sequence);
    UNDOWINDOW: SECONDS => field(undo_window as Seconds);
    USERID: PATTERN => field(conditions.user as Condition);
}

impl Tabled for DeadLetterRule {
    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        Some(ObjectKind::DeadLetterRule)
    }
}

impl DeadLetterRule {
    /// A rule for every message that does nothing, id and time zero.
    #[must_use]
    pub fn with_defaults(name: ObjectName) -> Self {
        Self {
            id: ObjectId::ZERO,
            name,
            description: String::new(),
            sequence: 100,
            conditions: Conditions::default(),
            selector: String::new(),
            terms: Terms::default(),
            undo_window: UNDO_WINDOW_DEFAULT,
            forward_queue: None,
            forward_queue_manager: None,
            header: true,
            alert: false,
            observe: false,
            altered: Timestamp::ZERO,
        }
    }

    /// Whether it can be meant.
    ///
    /// # Errors
    /// [`AttributeError`] if it forwards and does not say where.
    pub(crate) fn check_required(&self) -> Result<(), AttributeError> {
        if self.terms.action == DeadLetterAction::Forward && self.forward_queue.is_none() {
            return Err(AttributeError::new("FWDQ", AttributeProblem::Required));
        }
        Ok(())
    }
}
