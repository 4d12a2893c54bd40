//! `ferrymq config` and what MQSC keeps, with a node that runs.

use std::fs;

use ferrymq_tests::command_line::{Dev, Home, Served, assert_has, check, json};

fn mqsc_at(home: &Home, node: &Served, command: &str) -> String {
    check(&home.run(&["mqsc", "--url", &node.url, "-e", command]), 0).0
}

#[test]
fn a_script_for_ibm_mq_is_judged_without_a_queue_manager() {
    let home = Home::new();
    let script = "\
DEFINE QLOCAL(A) ACCTQ(ON)
DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)
DEFINE CHANNEL(C) CHLTYPE(MQTT)
DEFINE QLOCAL(B) +
  MAXDEPHT(1)
";
    let path = home.file("ibm.mqsc", script);
    let import = ["config", "import", "--from", "ibm", &path, "--dry-run"];
    let (out, _) = check(&home.run(&import), 10);
    let lines: Vec<&str> = out.lines().collect();
    for (line, expected) in lines.iter().zip([
        "     1  accepted     DEFINE QLOCAL(A) ACCTQ(ON): ACCTQ has no effect: ",
        "     2  ignored      DEFINE LISTENER(L) ",
        "     3  unsupported  DEFINE CHANNEL(C) ",
        "     5  wrong        DEFINE QLOCAL(B) MAXDEPHT(1): attribute MAXDEPHT is not known",
        "1 accepted, 1 ignored, 1 unsupported, 1 wrong",
    ]) {
        assert!(line.starts_with(expected), "{line}");
    }
    let (out, _) = check(&home.run(&[&import[..], &["-o", "json"]].concat()), 10);
    assert_eq!(json(&out)["unsupported"], 1);
    let (out, _) = check(&home.run(&["config", "check", &path]), 10);
    assert_has(&out, "QLOCAL('A') ACCTQ(ON) has no effect: ");
    // The report of a script names the line as well.
    let (out, _) = check(&home.run(&["mqsc", "-v", "-f", &path]), 10);
    assert!(out.contains("\nLine 5 of the input.\n"), "{out}");
}

#[test]
fn regression_an_import_opens_no_channel_without_its_security() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let before = dev.check(&["config", "export"], 0).0;
    // Only the node knows that the second fails.
    for (attribute, is_imported) in [
        ("UNHEARDOF(1)", false),
        ("REPLICAS(a,b,c)", false),
        ("", true),
    ] {
        let script = format!(
            "DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)\nDEFINE QLOCAL(A) MAXDEPHT(1)\nALTER QMGR CONNAUTH(SYSTEM.DEFAULT.AUTHINFO.IDPWOS) {attribute}"
        );
        let (out, error) = dev.check(
            &[
                "config",
                "import",
                "--from",
                "ibm",
                &home.file("a.mqsc", &script),
            ],
            if is_imported { 10 } else { 1 },
        );
        assert_eq!(
            error.contains("nothing is imported"),
            !is_imported,
            "{out}{error}"
        );
        assert_eq!(
            dev.check(&["config", "export"], 0).0 != before,
            is_imported,
            "{out}"
        );
    }
}

#[test]
fn an_import_may_delete_a_queue_and_its_records_after_a_move() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let record = "AUTHREC PROFILE(OLD) OBJTYPE(QUEUE) GROUP('g')";
    dev.check(
        &[
            "mqsc",
            "-e",
            &format!(
                "DEFINE QLOCAL(OLD);SET {record} AUTHADD(NONE);SET {} AUTHADD(GET)",
                record.replace("OLD", "'**'")
            ),
        ],
        0,
    );
    dev.check(&["put", "OLD", "kept"], 0);
    for (first, status) in [("", 10), ("MOVE QLOCAL(OLD) TOQLOCAL(NEW)", 0)] {
        let script = home.file(
            "a.mqsc",
            format!("DEFINE QLOCAL(NEW) REPLACE\n{first}\nDELETE {record}\nDELETE QLOCAL(OLD)"),
        );
        dev.check(&["config", "import", "--from", "ibm", &script], status);
        let has_record = dev
            .check(&["config", "export"], 0)
            .0
            .contains("PROFILE('OLD')");
        assert_eq!(has_record, status != 0);
    }
    assert_has(&dev.check(&["get", "NEW"], 0).0, "kept");
}

