//! The map: queue managers on an ellipse, and one arrow for all channels from one to another.

use std::collections::BTreeMap;
use std::f64::consts::{PI, TAU};
use std::fmt;

use askama::Template;
use ferrymq_proto::admin_v1 as pb;

use super::links;
use super::ui::{Html, Tone, format};
use crate::monitor::{Sample, Snapshot};

/// The distance of an arrow's ends from the centres of the circles.
const CLEARANCE: f64 = 54.0;
/// How far an arrow bends to its left, so that it clears the arrow in the opposite direction.
const BEND: f64 = 52.0;
/// A label's width and height in the template, with a margin.
const LABEL_SIZE: (f64, f64) = (152.0, 42.0);

#[derive(Debug, Clone, Copy)]
struct Position(f64, f64);

impl Position {
    fn angle_to(self, other: Self) -> f64 {
        (other.1 - self.1).atan2(other.0 - self.0)
    }

    fn moved(self, angle: f64, distance: f64) -> Self {
        Self(
            self.0 + distance * angle.cos(),
            self.1 + distance * angle.sin(),
        )
    }

    fn towards(self, other: Self, share: f64) -> Self {
        Self(
            self.0 + (other.0 - self.0) * share,
            self.1 + (other.1 - self.1) * share,
        )
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} {:.0}", self.0, self.1)
    }
}

struct Vertex {
    name: String,
    status: String,
    tone: Tone,
    at: Position,
}

struct Edge<'a> {
    name: String,
    /// The sending and the receiving queue manager.
    ends: (&'a str, &'a str),
    href: String,
    status: String,
    details: String,
    tone: Tone,
    path: String,
    arrow: String,
    label_at: Position,
}

#[derive(Template)]
#[template(path = "map.html")]
struct Map<'a> {
    height: f64,
    vertices: Vec<Vertex>,
    edges: Vec<Edge<'a>>,
}

pub(super) fn render(
    snapshot: &Snapshot,
    channels: &[(&str, &Sample, &pb::ChannelSummary)],
) -> Html {
    // A channel is drawn from its sending end, or from its receiving end if the sender is outside the cluster or down.
    let links = channels.iter().map(|&(qmgr, sample, channel)| {
        (qmgr, partner(snapshot, sample, channel), sample, channel)
    });
    let links: Vec<_> = links
        .filter(|(_, partner, _, channel)| {
            !partner.is_empty() && (sends(channel) || snapshot.get(partner).is_none())
        })
        .collect();
    let mut names: Vec<_> = snapshot
        .names()
        .chain(links.iter().map(|(_, partner, ..)| *partner))
        .collect();
    names.sort_unstable();
    names.dedup();
    let (positions, height) = layout(names.len());
    let positions: BTreeMap<_, _> = names.into_iter().zip(positions).collect();
    let mut bundles = BTreeMap::<_, Vec<_>>::new();
    for &(qmgr, partner, sample, channel) in &links {
        let ends = if sends(channel) {
            (qmgr, partner)
        } else {
            (partner, qmgr)
        };
        // A receiver that is paused or stopped holds up its sender.
        let other_end = snapshot.get(partner).and_then(|it| it.problem_of(channel));
        let tone = tone(sample, channel);
        let tone = other_end.map_or(tone, |it| tone.min(super::ui::problem::tone(it)));
        bundles
            .entry(ends)
            .or_default()
            .push((tone, qmgr, sample, channel, other_end));
    }
    let mut taken: Vec<_> = positions.values().copied().collect();
    let edges = bundles.into_iter().filter_map(|((from, to), mut bundle)| {
        bundle.sort_by_key(|it| it.0);
        let &(tone, qmgr, _, worst, other_end) = bundle.first()?;
        let (path, arrow, label_at) = curve(positions[from], positions[to], BEND, &taken);
        taken.push(label_at);
        let state = other_end.map_or_else(|| worst.state.to_lowercase(), |it| it.kind.clone());
        let (name, mut status) = match (
            bundle.len(),
            bundle.iter().filter(|it| it.0 <= Tone::Warn).count(),
        ) {
            (1, _) => (worst.name.clone(), state),
            (all, 0) => (
                format!("{all} channels"),
                format!(
                    "{} running",
                    bundle.iter().filter(|it| it.3.state == "RUNNING").count()
                ),
            ),
            (all, failing) => (format!("{all} channels"), format!("{failing} failing")),
        };
        if sends(worst) {
            let queues = BTreeMap::from_iter(bundle.iter().map(|it| {
                (
                    &it.3.transmission_queue,
                    it.2.depth_of(&it.3.transmission_queue),
                )
            }));
            status += &format!(
                " · {} waiting",
                format::compact(queues.values().sum::<u64>() as f64)
            );
        }
        Some(Edge {
            details: format!(
                "{}: {from} to {to}, {status}\n{}\n{}",
                worst.name, worst.peer_name, worst.last_error
            ),
            href: links::channel(qmgr, &worst.name),
            ends: (from, to),
            name,
            status,
            tone,
            path,
            arrow,
            label_at,
        })
    });
    let vertices = positions.iter().map(|(name, at)| {
        let (tone, status) = match snapshot.get(name) {
            Some(sample) => (
                Tone::Info,
                format!("{} queued", format::compact(sample.depth as f64)),
            ),
            None if snapshot.names().any(|member| member == *name) => {
                (Tone::Bad, "down".to_owned())
            }
            None => (Tone::Neutral, "partner".to_owned()),
        };
        Vertex {
            name: format::shorten(name, 20),
            status,
            tone,
            at: *at,
        }
    });
    Html::render(&Map {
        height,
        vertices: vertices.collect(),
        edges: edges.collect(),
    })
}

