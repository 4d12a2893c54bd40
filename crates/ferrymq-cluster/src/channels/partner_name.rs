//! Remembers the name and id of each channel's partner, and detects one that only has the name of a queue manager of this cluster.

use std::sync::Arc;

use ferrymq_engine::ChannelRecords;
use ferrymq_types::{ChannelName, QueueManagerId, QueueManagerName};
use parking_lot::{Mutex, MutexGuard};
use tracing::warn;

use super::Dialer;
use super::directory::{Directory, KnownPartner, PartnerMap};

/// Senders choose their ids, so a receiver forgets its oldest beyond this number.
const SENDERS_MAX: usize = 4096;

/// The partners that the channels of a queue manager have met.
#[derive(Debug, Default)]
pub(crate) struct Partners(Mutex<Arc<PartnerMap>>);

impl Partners {
    /// Starts with the partners in the stored channel rows.
    pub(super) fn recover(&self, rows: &ChannelRecords) {
        let ChannelRecords {
            senders, receivers, ..
        } = rows;
        let sent_to = senders.iter().filter(|row| row.reset_to.is_none());
        let sent_to = sent_to.filter_map(|row| Some((&row.channel, row.only_partner()?.clone())));
        let received = receivers
            .iter()
            .map(|row| (&row.channel, (row.sender_name.clone(), row.sender)));
        let mut all = PartnerMap::new();
        for (channel, (name, id)) in sent_to.chain(received) {
            all.entry(channel.clone()).or_default().push(KnownPartner {
                name,
                id,
                is_current: false,
            });
        }
        *self.lock() = Arc::new(all);
    }

    /// A sender has one partner, and a receiver may have many.
    fn note(
        &self,
        channel: &ChannelName,
        is_sender: bool,
        name: QueueManagerName,
        id: QueueManagerId,
    ) {
        let (mut all, partner) = (
            self.lock(),
            KnownPartner {
                name,
                id,
                is_current: true,
            },
        );
        if all.get(channel).is_none_or(|met| !met.contains(&partner)) {
            let met = Arc::make_mut(&mut all).entry(channel.clone()).or_default();
            met.retain(|it| !is_sender && it.id != id);
            met.insert(0, partner);
            met.truncate(SENDERS_MAX);
        }
    }

    /// A sender was reset or deleted, perhaps because its partner was created again.
    pub(super) fn release(&self, sender: &ChannelName) {
        let mut all = self.lock();
        let all = Arc::make_mut(&mut all);
        for former in all.remove(sender).unwrap_or_default() {
            for partner in all.values_mut().flatten() {
                partner.is_current &= partner.id != former.id;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Arc<PartnerMap>> {
        self.0.lock()
    }
}

/// A channel's directory. It is built on first use, and again after the definitions or the partners have changed.
pub(super) struct CurrentDirectory {
    dialer: Dialer,
    built: Option<(Arc<PartnerMap>, Directory)>,
}

impl CurrentDirectory {
    pub(super) const fn new(dialer: Dialer) -> Self {
        Self {
            dialer,
            built: None,
        }
    }

    pub(super) fn queue_manager(&self) -> &QueueManagerName {
        self.dialer.handle.name()
    }

    pub(super) fn get(&mut self) -> &mut Directory {
        let Dialer {
            host,
            handle,
            partners,
            ..
        } = &self.dialer;
        let (definitions, partners) = (host.metadata().definitions(), partners.lock().clone());
        self.built.take_if(|(known, directory)| {
            !Arc::ptr_eq(known, &partners) || !directory.is_based_on(&definitions)
        });
        let (_, directory) = self.built.get_or_insert_with(|| {
            let mut existing = PartnerMap::clone(&partners);
            for met in existing.values_mut() {
                met.retain(|it| !host.is_deleted(Some(it.id)));
            }
            (
                partners,
                Directory::new(handle.name().clone(), definitions, existing),
            )
        });
        directory
    }
}

pub(super) fn warn_of_namesake(
    qmgr: &QueueManagerName,
    channel: &ChannelName,
    partner: &QueueManagerName,
    text: &str,
) {
    warn!(id = "FMQ9819W", qmgr = %qmgr, channel = %channel, partner = %partner, "{text}");
}

impl Dialer {
    /// Remembers a channel's partner, and returns whether it is a queue manager of this cluster. Logs a warning if it only has the name of one.
    pub(super) fn check_partner_name(
        &self,
        channel: &ChannelName,
        partner: &QueueManagerName,
        id: QueueManagerId,
    ) -> bool {
        let is_sender = self.handle.objects().sender(channel).is_some();
        self.partners.note(channel, is_sender, partner.clone(), id);
        let ours = self.host.id_of(partner);
        if ours.is_some_and(|ours| ours != id) {
            let text = format!(
                "the partner is named {partner}, but is not this cluster's {partner}: unless that name leads to it, replies and reports for it \
                 need a queue manager alias {}; see `ferrymq rc 2087`",
                partner.qualified(id)
            );
            warn_of_namesake(self.handle.name(), channel, partner, &text);
        }
        ours == Some(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::directory::Meaning;
    use crate::channels::return_names::tests::{ROUTE, definitions, id, name};

    #[test]
    fn a_namesake_on_the_same_receiver_replaces_a_partner_only_after_a_reset() {
        let script = format!("{ROUTE};DEFINE CHANNEL(IN) CHLTYPE(RCVR)");
        let definitions = definitions(&[("QM1", 1)], &[script.as_str()]);
        let [incoming, outgoing] = ["IN", "OUT"].map(|it| ChannelName::new(it).unwrap());
        let partners = Partners::default();
        let meaning = || {
            let met = PartnerMap::clone(&partners.lock());
            Directory::new(name("QM1"), definitions.clone(), met).meaning(&name("QM2"))
        };
        for byte in [2, 3] {
            partners.note(&incoming, false, name("QM2"), id(byte));
        }
        assert_eq!(meaning(), Meaning::Several);
        partners.note(&outgoing, true, name("QM2"), id(2));
        assert_eq!(meaning(), Meaning::One(id(2)));
        partners.release(&outgoing);
        assert_eq!(meaning(), Meaning::One(id(3)));
    }
}
