//! Rehearses some commands of a script, and records the states that may expose messages.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::QueueName;

use crate::restrictions::removes;
use crate::routes::{Place, Route, Traffic};
use crate::{InterimAccess, Rehearsal, Statement, emptied_queue, runs_alone};

pub(super) struct Trial<'a> {
    pub(super) last: Rehearsal,
    pub(super) access: InterimAccess<'a>,
    /// The names that each command adds to routes.
    pub(super) routes: Vec<(usize, QueueName)>,
    /// Where each `MOVE` takes its messages.
    pub(super) moves: BTreeMap<usize, Route>,
    /// The exposures on the way, by the command that causes each and the position at which it is found.
    pub(super) interim: BTreeMap<(usize, usize), String>,
    /// The commands that give messages a new reader on a queue which is emptied later.
    pub(super) in_transit: BTreeMap<usize, String>,
}

impl<'a> Trial<'a> {
    /// The commands at the `forced` positions replace whatever is in their way.
    pub(super) fn run(
        before: &Rehearsal,
        mut access: InterimAccess<'a>,
        script: &BTreeMap<usize, Statement>,
        forced: &BTreeSet<usize>,
    ) -> Self {
        let (mut last, mut routes, mut interim) = (before.clone(), Vec::new(), BTreeMap::new());
        let emptied = BTreeMap::from_iter(
            script
                .iter()
                .filter_map(|(position, it)| Some((emptied_queue(it)?, *position))),
        );
        let (mut moves, mut in_transit) = (BTreeMap::new(), BTreeMap::new());
        let mut commands = script.iter().peekable();
        while let Some((&position, statement)) = commands.next() {
            let (previous, action) = (last.clone(), statement.action());
            apply(&mut last, statement, forced.contains(&position));
            let is_emptied_later =
                |queue: &QueueName| emptied.get(queue).is_some_and(|it| *it > position);
            let mut filled = Vec::new();
            if let Statement::MoveQueue { from, to, .. } = statement {
                access.note_move(from.clone(), to.clone());
                let route = Route::of(last.queue_manager(), to);
                filled.extend(
                    route
                        .places(last.queue_manager())
                        .iter()
                        .filter_map(Place::queue)
                        .cloned(),
                );
                moves.insert(position, route);
            }
            let (previous, state, key) = (
                previous.queue_manager(),
                last.queue_manager(),
                action.as_ref().and_then(|it| it.key()),
            );
            access.follow(position, state, key.as_slice());
            for traffic in key.iter().flat_map(|it| Traffic::of(previous, state, it)) {
                let [old, new] = [previous, state].map(|it| traffic.route(it).names);
                let added = Vec::from_iter(new.difference(&old).cloned());
                filled.extend(added.clone());
                routes.extend(added.into_iter().map(|it| (position, it)));
            }
            let reader = filled
                .into_iter()
                .filter(is_emptied_later)
                .find_map(|it| access.any_new_reader(state, &it));
            in_transit.extend(reader.map(|it| (position, it)));
            let ends_stage =
                runs_alone(statement) || commands.peek().is_some_and(|(_, it)| runs_alone(it));
            // The removals of records in a stage are judged together, because refusing one could keep a partner admitted.
            if ends_stage || !action.as_ref().is_some_and(removes) {
                let found = access.exposures_since(if ends_stage { 0 } else { position });
                interim.extend(found.map(|(cause, text)| ((cause, position), text)));
            }
        }
        Self {
            last,
            access,
            routes,
            moves,
            interim,
            in_transit,
        }
    }
}

pub(super) fn apply(state: &mut Rehearsal, statement: &Statement, is_forced: bool) {
    if is_forced {
        state.force(statement.clone());
    } else if let Some(action) = statement.action() {
        drop(state.apply(action));
    }
}
