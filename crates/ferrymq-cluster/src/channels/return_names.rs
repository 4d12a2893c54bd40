//! Keeps the meaning of a message's return names across a channel: its reply-to queue manager, and the origins of a dead letter.
//!
//! The sender states which queue manager each name means. The receiver qualifies a name that would lead to another one, and restores a
//! qualified name whose plain form leads to the right one. Both happen before the authority checks.

#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeSet;
use std::iter::successors;

use bytes::{Bytes, BytesMut};
use ferrymq_channel::{RoutedMessage, SenderFrame};
use ferrymq_proto::channel_v1 as pb;
use ferrymq_types::{
    ChannelName, DeadLetterHeader, Message, MessageDescriptor, QueueManagerId, QueueManagerName,
    QueueName,
};

use super::directory::{Directory, Meaning};
use super::partner_name::{CurrentDirectory, warn_of_namesake};

/// Names that are stated for one message, and names that one conversation warns about.
const NAMES_MAX: usize = 64;

/// The stated names in the first frame of a message.
pub(super) fn field_of(frame: &mut pb::RunRequest) -> Option<&mut Vec<pb::ReturnName>> {
    match frame.frame.as_mut()? {
        pb::run_request::Frame::Message(m) => Some(&mut m.return_names),
        pb::run_request::Frame::Fast(m) => Some(&mut m.return_names),
        _ => None,
    }
}

/// The names that a sender states with a frame.
pub(super) fn to_wire(
    frame: &SenderFrame,
    directory: &mut CurrentDirectory,
) -> Vec<pb::ReturnName> {
    let Some(RoutedMessage { message, .. }) = frame.routed() else {
        return Vec::new();
    };
    let reply_to = message.descriptor.reply_to_queue_manager.as_str();
    let is_known = reply_to.is_empty() || reply_to == directory.queue_manager().as_str();
    if is_known && !may_have_origin(&message.descriptor) {
        return Vec::new();
    }
    state_names(message, directory.get())
}

fn may_have_origin(descriptor: &MessageDescriptor) -> bool {
    descriptor.failure.is_some()
        || descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
}

fn state_names(message: &Message, directory: &mut Directory) -> Vec<pb::ReturnName> {
    let descriptor = &message.descriptor;
    let death = descriptor
        .failure
        .as_ref()
        .and_then(|it| it.current.as_ref());
    let names: BTreeSet<_> = QueueManagerName::new(&descriptor.reply_to_queue_manager)
        .into_iter()
        .chain(death.map(|it| it.queue_manager.clone()))
        .chain(header_origins(descriptor, message.front()).map(|(_, name)| name))
        .take(NAMES_MAX)
        .filter(|name| name != directory.queue_manager())
        .collect();
    let state = |name: QueueManagerName| {
        let id = directory.id_to_state(&name);
        pb::ReturnName {
            name: name.to_string(),
            id: id.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(id.as_bytes())),
        }
    };
    names.into_iter().map(state).collect()
}

/// The offset and queue manager of each MQDLH at the start of `data`. Each retry removes one.
fn header_origins<'a>(
    descriptor: &MessageDescriptor,
    data: &'a [u8],
) -> impl Iterator<Item = (usize, QueueManagerName)> + use<'a> {
    let first = DeadLetterHeader::of(descriptor, data).map(|header| (0, header));
    let next = move |(at, header): &(usize, DeadLetterHeader)| {
        let at = at + DeadLetterHeader::LENGTH;
        let is_announced = header.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER;
        let rest = data.get(at..).filter(|_| is_announced)?;
        Some((at, DeadLetterHeader::read(rest).ok()?))
    };
    successors(first, next).filter_map(|(at, header)| {
        Some((
            at,
            QueueManagerName::new(&header.destination_queue_manager).ok()?,
        ))
    })
}

/// How a name is used. That matters if the sender states no id for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// In a message that started at the sender.
    Direct,
    RelayedReplyTo,
    RelayedOrigin,
}

/// Translates the names in one conversation's messages from the sender's meaning to the receiver's.
pub(super) struct Translator {
    channel: ChannelName,
    sender: QueueManagerName,
    sender_id: QueueManagerId,
    /// Of the message that is arriving.
    stated: Vec<pb::ReturnName>,
    warned: BTreeSet<QueueManagerName>,
}

impl Translator {
    pub(super) const fn new(
        channel: ChannelName,
        sender: QueueManagerName,
        sender_id: QueueManagerId,
    ) -> Self {
        Self {
            channel,
            sender,
            sender_id,
            stated: Vec::new(),
            warned: BTreeSet::new(),
        }
    }

