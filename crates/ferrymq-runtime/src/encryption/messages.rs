//! Encrypted messages as the store sees them.
//!
//! An encrypted row is an ordinary row whose header is the envelope of the real one. It keeps only `body` and `body_length`. A body is
//! encrypted exactly if it is longer than its row says: a move writes a new row for an old body, and a plain body can begin with any bytes.

use bytes::Bytes;
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_store::StoreError;
use ferrymq_types::{Change, MessageDescriptor, MessageRow, Persistence, WriteSet};

use super::{Keys, Sealer};

/// Longer than any format of a message.
const FORMAT: &str = "ENCRYPTED";

/// Whether a stored row is the envelope of another.
pub(crate) fn is_encrypted(row: &MessageRow) -> bool {
    row.descriptor.persistence == Persistence::NonPersistent && row.descriptor.format == FORMAT
}

impl Sealer {
    pub(crate) fn seal_messages(&self, set: &mut WriteSet) {
        for change in &mut set.changes {
            if let Change::SetMessage { row, .. } = change {
                row.header = self.seal(&row.to_stored()).into();
                row.descriptor = MessageDescriptor {
                    // No summary abridges such a row.
                    persistence: Persistence::NonPersistent,
                    format: FORMAT.to_owned(),
                    ..MessageDescriptor::default()
                };
            } else if let Change::SetBody { body, .. } = change
                && !body.is_empty()
            {
                *body = self.seal(body).into();
            }
        }
    }
}

impl Keys {
    /// Leaves a plain row as it is, and so any row after an error.
    pub(crate) fn open_row(&self, row: &mut MessageRow) -> Result<(), StoreError> {
        if is_encrypted(row) {
            *row = MessageRow::from_stored(&self.open(&row.header)?).map_err(|source| {
                let what = "an encrypted message".to_owned();
                StoreError::Format { what, source }
            })?;
        }
        Ok(())
    }

    /// As [`Self::open_row`], with the body.
    pub(crate) fn open_message(
        &self,
        row: &mut MessageRow,
        body: &mut Bytes,
    ) -> Result<(), StoreError> {
        self.open_row(row)?;
        if body.len() > row.body_length as usize {
            *body = self.open(body)?;
        }
        Ok(())
    }
}
