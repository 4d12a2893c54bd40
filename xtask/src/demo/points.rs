//! The points of the demo.

use std::fs;

use ferrymq_launcher::{Result, run};
use serde_json::Value;

use super::cluster::{Demo, check_bodies, numbered};
use super::{Point, Shown};

/// What the demo shows, in order.
pub(super) const POINTS: [Point; 8] = [
    (
        "A definition made on one node appears on another",
        definition,
    ),
    (
        "1,000 persistent messages cross from QM1 to QM2, in order, each once",
        crossing,
    ),
    (
        "QM2 is killed while messages flow: nothing is lost or repeated",
        killed,
    ),
    (
        "A message for a queue that does not exist: dead-lettered, or kept",
        undeliverable,
    ),
    (
        "A fast non-persistent message for that queue is discarded and counted",
        discarded,
    ),
    (
        "A sender with the wrong distinguished name is refused",
        wrong_name,
    ),
    (
        "A client finds a queue manager through the CCDT, loses its node, and carries on",
        super::failover::show,
    ),
    (
        "QM1 is replicated; its active node is killed and erased: every acknowledged message arrives once",
        super::replication::show,
    ),
];

/// Messages of the second point.
const CROSSING: usize = 1000;

/// Messages of the third point.
const FLOWING: usize = 2000;

/// Puts each line of its input on QM1, for QM2.
const PUT_ORDERS: &str = "--context app1 --timeout 180s put ORDERS.QM2 --lines --persistent";