#[test]
fn regression_an_import_leaves_no_access_after_a_failed_move_in_any_order() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let record =
        |profile, group| format!("AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) GROUP('{group}')");
    let closed = format!(
        "DEFINE QLOCAL(OLD);DEFINE QLOCAL(PAY);ALTER QMGR AUTHREC(ENABLED);SET {} AUTHADD(GET);SET {} AUTHADD(NONE)",
        record("**", "g"),
        record("OLD", "g")
    );
    dev.check(&["mqsc", "-e", &closed], 0);
    let generic = format!(
        "SET {} AUTHADD(GET);SET {} AUTHADD(NONE)",
        record("**", "i"),
        record("O*", "i")
    );
    dev.check(&["mqsc", "-e", &generic], 0);
    dev.check(&["put", "OLD", "kept"], 0);
    let before = dev.check(&["config", "export"], 0).0;
    let import = |script: &[String]| {
        let file = home.file("a.mqsc", script.join("\n"));
        let run = home.run(&[
            "config",
            "import",
            "--from=ibm",
            "--keep-grants",
            &file,
            "--url",
            &dev.url,
        ]);
        assert_eq!(dev.check(&["config", "export"], 0).0, before, "{script:?}");
        String::from_utf8(run.stderr).unwrap()
    };
    let variants = [("OLD", ""), ("O*", ""), ("OLD", "PURGE"), ("O*", "PURGE")];
    for (removal, (profile, purge)) in (0..3).flat_map(|it| variants.map(|variant| (it, variant))) {
        let group = if profile == "OLD" { "g" } else { "i" };
        let mut script = vec![
            "MOVE QLOCAL(OLD) TOQLOCAL(NONE)".to_owned(),
            format!("DELETE QLOCAL(OLD) {purge}"),
        ];
        script.insert(removal, format!("DELETE {}", record(profile, group)));
        script.push("DEFINE QLOCAL(OLD)".to_owned());
        let last_alone = script
            .iter()
            .rposition(|it| it.starts_with("MOVE") || it.ends_with("PURGE"))
            .unwrap();
        assert_eq!(
            import(&script).contains("nothing is imported"),
            removal < last_alone,
            "{script:?}"
        );
        script.push(format!("SET {} AUTHADD(NONE)", record("PAY", "h")));
        for grant in 0..=last_alone {
            let mut script = script.clone();
            script.insert(grant, format!("SET {} AUTHADD(GET)", record("**", "h")));
            assert_has(&import(&script), "nothing is imported");
        }
    }
    assert_has(&dev.check(&["get", "OLD"], 0).0, "kept");
}

#[test]
fn regression_an_import_applies_a_grant_with_its_restriction_or_not_at_all() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let earlier = "ALTER QMGR AUTHREC(ENABLED);DEFINE QLOCAL(OLD);DEFINE QLOCAL(FULL);DEFINE CHANNEL(UP) CHLTYPE(SVRCONN);DEFINE CHANNEL(DOWN) CHLTYPE(SVRCONN);STOP CHANNEL(DOWN)";
    dev.check(&["mqsc", "-e", earlier], 0);
    for queue in ["OLD", "FULL"] {
        dev.check(&["put", queue, "kept"], 0);
    }
    let script = "STOP CHANNEL(UP)
        STOP CHANNEL(DOWN) IGNSTATE(YES)
        MOVE QLOCAL(OLD) TOQLOCAL(FULL)
        DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)
        DELETE QLOCAL(OLD)
        DEFINE QALIAS(OLD) TARGET(NEW)
        SET AUTHREC PROFILE(OLD) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)
        DELETE QLOCAL(FULL)
        REFRESH SECURITY
        SET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')
        START CHANNEL(UP)
        START CHANNEL(DOWN)
        STOP CHANNEL(SHOP)
        ALTER CHANNEL(SHOP) CHLTYPE(SVRCONN) DESCR('last')";
    let import = |script: &str| {
        dev.check(
            &[
                "config",
                "import",
                "--from",
                "ibm",
                &home.file("a.mqsc", script),
            ],
            10,
        )
        .0
    };
    let export = || dev.check(&["config", "export"], 0).0;
    let report = import(script);
    assert_has(&report, "3 accepted");
    assert!(!export().contains("GROUP('g')"));
    assert!(!export().contains("SHOP"));

    // The deletion of FULL fails in the plan that opens SHOP.
    let script = script.replace("TOQLOCAL(FULL)", "TOQLOCAL(FULL) TYPE(ADD)");
    import(&script);
    assert!(!export().contains("SHOP"));
    let file = home.file(
        "a.mqsc",
        script
            .replace("DELETE QLOCAL(FULL)", "")
            .replace("(UP)", "(UP) IGNSTATE(YES)"),
    );
    dev.check(&["config", "import", "--from", "ibm", &file], 0);
    for expected in ["USERLIST('eve')", "DESCR('last')"] {
        assert_has(&export(), expected);
    }
}