    /// Keeps the stated names until the message is complete.
    pub(super) fn read_names(&mut self, frame: &mut pb::RunRequest) {
        if let Some(names) = field_of(frame) {
            self.stated = std::mem::take(names);
            self.stated.truncate(NAMES_MAX);
        }
    }

    pub(super) fn receive(&mut self, routed: &mut RoutedMessage, directory: &mut CurrentDirectory) {
        let (destination, message) = (&mut routed.remote_queue_manager, &mut routed.message);
        if QueueManagerName::is_qualified(destination)
            && let Ok(name) = QueueManagerName::new(destination)
            && let Some(plain) = directory.get().plain_name(&name)
        {
            *destination = plain.to_string();
        }
        let descriptor = &message.descriptor;
        if !descriptor.reply_to_queue_manager.is_empty() || may_have_origin(descriptor) {
            self.translate_message(message, directory.get());
        }
    }

    /// The headers of a received message are part of its body.
    fn translate_message(&mut self, message: &mut Message, directory: &mut Directory) {
        let Message {
            descriptor, body, ..
        } = message;
        let foreign = descriptor.failure.as_ref().and_then(|it| it.foreign());
        let (reply_to, origin) =
            if descriptor.hops() > 1 || foreign.is_some_and(|it| it.is_returnable) {
                (Role::RelayedReplyTo, Role::RelayedOrigin)
            } else {
                (Role::Direct, Role::Direct)
            };
        if !descriptor.reply_to_queue.is_empty()
            && let Ok(name) = QueueManagerName::new(&descriptor.reply_to_queue_manager)
            && let Some(name) = self.translate(&name, reply_to, directory)
        {
            descriptor.reply_to_queue_manager = name.to_string();
        }
        if let Some(record) = &mut descriptor.failure
            && let Some(death) = &mut record.current
            && let Some(name) = self.translate(&death.queue_manager, origin, directory)
        {
            let plain = std::mem::replace(&mut death.queue_manager, name);
            if foreign.is_none() && plain == self.sender {
                // The engine recognises the sender's own dead letters only by the plain name.
                record.mark_foreign(true);
            }
        }
        let mut changed = None;
        for (at, name) in header_origins(descriptor, body) {
            if let Some(name) = self.translate(&name, origin, directory) {
                let data = changed.get_or_insert_with(|| BytesMut::from(&body[..]));
                DeadLetterHeader::set_queue_manager(data, at, name.as_str());
            }
        }
        if let Some(data) = changed {
            *body = data.freeze();
        }
    }

    /// The name to use here, if it differs.
    fn translate(
        &mut self,
        name: &QueueManagerName,
        role: Role,
        directory: &mut Directory,
    ) -> Option<QueueManagerName> {
        if QueueManagerName::is_qualified(name.as_str()) {
            return directory.plain_name(name);
        }
        let meant = self.meant_by(name, role, directory)?;
        let is_misleading = match directory.meaning(name) {
            Meaning::One(id) => id != meant,
            Meaning::Several => true,
            Meaning::Replaced | Meaning::Unknown => false,
        };
        let qualified = is_misleading.then(|| name.qualified(meant))?;
        if !directory.has_queue(&qualified)
            && self.warned.len() < NAMES_MAX
            && self.warned.insert(qualified.clone())
        {
            let route = directory.transmission_queue_to(self.sender_id);
            let text = format!(
                "the partner's {name} is called {qualified} here, because {name} may lead to another queue manager; replies, reports and retries \
                 for it need an alias with the transmission queue to the partner: {}",
                qualified.alias_command(route.map_or("...", QueueName::as_str))
            );
            warn_of_namesake(
                directory.queue_manager(),
                &self.channel,
                &self.sender,
                &text,
            );
        }
        Some(qualified)
    }

    /// The queue manager that the sender means. Its own id stands in for an unknown one on its side that may have a member's name.
    fn meant_by(
        &self,
        name: &QueueManagerName,
        role: Role,
        directory: &mut Directory,
    ) -> Option<QueueManagerId> {
        if *name == self.sender {
            return Some(self.sender_id);
        }
        let stated = self.stated.iter().find(|it| it.name == name.as_str());
        if let Some(id) = stated.and_then(|it| it.id[..].try_into().ok()) {
            return Some(QueueManagerId::new(id));
        }
        let member = directory.member(name)?;
        let is_doubtful = match directory.member(&self.sender) {
            // A member knows the id unless it routes the name out of the cluster.
            Some(id) if id == self.sender_id => stated.is_some(),
            // Release 0.2.0 states nothing. An installation with one of our names probably has others too.
            Some(_) if stated.is_none() => role != Role::Direct,
            Some(_) | None => role == Role::RelayedOrigin,
        };
        (is_doubtful && directory.meaning(name) == Meaning::One(member)).then_some(self.sender_id)
    }
}
