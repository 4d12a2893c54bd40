//! Attaches and detaches links: what their addresses open, create or subscribe to.

use std::collections::BTreeMap;

use ferrymq_amqp::{Address, AttachRequest, Command, Error, LinkEnding, LinkId, NodeKind, Role};
use ferrymq_engine::{
    CloseOption, HandleId, InputUse, JmsSubscription, Object, ObjectName, OpenOptions, TopicName,
};
use ferrymq_objects::Authority;
use ferrymq_types::ReasonCode;

use super::calls::{Calls, Pending};
use super::consumer::Consumer;
use super::presenter::Presenter;
use super::wind_down::Feed;
use super::{Bridge, Peer, refused};
use crate::amqp::{BROWSERS_MAX, names, tell};
use crate::application::{Answer, Call, Caller, OpenCall, object_name};

/// Links of a connection. The protocol's own limit is higher, and ends the connection.
const LINKS_MAX: usize = 10_000;

/// Consumers among them. The session's own limit is higher, and would refuse one only after its link is attached.
const CONSUMERS_MAX: usize = 1000;

/// Bytes of all their selectors. A parsed one takes several times its length.
const SELECTOR_BYTES_MAX: usize = 4 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct Link {
    part: Part,
    selector_bytes: usize,
    /// What it has open, in the order of closing.
    handles: Vec<HandleId>,
    /// The durable subscription that is deleted if the peer closes the link.
    durable: Option<String>,
    /// It has a temporary destination or a subscription, which another member would lack.
    pub(super) is_tied: bool,
    is_second_attempt: bool,
    pub(super) feed: Feed,
}

#[derive(Debug)]
enum Part {
    Attaching(AttachRequest),
    /// Without a destination, each message names one.
    Producer(Option<Object>),
    Consumer(Box<Consumer>),
    Lookup,
    /// It carries the requests of the Java library.
    Control,
}

impl Link {
    pub(super) fn consumer(&mut self) -> Option<&mut Consumer> {
        match &mut self.part {
            Part::Consumer(consumer) => Some(consumer),
            _ => None,
        }
    }

    pub(super) const fn is_control(&self) -> bool {
        matches!(self.part, Part::Control)
    }

    pub(super) const fn request(&self) -> Option<&AttachRequest> {
        match &self.part {
            Part::Attaching(request) => Some(request),
            _ => None,
        }
    }

    /// The destination of a producer, which an anonymous one lacks; `None` if it is no attached producer.
    pub(super) fn producer(&self) -> Option<Option<Object>> {
        match &self.part {
            Part::Producer(object) => Some(object.clone()),
            _ => None,
        }
    }

    /// Returns its unsettled messages. After a failure the application perhaps had them.
    pub(super) fn leave(&self, calls: &mut Calls, has_failed: bool) {
        if let Part::Consumer(consumer) = &self.part {
            consumer.leave(calls, has_failed);
        }
    }

    fn closes(&self) -> impl Iterator<Item = Call> {
        self.handles.iter().copied().map(close)
    }
}

pub(super) fn consumer_of(
    links: &mut BTreeMap<LinkId, Box<Link>>,
    link: LinkId,
) -> Option<&mut Consumer> {
    links.get_mut(&link)?.consumer()
}

const fn close(handle: HandleId) -> Call {
    Call::Close(handle, CloseOption::None)
}

impl Bridge {
    pub(super) fn attach(&mut self, peer: &mut Peer<'_>, mut request: AttachRequest) {
        let id = request.link;
        let caveat = match self.compatibility.check_link(peer.caller, &request) {
            Ok(caveat) => caveat,
            Err(error) => return peer.detach(id, Some(error)),
        };
        let call = match self.opening(peer.caller, &mut request, caveat.is_none()) {
            Ok(call) => call,
            Err(error) => return peer.detach(id, Some(error)),
        };
        let link = Link {
            selector_bytes: request.terminus.selector.as_ref().map_or(0, String::len),
            feed: self.feed(&request.terminus),
            part: Part::Attaching(request),
            handles: Vec::new(),
            durable: None,
            is_tied: false,
            is_second_attempt: false,
        };
        self.links.insert(id, Box::new(link));
        match call {
            Some(Call::AttachSubscription(wanted)) if caveat.is_some() => {
                let find = Call::FindSubscription(wanted.name.clone().unwrap_or_default());
                self.ask(find, Pending::Resume(id, wanted), caveat);
            }
            Some(call) => self.ask(call, Pending::Attach(id), caveat),
            None => self.attached(peer, id, Answer::Done(ReasonCode::NONE)),
        }
    }

