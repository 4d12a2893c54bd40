//! Objects and attributes that are kept and shown: DEFINE, ALTER, DISPLAY, DELETE, and what the answers say.

use super::Bench;

fn lines(bench: &mut Bench, command: &str) -> Vec<String> {
    bench.run(command).lines
}

#[test]
fn a_listener_is_shown_in_its_own_order() {
    let mut b = Bench::new();
    let defined = lines(&mut b, "DEF LSTR(L) TRPTYPE(TCP) PORT(1415) CONTROL(QMGR)");
    assert_eq!(
        defined,
        [
            "AMQ8626I: FerryMQ listener created.",
            "FMQ8029W: LISTENER has no effect: listen.mq in the node's configuration sets the listener for all of its queue managers."
        ]
    );
    assert_eq!(
        lines(&mut b, "DIS LISTENER(L)"),
        [
            "AMQ8630I: Display listener information details.",
            "   LISTENER(L)                             CONTROL(QMGR)",
            "   TRPTYPE(TCP)                            PORT(1415)",
            "   IPADDR( )                               BACKLOG(0)",
            "   DESCR( )                                ALTDATE(2000-02-28)",
            "   ALTTIME(23.59.59)",
        ]
    );
    assert_eq!(
        lines(&mut b, "DIS LSTR(*) TRPTYPE(TCP) WHERE(PORT GT 1000)"),
        [
            "AMQ8630I: Display listener information details.",
            "   LISTENER(L)                             PORT(1415)",
        ]
    );
}

#[test]
fn a_name_list_has_a_line_for_each_name() {
    let mut b = Bench::new();
    b.must("DEFINE NAMELIST(CITIES) NAMES(PARIS,'Oslo') DESCR('where we go')");
    assert_eq!(
        lines(&mut b, "DISPLAY NAMELIST(CITIES) ALL"),
        [
            "AMQ8550I: Display namelist details.",
            "   NAMELIST(CITIES)                        NAMCOUNT(2)",
            "   NAMES(PARIS",
            "        ,Oslo)",
            "   DESCR(where we go)                      ALTDATE(2000-02-28)",
            "   ALTTIME(23.59.59)",
        ]
    );
    let found = |b: &mut Bench, filter: &str| {
        let command = format!("DIS NL(*) WHERE({filter})");
        b.run(&command).objects.len()
    };
    assert_eq!(found(&mut b, "NAMES CT PARIS"), 1);
    assert_eq!(found(&mut b, "NAMES EX PARIS"), 3, "the default objects");
    assert_eq!(found(&mut b, "NAMCOUNT EQ 2"), 1);
    assert_eq!(
        lines(&mut b, "ALTER NL(CITIES) NAMES('')"),
        ["AMQ8551I: FerryMQ namelist changed."]
    );
    assert_eq!(found(&mut b, "NAMCOUNT GT 0"), 0);
    assert_eq!(
        lines(&mut b, "DELETE NAMELIST(CITIES)"),
        ["AMQ8553I: FerryMQ namelist deleted."]
    );
    assert_eq!(
        lines(&mut b, "DIS NL(CITIES)"),
        ["AMQ8147E: FerryMQ object CITIES not found."]
    );
}

#[test]
fn authentication_objects_are_shown_by_their_type() {
    let mut b = Bench::new();
    b.must("DEFINE AUTHINFO(USE.PW) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED)");
    assert_eq!(
        lines(&mut b, "DIS AUTHINFO(USE.PW) CHCKCLNT"),
        [
            "AMQ8566I: Display authentication information details.",
            "   AUTHINFO(USE.PW)                        AUTHTYPE(IDPWOS)",
            "   CHCKCLNT(REQUIRED)",
        ]
    );
    let count = |b: &mut Bench, command: &str| b.run(command).objects.len();
    assert_eq!(count(&mut b, "DIS AUTHINFO(*) AUTHTYPE(IDPWOS)"), 2);
    assert_eq!(count(&mut b, "DIS AUTHINFO(*) AUTHTYPE(ALL)"), 5);
}

