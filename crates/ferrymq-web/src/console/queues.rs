//! The queues of the cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ferrymq_types::QueueName;

use super::page::Page;
use super::params::queue_url;
use super::queue;
use super::ui::{self, Field, Html, Table, cells, format};
use super::uniform::{self, Total};
use super::visit::Visit;
use crate::error::Result;
use crate::monitor::{is_of_applications, is_system};

const KINDS: [(&str, &str); 10] = [
    ("", "All types"),
    ("local", "Local"),
    ("transmission", "Transmission"),
    ("dead-letter", "Dead-letter"),
    ("poison", "Poison"),
    ("backout", "Backout"),
    ("expiry", "Expiry"),
    ("remote", "Remote"),
    ("alias", "Alias"),
    ("model", "Model"),
];

/// Whose queue a row shows.
enum Place<'a> {
    QueueManager(&'a str),
    Uniform(&'a Total<'a>),
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    // The queue may be listed under its adapted name.
    let adapted = QueueName::mq_form(visit.params.text("search"));
    let search = visit
        .params
        .text("search")
        .trim_matches('*')
        .to_ascii_uppercase();
    let (kind, with_system) = (
        visit.params.get("type"),
        visit.params.has("system") || is_system(&search),
    );
    let samples = snapshot
        .available()
        .filter(|(qmgr, _)| visit.includes(qmgr));
    let matching = samples
        .flat_map(|(qmgr, sample)| {
            sample
                .queues
                .iter()
                .map(move |(queue, rates)| (queue, rates, qmgr))
        })
        .filter(|(queue, ..)| {
            // Overview counts these messages, and links here.
            let has_backlog = queue.depth > 0 && is_of_applications(&queue.name);
            (with_system || has_backlog || !is_system(&queue.name))
                && kind.is_none_or(|kind| kind == queue.kind)
                && (search.is_empty()
                    || queue.name.to_ascii_uppercase().contains(&search)
                    || queue.name == adapted)
        });
    let mut queues = Vec::new();
    let mut totals = BTreeMap::<_, Total<'_>>::new();
    for (queue, rates, qmgr) in matching {
        let cluster = snapshot.cluster_of(qmgr, &queue.name);
        match cluster.filter(|_| visit.params.get("qmgr").is_none()) {
            Some(cluster) => {
                totals
                    .entry((&cluster.name, &queue.name))
                    .and_modify(|total| total.add(queue, *rates))
                    .or_insert_with(|| Total::new(cluster, queue, *rates));
            }
            None => queues.push((queue, rates, Place::QueueManager(qmgr))),
        }
    }
    let totals = totals.values();
    queues.extend(totals.map(|total| (&total.queue, &total.rates, Place::Uniform(total))));
    let sort = visit.params.get("sort").unwrap_or("Depth");
    match sort {
        "Queue" => queues.sort_by_key(|(queue, ..)| &queue.name),
        "Oldest" => queues.sort_by_key(|(queue, ..)| (queue.oldest_ms == 0, queue.oldest_ms)),
        "Puts/s" => queues.sort_by(|a, b| b.1.put.total_cmp(&a.1.put)),
        _ => queues.sort_by_key(|(queue, ..)| Reverse(queue.depth)),
    }
    let (shown, pager) = visit.paginate(&queues)?;
    let rows = shown.iter().map(|&(queue, rates, ref place)| {
        let local = queue::holds_messages(queue);
        let page = if local {
            "queues/status"
        } else {
            "queues/settings"
        };
        let (url, badges, place) = match place {
            Place::QueueManager(qmgr) => (
                queue_url(page, qmgr, &queue.name),
                queue::badges(queue),
                Html::from(*qmgr),
            ),
            Place::Uniform(total) => {
                let cluster = total.cluster;
                let mut members = cluster.members.iter();
                let url = match members.find(|member| snapshot.get(member).is_some()) {
                    Some(member) if !local => queue_url(page, member, &queue.name),
                    Some(_) | None => total.url(),
                };
                let place = uniform::place(cluster, snapshot.answering(cluster));
                (url, total.badges(), place)
            }
        };
        cells![
            ui::row(ui::link(&url, &queue.name) + badges),
            place,
            &queue.kind,
            local.then(|| Html::from(queue.depth)
                + ui::bar(
                    "Share of the maximum depth",
                    queue::fill_tone(queue),
                    queue.depth,
                    queue.max_depth
                )),
            format::age(queue.oldest_ms),
            local.then(|| format::compact(rates.put)),
            local.then(|| format::compact(rates.get)),
            local.then_some(queue.input_handles),
        ]
    });
    let labels = [
        "Queue",
        "Queue manager",
        "Type",
        "Depth",
        "Oldest",
        "Puts/s",
        "Gets/s",
        "Consumers",
    ];
    let mut table = Table::new("Queues", labels, rows).numeric(&labels[3..]);
    for (label, order) in [
        ("Queue", "ascending"),
        ("Depth", "descending"),
        ("Oldest", "descending"),
        ("Puts/s", "descending"),
    ] {
        table = table.sortable(
            label,
            &visit.url_with("sort", label),
            (label == sort).then_some(order),
        );
    }
    let table = table.or_empty(
        &super::coverage::qualified(&visit, &snapshot, "No queue matches"),
        ui::link(&visit.url("queues"), "Clear the filter")
            + visit.may_enter("search").then(|| {
                let everywhere = visit.params.only(&["search"]).url("search");
                Html::from(" or ") + ui::link(&everywhere, "search all objects")
            }),
    );
    let filter = visit
        .filter(&["qmgr", "sort"])
        .field(visit.field("search", "Name contains"))
        .field(visit.field("type", "Type").select(&KINDS))
        .field(Field::checkbox(
            "system",
            "Include system queues",
            with_system,
        ))
        .button("Filter", "");
    let create =
        ui::button(&visit.url("queues/new"), "Create queue").only_if(visit.is_administrator());
    let body = Html::from(filter)
        + ui::card_with(
            &format::plural(queues.len() as u64, "queue"),
            pager + create,
            table,
        );
    Ok(Page::new("Queues", body)
        .action(super::links::find_button(&visit, "", "Find a message"))
        .action(visit.qmgr_filter())
        .live())
}