    /// Repeats a refused attach, and returns false if that has been done.
    pub(super) fn attach_again(&mut self, peer: &mut Peer<'_>, id: LinkId) -> bool {
        let first = self.links.get(&id).filter(|link| !link.is_second_attempt);
        let Some(request) = first.and_then(|link| link.request()).cloned() else {
            return false;
        };
        self.links.remove(&id);
        self.attach(peer, request);
        if let Some(link) = self.links.get_mut(&id) {
            link.is_second_attempt = true;
        }
        true
    }

    fn check_room(&self, request: &AttachRequest) -> Result<(), Error> {
        let browses = request.terminus.is_browser;
        let is_alike = |part: &Part| match part {
            Part::Attaching(it) => it.role == Role::Consumer && it.terminus.is_browser == browses,
            Part::Consumer(it) => it.is_browser() == browses,
            Part::Producer(..) | Part::Lookup | Part::Control => false,
        };
        let alike = || self.links.values().filter(|it| is_alike(&it.part)).count();
        let selector_bytes = || {
            self.links
                .values()
                .map(|it| it.selector_bytes)
                .sum::<usize>()
        };
        let (max, kind) = match request.role {
            _ if self.links.len() >= LINKS_MAX => (LINKS_MAX, "links"),
            Role::Consumer if browses && alike() >= BROWSERS_MAX => (BROWSERS_MAX, "browsers"),
            Role::Consumer if !browses && alike() >= CONSUMERS_MAX => (CONSUMERS_MAX, "consumers"),
            _ if request.terminus.selector.is_some() && selector_bytes() >= SELECTOR_BYTES_MAX => {
                (SELECTOR_BYTES_MAX, "bytes of selectors")
            }
            _ => return Ok(()),
        };
        let text =
            format!("the connection has {max} {kind}; close some, or open another connection");
        Err(Error::from_reason(ReasonCode::HANDLE_NOT_AVAILABLE, &text))
    }

    /// The call that opens what a link names. An anonymous producer needs none.
    fn opening(
        &mut self,
        caller: &Caller,
        request: &mut AttachRequest,
        may_create: bool,
    ) -> Result<Option<Call>, Error> {
        self.check_room(request)?;
        if self.wants_control(request) {
            return Ok(None);
        }
        if request.role == Role::Lookup {
            let name = names::subscription(&self.client_id, request);
            return Ok(Some(Call::FindSubscription(name)));
        }
        let terminus = &mut request.terminus;
        if terminus.is_dynamic && terminus.kind.is_some_and(NodeKind::is_topic) {
            let address = caller.create_temporary_topic();
            terminus.address = Some(address.map_err(|why| refused(caller, why))?);
        } else if terminus.is_dynamic {
            let model = object_name(&self.settings.temporary_model, "");
            let model = model.map_err(|why| refused(caller, why))?;
            let mut call = open(model, &self.settings.temporary_name, request);
            // JMS only creates the queue with such a link, which must not need the authority to put to the model.
            call.options.inquire = std::mem::take(&mut call.options.output);
            return Ok(Some(Call::Open(call)));
        }
        let is_producer = request.role == Role::Producer;
        let Some(address) = request.terminus.destination() else {
            let error = || Error::new("amqp:invalid-field", "the source has no address");
            return is_producer.then_some(None).ok_or_else(error);
        };
        Ok(Some(match self.object(caller, &address)? {
            Object::Topic(topic) if is_producer => Call::OpenTopic(topic, options(request)),
            Object::Topic(topic) => Call::AttachSubscription(self.subscription(topic, request)),
            // Opening it would make a queue that nobody else knows.
            Object::Named(name) if caller.is_model(&name.queue) => {
                let text = format!(
                    "{} is a model queue; name another, or create a temporary queue",
                    name.queue
                );
                return Err(Error::from_reason(ReasonCode::UNKNOWN_OBJECT_NAME, &text));
            }
            Object::Named(name) => {
                let wanted = match (is_producer, request.terminus.is_browser) {
                    (true, _) => Authority::Put,
                    (false, true) => Authority::Browse,
                    (false, false) => Authority::Get,
                };
                if may_create && let Some(create) = self.creation(caller, &address, &name, wanted) {
                    self.calls.ask(create, Pending::Create(request.link));
                }
                Call::Open(open(name, "", request))
            }
            Object::Handle(_) => return Ok(None),
        }))
    }

