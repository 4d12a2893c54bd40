//! Messages that arrive in chunks: each is gathered in one piece, while other calls go on.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use ferrymq_engine::Failure;
use ferrymq_types::ReasonCode;
use tokio::sync::OwnedSemaphorePermit;

use crate::application::{Caller, PutCall};

/// Messages of one session that arrive in chunks at once.
const UPLOADS_MAX: usize = 64;

/// A message that arrives.
#[derive(Debug)]
enum Upload {
    Gathering {
        call: PutCall,
        length: usize,
        data: BytesMut,
        _room: OwnedSemaphorePermit,
    },
    /// It was refused; the rest of it is passed over.
    Refused { bytes_left: usize },
}

/// The messages of a session that arrive in chunks.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    uploads: BTreeMap<u64, Upload>,
}

/// A put that is complete; none while its message is not.
type Complete = Result<Option<PutCall>, Failure>;

impl Uploads {
    /// A put whose data follows.
    pub(super) fn begin(
        &mut self,
        call_id: u64,
        call: PutCall,
        data_length: u32,
        caller: &Caller,
    ) -> Complete {
        call.check_delay(caller)?;
        let length = data_length as usize;
        let objects = caller.queue_manager().objects();
        let memory = caller.queue_manager().room().memory();
        let known = self.uploads.contains_key(&call_id);
        let room = if known {
            Err(ReasonCode::OPTIONS_ERROR)
        } else if let Err(reason) = caller.check_length(length) {
            Err(reason)
        } else if data_length > objects.attributes.max_message_length {
            Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR)
        } else if self.uploads.len() >= UPLOADS_MAX {
            Err(ReasonCode::STORAGE_NOT_AVAILABLE)
        } else {
            let room = memory.reserve_upload(data_length.into());
            room.ok_or(ReasonCode::STORAGE_NOT_AVAILABLE)
        };
        // What is refused is remembered, so that its chunks are not taken for another's.
        if room.is_err() && !known && self.uploads.len() < UPLOADS_MAX * 2 {
            let refused = Upload::Refused { bytes_left: length };
            self.uploads.insert(call_id, refused);
        }
        let upload = Upload::Gathering {
            _room: room?,
            call,
            length,
            // Pages are the kernel's until chunks fill them.
            data: BytesMut::with_capacity(length),
        };
        self.uploads.insert(call_id, upload);
        Ok(None)
    }

    /// The next part of a message.
    pub(super) fn chunk(&mut self, call_id: u64, part: Bytes) -> Complete {
        match self.uploads.get_mut(&call_id) {
            Some(Upload::Gathering { length, data, .. }) => {
                let length = *length;
                if data.len().saturating_add(part.len()) > length {
                    self.uploads.remove(&call_id);
                    return Err(ReasonCode::DATA_LENGTH_ERROR.into());
                }
                data.extend_from_slice(&part);
                if data.len() < length {
                    return Ok(None);
                }
            }
            Some(Upload::Refused { bytes_left }) => {
                *bytes_left = bytes_left.saturating_sub(part.len());
                if *bytes_left == 0 {
                    self.uploads.remove(&call_id);
                }
                return Ok(None);
            }
            // Its put was refused, and too many others too.
            None => return Ok(None),
        }
        let Some(Upload::Gathering { mut call, data, .. }) = self.uploads.remove(&call_id) else {
            return Ok(None);
        };
        call.put.body = data.freeze();
        Ok(Some(call))
    }
}
