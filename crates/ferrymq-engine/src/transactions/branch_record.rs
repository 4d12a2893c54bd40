//! The stored record of an XA branch: a message row on a queue that no definition names, with the record as its header.
//!
//! It belongs to store revision 1. Numbers are little-endian, and a list or text begins with its length in 8 bytes. The fields follow
//! in the order of [`BranchRecord::to_row`].

use bytes::{Buf as _, BufMut as _};
use ferrymq_types::{
    BodyId, MessageDescriptor, MessageRow, ObjectId, Persistence, Sequence, Timestamp,
    UnitOfWorkOutcome,
};

use crate::api::{BranchId, BranchStatus, Xid};
use crate::catalog::ID_BIT;

/// Dynamic queues are numbered from 1, so none has this id.
pub(crate) const BRANCH_QUEUE: ObjectId = ObjectId::new(ID_BIT);

/// The XA branch in doubt that a stored row of `queue` stands for, if it does.
#[must_use]
pub fn prepared_branch(queue: ObjectId, row: &MessageRow) -> Option<BranchStatus> {
    let record = (queue == BRANCH_QUEUE).then(|| BranchRecord::from_row(row))??;
    Some(record.status).filter(|status| status.forced.is_none())
}

const VERSION: u8 = 1;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BranchRecord {
    pub(super) status: BranchStatus,
    /// Each with its delivery time in milliseconds, or 0.
    pub(super) puts: Vec<(ObjectId, Sequence, u64)>,
    /// Each with its backout count. The stored count already includes this delivery.
    pub(super) gets: Vec<(ObjectId, Sequence, u64)>,
}

fn read_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(read_number(rest)?).ok()?;
    rest.split_off(..length)
}

fn read_number(rest: &mut &[u8]) -> Option<u64> {
    rest.try_get_u64_le().ok()
}

fn read_messages(rest: &mut &[u8]) -> Option<Vec<(ObjectId, Sequence, u64)>> {
    (0..read_number(rest)?)
        .map(|_| {
            Some((
                ObjectId::new(read_number(rest)?),
                Sequence::new(read_number(rest)?),
                read_number(rest)?,
            ))
        })
        .collect()
}

impl BranchRecord {
    pub(super) fn to_row(&self, body: BodyId) -> MessageRow {
        let (status, xid) = (&self.status, &self.status.id.xid);
        let state = match status.forced {
            None => 0,
            Some(UnitOfWorkOutcome::Committed) => 1,
            Some(UnitOfWorkOutcome::BackedOut) => 2,
        };
        let mut header = vec![VERSION, state];
        header.put_i32_le(xid.format());
        for bytes in [
            xid.global(),
            xid.branch(),
            status.id.user.as_bytes(),
            status.application.as_bytes(),
        ] {
            header.put_u64_le(bytes.len() as u64);
            header.put_slice(bytes);
        }
        for number in [status.prepared.as_millis(), status.puts, status.gets] {
            header.put_u64_le(number);
        }
        for messages in [&self.puts, &self.gets] {
            header.put_u64_le(messages.len() as u64);
            for (queue, sequence, detail) in messages {
                header.put_u64_le(queue.get());
                header.put_u64_le(sequence.get());
                header.put_u64_le(*detail);
            }
        }
        let descriptor = MessageDescriptor {
            persistence: Persistence::Persistent,
            ..MessageDescriptor::default()
        };
        MessageRow {
            descriptor,
            header: header.into(),
            body,
            body_length: 0,
        }
    }

    pub(crate) fn from_row(row: &MessageRow) -> Option<Self> {
        let rest = &mut &*row.header;
        let forced = match rest.split_off(..2)? {
            [VERSION, 0] => None,
            [VERSION, 1] => Some(UnitOfWorkOutcome::Committed),
            [VERSION, 2] => Some(UnitOfWorkOutcome::BackedOut),
            _ => return None,
        };
        let xid = Xid::new(
            rest.try_get_i32_le().ok()?,
            read_bytes(rest)?,
            read_bytes(rest)?,
        )?;
        let status = BranchStatus {
            id: BranchId::new(str::from_utf8(read_bytes(rest)?).ok()?, xid),
            application: str::from_utf8(read_bytes(rest)?).ok()?.to_owned(),
            prepared: Timestamp::from_millis(read_number(rest)?),
            puts: read_number(rest)?,
            gets: read_number(rest)?,
            forced,
        };
        Some(Self {
            status,
            puts: read_messages(rest)?,
            gets: read_messages(rest)?,
        })
    }
}
