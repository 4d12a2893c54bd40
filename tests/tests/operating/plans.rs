//! `config apply` changes everything or nothing.

use std::io::Read as _;
use std::process::{Child, Stdio};

use ferrymq_tests::command_line::{Home, Served, assert_has, check};

struct Node<'a> {
    home: &'a Home,
    served: Served,
}

impl<'a> Node<'a> {
    fn dev(home: &'a Home) -> Self {
        Self::crashing_at(home, "").unwrap()
    }

    /// `None` if it crashes while it starts.
    fn crashing_at(home: &'a Home, point: &str) -> Option<Self> {
        let mut command = home.command(&["dev", "--port=0", "--amqp=127.0.0.1:0"]);
        let served = Served::spawn(command.env("FERRYMQ_CRASH_AT", point)).ok()?;
        Some(Self { home, served })
    }

    #[track_caller]
    fn check(&self, arguments: &[&str], status: i32) -> (String, String) {
        let arguments = [arguments, &["--url", &self.served.url]].concat();
        check(&self.home.run(&arguments), status)
    }

    #[track_caller]
    fn define(&self, commands: &[&str]) {
        let script = self.home.file("script", commands.join("\n"));
        self.check(&["mqsc", "-f", &script], 0);
    }
}

fn export(dev: &Node<'_>) -> String {
    dev.check(&["config", "export"], 0).0
}

