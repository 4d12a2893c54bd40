//! `CONVERT(YES)`: messages leave as the partner's queue manager writes, which is UTF-8 and little-endian for all that there are.

use bytes::Bytes;
use ferrymq_conversion::{Representation, convert};
use ferrymq_types::{MessageDescriptor, ReasonCode};

use crate::RoutedMessage;

/// The message with its data converted. Data of no format goes as it is: it may be no text at all, and a channel would take none of it.
///
/// # Errors
/// As of [`convert`]: it can be converted for nobody, and goes the way of all that cannot be sent.
pub(super) fn converted(mut outgoing: RoutedMessage) -> Result<RoutedMessage, ReasonCode> {
    let message = &mut outgoing.message;
    let source = Representation::of(&message.descriptor);
    let target = Representation::of(&MessageDescriptor::default());
    if source == target || message.descriptor.format == MessageDescriptor::FORMAT_NONE {
        return Ok(outgoing);
    }
    let data = convert(&message.descriptor.format, &message.data(), source, target)?;
    if let Some(data) = data {
        message.header = Bytes::new();
        message.body = data.into();
        message.descriptor.coded_character_set_id = target.coded_character_set_id;
        message.descriptor.encoding = target.encoding;
    }
    Ok(outgoing)
}