/// The configuration as it is, and as an article prints it.
#[test]
fn a_configuration_of_activemq_becomes_policies() {
    let home = Home::new();
    let text = include_str!("../fixtures/activemq/redelivery.xml");
    let printed = home.file("printed.xml", text.replace('"', "”"));
    let import = ["config", "import", "--from", "activemq"];
    let (_, err) = check(&home.run(&[&import[..], &[&printed]].concat()), 2);
    assert_has(&err, "typographic quotes or dashes: ” in place of \"");
    assert!(err.contains("first on line 2 at character 26"), "{err}");

    let plain = home.file("activemq.xml", text);
    let dev = Dev::start(&home);
    let (out, _) = dev.check(&[&import[..], &[&plain]].concat(), 0);
    let payments =
        "     9  accepted     DEFINE REDELIVERY('payments.>') MAXFAIL(11) INITDELAY(2000) ";
    assert!(out.lines().any(|line| line.starts_with(payments)), "{out}");
    assert!(
        out.ends_with("6 accepted, 1 ignored, 0 unsupported, 0 wrong\n"),
        "{out}"
    );
    assert_has(&out, "  differs in attempts: unless the client has");
    dev.define(&["DEFINE QLOCAL('payments.eu')"]);
    let (shown, _) = dev.check(
        &["mqsc", "-e", "DIS REDELIVERY(*) EFFECTIVE('payments.eu')"],
        0,
    );
    let delays = "DELAYS(2000,4000,8000,16000,32000,64000,128000,256000,300000,300000)";
    assert!(shown.contains(delays), "{shown}");
}

#[test]
fn a_file_is_compared_and_applied() {
    let home = Home::new();
    let dev = Dev::start(&home);
    dev.define(&["DEFINE QLOCAL(A) MAXDEPTH(1)"]);
    dev.define(&["DEFINE QLOCAL(FULL)"]);
    dev.check(&["put", "FULL", "x"], 0);
    let (exported, _) = dev.check(&["config", "export"], 0);
    let same = home.file("same.mqsc", &exported);
    dev.check(&["config", "diff", &same, "--prune"], 0);

    let wanted = home.file(
        "wanted.mqsc",
        "DEFINE QLOCAL(A) MAXDEPTH(2)\nDEFINE NAMELIST(N) NAMES(X)\n",
    );
    let plan = "~ QLOCAL('A')\n    MAXDEPTH(1) -> MAXDEPTH(2)\n+ NAMELIST('N')\n";
    let (out, _) = dev.check(&["config", "diff", &wanted], 9);
    assert_eq!(out, plan);
    let (out, _) = dev.check(&["config", "apply", &wanted, "--dry-run"], 0);
    assert_eq!(out, plan);
    dev.check(&["config", "diff", &wanted], 9);
    dev.check(&["config", "apply", &wanted], 0);
    dev.check(&["config", "diff", &wanted], 0);
    let (shown, _) = dev.check(&["mqsc", "-e", "DIS NL(N)"], 0);
    assert!(shown.contains("NAMCOUNT(1)"), "{shown}");

    // What is gone from the file goes only when it is meant, and never with its messages.
    let (_, err) = dev.check(&["config", "apply", &wanted, "--prune"], 2);
    assert!(err.contains("--yes"), "{err}");
    let (_, err) = dev.check(&["config", "apply", &wanted, "--prune", "--dry-run"], 3);
    assert_has(&err, "QLOCAL('FULL') was not changed: AMQ8143E");
    let (_, err) = dev.check(&["config", "apply", &wanted, "--prune", "--yes"], 3);
    assert_has(&err, "QLOCAL('FULL') was not changed: AMQ8143E");
    let (body, _) = dev.check(&["get", "FULL"], 0);
    assert_eq!(body, "x");

    let broken = home.file("broken.mqsc", "DEFINE QLOCAL(C)\nDEFINE QLOCL(D)\n");
    let (_, err) = dev.check(&["config", "apply", &broken], 2);
    assert_has(&err, "line 2: ");
    assert_has(&err, "nothing was changed");
    dev.check(&["mqsc", "-e", "DIS QL(C)"], 10);
}

