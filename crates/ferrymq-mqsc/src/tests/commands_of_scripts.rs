//! Every command that scripts of real administrators have, in full, and its answer; and what a dump of IBM MQ writes for the queue
//! manager and for a channel authentication record, with every attribute.

use super::{Bench, commands};

/// The commands run one after the other on one queue manager.
const COMMANDS: &[(&str, &str)] = &[
    ("DEFINE QLOCAL(A) MAXDEPTH(5000) REPLACE", "AMQ8006I"),
    ("DEFINE QMODEL(M) DEFTYPE(TEMPDYN) USAGE(XMITQ)", "AMQ8006I"),
    ("DEFINE QALIAS(B) TARGET(A)", "AMQ8006I"),
    ("DEFINE QREMOTE(R) RNAME(A) RQMNAME(QM2)", "AMQ8006I"),
    ("ALTER QLOCAL(A) DEFPSIST(YES)", "AMQ8008I"),
    ("ALTER QMODEL(M) DEFPSIST(YES)", "AMQ8008I"),
    ("DEFINE CHANNEL(C) CHLTYPE(SVRCONN)", "AMQ8014I"),
    (
        "DEFINE CHANNEL(C) CHLTYPE(CLNTCONN) CONNAME('h(1414)') QMNAME(QM1)",
        "AMQ8014I",
    ),
    ("DEFINE CHANNEL(D) CHLTYPE(MQTT)", "AMQ8999E"),
    ("ALTER CHANNEL(C) CHLTYPE(SVRCONN) MAXINST(5)", "AMQ8016I"),
    ("ALTER CHANNEL(C) CHLTYPE(CLNTCONN) CLNTWGHT(5)", "AMQ8016I"),
    ("START CHANNEL(C)", "AMQ8018I"),
    ("STOP CHANNEL(C)", "AMQ8019I"),
    ("PING CHANNEL(C)", "AMQ8020I"),
    ("ALTER QMGR DEADQ(A)", "AMQ8005I"),
    (
        "SET CHLAUTH(C) TYPE(ADDRESSMAP) ADDRESS(*) USERSRC(CHANNEL)",
        "AMQ8877I",
    ),
    ("DISPLAY CHLAUTH(C)", "AMQ8878I"),
    (
        "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)",
        "AMQ8862I",
    ),
    ("REFRESH SECURITY TYPE(CONNAUTH)", "AMQ8560I"),
    ("DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414)", "AMQ8626I"),
    ("STOP LISTENER(L)", "FMQ8054W"),
    ("ALTER LISTENER(L) PORT(1415)", "AMQ8623I"),
    ("START LISTENER(L)", "AMQ8021I"),
    ("DEFINE AUTHINFO(I) AUTHTYPE(IDPWOS)", "AMQ8563I"),
    (
        "ALTER AUTHINFO(I) AUTHTYPE(IDPWOS) CHCKCLNT(NONE)",
        "AMQ8567I",
    ),
    ("DEFINE TOPIC(T) TOPICSTR('t')", "AMQ8690I"),
    ("ALTER TOPIC(T) DESCR('x')", "AMQ8691I"),
    ("DEFINE SUB(S) TOPICOBJ(T) DEST(A)", "AMQ8094I"),
    ("DELETE SUB(S)", "FMQ8033I"),
    ("DELETE TOPIC(T)", "FMQ8031I"),
    ("DEFINE NAMELIST(N) NAMES(A,B)", "AMQ8552I"),
    ("ALTER NAMELIST(N) NAMES(A)", "AMQ8551I"),
    ("DISPLAY NAMELIST(N)", "AMQ8550I"),
    ("DEFINE PROCESS(P) APPLICID('x')", "AMQ8010I"),
    ("DEFINE SERVICE(V) STARTCMD('x')", "AMQ8625I"),
    ("ALTER SERVICE(V) CONTROL(QMGR)", "AMQ8622I"),
    ("START SERVICE(V)", "AMQ8999E"),
    ("DEFINE COMMINFO(K)", "FMQ8020I"),
    (
        "SET POLICY(A) SIGNALG(SHA256) RECIP('CN=a') ENCALG(AES256)",
        "FMQ8024I",
    ),
    ("DISPLAY QUEUE(*)", "AMQ8409I"),
    ("DISPLAY QLOCAL(A)", "AMQ8409I"),
    ("DISPLAY QALIAS(B)", "AMQ8409I"),
    ("DISPLAY QREMOTE(R)", "AMQ8409I"),
    ("DISPLAY CHANNEL(C)", "AMQ8414I"),
    ("DISPLAY QMGR", "AMQ8408I"),
    ("DISPLAY QSTATUS(A)", "AMQ8450I"),
    ("DISPLAY CHSTATUS(C)", "AMQ8420I"),
    ("DISPLAY CONN(*)", "AMQ8461E"),
    ("DISPLAY CLUSQMGR(*)", "AMQ8147E"),
    ("CLEAR QLOCAL(A)", "AMQ8022I"),
    ("DELETE QALIAS(B)", "AMQ8007I"),
    ("DELETE CHANNEL(C)", "AMQ8015I"),
    // The one of the same name for applications is another.
    ("DISPLAY CHANNEL(C) CHLTYPE", "AMQ8414I"),
    ("DELETE CHANNEL(C) CHLTABLE(CLNTTAB)", "AMQ8015I"),
    ("DELETE QLOCAL(A)", "AMQ8007I"),
    ("REFRESH SECURTY", "AMQ8405I"),
];