/// The positions of the vertices in a box 1000 units wide, and the box's height.
fn layout(count: usize) -> (Vec<Position>, f64) {
    const MARGIN: f64 = 70.0;
    if count <= 2 {
        return (vec![Position(220.0, 110.0), Position(780.0, 110.0)], 220.0);
    }
    let radius = 55.0 * count.min(8) as f64;
    let angles = (0..count).map(|index| TAU * index as f64 / count as f64);
    let positions: Vec<_> = angles
        .map(|angle| {
            Position(
                500.0 + 430.0 * angle.sin(),
                MARGIN + radius * (1.0 - angle.cos()),
            )
        })
        .collect();
    let bottom = positions
        .iter()
        .map(|position| position.1)
        .fold(0.0, f64::max);
    (positions, (bottom + MARGIN).round())
}

/// A quadratic Bézier curve: its path, the transform of its arrowhead, and a place for its label away from those `taken`.
fn curve(
    from: Position,
    to: Position,
    bend: f64,
    taken: &[Position],
) -> (String, String, Position) {
    let control = from
        .towards(to, 0.5)
        .moved(from.angle_to(to) - PI / 2.0, bend);
    let [start, end] = [from, to].map(|centre| centre.moved(centre.angle_to(control), CLEARANCE));
    let arrow = format!(
        "translate({end}) rotate({:.0})",
        control.angle_to(end).to_degrees()
    );
    let places = [0.5, 0.42, 0.58, 0.34, 0.66, 0.25, 0.75].map(|share| {
        start
            .towards(control, share)
            .towards(control.towards(end, share), share)
    });
    let is_free = |place: &Position| {
        taken.iter().all(|other| {
            (other.0 - place.0).abs() > LABEL_SIZE.0 || (other.1 - place.1).abs() > LABEL_SIZE.1
        })
    };
    (
        format!("M{start}Q{control} {end}"),
        arrow,
        places.into_iter().find(is_free).unwrap_or(places[0]),
    )
}

pub(super) fn tone(sample: &Sample, channel: &pb::ChannelSummary) -> Tone {
    if let Some(problem) = sample.problem_of(channel) {
        return super::ui::problem::tone(problem);
    }
    match channel.state.as_str() {
        "RUNNING" => Tone::Good,
        "INACTIVE" => Tone::Neutral,
        "RETRYING" | "STOPPED" => Tone::Bad,
        _ => Tone::Warn,
    }
}

pub(super) fn sends(channel: &pb::ChannelSummary) -> bool {
    !channel.transmission_queue.is_empty()
}

/// The queue manager at the other end of a channel of `own`. Before the channel has connected, that is the only one that defines
/// the opposite end, if the sender names the receiver's address.
pub(super) fn partner<'a>(
    snapshot: &'a Snapshot,
    own: &Sample,
    channel: &'a pb::ChannelSummary,
) -> &'a str {
    if !channel.partner.is_empty() {
        return &channel.partner;
    }
    let leads_to = |sender: &pb::ChannelSummary, there: &Sample| {
        let mut addresses = sender.connection_name.split(',');
        sends(sender) && addresses.any(|it| it.trim().eq_ignore_ascii_case(&there.connection_name))
    };
    let mut candidates = snapshot.available().filter(|(_, sample)| {
        let mut ends = sample
            .channels
            .iter()
            .filter(|it| it.name == channel.name && sends(it) != sends(channel));
        ends.any(|other| leads_to(channel, sample) || leads_to(other, own))
    });
    match (candidates.next(), candidates.next()) {
        (Some((qmgr, _)), None) => qmgr,
        _ => &channel.connection_name,
    }
}
