//! A file is read as it was meant, or refused with line and cause before anything changes.

use ferrymq_tests::command_line::{Dev, Home, assert_has, check};

use crate::operating::shell::{self, repository};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect()
}

/// A node that accepts every command of this release.
fn start(home: &Home) -> Dev<'_> {
    let dev = Dev::start(home);
    shell::run(
        home,
        "eventually 'ferrymq mqsc -e \"DISPLAY QLOCAL(SYSTEM.CHANNEL.SYNCQ)\"'",
    );
    dev
}

#[track_caller]
fn shows(dev: &Dev<'_>, command: &str, expected: &str) {
    let (out, _) = dev.check(&["mqsc", "-e", command], 0);
    assert!(out.contains(expected), "{out}");
}

const READERS: [&[&str]; 3] = [
    &["mqsc", "-f"],
    &["config", "apply"],
    &["config", "import", "--from", "ibm"],
];

#[test]
fn every_reader_takes_every_encoding() {
    let home = Home::new();
    let dev = start(&home);
    let defined = || {
        shows(&dev, "DISPLAY QLOCAL(SOUTH) DESCR", "DESCR(Süd)");
        shows(&dev, "DELETE QLOCAL(SOUTH)", "AMQ8007I");
    };
    for bytes in [
        utf16("DEFINE QLOCAL(SOUTH) +\r\n DESCR('Süd')\r\n"),
        "* CR only\rDEFINE QLOCAL(SOUTH) DESCR('Süd')\r".into(),
        b"* encoding: latin1\nDEFINE QLOCAL(SOUTH) DESCR('S\xfcd')".into(),
        b"* F\xe4hre\nDEFINE QLOCAL(SOUTH) DESCR('S\xc3\xbcd')".into(),
    ] {
        let path = home.file("script", &bytes);
        for reader in READERS {
            dev.check(&[reader, &[&path]].concat(), 0);
            defined();
        }
        check(&home.run_with_input(&["mqsc"], &bytes), 0);
        defined();
    }
    let xml = home.file(
        "xml",
        utf16("<?xml version='1.0' encoding='UTF-16'?><broker/>"),
    );
    dev.check(
        &["config", "import", "--from", "activemq", "--dry-run", &xml],
        0,
    );
    let toml =
        utf16("node = { name = 'n', data_dir = 'd', qmgrs = ['Q'] }\r\nlisten.mq = '127.0.0.1:0'");
    dev.check(
        &["serve", "--check", "--config", &home.file("toml", toml)],
        0,
    );
}

#[test]
fn a_blocking_rule_that_cannot_work_stops_the_script_before_it_opens_a_channel() {
    let home = Home::new();
    let dev = start(&home);
    let script = |rule: &[u8]| {
        home.file(
            "script",
            [b"DEFINE CHANNEL(PIER) CHLTYPE(SVRCONN)\n", rule].concat(),
        )
    };
    let latin1 =
        script(b"SET CHLAUTH(PIER) TYPE(SSLPEERMAP) SSLPEER('O=S\xfcd') USERSRC(NOACCESS)");
    for (reader, code) in READERS.into_iter().zip([20, 2, 2]) {
        let (_, error) = dev.check(&[reader, &[&latin1]].concat(), code);
        assert_has(&error, "line 2: the text is not valid UTF-8");
    }
    for rule in [
        "SET CHLAUTH(PIER) TYPE(ADDRESSMAP) ADDRESS('*.guests.example') USERSRC(NOACCESS)",
        "ALTER CHANNEL(PIER) CHLTYPE(SVRCONN) SSLPEER('no name')",
        "ALTER CHANNEL(PIER) CHLTYPE(SVRCONN) SSLCIPH(ANY_TSL13)",
    ] {
        let path = script(rule.as_bytes());
        dev.check(
            &["config", "import", "--from", "ibm", "--dry-run", &path],
            10,
        );
        assert_has(&dev.check(&["config", "apply", &path], 2).1, "line 2");
    }
    dev.check(&["mqsc", "-e", "DISPLAY CHANNEL(PIER)"], 10);
}

#[test]
fn only_the_comments_of_toml_and_xml_may_contain_undeclared_bytes() {
    let home = Home::new();
    let node = b"listen.mq = '127.0.0.1:0'\nnode = { name = 'n', qmgrs = ['Q'], data_dir = ";
    let serve = ["serve", "--check", "--config"].as_slice();
    let import = ["config", "import", "--from", "activemq", "--dry-run"].as_slice();
    for (command, text, is_read) in [
        (
            serve,
            [node.as_slice(), &b"'d' } # S\xfcd"[..]].concat(),
            true,
        ),
        (
            serve,
            [node.as_slice(), &b"'#S\xfcd' }"[..]].concat(),
            false,
        ),
        (import, b"<!-- S\xfcd --><broker/>".to_vec(), true),
        (import, b"<broker brokerName='S\xfcd'/>".to_vec(), false),
    ] {
        let run = home.run(&[command, &[&home.file("file", text)]].concat());
        let error = String::from_utf8_lossy(&run.stderr);
        assert_eq!(
            (run.status.success(), error.contains("not valid UTF-8")),
            (is_read, !is_read),
            "{error}"
        );
    }
}

