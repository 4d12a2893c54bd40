//! Forms that scripts of real administrators have, a test each: those that must be taken, and those that must be refused without
//! stopping the rest.

use super::{Bench, commands};

/// The answers to a script: the first line of each command, and what is wrong with one that cannot be read.
fn run(script: &str) -> Vec<String> {
    let mut bench = Bench::new();
    answers(&mut bench, script)
}

fn answers(bench: &mut Bench, script: &str) -> Vec<String> {
    let first = |command: &String| {
        let answer = bench.run(command);
        let line = if answer.syntax_error { 2 } else { 0 };
        answer.lines[line].clone()
    };
    commands(script).iter().map(first).collect()
}

const QUEUE: &str = "AMQ8006I: FerryMQ queue created.";
const QMGR: &str = "AMQ8005I: FerryMQ queue manager changed.";
const SERVICE: &str = "AMQ8625I: FerryMQ service created.";

#[test]
fn a_comment_inside_a_command() {
    let script = "\
DEFINE AUTHINFO(LDAP.X) AUTHTYPE(IDPWLDAP) +
* base of the tree
BASEDNU('ou=p,dc=x') +

* and the groups
BASEDNG('ou=g,dc=x')
";
    assert_eq!(
        run(script),
        ["AMQ8563I: FerryMQ authentication information object created."]
    );
}

#[test]
fn an_attribute_that_a_dump_shows_as_a_comment() {
    let script = "DEFINE QLOCAL('A') +\n*  ALTDATE(2024-01-31) +\n   REPLACE\n";
    assert_eq!(run(script), [QUEUE]);
}

#[test]
fn a_blank_between_keyword_and_bracket() {
    assert_eq!(
        run("DEF CHL(A) CHLTYPE (SVRCONN) MCAUSER ('ferry') DESCR ( 'x' )"),
        ["AMQ8014I: FerryMQ channel created."]
    );
}

#[test]
fn values_in_lower_case_without_quotes() {
    let script = "\
define channel(app) chltype(svrconn) trptype(tcp)
set chlauth(app) type(addressmap) address(*) usersrc(channel) chckclnt(required)
define authinfo(os) authtype(idpwos) chckclnt(required) adoptctx(yes)
";
    assert_eq!(
        run(script),
        [
            "AMQ8014I: FerryMQ channel created.",
            "AMQ8877I: FerryMQ channel authentication record set.",
            "AMQ8563I: FerryMQ authentication information object created.",
        ]
    );
}

#[test]
fn like_with_anything_else() {
    let script = "\
DEF QL('TEMPLATE.Q') MAXDEPTH(7)
DEFINE QL(PAY.BO) LIKE('TEMPLATE.Q') DESCR('x') BOQNAME(PAY.BO) REPLACE
DEF NL(A) NAMES(X)
DEF NL(B) LIKE(A) DESCR('y')
";
    let mut bench = Bench::new();
    answers(&mut bench, script);
    assert!(bench.run("DIS QL(PAY.BO) MAXDEPTH").lines[2].contains("MAXDEPTH(7)"));
    assert!(bench.run("DIS NL(B) NAMES").lines[2].contains("NAMES(X)"));
}

#[test]
fn a_minus_continues_with_the_blanks_of_the_next_line() {
    let script = "DEFINE QL('A') - \n       DEFPSIST(YES) - \t\n       REPLACE";
    assert_eq!(run(script), [QUEUE]);
}

#[test]
fn a_plus_right_after_the_bracket_and_a_line_without_indent() {
    assert_eq!(run("DEFINE QLOCAL(A) +\nUSAGE(xmitq)"), [QUEUE]);
    // Without a blank, two pieces of one value are joined.
    let mut bench = Bench::new();
    answers(
        &mut bench,
        "DEF NL(CITIES) +\n NAMES(PARIS+\n ,OSLO,RO+\n   ME)",
    );
    assert_eq!(
        bench.run("DIS NL(CITIES) NAMES").lines[2..],
        ["   NAMES(PARIS", "        ,OSLO", "        ,ROME)"]
    );
}