#[test]
fn regression_one_refused_command_stops_the_whole_file_and_its_dry_run() {
    let home = Home::new();
    let dev = Node::dev(&home);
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
        (
            "DELETE QLOCAL(FULL)\nDEFINE QALIAS(FULL) TARGET(A)",
            "AMQ8143E",
        ),
        ("DELETE QLOCAL(FULL)", "AMQ8143E"),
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
            "DEFINE TOPIC(M) TOPICSTR('m') MDURMDL(A)\nDEFINE SUB(M) TOPICSTR('m/1') DESTCLAS(MANAGED)",
            "2043",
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
    // `--prune` leaves the queue, so its name stays taken.
    let file = home.file(
        "file",
        format!("{before}DELETE QLOCAL(FULL)\nDEFINE QALIAS(FULL) TARGET(A)"),
    );
    for option in ["--dry-run", "--yes"] {
        assert_has(
            &dev.check(&["config", "apply", &file, "--prune", option], 3)
                .1,
            "already exists",
        );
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
    dev.define(&[
        "CLEAR TOPICSTR('t') CLRTYPE(RETAINED)",
        "DELETE SUB(S)",
        "DEFINE SUB(S) TOPICOBJ(T) DESTCLAS(MANAGED)",
    ]);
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
    let dev = Node::dev(&home);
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
fn checked_apply(dev: &Node<'_>, changes: &str) -> Child {
    let home = dev.home;
    // A plan that no pipe holds.
    let names = Vec::from_iter((0..256).map(|n| format!("N{n:047}"))).join(", +\n");
    let lists = |names: &str| {
        Vec::from_iter((0..12).map(|n| format!("DEFINE NAMELIST(L{n}) NAMES({names})\n"))).concat()
    };
    dev.check(&["mqsc", "-f", &home.file("lists", lists("A"))], 0);
    let file = home.file("file", export(dev) + &lists(&names) + changes);
    let mut apply = home.command(&["config", "apply", &file, "--yes", "--url", &dev.served.url]);
    let mut apply = apply
        .args(["--allow-partial", "--prune"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    apply.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    apply
}

#[test]
fn a_refusal_after_the_check_changes_nothing() {
    let home = Home::new();
    let dev = &Node::dev(&home);
    dev.define(&[
        "DEFINE QLOCAL(OLD) MAXDEPTH(7)",
        "SET AUTHREC PROFILE(NEW) OBJTYPE(QUEUE) GROUP('g') AUTHADD(INQ)",
    ]);
    let changes = "ALTER QMGR DESCR('new')\nDELETE QLOCAL(OLD)\nDEFINE QLOCAL(NEW)\nDEFINE QLOCAL(RACE)\nDEFINE PROCESS(LATER)";
    let apply = checked_apply(dev, changes);
    dev.define(&["DEFINE QLOCAL(RACE)"]);
    let before = export(dev);

    let (_, error) = check(&apply.wait_with_output().unwrap(), 3);
    assert_has(&error, "QLOCAL('RACE') was not changed");
    assert_eq!(export(dev), before);
    dev.check(&["put", "OLD", "x"], 0);
}

#[test]
fn a_message_after_the_check_stops_a_plan_that_would_open_its_queue() {
    let home = Home::new();
    let dev = Node::dev(&home);
    dev.define(&CLOSED_QUEUE);
    let apply = checked_apply(&dev, "DELETE QLOCAL(PAYROLL)");
    dev.check(&["put", "PAYROLL", "x"], 0);
    let before = export(&dev);
    check(&apply.wait_with_output().unwrap(), 3);
    assert_eq!(export(&dev), before);
}

const OLD: &str = "DEFINE QLOCAL(GONE)\nDEFINE QLOCAL(WAY)\nDEFINE QLOCAL(SECRET)\nDEFINE QALIAS(PUBLIC) TARGET(SECRET)";

/// A part of it would give the group `g` the queue `SECRET`, or admit everybody.
const NEW: &str = "DEFINE QLOCAL(WAY) USAGE(XMITQ)\nDEFINE QLOCAL(SECRET)\nDEFINE QLOCAL(OPEN)\nDEFINE QALIAS(PUBLIC) TARGET(OPEN)
SET AUTHREC PROFILE(PUBLIC) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)
SET CHLAUTH(IN) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(CHANNEL)
SET CHLAUTH(IN) TYPE(ADDRESSMAP) ADDRESS('10.*') USERSRC(NOACCESS)
DELETE QLOCAL(GONE)";

#[test]
fn regression_a_crash_at_any_write_leaves_the_whole_file_or_none_of_it() {
    let home = Home::new();
    let node = Node::dev(&home);
    let apply = |node: &Node<'_>, text: &str| {
        node.check(
            &[
                "config",
                "apply",
                &home.file("file", text),
                "--prune",
                "--yes",
            ],
            0,
        );
    };
    node.define(&[OLD]);
    let old = export(&node);
    node.check(&["config", "apply", &home.file("file", NEW), "--yes"], 0);
    let new = export(&node);
    apply(&node, &old);
    drop(node);

    let (file, mut results) = (home.file("new", &new), Vec::new());
    for point in ["raft.before_append", "raft.before_apply"] {
        for hit in 1.. {
            let Some(node) = Node::crashing_at(&home, &format!("{point}:{hit}")) else {
                continue;
            };
            let url = &node.served.url;
            let run = home.run(&["config", "apply", &file, "--prune", "--yes", "--url", url]);
            drop(node);
            let node = Node::dev(&home);
            let found = export(&node);
            assert!(
                found == new || (found == old && !run.status.success()),
                "{point}:{hit}\n{found}"
            );
            if found == old {
                // They were closed for the plan.
                for queue in ["GONE", "WAY"] {
                    node.check(&["put", queue, "x"], 0);
                    node.check(&["get", queue], 0);
                }
            }
            apply(&node, &old);
            if run.status.success() {
                break;
            }
            if !run.stdout.is_empty() {
                assert_has(&check(&run, 6).1, "all changes were made or none");
                results.push(found == new);
            }
        }
    }
    assert!(
        results.contains(&true) && results.contains(&false),
        "{results:?}"
    );
}

#[test]
fn a_plan_does_to_messages_what_its_commands_do_one_by_one() {
    let setup = [
        "DEFINE QLOCAL(WAY)",
        "DEFINE QLOCAL(KIND)",
        "DEFINE QLOCAL(FAILED) USAGE(DLQ)",
        "DEFINE QLOCAL(WORK)",
        "DEFINE REDELIVERY(WORK) MAXFAIL(1) DLQMODE(SHARED) DLQNAME(FAILED)",
        "DEFINE SUB(ENDS) TOPICSTR('other') DESTCLAS(MANAGED)",
    ];
    let changes = [
        "ALTER QLOCAL(WAY) USAGE(BACKOUT)",
        "DELETE QLOCAL(KIND)",
        "DEFINE QALIAS(KIND) TARGET(WORK)",
        "DELETE REDELIVERY(WORK)",
        "DELETE QLOCAL(FAILED)",
        "DELETE SUB(ENDS)",
        "DEFINE QLOCAL(COPY)",
        "DEFINE TOPIC(T) TOPICSTR('t')",
        "DEFINE SUB(BEGINS) TOPICOBJ(T) DEST(COPY)",
        "DEFINE QLOCAL(SYSTEM.RETAINED.PUB.QUEUE) MAXDEPTH(77) REPLACE",
    ];
    let [single, whole] = [&["mqsc", "-f"][..], &["config", "apply", "--yes"]].map(|command| {
        let home = Home::new();
        let node = Node::dev(&home);
        node.define(&setup);
        node.check(&["pub", "t", "retained", "--retain"], 0);
        let file = home.file("file", changes.join("\n"));
        node.check(&[command, &[&file]].concat(), 0);
        node.check(&["pub", "t", "later"], 0);
        node.check(&["put", "WAY", "reopened"], 0);
        node.check(&["put", "KIND", "aliased"], 0);
        let retained = ["queue", "show", "SYSTEM.RETAINED.PUB.QUEUE"];
        assert_has(&node.check(&retained, 0).0, "MAXDEPTH\t77");
        let bodies = ["COPY", "COPY", "WAY", "WORK"].map(|queue| node.check(&["get", queue], 0).0);
        assert_eq!(bodies, ["retained", "later", "reopened", "aliased"]);
        export(&node)
    });
    assert_eq!(single, whole);
}

#[test]
fn apply_reports_settings_without_effect_and_rights_that_stay() {
    let home = Home::new();
    let dev = Node::dev(&home);
    let grant = "SET AUTHREC PROFILE(PAY) OBJTYPE(QUEUE) PRINCIPAL('shop') AUTHADD(PUT";
    dev.define(&[&format!("{grant},GET)")]);
    let exported = home.file("exported", export(&dev));
    assert_eq!(
        dev.check(&["config", "apply", &exported, "--strict"], 0).1,
        ""
    );

    let file = home.file("file", format!("{grant})\nDEFINE QLOCAL(PAY) ACCTQ(ON)"));
    let warning = "line 2: FMQ8029W: ACCTQ has no effect";
    assert_has(
        &dev.check(&["config", "apply", &file, "--strict"], 2).1,
        warning,
    );
    assert!(!export(&dev).contains("QLOCAL('PAY')"));
    let (_, warnings) = dev.check(&["config", "apply", &file], 0);
    assert_has(&warnings, warning);
    assert_has(&warnings, "AUTHLIST(GET,PUT) -> AUTHLIST(PUT)");

    let smaller = home.file(
        "smaller",
        export(&dev).replace("AUTHADD(GET,PUT)", "AUTHADD(PUT)"),
    );
    let (plan, _) = dev.check(&["config", "apply", &smaller, "--prune"], 0);
    assert_has(&plan, "AUTHLIST(GET,PUT) -> AUTHLIST(PUT)");
    assert!(!export(&dev).contains("AUTHADD(GET,PUT)"));
}

#[test]
fn prune_keeps_authority_checks_on_for_a_queue_that_stays() {
    let home = Home::new();
    let dev = Node::dev(&home);
    let file = home.file("file", "DEFINE QLOCAL(OTHER)");
    dev.define(&CLOSED_QUEUE);
    dev.check(&["put", "PAYROLL", "x"], 0);
    dev.check(&["config", "apply", &file, "--prune", "--yes"], 3);
    assert_has(&export(&dev), "AUTHREC(ENABLED)");
}