#[test]
fn long_values_are_exported_so_that_they_read_back() {
    let home = Home::new();
    let dev = start(&home);
    let names: Vec<_> = (0..256)
        .map(|n| format!("HARBOUR.NORTH.BERTH.QUEUE.{n}"))
        .collect();
    let mut script = format!("DEFINE NAMELIST(BERTHS) NAMES({})\n", names.join(", +\n"));
    // Each filler lands at the start of a continuation line.
    for (n, filler) in ["*", " ", "ü", "''", "-"].into_iter().enumerate() {
        let part = format!("x{}x", filler.repeat(900));
        script += &format!(
            "DEFINE SUB(S{n}) TOPICSTR('t') DEST(DEV.QUEUE.1) USERDATA('{part}+\n{part}+\n{part}')\n"
        );
    }
    let script = home.file("script", script);
    dev.check(&["mqsc", "-f", &script], 0);
    dev.check(&["config", "diff", &script], 0);
    let export = dev.check(&["config", "export"], 0).0;
    dev.check(&["mqsc", "-q", "-f", &home.file("export", &export)], 0);
    assert_eq!(dev.check(&["config", "export"], 0).0, export);
}

#[test]
fn a_dump_with_all_default_objects_applies() {
    let dump = repository("tests/fixtures/ibm/default-objects.mqsc")
        .display()
        .to_string();
    for reader in READERS {
        let home = Home::new();
        let dev = start(&home);
        dev.check(&[reader, &[&dump]].concat(), 0);
        dev.check(&["config", "diff", &dump], 0);
        dev.check(&["pub", "news", "today", "--retain"], 0);
        assert_eq!(dev.check(&["sub", "news", "--count", "1"], 0).0, "today");
    }
}

#[test]
fn a_dump_applies_after_the_first_retained_publication() {
    let home = Home::new();
    let dev = start(&home);
    dev.check(&["pub", "news", "today", "--retain"], 0);
    let queue = "QLOCAL(SYSTEM.RETAINED.PUB.QUEUE)";
    for (reader, depth) in READERS.into_iter().zip(7..) {
        let depth = format!("MAXDEPTH({depth})");
        let dump = home.file("dump", format!("DEFINE {queue} {depth} REPLACE\n"));
        dev.check(&[reader, &[&dump]].concat(), 0);
        shows(&dev, &format!("DISPLAY {queue} MAXDEPTH"), &depth);
    }
    assert_eq!(dev.check(&["sub", "news", "--count", "1"], 0).0, "today");
}

#[test]
fn commands_written_for_ibm_mq_are_accepted() {
    let home = Home::new();
    let dev = start(&home);
    let own = format!(
        "CONNAME(127.0.0.1({}))",
        dev.url.rsplit(':').next().unwrap()
    );
    let receiver = "DEFINE CHANNEL(FLEET.QM1) CHLTYPE(CLUSRCVR) CLUSTER(FLEET)";
    for (command, expected) in [
        ("DEFINE QMODEL(ANSWERS) CLCHNAME(' ')", "AMQ8006I"),
        (
            "DEFINE QLOCAL(TIDES) LIKE(SYSTEM.BROKER.DEFAULT.STREAM)",
            "AMQ8006I",
        ),
        (
            "DISPLAY NAMELIST(SYSTEM.QPUBSUB.QUEUE.NAMELIST)",
            "not used by FerryMQ",
        ),
        (
            "ALTER QLOCAL(SYSTEM.ADMIN.ACCOUNTING.QUEUE) MAXDEPTH(12000)",
            "not used by FerryMQ",
        ),
        (
            "ALTER QMODEL(SYSTEM.JMS.MODEL.QUEUE) BOTHRESH(1)",
            "SYSTEM.DURABLE.MODEL.QUEUE",
        ),
        (
            "DISPLAY QSTATUS(SYSTEM.CLUSTER.TRANSMIT.QUEUE) CURDEPTH",
            "CURDEPTH(0)",
        ),
        (
            "DISPLAY QMODEL(SYSTEM.DURABLE.MODEL.QUEUE) MAXDEPTH",
            "MAXDEPTH(999999999)",
        ),
        (
            "DISPLAY QMODEL(SYSTEM.NDURABLE.MODEL.QUEUE) MAXDEPTH",
            "MAXDEPTH(999999999)",
        ),
        (receiver, "AMQ8014I"),
        ("DISPLAY CHANNEL(FLEET.QM1) CONNAME", &own),
        ("DISPLAY QMGR EVENT CHLEV CHINIT", "PERFMEV(DISABLED)"),
        ("DISPLAY QMGR SYSTEM PUBSUB CLUSTER", "MAXUMSGS(10000)"),
        ("DISPLAY QSTATUS(TIDES) MONITOR", "MSGAGE"),
    ] {
        shows(&dev, command, expected);
    }
    dev.check(&["config", "diff", &home.file("script", receiver)], 0);
}