#[test]
fn several_attributes_of_the_queue_manager_and_force_anywhere() {
    let script = "ALTER QMGR CHLAUTH(DISABLED) CONNAUTH(' ')\nalter qmgr force ccsid(819)";
    assert_eq!(run(script), [QMGR, QMGR]);
}

#[test]
fn banners_of_stars() {
    let script = "****\n** Part 2 **\n*  text   */\n* größer, Ünal, Привет\nDEF QL(A)";
    assert_eq!(run(script), [QUEUE]);
}

#[test]
fn an_object_that_is_defined_twice() {
    assert_eq!(
        run("DEF QL(A)\nDEF QL(A)\nDEF QL(B)"),
        [QUEUE, "AMQ8150E: FerryMQ object A already exists.", QUEUE]
    );
}

#[test]
fn replace_sets_what_is_not_named_back_to_the_default() {
    let mut bench = Bench::new();
    answers(
        &mut bench,
        "DEF QL(A) MAXDEPTH(7) CLUSTER(C)\nDEF QL(A) REPLACE",
    );
    let shown = bench.run("DIS QL(A) MAXDEPTH CLUSTER").lines[2].clone();
    assert!(shown.contains("CLUSTER( )") && shown.contains("MAXDEPTH(5000)"));
}

#[test]
fn inserts_of_services_are_text() {
    let script = "\
DEFINE SERVICE(MON) CONTROL(QMGR) SERVTYPE(SERVER) +
       STARTCMD('+MQ_INSTALL_PATH+/bin/mon') STARTARG('-m +QMNAME+ -d +MQ_DATA_PATH+') +
       STOPCMD('/bin/kill') STOPARG('+MQ_SERVER_PID+')
";
    let mut bench = Bench::new();
    assert_eq!(answers(&mut bench, script), [SERVICE]);
    let shown = bench.run("DIS SERVICE(MON) STARTARG").lines.join("\n");
    assert!(
        shown.contains("STARTARG(-m +QMNAME+ -d +MQ_DATA_PATH+)"),
        "{shown}"
    );
}

#[test]
fn inserts_of_uniform_clusters_stand_without_quotes() {
    let script =
        "DEFINE CHANNEL(POOL.+QMNAME+) CHLTYPE(CLUSRCVR) CONNAME(+CONNAME+) CLUSTER(+AUTOCL+)";
    // They are read, and the script of a node's configuration has what they stand for; here nobody puts anything in.
    let refused = run(script);
    assert!(refused[0].contains("'+' at position 6"), "{refused:?}");
    // A plus sign that belongs to none is a mistake.
    let refused = run("DEFINE NAMELIST(A) NAMES(A+B)");
    assert!(
        refused[0].contains("'+' needs single quotes"),
        "{refused:?}"
    );
}

#[test]
fn a_topic_string_without_quotes() {
    let script =
        "DEFINE TOPIC(T) TOPICSTR(FERRY/DEPARTURES)\nDefine SUB('my: own') TOPICOBJ(T) DEST(Q)";
    assert_eq!(
        run(script),
        [
            "AMQ8690I: FerryMQ topic created.",
            "AMQ8094I: FerryMQ subscription created."
        ]
    );
}

#[test]
fn slashes_in_names() {
    assert_eq!(
        run("DEFINE QALIAS('PAY.///.LATE') TARGET('PAY.OUT')"),
        [QUEUE]
    );
}

#[test]
fn both_ways_to_clear_an_attribute() {
    let mut bench = Bench::new();
    let script =
        "DEF QR(A) RNAME(B) XMITQ(X)\nALTER QR(A) RNAME('') XMITQ(' ')\nALTER QMGR CONNAUTH('')";
    answers(&mut bench, script);
    let shown = bench.run("DIS QR(A) RNAME XMITQ").lines[2].clone();
    assert!(shown.contains("RNAME( )") && shown.contains("XMITQ( )"));
}