    /// Whether a queue's address is a temporary one. Clients other than JMS do not say so, and then the name tells.
    pub(super) fn is_temporary(&self, address: &Address) -> bool {
        let prefix = self.settings.temporary_name.trim_end_matches('*');
        address.kind != NodeKind::Queue || (!prefix.is_empty() && address.name.starts_with(prefix))
    }

    /// The queue or topic at an address.
    pub(super) fn object(&self, caller: &Caller, address: &Address) -> Result<Object, Error> {
        if address.kind.is_topic() {
            return Ok(Object::Topic(TopicName {
                object: self.settings.topic_root.clone(),
                string: address.name.clone(),
            }));
        }
        let queue_manager = address.queue_manager.as_deref().unwrap_or_default();
        let mut queue = names::queue(&address.name);
        if queue.stem().is_some()
            && let Some(target) = caller.definitions().target_at_address(&address.name)
        {
            queue = target;
        }
        let name = object_name(queue.as_str(), queue_manager);
        name.map(Object::Named).map_err(|why| refused(caller, why))
    }

    /// The call that creates a queue on its first use, if the channel allows that.
    pub(super) fn creation(
        &self,
        caller: &Caller,
        address: &Address,
        name: &ObjectName,
        wanted: Authority,
    ) -> Option<Call> {
        let model = self.settings.automatic_model.as_ref()?;
        // An adapted name hides the end of the real one from authority profiles.
        let adapted = name.queue.as_str();
        let is_cut = name.queue.is_cut()
            && (address.name.contains(adapted)
                || (caller.definitions().authorities.keys())
                    .any(|profile| profile.covers(&address.name) && !profile.covers(adapted)));
        let is_reserved = |prefix| address.name.starts_with(prefix);
        // A late reply must not bring a temporary queue back.
        let may_create = !self.is_temporary(address)
            && name.queue_manager.is_none()
            && !name.queue.is_poison_queue()
            && !is_cut
            && !["SYSTEM.", "AMQ."].into_iter().any(is_reserved)
            && !caller.is_defined(&name.queue);
        may_create.then(|| Call::CreateQueue {
            name: name.queue.clone(),
            model: model.clone(),
            wanted,
        })
    }

    fn subscription(&self, topic: TopicName, request: &AttachRequest) -> Box<JmsSubscription> {
        let terminus = &request.terminus;
        Box::new(JmsSubscription {
            name: (terminus.is_durable || terminus.is_shared)
                .then(|| names::subscription(&self.client_id, request)),
            topic,
            selector: terminus.selector.clone().unwrap_or_default(),
            durable: terminus.is_durable,
            shared: terminus.is_shared,
            no_local: terminus.no_local,
        })
    }

