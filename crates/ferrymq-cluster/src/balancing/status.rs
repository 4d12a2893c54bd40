//! The facts for `DISPLAY APSTATUS`.

use ferrymq_mqsc::{ApplicationInstance, ApplicationMember, ApplicationStatus};
use ferrymq_proto::gossip_v1::ApplicationCount;
use ferrymq_proto::v1::Obstacle;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::movable::Mobility;
use ferrymq_types::Timestamp;

use super::members::{self, Instance};

/// The applications of a queue manager and of the other members of its uniform cluster.
pub async fn application_status(host: &Host, handle: &QueueManagerHandle) -> ApplicationStatus {
    members::find_exclusive_input(handle).await;
    let (objects, now) = (handle.objects(), handle.clock().now());
    let mut status = ApplicationStatus::default();
    let mut own = ApplicationMember {
        name: handle.name().to_string(),
        id: objects.attributes.id_text(),
        is_suspended: members::is_draining(host, &objects),
        reported: Some(now),
        ..ApplicationMember::default()
    };
    for (name, instances) in members::instances(handle, now) {
        own.counts.insert(name, pair(members::count(&instances)));
        status.instances.extend(instances.iter().map(describe));
    }
    status.members.push(own);
    status.homes = handle
        .homes()
        .table()
        .as_deref()
        .cloned()
        .unwrap_or_default();
    status.cluster = objects.attributes.uniform_cluster();
    let peers = status.cluster.as_ref();
    let peers = peers.map(|cluster| members::peers(host, &objects, cluster));
    for (name, peer) in peers.unwrap_or_default() {
        let mut member = ApplicationMember {
            name: name.to_string(),
            id: peer.id,
            is_suspended: peer.is_draining,
            ..ApplicationMember::default()
        };
        if let Some(report) = peer.report {
            member.reported = Some(Timestamp::from_millis(report.changed_ms));
            let counts = report.applications.into_iter();
            member.counts = counts.map(|(name, count)| (name, pair(count))).collect();
        }
        status.members.push(member);
    }
    status.members.sort_by(|a, b| a.name.cmp(&b.name));
    status
}

fn pair(count: ApplicationCount) -> (u32, u32) {
    (count.instances, count.movable)
}

fn describe(instance: &Instance) -> ApplicationInstance {
    let (session, state) = (&instance.session, instance.state.as_ref());
    let immovable = match session.mobility() {
        Mobility::Unaware => Some("NOREDIRECT"),
        Mobility::Bindings => Some("NOTCLIENT"),
        Mobility::Fixed => Some("NOTRECONN"),
        Mobility::Movable(_) => state.and_then(|state| {
            let obstacle = state.obstacle().or(state.recent_failure());
            obstacle.map(word).or(state.target().map(|_| "MOVING"))
        }),
    };
    ApplicationInstance {
        application: session.status().application.clone(),
        connection: session.status().id,
        immovable,
        failed_moves: state.map_or(0, |it| it.failures()),
        next_attempt: state.and_then(|it| it.next_attempt()),
    }
}

/// `IMMREASN`.
const fn word(obstacle: Obstacle) -> &'static str {
    match obstacle {
        // It did not answer.
        Obstacle::Unspecified => "NOREDIRECT",
        Obstacle::Transaction | Obstacle::ConcurrentWork => "INTRANS",
        Obstacle::Reply => "REPLY",
        Obstacle::Group => "INGROUP",
        Obstacle::DynamicQueue => "DYNAMICQ",
        Obstacle::Subscription => "SUBSCRIBED",
        Obstacle::ExclusiveInput => "EXCLUSIVE",
        Obstacle::Browse => "BROWSING",
        Obstacle::Binding => "BOUND",
        Obstacle::TargetUnusable | Obstacle::TargetFull => "NOTARGET",
    }
}
