//! `DISPLAY APSTATUS`: the instances of each application, and how evenly they are spread over a uniform cluster.
//!
//! Source: IBM MQ, "DISPLAY APSTATUS".

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{AttributeValue, HomeTable};
use ferrymq_types::{ClusterName, Glob, Home, HomeKey, Timestamp};

use crate::found::{Found, text, word};
use crate::statement::{ApplicationView, Display};
use crate::status_row::{date, time};

/// The applications of a queue manager and of the other members of its uniform cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ApplicationStatus {
    /// The uniform cluster.
    pub cluster: Option<ClusterName>,
    /// Its members by name; outside a uniform cluster, only the queue manager itself.
    pub members: Vec<ApplicationMember>,
    /// The sessions with this queue manager.
    pub instances: Vec<ApplicationInstance>,
    /// The homes of the uniform cluster.
    pub homes: HomeTable,
}

/// The applications of one queue manager.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ApplicationMember {
    /// `QMNAME`.
    pub name: String,
    /// `QMID`.
    pub id: String,
    /// Whether it is to have no instances.
    pub is_suspended: bool,
    /// `LMSGDATE` and `LMSGTIME`; `None` if it is not `ACTIVE`.
    pub reported: Option<Timestamp>,
    /// `COUNT` and `MOVCOUNT`, by application name.
    pub counts: BTreeMap<String, (u32, u32)>,
}

/// One session.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ApplicationInstance {
    /// `APPLNAME`.
    pub application: String,
    /// `CONNTAG`: the id that `DISPLAY CONN` shows.
    pub connection: u64,
    /// `IMMREASN`; `None` if it can move.
    pub immovable: Option<&'static str>,
    /// `IMMCOUNT`.
    pub failed_moves: u32,
    /// `IMMDATE` and `IMMTIME`.
    pub next_attempt: Option<Timestamp>,
}

impl ApplicationView {
    /// Its attributes besides `APPLNAME` and `TYPE`.
    pub(crate) const fn keywords(self) -> &'static [&'static str] {
        match self {
            Self::Application => &["BALANCED", "CLUSTER", "COUNT", "MOVCOUNT"],
            Self::QueueManager => &[
                "ACTIVE", "BALSTATE", "COUNT", "LMSGDATE", "LMSGTIME", "MOVCOUNT", "QMID", "QMNAME",
            ],
            Self::Home => &["NEXTQM", "OBJNAME", "OBJTYPE", "QMNAME", "STATUS"],
            Self::Local => &[
                "CONNS", "CONNTAG", "IMMCOUNT", "IMMDATE", "IMMREASN", "IMMTIME", "MOVABLE",
            ],
        }
    }
}

pub(crate) fn applications(
    display: &Display,
    view: ApplicationView,
    status: &ApplicationStatus,
) -> Vec<Found> {
    let pattern = display.name.to_string();
    if view == ApplicationView::Home {
        let named = status
            .homes
            .iter()
            .filter(|(key, _)| Glob::Asterisk.matches(&pattern, key.name()));
        return named.map(|(key, it)| home(&key, it)).collect();
    }
    let names = status.members.iter().flat_map(|m| m.counts.keys());
    let names: BTreeSet<&String> = names
        .filter(|name| Glob::Asterisk.matches(&pattern, name))
        .collect();
    let mut found = Vec::new();
    for name in names {
        let spread = Spread::of(name, status);
        match view {
            ApplicationView::Application => found.push(spread.summary()),
            ApplicationView::QueueManager => {
                found.extend(status.members.iter().map(|member| spread.member(member)));
            }
            ApplicationView::Home => {}
            ApplicationView::Local => {
                let instances = status.instances.iter();
                found.extend(instances.filter(|it| it.application == *name).map(local));
            }
        }
    }
    found
}

const HEADING: &str = "AMQ8932I: Display application status details.";

