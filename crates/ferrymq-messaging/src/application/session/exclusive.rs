//! The handles of a session that have exclusive input in a uniform cluster. The idle timeout can take it from one, and the next get
//! through that handle claims it again.

use std::collections::BTreeMap;

use ferrymq_cluster::homes::Hold;
use ferrymq_engine::{HandleId, Reply, Request, Source};
use ferrymq_types::HomeKey;

use super::{Asked, Session};
use crate::application::gate::Need;

#[derive(Debug, Default)]
pub(super) struct ExclusiveHandles {
    /// By the number of the call. The hold lasts until the answer, because the engine may park the open behind a put.
    opening: BTreeMap<u64, (HomeKey, Option<Hold>)>,
    open: BTreeMap<HandleId, HomeKey>,
}

impl ExclusiveHandles {
    pub(super) fn need_met(&mut self, asked: &Asked, need: Need, hold: Option<Hold>) {
        if let (Request::Open(_), Need::ExclusiveInput(key) | Need::Home { key, .. }) =
            (&asked.request, need)
        {
            self.opening.insert(asked.tag.call_id, (key, hold));
        }
    }

    pub(super) fn open_answered(&mut self, call_id: u64, reply: Option<&Reply>) {
        if let (Some((key @ HomeKey::Input(_), _)), Some(Reply::Opened(opened))) =
            (self.opening.remove(&call_id), reply)
        {
            self.open.insert(opened.handle, key);
        }
    }

    pub(super) fn closed(&mut self, handle: HandleId) {
        self.open.remove(&handle);
    }
}

impl Session {
    pub(super) fn need(&self, request: &Request) -> Option<Need> {
        if let Request::Get(get) = request
            && let Source::Handle(handle) | Source::UnderCursor(handle) = &get.source
        {
            return self.need_of_handle(*handle);
        }
        self.caller.need(request)
    }

    pub(super) fn need_of_handle(&self, handle: HandleId) -> Option<Need> {
        let key = self.calls().exclusive.open.get(&handle)?.clone();
        let table = self.caller.queue_manager().homes().table()?;
        let me = self.caller.queue_manager_name();
        let is_here = table.get(&key).is_some_and(|home| home.member() == me);
        (!is_here).then_some(Need::ExclusiveInput(key))
    }
}