fn definition(demo: &mut Demo) -> Shown {
    // Sent to node 1, for the queue manager of node 2.
    let define = "DEFINE QLOCAL(DEMO.QUEUE) DESCR('made on node 1')";
    demo.show(&format!(r#"--context admin1 -m QM2 mqsc -e "{define}""#))?;
    let shown = demo.mqsc("admin2", "DISPLAY QLOCAL(DEMO.QUEUE) DESCR")?;
    if !shown.contains("made on node 1") {
        return Err("node 2 does not show the queue".into());
    }
    Ok("DEMO.QUEUE of QM2 was defined on node 1 and displayed on node 2".into())
}

/// Gets the messages at QM2, and fails unless they are `expected` and no more.
fn compare(demo: &Demo, expected: &[String]) -> Result<()> {
    let count = expected.len();
    let get = format!("--context app2 --timeout 120s get ORDERS --count {count} --wait 60s");
    println!("$ ferrymq -o ndjson {get}");
    check_bodies(&demo.json(&get)?, expected)?;
    match demo.launcher.run("--context app2 get ORDERS --wait 1s") {
        Err(error) if error.contains("2033") => Ok(()),
        Err(error) => Err(error),
        Ok(more) => Err(format!("one message too many: {more}")),
    }
}

fn crossing(demo: &mut Demo) -> Shown {
    let expected = numbered("order", CROSSING);
    println!("$ ferrymq {PUT_ORDERS} < {CROSSING} lines");
    run(&mut demo.launcher.line(PUT_ORDERS), &expected.join("\n"))?;
    compare(demo, &expected)?;
    demo.mqsc("admin1", "DISPLAY CHSTATUS(QM1.TO.QM2) MSGS BATCHES STATUS")?;
    Ok(format!(
        "{CROSSING} put on QM1, {CROSSING} got on QM2, in the order of the puts"
    ))
}

fn killed(demo: &mut Demo) -> Shown {
    let expected = numbered("while killed", FLOWING);
    demo.launcher.write("flowing.txt", &expected.join("\n"))?;
    println!("$ ferrymq {PUT_ORDERS} @flowing.txt &");
    let mut put = demo.launcher.spawn(&format!("{PUT_ORDERS} @flowing.txt"))?;
    demo.wait("the first messages", || {
        (demo.depth("admin2", "ORDERS")? >= FLOWING / 10).then_some(())
    })?;
    demo.kill_node(2)?;
    wait_for_channel(demo, "RETRYING")?;
    let display = "DISPLAY CHSTATUS(QM1.TO.QM2) STATUS INDOUBT SHORTRTS";
    demo.mqsc("admin1", display)?;
    demo.start_node(2)?;
    demo.node(2).mqsc("PING QMGR")?;
    if !put.wait()?.success() {
        return Err("the put failed".into());
    }
    compare(demo, &expected)?;
    Ok(format!(
        "{FLOWING} put while QM2 was killed and restarted, {FLOWING} got, in order, each once"
    ))
}

fn undeliverable(demo: &mut Demo) -> Shown {
    demo.show("--context app1 put NOWHERE@QM2 'for nobody' --persistent")?;
    let browse = "--context admin2 browse DEAD.LETTER.QUEUE";
    let message = demo.wait("the message on QM2's dead-letter queue", || {
        demo.json(browse).ok()?.into_iter().next()
    })?;
    println!("$ ferrymq -o ndjson {browse}\n  {message}");
    if message["dead_letter"]["mqrc"] != 2085 || message["body"] != "for nobody" {
        return Err("the dead-letter header does not say 2085".into());
    }
    // Neither end may use its dead-letter queue from now on. A channel takes a change when it starts again.
    let alter = |end| format!("ALTER CHANNEL(QM1.TO.QM2) CHLTYPE({end}) USEDLQ(NO)");
    demo.mqsc("admin1", &alter("SDR"))?;
    demo.mqsc("admin2", &alter("RCVR"))?;
    demo.mqsc("admin1", "STOP CHANNEL(QM1.TO.QM2)")?;
    wait_for_channel(demo, "STOPPED")?;
    demo.mqsc("admin1", "START CHANNEL(QM1.TO.QM2)")?;
    wait_for_channel(demo, "RUNNING")?;
    demo.show("--context app1 put NOWHERE@QM2 kept --persistent")?;
    wait_for_channel(demo, "RETRYING")?;
    demo.mqsc("admin1", "DISPLAY QLOCAL(QM2) CURDEPTH")?;
    demo.mqsc("admin1", "DISPLAY CHSTATUS(QM1.TO.QM2) STATUS")?;
    if demo.depth("admin1", "QM2") != Some(1) {
        return Err("the message is not on the transmission queue".into());
    }
    // What an operator does: give it somewhere to go. The next try delivers it.
    demo.mqsc("admin2", "DEFINE QLOCAL(NOWHERE)")?;
    let got = demo.show("--context app2 get NOWHERE --wait 30s")?;
    if got.trim_end() != "kept" {
        return Err(format!("got {got:?}"));
    }
    demo.mqsc("admin2", "DELETE QLOCAL(NOWHERE)")?;
    Ok("dead-lettered with 2085; with USEDLQ(NO) kept on the transmission queue while the channel retried".into())
}

/// Waits until the sender from QM1 to QM2 has this status.
fn wait_for_channel(demo: &Demo, wanted: &str) -> Result<()> {
    demo.wait(&format!("QM1.TO.QM2 to be {wanted}"), || {
        let status = demo.attribute("admin1", "DISPLAY CHSTATUS(QM1.TO.QM2) STATUS", "STATUS")?;
        (status == wanted).then_some(())
    })
}

fn discarded(demo: &mut Demo) -> Shown {
    wait_for_channel(demo, "RUNNING")?;
    demo.show("--context app1 put NOWHERE@QM2 fast --nonpersistent")?;
    let entry = demo.wait("the message's entry in the message log", || {
        let entries = demo.json("--context admin2 log account").ok()?;
        entries.into_iter().find(|e| e["reason"] == "discarded")
    })?;
    println!("$ ferrymq -o ndjson --context admin2 log account\n  {entry}");
    if entry["mqrc"] != 2085 && entry["reason_code"] != 2085 {
        return Err("the message log entry does not have reason 2085".into());
    }
    if demo.depth("admin1", "QM2") != Some(0) {
        return Err("the message is still on the transmission queue".into());
    }
    Ok("discarded at QM2 and logged with reason 2085; the channel kept running".into())
}

fn wrong_name(demo: &mut Demo) -> Shown {
    let channel = "DEFINE CHANNEL(QM3.WRONG) SSLCIPH(ANY_TLS12_OR_HIGHER)";
    let address = demo.node(2).address.replace(':', "(");
    let receiver = format!("{channel} CHLTYPE(RCVR) SSLPEER('CN=QM9,O=FerryMQ')");
    let sender = format!("{channel} CHLTYPE(SDR) CONNAME('{address})') XMITQ(QM2) SHORTTMR(1)");
    demo.mqsc("admin2", &receiver)?;
    demo.mqsc("admin3", &sender)?;
    demo.mqsc("admin3", "START CHANNEL(QM3.WRONG)")?;
    let refusal = log_line(demo, 2, "AMQ9636E")?;
    if !refusal.contains("CN=QM3") || !refusal.contains("CN=QM9") {
        return Err(format!("QM2's log does not have both names: {refusal}"));
    }
    if log_line(demo, 3, "AMQ9557E")?.contains("QM9") {
        return Err("the receiver disclosed its SSLPEER to the sender".into());
    }
    demo.mqsc("admin3", "DISPLAY CHSTATUS(QM3.WRONG) STATUS")?;
    demo.mqsc("admin3", "STOP CHANNEL(QM3.WRONG)")?;
    Ok("QM2 logged the presented and the expected name; QM3 learned only that it is not authorised".into())
}

/// Waits for a line with this id in the log of a node, and prints it.
fn log_line(demo: &Demo, node: usize, id: &str) -> Result<String> {
    let file = demo.node(node).log();
    let line = demo.wait(&format!("{id} in the log of node {node}"), || {
        let log = fs::read_to_string(&file).ok()?;
        let mut lines = log.lines().flat_map(str::parse::<Value>);
        lines.find(|line| line["id"] == id)
    })?;
    println!("  {}: {line}", file.display());
    Ok(line.to_string())
}
