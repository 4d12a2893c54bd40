//! The queues to which an operator who is no administrator may send messages.

use ferrymq_authority::{Addressed, User, arrivals, topic_of_alias};
use ferrymq_engine::ObjectName;
use ferrymq_objects::{Authority, QueueManager};

use super::Security;
use crate::authorities::is_dead_letter_queue;

/// A queue needs a `PUT` record, except a dead-letter queue for a dead-letter operator. A topic needs an administrator.
pub(super) fn may_put(
    security: &Security,
    objects: &QueueManager,
    user: &User,
    (queue, queue_manager): (&str, &str),
    is_dlq_operator: bool,
) -> bool {
    let definitions = security.host.metadata().definitions();
    let known = definitions.known_by(&objects.attributes.name);
    let objects = known.as_deref().unwrap_or(objects);
    let has_put = |objects: &QueueManager, (queue, named): Addressed<'_>| {
        let names = ferrymq_authority::opened(objects, queue, named);
        let wanted = [Authority::Put].into();
        ferrymq_authority::check(objects, user, &names, &wanted).is_ok()
    };
    ObjectName::parse(queue, queue_manager).is_ok_and(|name| {
        let named = name.queue_manager.as_ref();
        let arrivals = arrivals(objects, (&name.queue, named), |it| definitions.known_by(it));
        if name.queue.as_str() == ferrymq_authority::PUBLICATIONS
            || topic_of_alias(objects, (&name.queue, named)).is_some()
            || arrivals
                .iter()
                .any(|it| topic_of_alias(it.objects(), it.name()).is_some())
        {
            // Such a move publishes without the check of a retry.
            return false;
        }
        if is_dlq_operator && queue_manager.is_empty() && is_dead_letter_queue(objects, queue) {
            return true;
        }
        // The profiles of a dynamic queue cannot be found from such a name.
        if name.queue.is_cut() && objects.resolve_for_output(&name.queue, named).is_err() {
            return false;
        }
        // A dynamic queue may also be stored under such a name.
        [name.queue.reduced(), name.queue.clone()]
            .iter()
            .all(|queue| has_put(objects, (queue, named)))
            && arrivals
                .iter()
                .all(|it| !it.is_named() || has_put(it.objects(), it.name()))
    })
}
