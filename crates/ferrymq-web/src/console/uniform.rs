//! A queue of a uniform cluster: its totals, its instances, its dead letters, and how far an action on it reaches.

use ferrymq_proto::admin_v1 as pb;
use futures::future::join_all;

use super::actions;
use super::dead_letters;
use super::page::Page;
use super::params::{Params, queue_url, url};
use super::queue;
use super::ui::{self, Html, Table, Tone, cells, format, labelled};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::monitor::Rates;

/// The instances of a queue on the members that answer.
#[derive(Debug)]
pub(super) struct Total<'a> {
    pub(super) cluster: &'a pb::UniformCluster,
    pub(super) queue: pb::QueueSummary,
    pub(super) rates: Rates,
    /// The state of the instance that is worst off.
    fullest: &'a pb::QueueSummary,
}

impl<'a> Total<'a> {
    pub(super) fn new(
        cluster: &'a pb::UniformCluster,
        queue: &'a pb::QueueSummary,
        rates: Rates,
    ) -> Self {
        Self {
            cluster,
            queue: queue.clone(),
            rates,
            fullest: queue,
        }
    }

    pub(super) fn add(&mut self, queue: &'a pb::QueueSummary, rates: Rates) {
        let total = &mut self.queue;
        total.depth += queue.depth;
        total.max_depth += queue.max_depth;
        total.input_handles += queue.input_handles;
        total.put_inhibited |= queue.put_inhibited;
        total.get_inhibited |= queue.get_inhibited;
        total.faulted |= queue.faulted;
        if total.oldest_ms == 0 || (1..total.oldest_ms).contains(&queue.oldest_ms) {
            total.oldest_ms = queue.oldest_ms;
        }
        self.rates.put += rates.put;
        self.rates.get += rates.get;
        if queue.depth > self.fullest.depth {
            self.fullest = queue;
        }
    }

    /// One full instance refuses puts, however empty the others are.
    pub(super) fn badges(&self) -> Html {
        queue::badges(&pb::QueueSummary {
            faulted: self.queue.faulted,
            ..self.fullest.clone()
        })
    }

    pub(super) fn url(&self) -> String {
        let queue = ("queue", self.queue.name.as_str());
        url("queues/uniform", &[("cluster", &self.cluster.name), queue])
    }
}

/// The name of a cluster, and for how many of its members the figures beside it are.
pub(super) fn place(cluster: &pb::UniformCluster, answering: usize) -> Html {
    let all = cluster.members.len();
    let extent = if answering == all {
        format::plural(all as u64, "member").into()
    } else {
        ui::badge(Tone::Warn, &format!("{answering} of {all} members"))
    };
    Html::from(&cluster.name) + ui::detail(extent)
}

/// The actions on the whole queue. `member` is one that has it.
fn actions(visit: &Visit, total: &Total<'_>, member: &str) -> Html {
    let (cluster, name) = (total.cluster.name.as_str(), total.queue.name.as_str());
    let switches = queue::switches(visit, member, &total.queue);
    let switches = switches.map(|form| form.hidden([("cluster", cluster)]));
    let selection = Params::default()
        .with("qmgr", member)
        .with("queue", name)
        .with("cluster", cluster);
    let mut moves = actions::form(visit, &selection);
    let (may_move, may_discard) = (
        visit.may_move(member, name),
        visit.may_discard(member, name),
    );
    if may_move {
        if !matches!(total.queue.kind.as_str(), "local" | "transmission") {
            moves = moves.primary("Retry", "retry");
        }
        moves = moves.button("Move", "move");
    }
    if may_discard {
        moves = moves.danger("Purge", "discard");
    }
    Html::from(switches) + (may_move || may_discard).then_some(moves)
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let mut snapshot = visit.snapshot().await;
    let wanted = visit.params.required("cluster")?;
    let name = visit.params.required("queue")?;
    if snapshot.available().all(|(_, it)| it.queue(name).is_none()) {
        // The queue may be newer than the samples.
        let mut samples = Vec::new();
        for (qmgr, _) in snapshot.available() {
            samples.push(visit.app.monitor.resample(qmgr));
        }
        join_all(samples).await;
        snapshot = visit.samples();
    }
    let missing = || Error::not_found(format!("uniform cluster {wanted} has no queue {name}"));
    let cluster = snapshot.uniform_cluster(wanted).ok_or_else(missing)?;
    let mut total: Option<Total<'_>> = None;
    let mut holder = "";
    let mut rows = Vec::new();
    let mut groups = Vec::new();
    for member in &cluster.members {
        let Some(sample) = snapshot.get(member) else {
            let label = Html::from(member) + ui::badge(Tone::Bad, "not available");
            rows.push(cells![ui::row(label), "", "", "", "", ""]);
            continue;
        };
        let concerned = |group: &&pb::DeadGroup| group.origin_queue == name || group.queue == name;
        let dead = sample.groups.iter().filter(concerned);
        groups.extend(dead.map(|group| (member.as_str(), group)));
        let Some((queue, rates)) = sample.queue_with_rates(name) else {
            continue;
        };
        holder = member;
        match &mut total {
            Some(total) => total.add(queue, rates),
            None => total = Some(Total::new(cluster, queue, rates)),
        }
        let link = ui::link(&queue_url("queues/status", member, name), member);
        rows.push(cells![
            ui::row(link + queue::badges(queue)),
            queue.depth,
            format::age(queue.oldest_ms),
            format::compact(rates.put),
            format::compact(rates.get),
            queue.input_handles,
        ]);
    }
    if snapshot.answering(cluster) == 0 {
        return Err(Error::unavailable(format!(
            "no member of uniform cluster {wanted} answers"
        )));
    }
    let total = total.ok_or_else(missing)?;
    let dead_letters: u64 = groups.iter().map(|(_, group)| group.count).sum();
    let oldest = format::age(total.queue.oldest_ms).unwrap_or_else(|| "None".to_owned());
    let stats = ui::stats(labelled![
        ("Depth", total.queue.depth),
        ("Oldest message", oldest),
        ("Consumers", total.queue.input_handles),
        ("Dead letters", dead_letters),
        (
            "Uniform cluster",
            place(cluster, snapshot.answering(cluster))
        ),
    ]);
    let labels = ["Member", "Depth", "Oldest", "Puts/s", "Gets/s", "Consumers"];
    let instances = Table::new("Instances", labels, rows).numeric(&labels[1..]);
    let note = ui::note("A message that is moving between two members is on no instance.");
    let groups = dead_letters::merged(&snapshot, groups);
    let dead = dead_letters::table(&visit, &groups).or_empty(
        "No dead letters",
        "No member that answers has one of this queue.",
    );
    let actions = actions(&visit, &total, holder);
    let reach = ui::note(format!(
        "The buttons above act on every member of {wanted}."
    ));
    let body = reach.only_if(!actions.is_empty())
        + stats
        + ui::card("Instances", Html::from(instances) + note)
        + ui::card("Dead letters", dead);
    Ok(Page::new(name, body)
        .under(&url("queues", &[]), "Queues")
        .action(total.badges())
        .action(actions)
        .live())
}