#[test]
fn a_plan_that_was_approved_overwrites_nothing_that_others_changed_since() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let both = [
        "mqsc",
        "-e",
        "DEFINE QLOCAL(A)",
        "-e",
        "DEFINE QLOCAL(B) MAXDEPTH(1)",
    ];
    dev.check(&both, 0);
    let text = "DEFINE QLOCAL(A) MAXDEPTH(2)\nDEFINE QLOCAL(B) MAXDEPTH(2)\n";
    let wanted = home.file("wanted.mqsc", text);
    let (out, _) = dev.check(&["config", "diff", &wanted, "-o", "json"], 9);
    let version = json(&out)["version"].to_string();
    dev.define(&["ALTER QLOCAL(A) MAXDEPTH(3)"]);

    let approved = ["config", "apply", &wanted, "--based-on", &version];
    let (_, err) = dev.check(&approved, 3);
    let refused = "QLOCAL('A') was not changed: FMQ8051E: QUEUE(A) was changed by local on ";
    assert!(err.contains(refused), "{err}");
    let (out, _) = dev.check(&["mqsc", "-e", "DISPLAY QUEUE(*) MAXDEPTH"], 0);
    let depth_of = |queue: &str| {
        let line = out
            .lines()
            .skip_while(|l| !l.contains(queue))
            .find(|l| l.contains("MAXDEPTH"));
        line.and_then(|l| l.split("MAXDEPTH(").nth(1))
            .map(|l| l[..1].to_owned())
    };
    assert_eq!(depth_of("QUEUE(A)").as_deref(), Some("3"), "{out}");
    assert_eq!(depth_of("QUEUE(B)").as_deref(), Some("1"), "{out}");
    // Who looks again may.
    dev.check(&["config", "apply", &wanted], 0);
    dev.check(&["config", "diff", &wanted], 0);
}

#[test]
fn messages_are_moved_to_an_empty_queue_or_added_to_others() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let define = |name| ["mqsc", "-e", name].map(str::to_owned);
    for queue in ["DEFINE QLOCAL(A)", "DEFINE QLOCAL(B) MAXDEPTH(3)"] {
        dev.check(&define(queue).each_ref().map(String::as_str), 0);
    }
    for body in ["1", "2"] {
        dev.check(&["put", "A", body], 0);
    }
    let moved = |command, code| dev.check(&["mqsc", "-e", command], code).0;
    let out = moved("MOVE QLOCAL(A) TOQLOCAL(B)", 0);
    assert!(out.contains("FMQ8052I: 2 messages were moved."), "{out}");
    for body in ["3", "4"] {
        dev.check(&["put", "A", body], 0);
    }
    let out = moved("MOVE QLOCAL(A) TOQLOCAL(B)", 10);
    assert_has(&out, "AMQ8143E: FerryMQ queue B not empty.");
    let out = moved("MOVE QLOCAL(A) TOQLOCAL(B) TYPE(ADD)", 10);
    assert_has(&out, "FMQ8053E: 1 message was moved. 1 could not be moved");
    let out = moved("MOVE QLOCAL(A) TOQLOCAL(NONE)", 10);
    assert_has(&out, "AMQ8147E: FerryMQ object NONE not found.");
    for (first, import_status) in [
        ("MOVE QLOCAL(A) TOQLOCAL(B)", 10),
        ("MOVE QLOCAL(A) TOQLOCL(B)", 1),
    ] {
        let script = home.file(
            "move.mqsc",
            format!("{first}\nCLEAR QLOCAL(A)\nDELETE QLOCAL(A) PURGE"),
        );
        let (out, _) = dev.check(&["mqsc", "-f", &script], 10);
        assert_eq!(out.matches("FMQ8317E").count(), 2, "{out}");
        let (out, _) = dev.check(&["config", "import", "--from=ibm", &script], import_status);
        assert_has(&out, "2 not run");
    }
    for body in ["1", "2", "3"] {
        assert_eq!(dev.check(&["get", "B"], 0).0, body);
    }
    assert_eq!(dev.check(&["get", "A"], 0).0, "4");
}

