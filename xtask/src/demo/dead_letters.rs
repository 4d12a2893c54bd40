//! The life of failed messages: an application that cannot process orders, and what becomes of them.

use ferrymq_launcher::{Result, run};

use super::cluster::Demo;
use super::{Point, Shown};

/// What the demo shows, in order.
pub(super) const POINTS: [Point; 6] = [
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

fn mqsc(demo: &Demo, command: &str) -> Result<String> {
    demo.show(&format!(r#"mqsc -e "{command}""#))
}

/// The command that gets an order and gives it back, as an application does that fails.
fn failure(cause: &str) -> String {
    format!("get ORDERS --wait 30s --rollback --cause '{cause}'")
}

fn depth(demo: &Demo, queue: &str) -> usize {
    demo.depth("dev", queue).unwrap_or(0)
}

fn failing(demo: &mut Demo) -> Shown {
    mqsc(demo, "DEFINE QLOCAL(ORDERS) DEFPSIST(YES)")?;
    mqsc(
        demo,
        "DEFINE REDELIVERY('ORDERS') MAXFAIL(3) INITDELAY(500)",
    )?;
    mqsc(demo, "DISPLAY REDELIVERY('*') EFFECTIVE(ORDERS)")?;
    demo.show("put ORDERS 'order 17'")?;
    demo.show("put ORDERS 'order 18'")?;
    demo.show(&failure(CAUSE))?;
    let next = demo.show("get ORDERS")?;
    if !next.contains("order 18") {
        return Err(format!("order 18 was blocked: {next}"));
    }
    for _ in 0..2 {
        let again = demo.show(&failure(CAUSE))?;
        if !again.contains("order 17") {
            return Err(format!("order 17 was not redelivered: {again}"));
        }
    }
    Ok("order 17 was redelivered after 0.5 s and after 1 s; order 18 did not wait for it".into())
}

fn dead(demo: &mut Demo) -> Shown {
    demo.show("dlq list")?;
    let cause = &demo.launcher.json("dlq groups")?[0]["cause"];
    if cause != CAUSE {
        return Err(format!("the cause is {cause}"));
    }
    let found = demo.json("dlq browse DLQ.ORDERS")?;
    let id = found.first().and_then(|m| m["message_id"].as_str());
    let id = id.ok_or("there is no message on DLQ.ORDERS")?;
    demo.show(&format!("dlq show {id}"))?;
    Ok(format!("it is on DLQ.ORDERS: {CAUSE}"))
}

fn poison(demo: &mut Demo) -> Shown {
    let rule = "DEFINE DLQRULE(AGAIN) ORIGQ(ORDERS) DLQACT(RETRY) CYCLEDELAY(1) MAXCYCLES(2)";
    mqsc(demo, rule)?;
    for _ in 0..6 {
        demo.show(&failure(CAUSE))?;
    }
    demo.wait("the message on ORDERS;POISON", || {
        (depth(demo, "ORDERS;POISON") == 1).then_some(())
    })?;
    demo.show("poison list")?;
    demo.show("dlq log --queue 'ORDERS;POISON'")?;
    Ok("nine deliveries in three cycles, then ORDERS;POISON".into())
}

fn groups(demo: &mut Demo) -> Shown {
    mqsc(demo, "ALTER DLQRULE(AGAIN) DLQACT(IGNORE)")?;
    mqsc(demo, "ALTER REDELIVERY('ORDERS') MAXFAIL(1)")?;
    let orders = String::from_iter((100..140).map(|n| format!("order {n}\n")));
    run(&mut demo.launcher.line("put ORDERS --lines"), &orders)?;
    println!("(40 orders are put; 30 fail for one cause and 10 for another)");
    for n in 0..40 {
        let cause = match n % 4 {
            0 => format!("no price for article {n}"),
            _ => format!("customer {n} is locked"),
        };
        demo.launcher.run(&failure(&cause))?;
    }
    if demo.show("dlq groups DLQ.ORDERS")?.lines().count() != 2 {
        return Err("expected two groups".into());
    }
    Ok("two groups of 30 and 10; numbers in the causes are ignored".into())
}

fn show_job(demo: &Demo, state: &str) -> Result<String> {
    demo.wait(&format!("job 1 to be {state}"), || {
        let jobs = demo.json("dlq jobs show 1").ok()?;
        (jobs.first()?["state"] == state).then_some(())
    })?;
    demo.show("dlq jobs")
}

fn canary(demo: &mut Demo) -> Shown {
    demo.show("dlq jobs plan DLQ.ORDERS --canary 1,3 --why 'customers are unlocked'")?;
    demo.show("dlq jobs start 1")?;
    println!("The canary is sent, and the application still fails:");
    demo.show(&failure(CAUSE))?;
    show_job(demo, "stopped")?;
    println!("Now the application is fixed:");
    demo.show("dlq jobs start 1")?;
    // The two canary batches, and the first that the job sizes itself.
    for batch in [1, 3, 15] {
        demo.show(&format!("get ORDERS --wait 30s --count {batch}"))?;
    }
    show_job(demo, "done")?;
    Ok("one of forty failed again and stopped the job; after the fix, all were retried".into())
}

fn undo(demo: &mut Demo) -> Shown {
    let before = depth(demo, "ORDERS");
    demo.show("dlq jobs undo 1")?;
    show_job(demo, "undone")?;
    let (left, back) = (depth(demo, "ORDERS"), depth(demo, "DLQ.ORDERS"));
    if left != 0 || back != before + 1 {
        return Err(format!("{left} are still on ORDERS, {back} on DLQ.ORDERS"));
    }
    Ok(format!(
        "{before} unconsumed orders are back on the dead-letter queue, unchanged"
    ))
}
