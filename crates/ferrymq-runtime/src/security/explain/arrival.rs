//! What the receivers of this cluster's other queue managers will say to a put.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_authority::{
    Addressed, IndirectRoutes, Refusal, User, check, needs_of_receiver, opened, records_decide,
    topic_objects, topic_of_alias,
};
use ferrymq_engine::ObjectName;
use ferrymq_objects::{Authority, Definitions, PutAuthority, QueueManager, Target, TopicTree};
use ferrymq_types::{ChannelName, Properties};

use super::{Explanation, grant_command};
use crate::authorities::user_named;

/// A message as the receiver of one channel gets it.
struct Hop {
    objects: Arc<QueueManager>,
    channel: ChannelName,
    name: ObjectName,
}

/// The channels of this cluster over which a put to `name` can leave `from`.
fn hops(definitions: &Definitions, from: &QueueManager, name: &ObjectName) -> Vec<Hop> {
    let resolution = from.resolve_for_output(&name.queue, name.queue_manager.as_ref());
    let hop = |to, channel: &ChannelName, queue: &_, queue_manager: &_| {
        Some(Hop {
            objects: definitions.known_by(to)?,
            channel: channel.clone(),
            name: ObjectName {
                queue: Clone::clone(queue),
                queue_manager: Some(Clone::clone(queue_manager)),
            },
        })
    };
    match resolution.map(|it| it.target) {
        Ok(Target::Cluster(target)) => {
            let members = target.places.iter().map(|it| it.member);
            let each = members.filter(|it| !it.is_local).filter_map(|it| {
                let named = target.queue_manager.as_ref().unwrap_or(&it.queue_manager);
                hop(&it.queue_manager, it.channel_name(), &target.queue, named)
            });
            each.collect()
        }
        Ok(Target::Remote {
            transmission_queue,
            remote_queue,
            remote_queue_manager,
        }) => {
            let senders = from.channels.iter().filter(|(_, channel)| {
                (channel.sending())
                    .is_some_and(|it| it.transmission_queue == transmission_queue.base.name)
            });
            let each = senders.filter_map(|(channel, _)| {
                let mut all = definitions.queue_managers.iter();
                let (to, _) = all.find(|(_, other)| {
                    (other.channels.get(channel)).is_some_and(|it| it.receiving().is_some())
                })?;
                hop(to, channel, &remote_queue, &remote_queue_manager)
            });
            each.collect()
        }
        Ok(Target::Local(_)) | Err(_) => Vec::new(),
    }
}

impl Explanation<'_> {
    /// Follows a put that is allowed here over the channels of this cluster.
    pub(super) fn check_arrivals(&mut self, user: &User, name: &ObjectName) {
        let definitions = self.security.host.metadata().definitions();
        let first = hops(&definitions, &self.handle.objects(), name);
        let mut open = Vec::from_iter(first.into_iter().map(|it| (it, user.clone())));
        let mut seen = BTreeSet::new();
        while let Some((hop, putter)) = open.pop() {
            if seen.insert((hop.objects.attributes.name.clone(), hop.name.queue.clone()))
                && let Some(putter) = self.check_arrival(&definitions, &hop, putter)
            {
                let further = hops(&definitions, &hop.objects, &hop.name).into_iter();
                open.extend(further.map(|it| (it, putter.clone())));
            }
        }
    }

    /// Returns the putter that the message has there, unless it is refused.
    fn check_arrival(
        &mut self,
        definitions: &Definitions,
        hop: &Hop,
        putter: User,
    ) -> Option<User> {
        let (objects, channel) = (&hop.objects, &hop.channel);
        let receiver = objects.channels.get(channel)?.receiving()?;
        let own = User {
            administrator: receiver.mca_user.is_empty(),
            ..user_named(&receiver.mca_user)
        };
        let is_kept =
            receiver.base.is_automatic() || receiver.put_authority == PutAuthority::Putter;
        let putter = if is_kept { putter } else { own.clone() };
        if !records_decide(objects) {
            return Some(putter);
        }
        let (there, name) = (
            &objects.attributes.name,
            (&hop.name.queue, hop.name.queue_manager.as_ref()),
        );
        let (tree, none) = (TopicTree::new(objects), &Properties::NONE);
        let needs = needs_of_receiver(objects, name, &[], none, false, |it| {
            topic_objects(&tree, it)
        });
        let of_channel = needs.iter().try_for_each(|need| {
            let wanted = need.authorities.iter().copied().collect();
            check(objects, &own, &need.objects, &wanted)
        });
        let mut routes = IndirectRoutes::new(Arc::clone(objects));
        let others = definitions.queue_managers.values();
        routes.set_others(Vec::from_iter(
            others.filter(|it| it.attributes.name != *there).cloned(),
        ));
        let authorities = self.handle.authorities();
        let arrival = format!("at {there}, over channel {channel}");
        let refusal = match of_channel {
            Err(refusal) => refusal,
            Ok(())
                if authorities
                    .putter(objects, &putter)
                    .may_reach(objects, &routes, name) =>
            {
                self.pass("arrival", format!("{arrival}: it may be put to {}", name.0));
                return Some(putter);
            }
            Ok(()) => missing_authority(objects, &tree, &putter, name)?,
        };
        let command = grant_command(objects, &refusal).replace('\'', "'\\''");
        self.fail(
            "arrival",
            format!("{arrival}, the message would be dead-lettered: {refusal}"),
            format!("ferrymq mqsc {there} -e '{command}'"),
        );
        None
    }
}

/// What a user lacks for a put by that name.
fn missing_authority(
    objects: &QueueManager,
    tree: &TopicTree,
    user: &User,
    name: Addressed<'_>,
) -> Option<Refusal> {
    let lacks = |names: Vec<_>, authority: Authority| {
        check(objects, user, &names, &[authority].into()).err()
    };
    lacks(opened(objects, name.0, name.1), Authority::Put).or_else(|| {
        let topic = topic_of_alias(objects, name)?;
        lacks(topic_objects(tree, topic.as_str()), Authority::Publish)
    })
}
