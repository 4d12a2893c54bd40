//! Follows the messages that a script moves or redirects to places which did not get them before.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{DefinitionKey, KeptName, KeptObject, ObjectClass, QueueManager};
use ferrymq_types::QueueName;

use crate::routes::{Place, Route, Traffic, is_local};

/// Bounds the work for one place. Further origins count as readable by nobody.
const ORIGINS_MAX: usize = 64;

/// Where messages could be read before the script: the possible ends of each route that they took.
pub(super) type Origin = BTreeSet<BTreeSet<Place>>;

#[derive(Debug, Clone)]
pub(super) struct Arrivals<'a> {
    before: &'a QueueManager,
    /// The earlier subscriptions, by what they select.
    subscriptions: BTreeMap<String, Vec<&'a KeptName>>,
    /// Messages for a new name have no origin. An entry outlasts its route, as the messages do.
    origins: BTreeMap<Place, BTreeSet<Origin>>,
    /// The traffic seen so far, by the definitions on its routes.
    passing: BTreeMap<DefinitionKey, BTreeSet<Traffic>>,
    /// The sources and targets of the moves in the next state.
    moves: Vec<(QueueName, QueueName)>,
    /// The places that have gained an entry or an origin in this state.
    changed: BTreeSet<Place>,
}

impl<'a> Arrivals<'a> {
    pub(super) fn new(before: &'a QueueManager) -> Self {
        let mut subscriptions = BTreeMap::<_, Vec<_>>::new();
        for it in KeptObject::subscriptions(before) {
            if let Some(selection) = selection(before, &it.name) {
                subscriptions.entry(selection).or_default().push(&it.name);
            }
        }
        Self {
            before,
            subscriptions,
            origins: BTreeMap::new(),
            passing: BTreeMap::new(),
            moves: Vec::new(),
            changed: BTreeSet::new(),
        }
    }

    pub(super) fn note_move(&mut self, source: QueueName, target: QueueName) {
        self.moves.push((source, target));
    }

    /// `None` if the place gets only the messages that it got before.
    pub(super) fn at(&self, place: &Place) -> Option<&BTreeSet<Origin>> {
        self.origins.get(place)
    }

    /// Those that get other messages. They need not be defined.
    pub(super) fn queues(&self) -> impl Iterator<Item = &QueueName> {
        self.origins.keys().filter_map(Place::queue)
    }

    /// Takes the next state, and returns the places that get further messages in it.
    pub(super) fn follow(
        &mut self,
        state: &QueueManager,
        changed: &[DefinitionKey],
    ) -> BTreeSet<Place> {
        let mut all = BTreeSet::new();
        for key in changed {
            all.extend(Traffic::of(self.before, state, key));
            all.extend(self.passing.remove(key).into_iter().flatten());
        }
        all.retain(|it| !matches!(it, Traffic::ToQueue(name) if !state.queues.contains_key(name)));
        for traffic in all {
            self.follow_route(state, &traffic);
        }
        for (source, target) in std::mem::take(&mut self.moves) {
            let is_new = is_local(state, &source) && !is_local(self.before, &source);
            let source = Place::Queue(source);
            let mut origins = self.at(&source).cloned().unwrap_or_default();
            origins.extend((!is_new).then(|| [[source].into()].into()));
            // With TYPE(ADD), the target need not be a local queue.
            for end in &Route::of(state, &target).places(state) {
                if origins.is_empty() {
                    self.add(end, None);
                }
                for origin in &origins {
                    self.add(end, Some(origin));
                }
            }
        }
        std::mem::take(&mut self.changed)
    }

    fn follow_route(&mut self, state: &QueueManager, traffic: &Traffic) {
        let (route, earlier) = (traffic.route(state), self.earlier_routes(state, traffic));
        let keys = route
            .names
            .iter()
            .map(|it| DefinitionKey::object(ObjectClass::Queue, it.as_str()));
        for key in keys.chain(route.uses_default.then_some(DefinitionKey::QueueManager)) {
            self.passing.entry(key).or_default().insert(traffic.clone());
        }
        // While a queue is deleted and defined again, its name could be mistaken for a cluster queue.
        let is_same = |it: &Route| {
            it.names == route.names && (it.ends.is_subset(&route.ends) && !it.ends.is_empty())
        };
        if earlier.iter().flatten().any(is_same) {
            return;
        }
        let is_readable =
            |ends: &BTreeSet<Place>| !ends.is_empty() && !ends.contains(&Place::Topics);
        let origin = earlier.map(|all| {
            all.into_iter()
                .map(|it| it.ends)
                .filter(is_readable)
                .collect()
        });
        for place in &route.places(state) {
            self.add(place, origin.as_ref());
        }
    }

    /// The routes of the same messages before the script. `None` if there were no such messages.
    fn earlier_routes(&self, state: &QueueManager, traffic: &Traffic) -> Option<Vec<Route>> {
        let (before, own) = (self.before, traffic.route(self.before));
        let queue = match traffic {
            Traffic::ToQueue(name) => {
                return (before.queues.contains_key(name) && !own.ends.is_empty())
                    .then(|| vec![own]);
            }
            Traffic::ToQueueManager(_) => return (!own.ends.is_empty()).then(|| vec![own]),
            Traffic::Subscription(name) => {
                let same = self
                    .subscriptions
                    .get(&selection(state, name)?)
                    .into_iter()
                    .flatten();
                return Some(
                    same.map(|it| Traffic::Subscription((*it).clone()).route(before))
                        .collect(),
                );
            }
            Traffic::Forwarded(name) => {
                let [old, new] = [before, state].map(|all| {
                    all.dead_letter_rules
                        .get(name)
                        .map(|it| (it.sequence, &it.conditions, &it.selector, it.terms.action))
                });
                return Some(Vec::from_iter((old == new).then_some(own)));
            }
            Traffic::DeadLetters => None,
            Traffic::Backouts(name) | Traffic::Copies(name)
                if !before.queues.contains_key(name) =>
            {
                return None;
            }
            Traffic::Backouts(name) | Traffic::Copies(name) => Some(name.clone()),
            Traffic::Failed(name) | Traffic::Expired(name) => QueueName::new(name).ok(),
        };
        // The readers of a queue see its messages before they fail.
        Some(
            queue
                .map(|it| Route::of(before, &it))
                .into_iter()
                .chain([own])
                .collect(),
        )
    }

    fn add(&mut self, place: &Place, origin: Option<&Origin>) {
        if origin.is_some_and(|it| it.contains(&[place.clone()].into())) {
            return;
        }
        let count = self.at(place).map(BTreeSet::len);
        let origins = self.origins.entry(place.clone()).or_default();
        if let Some(origin) = origin.filter(|it| !origins.contains(it)) {
            origins.insert(if origins.len() < ORIGINS_MAX {
                origin.clone()
            } else {
                Origin::new()
            });
        }
        if count != Some(origins.len()) {
            self.changed.insert(place.clone());
        }
    }
}

/// Equal for subscriptions that get the same publications.
fn selection(objects: &QueueManager, subscription: &KeptName) -> Option<String> {
    let it = objects.kept.get(subscription)?.terms(objects).ok()?;
    Some(format!(
        "{:?}",
        (
            it.topic,
            it.schema,
            it.selector,
            it.request_only,
            it.hears_others
        )
    ))
}