#[test]
fn a_script_may_change_what_it_has_changed_itself() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let script = home.file(
        "script.mqsc",
        "DEFINE QLOCAL(A)\nALTER QLOCAL(A) MAXDEPTH(1)\nDEFINE QLOCAL(B)\nDEFINE QLOCAL(A) REPLACE MAXDEPTH(2)\n\
         SET CHLAUTH('C') TYPE(ADDRESSMAP) ADDRESS('10.0.0.1') USERSRC(NOACCESS) ACTION(REPLACE)\n\
         SET CHLAUTH('C') TYPE(ADDRESSMAP) ADDRESS('10.0.0.2') USERSRC(NOACCESS) ACTION(REPLACE)\n\
         ALTER QMGR DESCR('x')\nALTER QMGR DESCR('y')\nDELETE QLOCAL(A)\n",
    );
    dev.check(&["mqsc", "-f", &script], 0);
    // What `config apply` does one by one may depend on each other too.
    let (exported, _) = dev.check(&["config", "export"], 0);
    let other = Home::new();
    let elsewhere = Dev::start(&other);
    let exported = other.file("exported.mqsc", &exported);
    elsewhere.check(&["config", "apply", &exported], 0);
    elsewhere.check(&["config", "diff", &exported], 0);
}

#[test]
fn what_does_nothing_is_said_and_what_is_secret_is_not() {
    let home = Home::new();
    let dev = Dev::start(&home);
    let define = "DEFINE AUTHINFO(A) AUTHTYPE(CRLLDAP) CONNAME('h') LDAPPWD('hidden word')";
    let (out, _) = dev.check(&["mqsc", "-e", define], 0);
    assert_has(&out, "FMQ8030I: The value of LDAPPWD is not stored");
    assert!(!out.contains("hidden word"), "{out}");
    let alter = "ALTER QMGR SSLKEYR(A)";
    let (out, _) = dev.check(&["mqsc", "-e", alter], 0);
    assert!(out.contains("FMQ8029W: SSLKEYR has no effect: "), "{out}");
    let (out, _) = dev.check(&["config", "check"], 0);
    assert!(out.contains("QMGR SSLKEYR('A') has no effect: "), "{out}");
    let (exported, _) = dev.check(&["config", "export"], 0);
    assert!(!exported.contains("hidden word"), "{exported}");

    // The node listens on a free port: on that one a listener can be started.
    let port = dev.url.rsplit(':').next().expect("a port").to_owned();
    let here = format!("DEFINE LISTENER(HERE) PORT({port})");
    dev.define(&[&here, "START LISTENER(HERE)"]);
    let elsewhere = [
        "mqsc",
        "-e",
        "DEFINE LISTENER(X) PORT(1)",
        "-e",
        "START LISTENER(X)",
    ];
    let (out, _) = dev.check(&elsewhere, 10);
    assert_has(&out, "FMQ8028E: Listener 'X' is not started on port 1");
}

#[test]
fn scripts_are_run_at_the_start_and_tell_what_became_of_them() {
    let home = Home::new();
    let scripts = home.directory.path().join("mqsc.d");
    fs::create_dir(&scripts).expect("made");
    let script = |name: &str, text: &str| fs::write(scripts.join(name), text).expect("written");
    script("10.mqsc", "DEFINE QLOCAL(ORDERS) REPLACE MAXDEPTH(7)\n");
    script(
        "20.mqsc",
        "* Later\nDEFINE QALIAS(A) +\n TARGET(ORDERS)\nDEFINE QLOCAL(A) REPLACE\n\
         DEFINE QREMOTE(TO.+QMNAME+) RNAME(A) RQMNAME(+PEER+) DESCR('of +QMNAME+') REPLACE\n",
    );
    let text = "[node]\nname = \"n1\"\ndata_dir = \"data\"\nqmgrs = [\"QM1\"]\n\
                [listen]\nmq = \"127.0.0.1:0\"\n[autoconfig]\nmqsc = [\"mqsc.d\"]\ninserts = { PEER = \"qm.Two\" }\n";
    let config = home.file("node.toml", text);

    let node = Served::start(&home, &config);
    let (said, _) = check(&home.run(&["config", "autoconfig", "--url", &node.url]), 10);
    assert!(said.contains("10.mqsc: 1 command, 0 failed\n"), "{said}");
    assert!(said.contains("20.mqsc: 3 commands, 1 failed\n"), "{said}");
    assert_has(&said, "     4  DEFINE QLOCAL(A) REPLACE: ");
    let shown = mqsc_at(&home, &node, "DISPLAY QLOCAL(ORDERS) MAXDEPTH");
    assert!(shown.contains("MAXDEPTH(7)"), "{shown}");
    let shown = mqsc_at(&home, &node, "DISPLAY QREMOTE(TO.QM1) DESCR RQMNAME");
    assert_has(&shown, "DESCR(of QM1)");
    assert_has(&shown, "RQMNAME(qm.Two)");
    drop(node);

    // What the files say now holds from the next start on.
    script("10.mqsc", "DEFINE QLOCAL(ORDERS) REPLACE MAXDEPTH(8)\n");
    fs::remove_file(scripts.join("20.mqsc")).expect("removed");
    let node = Served::start(&home, &config);
    check(&home.run(&["config", "autoconfig", "--url", &node.url]), 0);
    let shown = mqsc_at(&home, &node, "DISPLAY QLOCAL(ORDERS) MAXDEPTH");
    assert!(shown.contains("MAXDEPTH(8)"), "{shown}");
}

