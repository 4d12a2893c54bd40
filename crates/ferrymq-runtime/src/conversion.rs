//! What a caller wants done to the data of the messages that it gets, on their way out: what is stored stays as it was put.
//!
//! What cannot be converted whole is given as it is, with a warning.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_conversion::Representation;
use ferrymq_engine::{Got, Presentation};
use ferrymq_types::{Message, MessageDescriptor, Properties, ReasonCode, rfh2};

/// How a caller wants the data of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reading {
    /// The wanted representation, if it is to be converted. Zeros are the queue manager's own.
    pub target: Option<Representation>,
    /// Bytes that the caller takes.
    pub length_max: Option<u32>,
    /// Whether longer data is cut.
    pub accept_truncated: bool,
}

impl Reading {
    /// Converts the data, puts the properties where the reader wants them, and cuts the data. Returns its length before it was cut.
    pub fn apply(&self, got: &mut Got) -> Option<u32> {
        let cut_at = self.length_max.filter(|_| self.accept_truncated);
        if self.target.is_none() && cut_at.is_none() && got.presentation == Presentation::Beside {
            return None;
        }
        let mut descriptor = got.message.descriptor.clone();
        let mut body = got.message.data();
        let mut warning = None;
        if let Some(target) = self.target.map(or_own) {
            match self.converted(target, &descriptor, &body) {
                Ok(Some(data)) => {
                    body = data;
                    descriptor.coded_character_set_id = target.coded_character_set_id;
                    descriptor.encoding = target.encoding;
                }
                Ok(None) => {}
                Err(reason) => warning = Some(reason),
            }
        }
        // After the conversion, since a header says how what follows it is written.
        match got.presentation {
            Presentation::Beside => {}
            Presentation::Dropped => descriptor.properties = Properties::NONE,
            Presentation::Header => {
                if let Some(header) = rfh2::header_of(&mut descriptor) {
                    body = [header, body].concat().into();
                }
            }
        }
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let cut_at = cut_at.filter(|max| *max < length);
        if let Some(max) = cut_at {
            body.truncate(max as usize);
            warning.get_or_insert(ReasonCode::TRUNCATED_MSG_ACCEPTED);
        }
        got.warning = warning.unwrap_or(got.warning);
        got.message = Arc::new(Message {
            descriptor,
            header: Bytes::new(),
            body,
        });
        cut_at.map(|_| length)
    }

    /// `None` if there is nothing to convert.
    fn converted(
        &self,
        target: Representation,
        descriptor: &MessageDescriptor,
        data: &Bytes,
    ) -> Result<Option<Bytes>, ReasonCode> {
        let source = Representation::of(descriptor);
        let converted = ferrymq_conversion::convert(&descriptor.format, data, source, target)?;
        let fits = |data: &Vec<u8>| {
            let length_max = self.length_max.map(|n| n as usize);
            length_max.is_none_or(|length| data.len() <= length)
        };
        if !self.accept_truncated && !converted.as_ref().is_none_or(fits) {
            return Err(ReasonCode::CONVERTED_MSG_TOO_BIG);
        }
        Ok(converted.map(Bytes::from))
    }
}

fn or_own(asked: Representation) -> Representation {
    let own = Representation::of(&MessageDescriptor::default());
    let or = |asked, own| if asked == 0 { own } else { asked };
    Representation {
        coded_character_set_id: or(asked.coded_character_set_id, own.coded_character_set_id),
        encoding: or(asked.encoding, own.encoding),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LITTLE: u32 = 546;
    const BIG: u32 = 273;

    /// What a caller has who asks for this, and how its descriptor says that it is written.
    fn got(reading: Reading, asked: [u32; 2], data: &[u8]) -> (Vec<u8>, [u32; 2], u32) {
        let mut got = Got {
            message: Arc::new(Message {
                descriptor: MessageDescriptor {
                    format: MessageDescriptor::FORMAT_STRING.into(),
                    coded_character_set_id: 819,
                    encoding: BIG,
                    ..MessageDescriptor::default()
                },
                header: Bytes::new(),
                body: Bytes::copy_from_slice(data),
            }),
            backout_count: 0,
            sequence: ferrymq_types::Sequence::new(1),
            warning: ReasonCode::NONE,
            examined: 0,
            presentation: Presentation::Beside,
        };
        let [coded_character_set_id, encoding] = asked;
        let target = Some(Representation {
            coded_character_set_id,
            encoding,
        });
        Reading { target, ..reading }.apply(&mut got);
        let d = &got.message.descriptor;
        let told = [d.coded_character_set_id, d.encoding];
        (got.message.data().to_vec(), told, got.warning.get())
    }

    #[test]
    fn what_is_converted_says_how_it_is_written_and_zeros_are_the_queue_managers_own() {
        let of = |asked| got(Reading::default(), asked, b"caf\xe9");
        assert_eq!(of([0, 0]), ("café".into(), [1208, LITTLE], 0));
        assert_eq!(of([500, 0]), (b"\x83\x81\x86\x51".into(), [500, LITTLE], 0));
        // It has no such set: as it is, and the warning says why.
        assert_eq!(of([4711, 0]), (b"caf\xe9".into(), [819, BIG], 2115));
    }

    #[test]
    fn a_conversion_that_is_longer_than_the_buffer_is_not_done_or_cut() {
        // Two bytes that become four.
        let data: &[u8] = b"\xe9\xe8";
        let of = |length_max, accept_truncated| {
            let reading = Reading {
                length_max,
                accept_truncated,
                ..Reading::default()
            };
            let (data, _, warning) = got(reading, [0, 0], data);
            (data, warning)
        };
        let whole = "éè".as_bytes().to_vec();
        assert_eq!(of(None, false), (whole.clone(), 0));
        assert_eq!(of(Some(4), false), (whole.clone(), 0));
        assert_eq!(of(Some(3), false), (data.to_vec(), 2120));
        assert_eq!(of(Some(3), true), (whole[..3].to_vec(), 2079));
    }
}
