//! Adds, updates and removes senders and requesters as the definitions change.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_objects::{
    CHANNEL_INITIATION_QUEUE, Channel, QueueManager, RequesterChannel, SenderChannel,
};
use ferrymq_types::{ChannelName, QueueName};

use super::{Calling, Effects, End, Initiator, InitiatorEffect, Role, check_trigger};
use crate::{
    CallAnswer, ChannelState, RequesterConfig, RequesterInput, RequesterMca, SenderConfig,
    SenderInput, StopMode, StopStatus,
};

impl Initiator {
    /// Follows definitions that the engine already has.
    pub fn definitions_changed(&mut self, objects: Arc<QueueManager>, effects: &mut Effects) {
        if self.is_quiescing {
            return;
        }
        let before = core::mem::replace(&mut self.objects, objects);
        // As the engine does: a channel that is deleted and defined again is not stopped.
        self.stopped.retain(|name| {
            let id = self.objects.channels.get(name).map(|it| it.base().id);
            let old = before.channels.get(name);
            old.is_none_or(|it| matches!(it, Channel::ClusterSender(_)) || Some(it.base().id) == id)
        });
        self.adopt_channels(effects);
        self.check_affected_triggers(&before, effects);
    }

    /// Checks the trigger of each transmission queue whose definition, channels or initiation queue have changed.
    fn check_affected_triggers(&self, before: &QueueManager, effects: &mut Effects) {
        let now = &*self.objects;
        let mut with_other_channels = BTreeSet::new();
        for (one, other) in [(before, now), (now, before)] {
            let differing = one
                .senders()
                .filter(|it| other.sender(&it.base.name) != Some(*it));
            with_other_channels.extend(differing.map(|it| &it.transmission_queue));
        }
        let has_changed = |queue: &QueueName| before.queues.get(queue) != now.queues.get(queue);
        let affects_all = QueueName::new(CHANNEL_INITIATION_QUEUE).is_ok_and(|it| has_changed(&it));
        for sender in now.senders().filter(|it| self.is_sender(&it.base.name)) {
            let queue = &sender.transmission_queue;
            if affects_all || has_changed(queue) || with_other_channels.contains(queue) {
                check_trigger(&sender.base.name, effects);
            }
        }
    }

    pub(super) fn adopt_channels(&mut self, effects: &mut Effects) {
        let objects = Arc::clone(&self.objects);
        self.ends.retain(|name, end| {
            let is_kept = match &end.role {
                // A plan can delete a sender and define its name again. The old machine may have starts waiting.
                Role::Sender(known) => objects.sender(name).is_some_and(|it| {
                    known.partner.is_some() || it.base.id == known.channel.base.id
                }),
                Role::Requester(_) => {
                    matches!(objects.channels.get(name), Some(Channel::Requester(_)))
                }
            };
            if !is_kept {
                effects.push((
                    name.clone(),
                    end.stop(StopMode::Force, StopStatus::Inactive),
                ));
                effects.push((name.clone(), InitiatorEffect::Remove));
            }
            is_kept
        });
        for channel in objects.channels.values().filter(|it| !it.is_template()) {
            match channel {
                Channel::Sender(sender) => self.adopt_sender(sender, CallAnswer::CallBack, effects),
                Channel::Server(server) => {
                    self.adopt_sender(&server.sender, CallAnswer::Send, effects)
                }
                Channel::Requester(requester) => self.adopt_requester(requester, effects),
                Channel::Receiver(_)
                | Channel::ServerConnection(_)
                | Channel::Amqp(_)
                | Channel::ClusterSender(_)
                | Channel::ClusterReceiver(_) => {}
            }
        }
        // A cluster sender is derived from its partner's cluster receiver.
        for sender in objects.clusters.senders.values() {
            self.adopt_sender(sender, CallAnswer::default(), effects);
        }
    }

    fn adopt_sender(
        &mut self,
        definition: &SenderChannel,
        call_answer: CallAnswer,
        effects: &mut Effects,
    ) {
        let name = &definition.base.name;
        let config = match SenderConfig::new(definition.clone(), &self.objects) {
            Ok(config) => Box::new(SenderConfig {
                call_answer,
                ..config
            }),
            Err(error) => return effects.push((name.clone(), InitiatorEffect::Invalid(error))),
        };
        let is_stopped = self.stopped.contains(name);
        let Some(end) = self.ends.get_mut(name) else {
            self.add(name, Role::Sender(config.clone()));
            return effects.push((
                name.clone(),
                InitiatorEffect::AddSender { config, is_stopped },
            ));
        };
        let before = match &mut end.role {
            Role::Sender(known) if *known != config => core::mem::replace(known, config.clone()),
            Role::Sender(_) | Role::Requester(_) => return,
        };
        // Other senders wait for their operator, who may have to run RESET CHANNEL or RESOLVE CHANNEL first.
        let is_corrected =
            config.partner.is_some() && before.channel != config.channel && !is_stopped;
        let has_moved = before.addresses != config.addresses;
        let mut hand = |input| effects.push((name.clone(), InitiatorEffect::Sender(input)));
        hand(SenderInput::DefinitionChanged(config));
        if is_corrected {
            // Gives up each old address. A sender that is not connecting ignores this.
            for _ in before.addresses.iter().filter(|_| has_moved) {
                let (text, refused) = ("CONNAME has changed".to_owned(), false);
                hand(SenderInput::ConnectFailed { text, refused });
            }
            end.hurry(name, effects);
        }
    }

    fn adopt_requester(&mut self, definition: &RequesterChannel, effects: &mut Effects) {
        let name = &definition.receiver.base.name;
        let effect = match RequesterConfig::new(definition, &self.objects) {
            Ok(config) if self.ends.contains_key(name) => {
                InitiatorEffect::Requester(RequesterInput::DefinitionChanged(Box::new(config)))
            }
            Ok(config) => {
                let state = self.add(name, Role::Requester(Calling::No));
                InitiatorEffect::AddRequester(Box::new(RequesterMca::new(config, state)))
            }
            Err(error) => InitiatorEffect::Invalid(error),
        };
        effects.push((name.clone(), effect));
    }

    /// Returns the state in which the new end begins.
    fn add(&mut self, name: &ChannelName, role: Role) -> ChannelState {
        let state = if self.stopped.contains(name) {
            ChannelState::Stopped
        } else {
            ChannelState::Inactive
        };
        let end = End {
            role,
            state,
            retries_at_once: false,
        };
        self.ends.insert(name.clone(), end);
        state
    }
}