#[test]
fn a_new_queue_manager_does_not_start_without_its_scripts() {
    let home = Home::new();
    let text = "[node]\nname = \"n1\"\ndata_dir = \"data\"\nqmgrs = [\"QM1\"]\n\
                [listen]\nmq = \"127.0.0.1:0\"\n[autoconfig]\nmqsc = [\"none\"]\n";
    let config = home.file("node.toml", text);
    let (_, error) = check(&home.run(&["serve", "--config", &config]), 2);
    assert!(error.contains("autoconfig.mqsc: "), "{error}");
}

#[test]
fn a_hostile_line_of_a_script_costs_its_own_command_and_no_other() {
    let home = Home::new();
    let long = "x".repeat(10 * 1024 * 1024);
    let deep = format!("DEFINE QLOCAL({}", "(".repeat(2000));
    let name = format!("DEFINE QLOCAL({})", "A".repeat(256));
    let lines = [
        ("DEFINE QLOCAL(A)", false),
        (&long, true),
        (&deep, true),
        (&name, true),
        ("DEFINE QLOCAL('a\u{1b}[31mb')", true),
        ("DEFINE QLOCAL('a''b')", true),
        ("DEFINE QLOCAL('a b')", true),
        ("DEFINE QLOCAL('../../a%2F..')", false),
        ("DEFINE QLOCAL(B)", false),
    ];
    let script: Vec<&str> = lines.iter().map(|(line, _)| *line).collect();
    let script = home.file("hostile.mqsc", script.join("\n"));
    let output = home.run(&["mqsc", "-v", "-f", &script, "-o", "json"]);
    let (out, _) = check(&output, 10);
    let commands = json(&out)["commands"].clone();
    let wrong: Vec<bool> = commands
        .as_array()
        .expect("a list")
        .iter()
        .map(|c| c["syntax_error"] == true)
        .collect();
    assert_eq!(wrong, lines.map(|(_, is_wrong)| is_wrong));
    let (out, err) = check(&home.run(&["mqsc", "-v", "-f", &script]), 10);
    let is_plain = |c: char| !c.is_control() || c == '\n';
    assert!(out.chars().all(is_plain) && err.chars().all(is_plain));
}

#[test]
fn names_that_look_like_paths_are_names() {
    let home = Home::new();
    let inside = home.directory.path().join("a/b");
    fs::create_dir_all(&inside).expect("made");
    let text = format!(
        "[node]\nname = \"n1\"\ndata_dir = {:?}\nqmgrs = [\"../../QM%2F\"]\n[listen]\nmq = \"127.0.0.1:0\"\n",
        inside.join("data")
    );
    let config = home.file("node.toml", &text);
    let node = Served::start(&home, &config);
    let run = |arguments: &[&str], code| {
        let arguments = [arguments, &["--url", &node.url]].concat();
        check(&home.run(&arguments), code).0
    };
    let name = "../../etc/passwd";
    run(&["mqsc", "-e", &format!("DEFINE QLOCAL('{name}')")], 0);
    run(&["put", name, "x", "--persistent"], 0);
    let exported = run(&["config", "export"], 0);
    assert!(exported.contains("DEFINE QLOCAL('../../etc/passwd') +"));
    assert_eq!(run(&["get", name], 0), "x");
    drop(node);
    let names_in = |directory: &std::path::Path| {
        let entries = fs::read_dir(directory).expect("a directory");
        let names = entries.map(|e| e.expect("an entry").file_name());
        let mut names: Vec<_> = names.map(|n| n.to_string_lossy().into_owned()).collect();
        names.sort();
        names
    };
    assert_eq!(names_in(&inside), ["data"]);
    assert_eq!(
        names_in(&inside.join("data/qmgrs")),
        ["%2E.%2F..%2FQM%252F"]
    );
}