#[test]
fn generic_profiles_with_and_without_quotes() {
    let script = "\
SET AUTHREC PROFILE(**) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(GET, INQ,PUT)
SET AUTHREC PROFILE('@class') OBJTYPE(QUEUE) GROUP('admins') AUTHADD(CRT)
SET AUTHREC PROFILE('SYSTEM.**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHRMV(ALL)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT,INQ)
SET AUTHREC PROFILE(self) OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(DSP)
SET CHLAUTH('*') TYPE(BLOCKUSER) USERLIST('*MQADMIN')
";
    let set = "AMQ8862I: FerryMQ authority record set.";
    let rule = "AMQ8877I: FerryMQ channel authentication record set.";
    assert_eq!(run(script), [set, set, set, set, set, rule]);
}

#[test]
fn windows_line_ends_and_a_last_line_without_one() {
    assert_eq!(
        run("\r\n  DEF QL(A) +\r\n\tREPLACE\r\nDEF QL(B)"),
        [QUEUE, QUEUE]
    );
}

#[test]
fn the_security_commands_that_most_scripts_have() {
    let script = "\
ALTER AUTHINFO(SYSTEM.DEFAULT.AUTHINFO.IDPWOS) AUTHTYPE(IDPWOS) CHCKCLNT(OPTIONAL)
ALTER QMGR CONNAUTH(SYSTEM.DEFAULT.AUTHINFO.IDPWOS)
REFRESH SECURITY TYPE(CONNAUTH)
DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR) REPLACE
START LISTENER(L)
";
    assert_eq!(
        run(script),
        [
            "AMQ8567I: FerryMQ authentication information changed.",
            QMGR,
            "AMQ8560I: FerryMQ security cache refreshed.",
            "AMQ8626I: FerryMQ listener created.",
            "AMQ8021I: Request to start FerryMQ listener accepted.",
        ]
    );
}

/// Each is refused by itself, and the next command runs.
#[test]
fn what_is_wrong_does_not_stop_the_script() {
    for (wrong, why) in [
        ("REFRESH SECURTY TYPE(CONNAUTH)", "did you mean SECURITY?"),
        (
            "ALTER CHL CHLTYPE(NORTH.SOUTH) DISCINT(0)",
            "CHL needs a value",
        ),
        ("DEFINE QLOCAL('q') + DESCR('x')", "not a keyword near '+'"),
        (
            "SET CHLAUTH('X') TYPE(BLOCKUSER) USERLIST('a') DESCRIPTION('y')",
            "DESCRIPTION is not known",
        ),
        (
            "ALTER AUTHINFO(A) AUTHTYPE(IDPWOS) FAILEDDLAY(1)",
            "did you mean FAILDLAY?",
        ),
        (
            "DEFINE QREMOTE (A) RQMNAME (B') XMITQ (X)",
            "the closing quote is missing",
        ),
        ("# text", "not a keyword near '#'"),
        ("cat << 'EOF' > x.mqsc", "not a keyword near '<<'"),
        ("EOF", "not a command near 'EOF'"),
        ("runmqsc QM", "not a command near 'RUNMQSC'"),
        ("$ strmqm QM", "not a keyword near '$'"),
        ("ALTER QMGR DESCR(A)   * note", "not a keyword near '*'"),
        (
            "DEF LISTENER(L) PORT($P)",
            "'$' needs single quotes near '$P'",
        ),
        (
            "ALTER AUTHINFO(A) AUTHTYPE(IDPWOS) CHCKCLNT({{ .X }})",
            "'{' needs single quotes",
        ),
        ("DEFINE AUTHINFO(A) CHCKCLNT(NONE)", "AUTHTYPE is required"),
    ] {
        let answers = run(&format!("{wrong}\nDEF QL(NEXT)"));
        assert_eq!(answers.len(), 2, "{wrong}");
        assert!(answers[0].contains(why), "{wrong}: {}", answers[0]);
        assert_eq!(answers[1], QUEUE, "{wrong}");
    }
}
