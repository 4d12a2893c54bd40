//! The Java library's [requests](crate::amqp::control) as calls.

use bytes::Bytes;
use ferrymq_amqp::{AttachRequest, Error, LinkId, Outcome, Receipt, Role, TransactionId, message};
use ferrymq_engine::BranchEnd;
use ferrymq_types::UnitOfWorkId;

use super::calls::Pending;
use super::{Bridge, Peer};
use crate::amqp::control::{ADDRESS, Question, Request};
use crate::application::Call;

impl Bridge {
    pub(super) fn wants_control(&self, request: &AttachRequest) -> bool {
        self.library.is_some()
            && request.role == Role::Producer
            && request.terminus.address.as_deref() == Some(ADDRESS)
    }

    pub(super) fn is_control(&self, link: LinkId) -> bool {
        self.library.is_some() && self.links.get(&link).is_some_and(|it| it.is_control())
    }

    pub(in crate::amqp) fn take_questions(&mut self) -> Vec<(Question, Receipt)> {
        std::mem::take(&mut self.questions)
    }

    pub(super) fn requested(
        &mut self,
        peer: &mut Peer<'_>,
        payload: &Bytes,
        transaction: Option<TransactionId>,
        receipt: Receipt,
    ) {
        let sent = message::to_native(payload, peer.caller.now()).ok();
        let (xid, end) = match (sent.and_then(|it| Request::parse(&it.data)), transaction) {
            (Some(Request::Prepare(xid)), Some(transaction)) => {
                return self.end_unit(peer, transaction, |id| Call::Prepare(id, xid), receipt);
            }
            (Some(Request::Merge(into)), Some(transaction)) => {
                return self.end_unit(peer, transaction, |id| Call::Merge(id, into), receipt);
            }
            (Some(Request::Flush), Some(transaction)) => {
                return match self.unit(peer.caller, transaction) {
                    Ok(id) => self
                        .calls
                        .ask(Call::Merge(id, id), Pending::EndBranch(receipt)),
                    Err(error) => self.reject(peer, receipt, error),
                };
            }
            (Some(Request::Cause(text)), None) => {
                self.calls.set_cause(text);
                return peer.settle(receipt, Outcome::Accepted);
            }
            (Some(Request::Ask(question)), None) => {
                return self.questions.push((question, receipt));
            }
            (Some(Request::Commit(xid)), None) => (xid, BranchEnd::Commit),
            (Some(Request::Rollback(xid)), None) => (xid, BranchEnd::BackOut(None)),
            (Some(Request::Forget(xid)), None) => (xid, BranchEnd::Forget),
            _ => {
                let text =
                    "this node does not know the request; use the Java library of its release";
                return self.reject(peer, receipt, Error::new("amqp:not-implemented", text));
            }
        };
        self.calls
            .ask(Call::EndBranch(xid, end), Pending::EndBranch(receipt));
    }

    /// A rejection leaves the transaction unable to commit, as that of a put does.
    fn end_unit(
        &mut self,
        peer: &mut Peer<'_>,
        transaction: TransactionId,
        call: impl FnOnce(UnitOfWorkId) -> Call,
        receipt: Receipt,
    ) {
        match self.take_unit(peer, transaction) {
            Ok(id) => self.calls.ask(call(id), Pending::Commit(id, receipt)),
            Err(error) => self.reject(peer, receipt, error),
        }
    }

    fn take_unit(
        &mut self,
        peer: &Peer<'_>,
        transaction: TransactionId,
    ) -> Result<UnitOfWorkId, Error> {
        peer.connection.check_transaction(transaction)?;
        let id = self.unit(peer.caller, transaction)?;
        self.units.remove(&transaction);
        Ok(id)
    }
}
