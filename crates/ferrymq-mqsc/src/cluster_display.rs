//! DISPLAY QCLUSTER and CLUSQMGR: what a queue manager knows of others in its clusters.

use ferrymq_objects::status::ChannelState;
use ferrymq_objects::{
    AttributeValue, Channel, ClusterMember, ClusterQueue, QueueManager, mqsc_date, mqsc_time,
};
use ferrymq_types::Timestamp;

use crate::found::{Found, text, word};
use crate::statement::Pattern;
use crate::status::RuntimeStatus;

/// What is shown of a queue at another queue manager, besides where it is.
const QUEUE_ATTRIBUTES: [&str; 12] = [
    "ALTDATE", "ALTTIME", "CAPEXPRY", "CLWLPRTY", "CLWLRANK", "DEFBIND", "DEFPRTY", "DEFPSIST",
    "DESCR", "PUT", "RNAME", "RQMNAME",
];

/// Where a queue is and since when: words of cluster queues alone.
pub(crate) const QUEUE_PLACE: [&str; 5] = ["CLUSDATE", "CLUSQMGR", "CLUSQT", "CLUSTIME", "QMID"];

/// What of a member is no attribute of its channel.
pub(crate) const MEMBER: [&str; 12] = [
    "CHANNEL", "CLUSDATE", "CLUSQMGR", "CLUSTER", "CLUSTIME", "DEFTYPE", "QMID", "QMTYPE",
    "STATUS", "SUSPEND", "VERSION", "XMITQ",
];

fn dates(keywords: [&'static str; 2], of: Timestamp) -> [(&'static str, AttributeValue); 2] {
    let [date, time] = keywords;
    [(date, text(&mqsc_date(of))), (time, text(&mqsc_time(of)))]
}

/// The queues of clusters, each as often as there are places where it is.
pub(crate) fn queues(queue_manager: &QueueManager, name: &Pattern) -> Vec<Found> {
    let all = queue_manager.clusters.queues.iter();
    all.filter(|(n, _)| name.matches(n.as_str()))
        .flat_map(|(_, places)| places)
        .map(queue)
        .collect()
}

fn queue(found: &ClusterQueue) -> Found {
    let (definition, member) = (&found.definition, &found.member);
    let mut rest: Vec<_> = definition
        .displayed()
        .into_iter()
        .filter(|(k, _)| QUEUE_ATTRIBUTES.contains(k))
        .collect();
    rest.push(("CLUSQT", word(definition.kind().type_word())));
    rest.push(("QMID", text(&member.id_text)));
    rest.extend(dates(["CLUSDATE", "CLUSTIME"], definition.base().altered));
    rest.sort_by_key(|(k, _)| *k);
    Found {
        heading: "AMQ8409I: Display Queue details.",
        keys: vec![
            ("QUEUE", text(definition.base().name.as_str())),
            ("TYPE", word("QCLUSTER")),
            ("CLUSQMGR", text(member.queue_manager.as_str())),
            ("CLUSTER", text(member.cluster.as_str())),
        ],
        rest,
    }
}

/// The members of clusters.
pub(crate) fn members(
    queue_manager: &QueueManager,
    name: &Pattern,
    status: &RuntimeStatus,
) -> Vec<Found> {
    let all = queue_manager.clusters.members.iter();
    all.filter(|m| name.matches(m.queue_manager.as_str()))
        .map(|m| member(m, status))
        .collect()
}

/// Two digits each of version, release, modification and fix, as in IBM MQ and `RVERSION`.
fn version(release: &str) -> String {
    let parts = release.split(['.', '-', '+']).take(3).chain(["0"]);
    Vec::from_iter(parts.map(|part| format!("{part:0>2}"))).concat()
}

fn member(member: &ClusterMember, status: &RuntimeStatus) -> Found {
    let release = status.releases.get(&member.queue_manager);
    let name = member.channel_name();
    let state = status
        .channels
        .iter()
        .find(|c| c.status.channel == *name)
        .map_or(ChannelState::Inactive, |c| c.status.state);
    // How the channel came to be.
    let definition = match (member.is_local, member.is_defined) {
        (true, _) => "CLUSRCVR",
        (false, true) => "CLUSSDRB",
        (false, false) => "CLUSSDRA",
    };
    let transmission_queue = if member.is_local {
        ""
    } else {
        member.channel.transmission_queue.as_str()
    };
    let channel = Channel::ClusterSender((*member.channel).clone());
    let mut rest = channel.displayed();
    rest.retain(|(k, _)| !["CLUSTER", "CLUSNL"].contains(k));
    rest.extend([
        ("DEFTYPE", word(definition)),
        ("QMID", text(&member.id_text)),
        // Each knows everything of the cluster.
        ("QMTYPE", word("REPOS")),
        ("STATUS", word(state.as_str())),
        (
            "SUSPEND",
            word(if member.is_suspended { "YES" } else { "NO" }),
        ),
        (
            "VERSION",
            text(&release.map(|it| version(it)).unwrap_or_default()),
        ),
        ("XMITQ", text(transmission_queue)),
    ]);
    rest.extend(dates(["CLUSDATE", "CLUSTIME"], channel.base().altered));
    rest.sort_by_key(|(k, _)| *k);
    Found {
        heading: "AMQ8441I: Display Cluster Queue Manager details.",
        keys: vec![
            ("CLUSQMGR", text(member.queue_manager.as_str())),
            ("CHANNEL", text(name.as_str())),
            ("CLUSTER", text(member.cluster.as_str())),
        ],
        rest,
    }
}