#[test]
fn every_command_that_scripts_have_is_answered() {
    let mut bench = Bench::new();
    for (command, expected) in COMMANDS {
        let answer = bench.run(command);
        let first = &answer.lines[0];
        assert!(first.starts_with(expected), "{command}: {first}");
    }
}

/// All that `dmpmqcfg -a` of release 9.4 writes of a queue manager on Linux.
const QUEUE_MANAGER: &str = "\
ALTER QMGR +
   ACCTCONO(DISABLED) +
   ACCTINT(1800) +
   ACCTMQI(OFF) +
   ACCTQ(OFF) +
   ACTIVREC(MSG) +
   ACTVCONO(DISABLED) +
   ACTVTRC(OFF) +
*  ALTDATE(2024-01-31) +
*  ALTTIME(09.05.59) +
   AUTHOREV(DISABLED) +
   CCSID(1208) +
   CERTLABL('ibmwebspheremqqm1') +
   CERTVPOL(ANY) +
   CHAD(DISABLED) +
   CHADEV(DISABLED) +
   CHADEXIT(' ') +
   CHLAUTH(ENABLED) +
   CHLEV(DISABLED) +
   CLWLDATA(' ') +
   CLWLEXIT(' ') +
   CLWLLEN(100) +
   CLWLMRUC(999999999) +
   CLWLUSEQ(LOCAL) +
   CMDEV(DISABLED) +
*  CMDLEVEL(940) +
*  COMMANDQ(SYSTEM.ADMIN.COMMAND.QUEUE) +
   CONFIGEV(DISABLED) +
   CONNAUTH('SYSTEM.DEFAULT.AUTHINFO.IDPWOS') +
*  CRDATE(2024-01-31) +
*  CRTIME(09.05.59) +
   CUSTOM(' ') +
   DEADQ('DEAD') +
   DEFCLXQ(SCTQ) +
   DEFXMITQ(' ') +
   DESCR(' ') +
*  DISTL(YES) +
   IMGINTVL(60) +
   IMGLOGLN(OFF) +
   IMGRCOVO(YES) +
   IMGRCOVQ(YES) +
   IMGSCHED(MANUAL) +
   INHIBTEV(DISABLED) +
   IPADDRV(IPV4) +
   LOCALEV(DISABLED) +
   LOGGEREV(DISABLED) +
   MARKINT(5000) +
   MAXHANDS(256) +
   MAXMSGL(4194304) +
*  MAXPRTY(9) +
   MAXPROPL(NOLIMIT) +
   MAXUMSGS(10000) +
   MONACLS(QMGR) +
   MONCHL(OFF) +
   MONQ(OFF) +
   OTELPCTL(MANUAL) +
   OTELTRAC(OFF) +
   PARENT(' ') +
   PERFMEV(DISABLED) +
*  PLATFORM(UNIX) +
   PSCLUS(ENABLED) +
   PSMODE(ENABLED) +
   PSNPMSG(DISCARD) +
   PSNPRES(NORMAL) +
   PSRTYCNT(5) +
   PSSYNCPT(IFPER) +
*  QMID(QM1_2024-01-31_09.05.59) +
   REMOTEEV(DISABLED) +
   REPOS(' ') +
   REPOSNL(' ') +
   REVDNS(ENABLED) +
   ROUTEREC(MSG) +
   SCHINIT(QMGR) +
   SCMDSERV(QMGR) +
   SSLCRLNL(' ') +
   SSLCRYP(' ') +
   SSLEV(DISABLED) +
   SSLFIPS(NO) +
   KEYRPWD(' ') +
   SSLKEYR('/var/mqm/qmgrs/QM1/ssl/key') +
   SSLRKEYC(0) +
   STATACLS(QMGR) +
   STATCHL(OFF) +
   STATINT(1800) +
   STATMQI(OFF) +
   STATQ(OFF) +
   STRSTPEV(ENABLED) +
   SUITEB(NONE) +
*  SYNCPT +
   TREELIFE(1800) +
   TRIGINT(999999999) +
*  VERSION(09040000) +
*  XRCAP(NO) +
   FORCE
";

const RECORD: &str = "\
SET CHLAUTH('*') +
   TYPE(BLOCKUSER) +
   DESCR('Default rule to disallow privileged users') +
   CUSTOM(' ') +
   USERLIST('*MQADMIN') +
   WARN(NO) +
   ACTION(REPLACE)
";

#[test]
fn the_queue_manager_and_a_record_of_a_dump_are_taken_whole() {
    let mut bench = Bench::new();
    for command in commands(&format!("{QUEUE_MANAGER}{RECORD}")) {
        bench.must(&command);
    }
    let shown = bench.must("DISPLAY QMGR DEADQ ACTVTRC").lines.join(" ");
    assert!(shown.contains("DEADQ(DEAD)") && shown.contains("ACTVTRC(OFF)"));
    let shown = bench.must("DISPLAY CHLAUTH('*') ALL").lines;
    assert_eq!(
        shown[2],
        "   DESCR(Default rule to disallow privileged users)"
    );
    assert!(shown[3].starts_with("   CUSTOM( )"), "{shown:?}");
}
