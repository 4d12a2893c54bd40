//! The life of failed messages: an application that cannot process orders, and what becomes of them.

use super::cluster::Cluster;
use super::{Point, Shown};

/// What the demo shows, in order.
pub(crate) const POINTS: [Point; 6] = [
    (
        "A failed order is redelivered with growing delays and does not block others",
        failing,
    ),
    (
        "After three failures it moves to its queue's dead-letter queue, with the cause",
        dead,
    ),
    (
        "The dead-letter service retries it for two more cycles, then moves it to the poison queue",
        poison,
    ),
    ("Forty dead letters are grouped by cause", groups),
    (
        "A failed canary stops the retry job; after the fix, the job resumes",
        canary,
    ),
    ("Undo takes back the messages that were not consumed", undo),
];

const CAUSE: &str = "customer 17 is locked";

fn mqsc(cluster: &Cluster, commands: &[&str]) -> Result<(), String> {
    for command in commands {
        cluster.show(&["mqsc", "-e", command])?;
    }
    Ok(())
}

/// The command that gets an order and gives it back, as an application does that fails.
fn failure(cause: &str) -> [&str; 7] {
    [
        "get",
        "ORDERS",
        "--wait",
        "30s",
        "--rollback",
        "--cause",
        cause,
    ]
}

fn depth(cluster: &Cluster, queue: &str) -> usize {
    cluster.depth("dev", queue).unwrap_or(0)
}

fn failing(cluster: &mut Cluster) -> Shown {
    mqsc(
        cluster,
        &[
            "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)",
            "DEFINE REDELIVERY('ORDERS') MAXFAIL(3) INITDELAY(500)",
            "DISPLAY REDELIVERY('*') EFFECTIVE(ORDERS)",
        ],
    )?;
    cluster.show(&["put", "ORDERS", "order 17"])?;
    cluster.show(&["put", "ORDERS", "order 18"])?;
    cluster.show(&failure(CAUSE))?;
    let next = cluster.show(&["get", "ORDERS"])?;
    if !next.contains("order 18") {
        return Err(format!("order 18 was blocked: {next}"));
    }
    for _ in 0..2 {
        let again = cluster.show(&failure(CAUSE))?;
        if !again.contains("order 17") {
            return Err(format!("order 17 was not redelivered: {again}"));
        }
    }
    Ok("order 17 was redelivered after 0.5 s and after 1 s; order 18 did not wait for it".into())
}

fn dead(cluster: &mut Cluster) -> Shown {
    cluster.show(&["dlq", "list"])?;
    let groups = cluster.json(&["dlq", "groups"])?;
    let group = groups
        .iter()
        .flat_map(|all| all.as_array())
        .flatten()
        .next();
    let cause = group.map_or("", |group| group["cause"].as_str().unwrap_or_default());
    if cause != CAUSE {
        return Err(format!("the cause is {cause:?}"));
    }
    let found = cluster.json(&["dlq", "browse", "DLQ.ORDERS"])?;
    let id = found.first().and_then(|m| m["message_id"].as_str());
    let id = id.ok_or("there is no message on DLQ.ORDERS")?.to_owned();
    cluster.show(&["dlq", "show", &id])?;
    Ok(format!("it is on DLQ.ORDERS: {cause}"))
}

fn poison(cluster: &mut Cluster) -> Shown {
    mqsc(
        cluster,
        &["DEFINE DLQRULE(AGAIN) ORIGQ(ORDERS) DLQACT(RETRY) CYCLEDELAY(1) MAXCYCLES(2)"],
    )?;
    for _ in 0..6 {
        cluster.show(&failure(CAUSE))?;
    }
    cluster.wait("the message is on ORDERS;POISON", || {
        (depth(cluster, "ORDERS;POISON") == 1).then_some(())
    })?;
    cluster.show(&["poison", "list"])?;
    cluster.show(&["dlq", "log", "--queue", "ORDERS;POISON"])?;
    Ok("nine deliveries in three cycles, then ORDERS;POISON".into())
}

fn groups(cluster: &mut Cluster) -> Shown {
    mqsc(cluster, &["ALTER DLQRULE(AGAIN) DLQACT(IGNORE)"])?;
    mqsc(cluster, &["ALTER REDELIVERY('ORDERS') MAXFAIL(1)"])?;
    let lines: Vec<String> = (100..140).map(|n| format!("order {n}")).collect();
    cluster.run(&["put", "ORDERS", "--lines"], Some(&lines.join("\n")))?;
    println!("(40 orders are put; 30 fail for one cause and 10 for another)");
    for n in 0..40 {
        let cause = if n % 4 == 0 {
            format!("no price for article {n}")
        } else {
            format!("customer {n} is locked")
        };
        cluster.run(&failure(&cause), None)?;
    }
    let shown = cluster.show(&["dlq", "groups", "DLQ.ORDERS"])?;
    if shown.lines().count() != 2 {
        return Err("expected two groups".into());
    }
    Ok("two groups of 30 and 10; numbers in the causes are ignored".into())
}

fn state(cluster: &Cluster, wanted: &str) -> Result<(), String> {
    cluster.wait(&format!("job 1 is {wanted}"), || {
        let jobs = cluster.json(&["dlq", "jobs", "show", "1"]).ok()?;
        (jobs.first()?["state"] == wanted).then_some(())
    })?;
    cluster.show(&["dlq", "jobs"]).map(|_| ())
}

fn canary(cluster: &mut Cluster) -> Shown {
    cluster.show(&[
        "dlq",
        "jobs",
        "plan",
        "DLQ.ORDERS",
        "--canary",
        "1,3",
        "--why",
        "customers are unlocked",
    ])?;
    cluster.show(&["dlq", "jobs", "start", "1"])?;
    println!("The canary is sent, and the application still fails:");
    cluster.show(&failure(CAUSE))?;
    state(cluster, "stopped")?;
    println!("Now the application is fixed:");
    cluster.show(&["dlq", "jobs", "start", "1"])?;
    // The two canary batches, and the first that the job sizes itself.
    for batch in ["1", "3", "15"] {
        cluster.show(&["get", "ORDERS", "--wait", "30s", "--count", batch])?;
    }
    state(cluster, "done")?;
    Ok("one of forty failed again and stopped the job; after the fix, all were retried".into())
}

fn undo(cluster: &mut Cluster) -> Shown {
    let before = depth(cluster, "ORDERS");
    cluster.show(&["dlq", "jobs", "undo", "1"])?;
    state(cluster, "undone")?;
    let (left, back) = (depth(cluster, "ORDERS"), depth(cluster, "DLQ.ORDERS"));
    if left != 0 || back != before.saturating_add(1) {
        return Err(format!("{left} are still on ORDERS, {back} on DLQ.ORDERS"));
    }
    Ok(format!(
        "{before} unconsumed orders are back on the dead-letter queue, unchanged"
    ))
}
