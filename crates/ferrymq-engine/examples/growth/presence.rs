//! Another member has a consumer on every queue, but no room, so the searches for its messages pause.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{
    ChannelHealth, ConsumerFilter, Input, MatchIds, Presence, Readiness, request,
};

use crate::rig::{Rig, name, selector};

const PAGES: &str = "Input::Ticked (offers of another member)";
/// Enough for all pages of a presence, and for a review.
const PERIOD: Duration = Duration::from_millis(150);

pub(crate) fn exchange(rig: &mut Rig) {
    let mut presence = Presence::new(name("C"));
    for queue in rig.definitions().queues.keys() {
        let selector = (queue.as_str() == "AWAITED").then(|| selector("tenant = 'other'"));
        let filter = ConsumerFilter::new(MatchIds::default(), selector.flatten());
        let offer = presence.offers.entry(queue.clone()).or_default();
        offer.consumers.insert(filter, Readiness::Waiting);
    }
    // As in the runtime, the engine does not hold the last reference.
    let presence = Arc::new(presence);
    set(rig, Some(Arc::clone(&presence)));
    for health in [ChannelHealth::Retrying, ChannelHealth::Ready] {
        let channel = name("TO.QM2");
        rig.step(PAGES, Input::ChannelChanged { channel, health });
        rig.run_for(PAGES, PERIOD);
    }
    rig.cool();
    rig.ask(request::EndInquiries);
    rig.ask(request::ShortenHolds);
    rig.ask(request::Leaving);
    rig.ask(request::DrainAll);
    rig.run_for(PAGES, PERIOD);
    set(rig, None);
    rig.tick();
}

fn set(rig: &mut Rig, presence: Option<Arc<Presence>>) {
    rig.cool();
    rig.send(request::SetPresence(name("QM2"), presence));
    rig.run_for(PAGES, PERIOD);
}
