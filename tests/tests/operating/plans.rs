//! `config apply` changes everything or nothing.

use std::io::Read as _;
use std::process::{Child, Stdio};

use ferrymq_tests::command_line::{Dev, Home, assert_has, check};

fn export(dev: &Dev<'_>) -> String {
    dev.check(&["config", "export"], 0).0
}

#[test]
fn regression_one_refused_command_stops_the_whole_file_and_its_dry_run() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&[
        "DEFINE QLOCAL(FULL)",
        "DEFINE TOPIC(T) TOPICSTR('t')",
        "DEFINE SUB(S) TOPICOBJ(T) DESTCLAS(MANAGED)",
    ]);
    dev.check(&["put", "FULL", "x"], 0);
    dev.check(&["pub", "t", "x", "--retain"], 0);
    dev.check(&["sub", "t", "--durable", "TAKEN", "--count", "1"], 0);
    let before = export(&dev);
    for (command, cause) in [
        (
            "ALTER QMGR REPLICAS('a','b','c') DEADQ(FULL)",
            "there is no node \"a\"",
        ),
        ("ALTER QLOCAL(FULL) USAGE(XMITQ)", "AMQ8143E"),
        ("DELETE TOPIC(T)", "FMQ9726E"),
        (
            "DEFINE SUB(TAKEN) TOPICSTR('t') DEST(FULL)",
            "already exists",
        ),
        (
            "DEFINE SUB(NEW) TOPICSTR('t') DEST(FULL) SELECTOR('a = = 1')",
            "FMQ8037E",
        ),
        (
            "DEFINE QLOCAL(SYSTEM.FALLBACK.DEAD.LETTERS)",
            "created automatically",
        ),
    ] {
        let file = home.file(
            "file",
            format!("DEFINE CHANNEL(OPEN) CHLTYPE(SVRCONN)\nDEFINE QLOCAL(A)\n{command}"),
        );
        let dry_run = dev.check(&["config", "apply", &file, "--dry-run"], 3);
        assert_has(&dry_run.1, cause);
        assert_eq!(dev.check(&["config", "apply", &file, "--yes"], 3), dry_run);
    }
    for text in ["", "* a comment\nDISPLAY QMGR\n"] {
        let (_, error) = dev.check(
            &[
                "config",
                "apply",
                &home.file("file", text),
                "--prune",
                "--yes",
            ],
            2,
        );
        assert_has(&error, "defines nothing");
    }
    assert_eq!(export(&dev), before);

    // A command may rely on an earlier one.
    let file = home.file("file", "DELETE SUB(S)\nDELETE TOPIC(T)\nDEFINE TOPIC(U) TOPICSTR('u')\nDEFINE SUB(V) TOPICOBJ(U) DEST(FULL)");
    dev.check(&["config", "apply", &file, "--yes"], 0);
    dev.check(&["pub", "u", "y"], 0);
    assert_has(&dev.check(&["queue", "show", "FULL"], 0).0, "CURDEPTH\t2");
}

const CLOSED_QUEUE: [&str; 3] = [
    "DEFINE QLOCAL(PAYROLL)",
    "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
    "SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) GROUP('g') AUTHADD(NONE)",
];

#[test]
fn regression_a_queue_that_pruning_leaves_keeps_the_record_that_closes_it() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&CLOSED_QUEUE[1..2]);
    let open = export(&dev);
    dev.define(&CLOSED_QUEUE);
    let closed = export(&dev);
    dev.define(&["SET AUTHREC PROFILE(PAYROLL) OBJTYPE(QUEUE) GROUP('revoked') AUTHADD(GET)"]);
    dev.check(&["put", "PAYROLL", "x"], 0);
    let file = home.file("file", &open);
    let prune = ["config", "apply", &file, "--prune", "--yes"];
    assert_has(&dev.check(&prune, 3).1, "it protects a queue");
    assert_eq!(export(&dev), closed);
    dev.check(&["get", "PAYROLL"], 0);
    dev.check(&prune, 0);
    assert_eq!(export(&dev), open);
}

/// Starts `config apply`, and returns when it waits between its check and its first change.
fn checked_apply(home: &Home, dev: &Dev<'_>, changes: &str) -> Child {
    // A plan that no pipe holds.
    let names = Vec::from_iter((0..256).map(|n| format!("N{n:047}"))).join(", +\n");
    let lists = |names: &str| {
        Vec::from_iter((0..12).map(|n| format!("DEFINE NAMELIST(L{n}) NAMES({names})\n"))).concat()
    };
    dev.check(&["mqsc", "-f", &home.file("lists", lists("A"))], 0);
    let file = home.file("file", lists(&names) + changes);
    let mut apply = home.command(&["config", "apply", &file, "--yes", "--url", &dev.url]);
    let mut apply = apply
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    apply.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    apply
}

#[test]
fn a_refusal_after_the_check_undoes_the_earlier_changes() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&[
        "DEFINE QLOCAL(OLD) MAXDEPTH(7)",
        "SET AUTHREC PROFILE(NEW) OBJTYPE(QUEUE) GROUP('g') AUTHADD(INQ)",
    ]);
    let changes = "ALTER QMGR DESCR('new')\nDELETE QLOCAL(OLD)\nDEFINE QLOCAL(NEW)\nDEFINE QLOCAL(RACE)\nDEFINE PROCESS(SAME.BATCH)";
    let apply = checked_apply(&home, &dev, changes);
    dev.define(&["DEFINE QLOCAL(RACE)"]);
    let before = export(&dev);

    let (_, error) = check(&apply.wait_with_output().unwrap(), 3);
    assert_has(&error, "QLOCAL('RACE') was not changed");
    assert_has(&error, "undid 4 changes");
    assert_eq!(export(&dev), before);
}

#[test]
fn a_message_after_the_check_stops_a_plan_that_would_open_its_queue() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&CLOSED_QUEUE);
    let apply = checked_apply(&home, &dev, "DELETE QLOCAL(PAYROLL)");
    dev.check(&["put", "PAYROLL", "x"], 0);
    let before = export(&dev);
    check(&apply.wait_with_output().unwrap(), 3);
    assert_eq!(export(&dev), before);
}

#[test]
fn regression_a_connection_lost_at_the_first_change_is_reported_as_a_partial_run() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let apply = checked_apply(&home, &dev, "");
    drop(dev);
    let (_, error) = check(&apply.wait_with_output().unwrap(), 6);
    assert_has(&error, "may be partly applied; `config diff` shows");
}
