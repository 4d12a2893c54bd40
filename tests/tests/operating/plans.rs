//! `config apply` changes everything or nothing.

use std::io::Read as _;
use std::process::Stdio;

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

#[test]
fn a_refusal_after_the_check_undoes_the_earlier_changes() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&[
        "DEFINE QLOCAL(OLD) MAXDEPTH(7)",
        "SET AUTHREC PROFILE(NEW) OBJTYPE(QUEUE) GROUP('g') AUTHADD(INQ)",
    ]);
    // A plan that no pipe holds, so that the command waits between its check and its first change.
    let names = Vec::from_iter((0..256).map(|n| format!("N{n:047}"))).join(", +\n");
    let lists = |names: &str| {
        Vec::from_iter((0..12).map(|n| format!("DEFINE NAMELIST(L{n}) NAMES({names})\n"))).concat()
    };
    dev.check(&["mqsc", "-f", &home.file("lists", lists("A"))], 0);
    let changes = "ALTER QMGR DESCR('new')\nDELETE QLOCAL(OLD)\nDEFINE QLOCAL(NEW)\nDEFINE QLOCAL(RACE)\nDEFINE PROCESS(SAME.BATCH)";
    let file = home.file("file", lists(&names) + changes);
    let mut apply = home.command(&["config", "apply", &file, "--yes", "--url", &dev.url]);
    let mut apply = apply
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    apply.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    dev.define(&["DEFINE QLOCAL(RACE)"]);
    let before = export(&dev);

    let (_, error) = check(&apply.wait_with_output().unwrap(), 3);
    assert_has(&error, "QLOCAL('RACE') was not changed");
    assert_has(&error, "undid 4 changes");
    assert_eq!(export(&dev), before);
}