type Pairs = Vec<(&'static str, AttributeValue)>;

/// `key` identifies the block, and is always shown.
fn block(view: ApplicationView, name: &str, key: Pairs, rest: Pairs) -> Found {
    let mut keys = vec![("APPLNAME", text(name)), ("TYPE", word(view.word()))];
    keys.extend(key);
    Found {
        heading: HEADING,
        keys,
        rest,
    }
}

fn yes_no(is_so: bool) -> AttributeValue {
    word(if is_so { "YES" } else { "NO" })
}

fn moment([of_date, of_time]: [&'static str; 2], at: Option<Timestamp>) -> Pairs {
    let both = [(of_date, date(at)), (of_time, time(at))].into_iter();
    both.filter_map(|(keyword, value)| Some((keyword, value?)))
        .collect()
}

fn home(key: &HomeKey, home: &Home) -> Found {
    Found {
        heading: HEADING,
        keys: vec![
            ("OBJNAME", text(key.name())),
            ("TYPE", word("HOME")),
            ("OBJTYPE", word(key.kind())),
            ("QMNAME", text(home.member().as_str())),
        ],
        rest: vec![
            (
                "NEXTQM",
                text(home.successor().map_or("", |it| it.as_str())),
            ),
            ("STATUS", word(home.state().word())),
        ],
    }
}

fn local(instance: &ApplicationInstance) -> Found {
    let mut rest = moment(["IMMDATE", "IMMTIME"], instance.next_attempt);
    rest.extend([
        ("CONNS", AttributeValue::Number(1)),
        (
            "IMMCOUNT",
            AttributeValue::Number(instance.failed_moves.into()),
        ),
        ("IMMREASN", word(instance.immovable.unwrap_or("NONE"))),
        ("MOVABLE", yes_no(instance.immovable.is_none())),
    ]);
    let key = vec![("CONNTAG", text(&format!("{:016X}", instance.connection)))];
    block(ApplicationView::Local, &instance.application, key, rest)
}

/// One application in the whole uniform cluster.
struct Spread<'a> {
    name: &'a str,
    status: &'a ApplicationStatus,
    instances: u64,
    movable: u64,
    /// The members that are active and not suspended.
    targets: u64,
}

impl<'a> Spread<'a> {
    fn of(name: &'a str, status: &'a ApplicationStatus) -> Self {
        let counts = || status.members.iter().filter_map(|m| m.counts.get(name));
        let members = status.members.iter();
        let targets = members.filter(|m| m.reported.is_some() && !m.is_suspended);
        Self {
            name,
            status,
            instances: counts().map(|(all, _)| u64::from(*all)).sum(),
            movable: counts().map(|(_, movable)| u64::from(*movable)).sum(),
            targets: targets.count() as u64,
        }
    }

    fn is_balanced_by_cluster(&self) -> bool {
        self.status.cluster.is_some() && self.movable > 0
    }

    fn counts(&self, member: &ApplicationMember) -> (u64, u64) {
        let (all, movable) = member.counts.get(self.name).copied().unwrap_or_default();
        (all.into(), movable.into())
    }

    /// `BALSTATE`: how a member's count compares with the mean, rounded either way.
    fn state(&self, member: &ApplicationMember) -> &'static str {
        let (count, _) = self.counts(member);
        let mean = self.instances.checked_div(self.targets);
        let share = mean.filter(|_| !member.is_suspended);
        let (least, most) = share.map_or((0, 0), |it| (it, self.instances.div_ceil(self.targets)));
        if !self.is_balanced_by_cluster() {
            "NOTAPPLIC"
        } else if member.reported.is_none() {
            "UNKNOWN"
        } else if count > most {
            "HIGH"
        } else if count < least {
            "LOW"
        } else {
            "OK"
        }
    }

    fn summary(&self) -> Found {
        let mut states = self.status.members.iter().map(|member| self.state(member));
        let balanced = if self.is_balanced_by_cluster() {
            yes_no(!states.any(|state| matches!(state, "HIGH" | "LOW")))
        } else {
            word("NOTAPPLIC")
        };
        let cluster = self.status.cluster.as_ref();
        let rest = vec![
            ("BALANCED", balanced),
            ("CLUSTER", text(cluster.map_or("", ClusterName::as_str))),
            ("COUNT", AttributeValue::Number(self.instances)),
            ("MOVCOUNT", AttributeValue::Number(self.movable)),
        ];
        block(ApplicationView::Application, self.name, Vec::new(), rest)
    }

    fn member(&self, member: &ApplicationMember) -> Found {
        let (count, movable) = self.counts(member);
        let mut rest = moment(["LMSGDATE", "LMSGTIME"], member.reported);
        rest.extend([
            ("ACTIVE", yes_no(member.reported.is_some())),
            ("BALSTATE", word(self.state(member))),
            ("COUNT", AttributeValue::Number(count)),
            ("MOVCOUNT", AttributeValue::Number(movable)),
            ("QMID", text(&member.id)),
        ]);
        let key = vec![("QMNAME", text(&member.name))];
        block(ApplicationView::QueueManager, self.name, key, rest)
    }
}
