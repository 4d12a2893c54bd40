//! `ferrymq find` agrees with what the applications saw: over every route, with failures, retries and a failover.

use std::fmt::Write as _;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::new_installation::run;

const SETUP: &str = r#"
    ferrymq init c --nodes 3 --replicas 3 --port $port >/dev/null; small; elect_after 2s c
    sed -i 's/^\[replication\]$/&\nelection_timeout = "2s"/' c/node?/ferrymq.toml
    serve 3; serve 2; serve 1; ready 1 2 3
    . c/admin.env
    for qmgr in QM1 QM2; do
        eventually "ferrymq mqsc $qmgr -e 'DEFINE QLOCAL(IN) MSGLOG(YES) REPLACE'"
        ferrymq mqsc $qmgr -q -e "DEFINE REDELIVERY('IN') MAXFAIL(2) INITDELAY(0)" >/dev/null
    done
    ferrymq mqsc QM1 -q -e 'ALTER QLOCAL(QM2) MSGLOG(YES)' -e 'DEFINE QALIAS(NEAR) TARGET(IN)' -e 'DEFINE QREMOTE(FAR) RNAME(IN) RQMNAME(QM2)' \
        -e "DEFINE SUB(NEWS) TOPICSTR('news') DEST(IN)" -e 'DEFINE QLOCAL(COPIED) STREAMQ(FAR)' >/dev/null
    take() { ferrymq get IN -m $1 --id $2 --wait 60s "${@:3}" >/dev/null 2>&1; }
    fail() { take $1 $2 --rollback --cause "no stock $3"; }
    arrived() { eventually "ferrymq browse IN -m $1 --id $2"; }
    ferrymq tail IN -m QM2 -o json >followed 2>following &
    eventually 'grep following following'
    failover() {
        eventually 'ferrymq replica status --wait'
        # The clients use the first node.
        ferrymq replica switch QM2 --to node1 >/dev/null
        eventually 'ferrymq replica status --wait'
        kill -9 ${pid[1]}
        eventually 'ferrymq queue show IN -m QM1 && ferrymq queue show IN -m QM2'
    }
    timeline() {
        ferrymq find "$1" -o json | jq -r '(.events | sort_by(.qmgr) | map("\(.reason) \(.from)@\(.qmgr)\(if .cause then ": " + .cause else "" end)"))
            + (.places | map("\(.state) on \(.queue)@\(.qmgr)") | sort) | join(", ")'
    }
"#;

/// How a message is sent, the queue manager of the queue `IN` that it reaches, and where else it stays.
const ROUTES: [(&str, &str, Option<&str>); 6] = [
    ("put IN", "QM1", None),
    ("put NEAR", "QM1", None),
    ("pub news", "QM1", None),
    ("put FAR", "QM2", None),
    ("put IN@QM2", "QM2", None),
    ("put COPIED", "QM2", Some("ready on COPIED@QM1")),
];

#[derive(Clone, Copy)]
enum Action {
    Get,
    Fail,
    Retry,
    Purge,
}

const FATES: [&[Action]; 6] = {
    use Action::{Fail, Get, Purge, Retry};
    [
        &[],
        &[Get],
        &[Fail, Get],
        &[Fail, Fail],
        &[Fail, Fail, Retry, Get],
        &[Purge],
    ]
};

/// A message as its applications know it.
struct Model {
    commands: Vec<String>,
    timeline: String,
}

fn model(
    number: usize,
    (send, qmgr, other_place): (&str, &str, Option<&str>),
    fate: &[Action],
) -> Model {
    let (id, mut failures) = (format!("${{id[{number}]}}"), 0);
    // A subscriber's copy has an id of its own.
    let own = format!("$(ferrymq find {id} -o json | jq -r '.events[0].message_id')");
    let mut commands = vec![format!(
        "id[{number}]=$(ferrymq {send} x -m QM1 --persistent); sent[{number}]={id}; id[{number}]={own}; arrived {qmgr} {id}"
    )];
    let mut events = match qmgr {
        "QM1" => vec!["put IN@QM1".to_owned()],
        _ => ["put QM2@QM1", "sent QM2@QM1", "received IN@QM2"]
            .map(str::to_owned)
            .into(),
    };
    let mut place = Some("ready on IN");
    for action in fate {
        let (command, event) = match action {
            Action::Get => (format!("take {qmgr} {id}"), format!("got IN@{qmgr}")),
            Action::Fail => (
                format!("fail {qmgr} {id} {number}"),
                format!("failed IN@{qmgr}: no stock {number}"),
            ),
            Action::Retry => (
                format!("ferrymq dlq retry DLQ.IN -m {qmgr} --id {id} --yes >/dev/null"),
                format!("retried DLQ.IN@{qmgr}"),
            ),
            Action::Purge => (
                format!("ferrymq purge IN -m {qmgr} --id {id} --yes >/dev/null"),
                format!("removed IN@{qmgr}"),
            ),
        };
        commands.push(command);
        events.push(event);
        failures += usize::from(matches!(action, Action::Fail));
        place = match action {
            Action::Get => None,
            Action::Fail if failures == 2 => {
                events.push(format!("dead_lettered IN@{qmgr}: no stock {number}"));
                Some("dead on DLQ.IN")
            }
            Action::Fail | Action::Retry => Some("ready on IN"),
            Action::Purge => Some("removed on SYSTEM.REMOVED.MESSAGES"),
        };
    }
    let mut places = Vec::from_iter(
        place
            .map(|it| format!("{it}@{qmgr}"))
            .into_iter()
            .chain(other_place.map(str::to_owned)),
    );
    places.sort();
    Model {
        commands,
        timeline: [events, places].concat().join(", "),
    }
}

#[test]
fn find_tells_what_the_applications_saw() {
    let seed = std::env::var("FERRYMQ_SEED").map_or(1, |it| it.parse().unwrap());
    let mut random = StdRng::seed_from_u64(seed);
    let mut fates = Vec::from_iter(FATES.repeat(3));
    fates.shuffle(&mut random);
    let models = Vec::from_iter(
        fates
            .iter()
            .enumerate()
            .map(|(number, fate)| model(number, ROUTES[number % ROUTES.len()], fate)),
    );
    // Each message's commands keep their order.
    let mut turns = Vec::from_iter(
        models
            .iter()
            .enumerate()
            .flat_map(|(number, it)| vec![number; it.commands.len()]),
    );
    turns.shuffle(&mut random);
    let mut pending = Vec::from_iter(models.iter().map(|it| it.commands.iter()));
    let mut commands = Vec::from_iter(turns.iter().map(|it| pending[*it].next().unwrap().as_str()));
    commands.insert(
        random.random_range(turns.len() / 3..turns.len() * 2 / 3),
        "failover",
    );
    let mut script = format!(
        "{SETUP}{}\neventually 'ferrymq queue show QM2 -m QM1 | grep -P \"CURDEPTH\\t0\"'\n",
        commands.join("\n")
    );
    for number in 0..models.len() {
        let spelling =
            ["${sent[N]}", "ID:${sent[N]}", "…${sent[N]: -12}"][random.random_range(0..3)];
        writeln!(
            script,
            "timeline {}",
            spelling.replace('N', &number.to_string())
        )
        .unwrap();
    }
    script += "last=$(ferrymq put IN last -m QM2); eventually \"grep $last followed\"";
    let expected = Vec::from_iter(models.iter().map(|it| it.timeline.as_str()));
    assert_eq!(
        Vec::from_iter(run(&script).lines()),
        expected,
        "FERRYMQ_SEED={seed}"
    );
}