#[test]
fn topics_and_subscriptions_are_shown_as_monitors_expect_them() {
    let mut b = Bench::new();
    b.must("DEFINE TOPIC(T) TOPICSTR('ferry/departures') DEFPRTY(4)");
    b.must("DEFINE SUB('my: own') TOPICOBJ(T) DEST(Q)");
    assert_eq!(
        lines(&mut b, "DIS TOPIC(T) DEFPRTY TOPICSTR"),
        [
            "AMQ8633I: Display topic details.",
            "   TOPIC(T)                                TYPE(LOCAL)",
            "   TOPICSTR(ferry/departures)              DEFPRTY(4)",
        ]
    );
    assert_eq!(
        lines(&mut b, "DIS SUB('my: *') DEST"),
        [
            "AMQ8096I: FerryMQ subscription inquired.",
            "   SUB(my: own)                            DEST(Q)",
        ]
    );
}

#[test]
fn a_policy_is_set_shown_and_deleted() {
    let mut b = Bench::new();
    b.must("SET POLICY(Q) SIGNALG(SHA256) ENCALG(AES128) RECIP('CN=a') RECIP('CN=b') TOLERATE");
    // A second one replaces it whole.
    b.must("SET POLICY(Q) SIGNALG(SHA512) SIGNER('CN=a,O=b') KEYREUSE(UNLIMITED)");
    assert_eq!(
        lines(&mut b, "DISPLAY POLICY(Q)"),
        [
            "FMQ8026I: Display security policy details.",
            "   POLICY(Q)                               SIGNALG(SHA512)",
            "   ENCALG(NONE)",
            "   SIGNER(CN=a,O=b)",
            "   RECIP( )",
            "   KEYREUSE(UNLIMITED)                     ENFORCE",
            "   ALTDATE(2000-02-28)                     ALTTIME(23.59.59)",
        ]
    );
    assert_eq!(
        lines(&mut b, "DELETE POLICY(Q)"),
        ["FMQ8025I: FerryMQ security policy deleted."]
    );
}

#[test]
fn authority_records_are_kept_and_shown() {
    let mut b = Bench::new();
    let set = "SET AUTHREC PROFILE('DEV.**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT,GET,INQ)";
    assert_eq!(
        lines(&mut b, set),
        ["AMQ8862I: FerryMQ authority record set."]
    );
    b.must("SET AUTHREC OBJTYPE(QMGR) GROUP('apps') AUTHADD(CONNECT)");
    let shown = [
        "AMQ8864I: Display authority record details.",
        "   PROFILE(DEV.**)                         ENTITY(app)",
        "   ENTTYPE(PRINCIPAL)                      OBJTYPE(QUEUE)",
        "   AUTHLIST(GET,INQ,PUT)",
    ];
    // By the profile itself, by an object that it covers, and by the user.
    for command in [
        "DIS AUTHREC PROFILE('DEV.**')",
        "DIS AUTHREC PROFILE(DEV.A.B) OBJTYPE(QUEUE)",
        "DISPLAY AUTHREC PRINCIPAL('app') MATCH(MEMBERSHIP) ALL",
    ] {
        assert_eq!(lines(&mut b, command), shown, "{command}");
    }
    assert_eq!(
        lines(&mut b, "DIS AUTHREC GROUP('apps') AUTHLIST"),
        [
            "AMQ8864I: Display authority record details.",
            "   PROFILE(self)                           OBJTYPE(QMGR)",
            "   AUTHLIST(CONNECT)",
        ]
    );
    assert_eq!(
        lines(&mut b, "DIS AUTHREC PROFILE(DEV.A) MATCH(EXACT)"),
        ["AMQ8147E: FerryMQ object DEV.A not found."]
    );
    let delete = "DELETE AUTHREC PROFILE('DEV.**') OBJTYPE(QUEUE) PRINCIPAL('app')";
    assert_eq!(
        lines(&mut b, delete),
        ["AMQ8863I: FerryMQ authority record deleted."]
    );
    assert_eq!(
        lines(&mut b, delete),
        ["AMQ8147E: FerryMQ authority record of DEV.** not found."]
    );
}

