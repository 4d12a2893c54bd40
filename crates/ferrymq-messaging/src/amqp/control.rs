//! What the Java library asks for beyond AMQP. A request is a text message to [`ADDRESS`]. It is never stored, and its outcome is the answer.
//!
//! | Request | Meaning |
//! |---|---|
//! | `cause TEXT` | Why the session's next deliveries fail. It holds until a rollback, or a `cause` without a text |
//! | `resolve QMID UNIT AGE_MS` | Makes the outcome of a commit final, and answers `committed`, `backed-out` or `unknown` |
//! | `prepare XID` | Prepares the transaction that it is sent in. The discharge then finds it empty |
//! | `flush` | Answers once the transaction that it is sent in is open in the engine, with all its work so far |
//! | `merge UNIT` | Moves the work of the transaction that it is sent in to another of the user's, which has been flushed |
//! | `commit XID`, `rollback XID`, `forget XID` | Ends a prepared branch |
//! | `recover [XID]` | Answers the next of the user's branches after this one, with blanks between them |

use std::time::Duration;

use ferrymq_amqp::{Connection, Error, OpenRequest, Outcome, TransactionId};
use ferrymq_engine::Xid;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::ids;
use ferrymq_runtime::text::shorten;
use ferrymq_types::{UnitOfWorkId, UnitOfWorkOutcome};

use super::error_of;
use super::group::Visit;
use super::port::named_channel;
use crate::application::Caller;

pub(super) const ADDRESS: &str = "$ferrymq/control";

/// The engine keeps no more of a cause.
const CAUSE_BYTES_MAX: usize = 1024;

/// Xids in one answer, which must fit a frame.
const PAGE_MAX: usize = 200;

/// A connection of the Java library.
#[derive(Debug, Clone, Copy)]
pub(super) struct Library {
    /// Random. With it the library can name a unit of work on another connection.
    unit_base: u128,
}

impl Library {
    /// Tells the library what it needs to resolve a commit and to repeat a send; it refuses a server that does not. `None` for a stock client.
    pub(super) fn greet(
        request: &OpenRequest,
        caller: &Caller,
        visit: Option<&Visit>,
        connection: &mut Connection,
    ) -> Result<Option<Self>, Error> {
        if named_channel(request).is_none() {
            return Ok(None);
        }
        let unit_base = ids::seed().map_err(|why| error_of(&caller.error(why)))?;
        connection.add_property("ferrymq.unit-base", format!("{unit_base:032x}"));
        connection.add_property(
            "ferrymq.qmid",
            caller.definitions().attributes.id.to_string(),
        );
        connection.add_property("ferrymq.checks-repeats", true.to_string());
        if let Some(visit) = visit {
            connection.add_property("ferrymq.members", visit.member_ids());
        }
        Ok(Some(Self { unit_base }))
    }

    pub(super) fn unit(self, transaction: TransactionId) -> UnitOfWorkId {
        UnitOfWorkId::new((self.unit_base ^ u128::from(transaction.number())).to_be_bytes())
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    Cause(Option<String>),
    Prepare(Xid),
    Flush,
    Merge(UnitOfWorkId),
    Commit(Xid),
    Rollback(Xid),
    Forget(Xid),
    Ask(Question),
}

/// A request that is no call of the session.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Question {
    Resolve {
        sent_to: String,
        id: UnitOfWorkId,
        age: Duration,
    },
    Recover {
        after: Option<Xid>,
    },
}

impl Request {
    pub(super) fn parse(data: &[u8]) -> Option<Self> {
        let text = str::from_utf8(data).ok()?;
        let (verb, rest) = text.split_once(' ').unwrap_or((text, ""));
        let given = Some(rest).filter(|it| !it.is_empty());
        Some(match verb {
            "cause" => Self::Cause(given.map(|it| shorten(it, CAUSE_BYTES_MAX))),
            "prepare" => Self::Prepare(rest.parse().ok()?),
            "flush" if given.is_none() => Self::Flush,
            "merge" => Self::Merge(parse_unit(rest)?),
            "commit" => Self::Commit(rest.parse().ok()?),
            "rollback" => Self::Rollback(rest.parse().ok()?),
            "forget" => Self::Forget(rest.parse().ok()?),
            "recover" => Self::Ask(Question::Recover {
                after: given.map(str::parse).transpose().ok()?,
            }),
            "resolve" => {
                let mut words = rest.splitn(3, ' ');
                Self::Ask(Question::Resolve {
                    sent_to: words.next().filter(|it| !it.is_empty())?.to_owned(),
                    id: parse_unit(words.next()?)?,
                    age: Duration::from_millis(words.next()?.parse().ok()?),
                })
            }
            _ => return None,
        })
    }
}

fn parse_unit(digits: &str) -> Option<UnitOfWorkId> {
    let number = u128::from_str_radix(digits, 16).ok()?;
    Some(UnitOfWorkId::new(number.to_be_bytes()))
}

impl Question {
    pub(super) async fn answer(self, caller: &Caller) -> Outcome {
        match self.ask(caller).await {
            Ok(text) => Outcome::Answered(text),
            Err(error) => Outcome::Rejected(Some(error_of(&error))),
        }
    }

    async fn ask(self, caller: &Caller) -> Result<String, CallError> {
        match self {
            Self::Resolve { sent_to, id, age } => {
                let row = caller.resolve(&sent_to, id, age).await?.row;
                let word = match row.map(|it| it.outcome) {
                    Some(UnitOfWorkOutcome::Committed) => "committed",
                    Some(UnitOfWorkOutcome::BackedOut) => "backed-out",
                    None => "unknown",
                };
                Ok(word.to_owned())
            }
            Self::Recover { after } => {
                let all = caller.branches().await?;
                let page = all
                    .iter()
                    .filter(|it| Some(*it) > after.as_ref())
                    .take(PAGE_MAX);
                Ok(Vec::from_iter(page.map(ToString::to_string)).join(" "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_request_needs_exactly_its_arguments() {
        let xid = Xid::new(7, &[1], &[2]).unwrap();
        assert_eq!(
            Request::parse(b"commit 7:01:02"),
            Some(Request::Commit(xid))
        );
        assert_eq!(Request::parse(b"cause"), Some(Request::Cause(None)));
        for wrong in [
            "",
            "commit",
            "commit 7:01:02 x",
            "prepare -1:01:",
            "recover x",
            "resolve  1 1",
            "resolve a 1",
            "resolve a g 1",
            "resolve a 1 1 1",
            "flush 1",
            "merge",
            "purge",
        ] {
            assert_eq!(Request::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