    /// What a link asked for is open.
    pub(super) fn attached(&mut self, peer: &mut Peer<'_>, id: LinkId, answer: Answer) {
        let handles = match &answer {
            Answer::Opened(opened) => vec![opened.handle],
            Answer::Subscribed(it) => {
                let queue = it.queue.iter().map(|queue| queue.handle);
                queue.chain([it.handle]).collect()
            }
            _ => Vec::new(),
        };
        let buffer = self.new_jms_buffer(id);
        let request = self.links.get(&id).and_then(|it| it.request());
        let is_control = request.is_some_and(|it| self.wants_control(it));
        let Some(link) = self.links.get_mut(&id) else {
            return handles
                .into_iter()
                .for_each(|it| self.calls.tell(close(it)));
        };
        let Part::Attaching(request) = std::mem::replace(&mut link.part, Part::Lookup) else {
            return;
        };
        let request_ids = self.compatibility.request_ids();
        let presenter = Presenter::new(&request.terminus, &answer, self.is_qpid_jms, request_ids);
        let mut terminus = request.terminus.clone();
        link.is_tied = terminus.is_dynamic || matches!(answer, Answer::Subscribed(_));
        let mut destination = handles.first().copied().map(Object::Handle);
        match answer {
            Answer::Opened(opened) => {
                terminus.no_local = false;
                if terminus.is_dynamic && !terminus.kind.is_some_and(NodeKind::is_topic) {
                    destination = object_name(&opened.resolved_queue, "")
                        .ok()
                        .map(Object::Named);
                    terminus.address = Some(opened.resolved_queue);
                }
            }
            Answer::Subscribed(_) if terminus.is_durable => {
                link.durable = Some(names::subscription(&self.client_id, &request));
            }
            Answer::Subscription(found) => {
                link.durable = Some(names::subscription(&self.client_id, &request));
                terminus.address = Some(found.topic.string);
                terminus.kind = Some(NodeKind::Topic);
                terminus.selector = Some(found.selector).filter(|it| !it.is_empty());
                (terminus.is_durable, terminus.is_shared) = (true, found.shared);
                terminus.no_local = found.no_local;
            }
            _ => {}
        }
        link.part = match (request.role, handles.first().copied()) {
            _ if is_control => Part::Control,
            (Role::Producer, _) => Part::Producer(destination),
            (_, Some(handle)) => Part::Consumer(Box::new(Consumer::start(
                &request,
                handle,
                presenter,
                buffer,
                peer.caller,
                &mut self.calls,
            ))),
            (_, None) => Part::Lookup,
        };
        link.handles = handles;
        let attach = Command::Attach {
            link: id,
            terminus,
            message_size_max: self.message_size_max,
        };
        tell(peer.connection, attach);
    }

    /// The peer ended a link. If it waits for an answer, that follows when all is closed.
    pub(super) fn detached(&mut self, peer: &mut Peer<'_>, id: LinkId, ending: &LinkEnding) {
        let Some(link) = self.links.remove(&id) else {
            return;
        };
        if link.is_control() {
            self.calls.forget_cause(id.session());
        }
        let is_orderly = matches!(
            ending,
            LinkEnding::Detached(None) | LinkEnding::Closed(None) | LinkEnding::SessionEnded
        );
        link.leave(&mut self.calls, !is_orderly);
        let mut closes: Vec<Call> = link.closes().collect();
        if *ending == LinkEnding::Closed(None) {
            closes.extend(link.durable.map(Call::Unsubscribe));
        }
        let Some(last) = closes.pop() else {
            return peer.detach(id, None);
        };
        closes.into_iter().for_each(|call| self.calls.tell(call));
        self.calls.ask(last, Pending::Detach(id));
    }

    /// Keeps later answers from detaching a link. After a stop, a client restores only the links that ended with its connection.
    pub(in crate::amqp) fn forget_links(&mut self) {
        self.links.clear();
    }

    /// Refuses a link, or ends it with an error.
    pub(super) fn fail(&mut self, peer: &mut Peer<'_>, id: LinkId, error: Error) {
        let error = self.with_probe_advice(id, error);
        if let Some(link) = self.links.remove(&id) {
            link.leave(&mut self.calls, true);
            link.closes().for_each(|call| self.calls.tell(call));
            peer.detach(id, Some(error));
        }
    }
}

fn options(request: &AttachRequest) -> OpenOptions {
    let (is_producer, terminus) = (request.role == Role::Producer, &request.terminus);
    let is_temporary = terminus.is_dynamic || terminus.kind == Some(NodeKind::TemporaryQueue);
    let input = if is_temporary {
        InputUse::Shared
    } else {
        InputUse::AsQueueDefined
    };
    OpenOptions {
        output: is_producer,
        browse: terminus.is_browser,
        input: (!is_producer && !terminus.is_browser).then_some(input),
        ..OpenOptions::default()
    }
}

fn open(name: ObjectName, dynamic_name: &str, request: &AttachRequest) -> OpenCall {
    OpenCall {
        name,
        options: options(request),
        dynamic_name: dynamic_name.to_owned(),
        selector: request.terminus.selector.clone().unwrap_or_default(),
    }
}