#[test]
fn mistakes_in_authority_records_are_named() {
    for (command, expected) in [
        (
            "SET AUTHREC OBJTYPE(QUEUE) GROUP('a') AUTHADD(GET)",
            "PROFILE is required",
        ),
        (
            "SET AUTHREC PROFILE(A) GROUP('a') AUTHADD(GET)",
            "OBJTYPE is required",
        ),
        (
            "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) AUTHADD(GET)",
            "PRINCIPAL or GROUP is required",
        ),
        (
            "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('a')",
            "AUTHADD or AUTHRMV is required",
        ),
        (
            "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('a') AUTHADD(GETS)",
            "unknown authority near 'GETS'; did you mean GET?",
        ),
        (
            "SET AUTHREC PROFILE('A B') OBJTYPE(QUEUE) GROUP('a') AUTHADD(GET)",
            "invalid profile",
        ),
        (
            "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('a') PRINCIPAL('b') AUTHADD(GET)",
            "PRINCIPAL or GROUP may be given only once",
        ),
        ("SET AUTHREC PROFIL(A)", "did you mean PROFILE?"),
    ] {
        let error = crate::parse(command).unwrap_err().to_string();
        assert!(error.contains(expected), "{command}: {error}");
    }
}

#[test]
fn an_answer_says_at_once_what_an_administrator_would_miss() {
    let mut b = Bench::new();
    let missed = lines(&mut b, "DEF QL(Q) CLUSTER(C) STREAMQ(COPY) ACCTQ(ON)");
    assert_eq!(
        missed,
        [
            "AMQ8006I: FerryMQ queue created.",
            "FMQ8029W: ACCTQ has no effect: this accounting, statistics or monitoring data is not collected.",
        ]
    );
    // What asks for nothing needs no remark, and neither does a command that is refused.
    assert_eq!(lines(&mut b, "ALTER QL(Q) ACCTQ(QMGR)").len(), 1);
    assert_eq!(lines(&mut b, "DEF QL(Q) ACCTQ(ON)").len(), 1);
}

#[test]
fn a_password_is_read_and_forgotten() {
    let mut b = Bench::new();
    b.must("DEF AUTHINFO(A) AUTHTYPE(CRLLDAP) CONNAME('h') LDAPUSER('u') LDAPPWD('secret')");
    let shown = lines(&mut b, "DIS AUTHINFO(A)").join("\n");
    assert!(
        shown.contains("LDAPPWD( )") && !shown.contains("secret"),
        "{shown}"
    );
    let long = format!("ALTER QMGR KEYRPWD('{}')", "x".repeat(300));
    let refused = lines(&mut b, &long)[2].clone();
    assert!(
        refused.contains("KEYRPWD does not take the value ''"),
        "{refused}"
    );
}

#[test]
fn display_entauth_asks_for_a_user_with_its_groups() {
    let table = [
        (
            "DIS ENTAUTH PRINCIPAL('app') OBJNAME(DEV.A) OBJTYPE(QUEUE) ALL",
            "DISPLAY ENTAUTH OBJTYPE(QUEUE) OBJNAME('DEV.A') PRINCIPAL('app')",
        ),
        (
            "DISPLAY ENTAUTH OBJTYPE(QMGR) GROUP('a','b') PRINCIPAL('x') SERVCOMP(S)",
            "DISPLAY ENTAUTH OBJTYPE(QMGR) GROUP('a') GROUP('b') PRINCIPAL('x')",
        ),
    ];
    for (text, printed) in table {
        let statement = crate::parse(text).unwrap();
        assert_eq!(statement.to_string(), printed);
        assert_eq!(crate::parse(printed).unwrap(), statement);
    }
    for (text, missing) in [
        (
            "DIS ENTAUTH PRINCIPAL('app') OBJTYPE(QUEUE)",
            "OBJNAME is required",
        ),
        (
            "DIS ENTAUTH OBJNAME(A) OBJTYPE(QUEUE)",
            "PRINCIPAL or GROUP is required",
        ),
        (
            "DIS ENTAUTH OBJNAME(A) PRINCIPAL('app')",
            "OBJTYPE is required",
        ),
    ] {
        let error = crate::parse(text).unwrap_err().to_string();
        assert!(error.contains(missing), "{error}");
    }
}
