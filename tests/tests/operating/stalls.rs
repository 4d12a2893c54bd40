//! Each kind of stall is in the list of problems, and its printed remedy ends it.
//!
//! `channel_holds` does the same for blocked senders, `storage_faults` for full disks, and `replication` for replicas.

use super::new_installation::run;

/// `listed KIND SEVERITY` waits for a problem, `remedy` runs its command, and `ended` waits until it is gone.
const HELPERS: &str = r#"
    problem() { ferrymq cluster health -o json 2>/dev/null | jq -ce ".details[] | select(.kind == \"$kind\" and .severity == \"$severity\")"; }
    listed() {
        kind=$1 severity=$2
        eventually 'problem >problem.json'
        if [ $severity = critical ]; then refused ferrymq cluster health | grep -F "critical: "; fi
        if [ $severity != risk ]; then ferrymq status 2>&1 | grep -F -- "$(jq -r .title problem.json | head -1)"; fi
    }
    ended() { eventually '! problem'; }
    remedy() { eval "$(jq -er .command problem.json | head -1) --yes"; ended; }
    exported() { curl -s http://127.0.0.1:$metrics/metrics | grep "^ferrymq_problems.*kind=\"$kind\""; }
    start() {
        ferrymq init c --nodes $1 --port $port; small; elect_after 20s c
        for n in $(seq $1 -1 1); do serve $n; done; ready $(seq $1)
        . c/admin.env
        eventually 'ferrymq cluster health'
        metrics=$(sed -n 's/^metrics = ".*:\(.*\)"/\1/p' c/node1/ferrymq.toml)
    }
"#;

#[test]
fn queues_that_take_or_give_nothing() {
    run(&[HELPERS, r#"
        start 1
        mqsc 'DEFINE QLOCAL(Q) MAXDEPTH(5)'
        ferrymq put Q x --count 4; listed full warning
        ferrymq put Q x; listed full critical; exported; refused ferrymq put Q x
        ferrymq cluster health --skip-channels
        remedy; ferrymq put Q x

        head -c 1100000 /dev/zero >big
        mqsc 'DEFINE QLOCAL(BIG) MAXFSIZE(20)'
        refused ferrymq put BIG @big --count 30; listed full critical; remedy; ferrymq put BIG @big
        mqsc "DEFINE QUOTA('TEAM') MATCH('TEAM.>') MAXFSIZE(2)" -e 'DEFINE QLOCAL(TEAM.A)'
        refused ferrymq put TEAM.A @big --count 5; listed quota critical; remedy; ferrymq put TEAM.A @big

        mqsc 'ALTER QLOCAL(Q) PUT(DISABLED)'; listed put-inhibited warning; remedy; ferrymq put Q x
        mqsc 'ALTER QLOCAL(Q) GET(DISABLED)'; listed get-inhibited warning; remedy; ferrymq get Q

        mqsc 'DEFINE QLOCAL(WORK)' -e "DEFINE REDELIVERY('WORK') MAXFAIL(1)"
        ferrymq put WORK x; ferrymq get WORK --rollback --cause 'no stock'
        listed dead-letters warning; grep 'no stock' problem.json; remedy; ferrymq get WORK

        mqsc "DEFINE DLQRULE(STOP) ORIGQ(WORK) DLQACT(RETRY) MAXCYCLES(0) POISONACT(FAULT)"
        ferrymq put WORK x; ferrymq get WORK --rollback
        listed alert critical; grep faulted problem.json
        mqsc 'DELETE DLQRULE(STOP)'; ferrymq purge WORK --all --yes; remedy; ferrymq put WORK x; ferrymq get WORK

        mqsc "ALTER QMGR DEADQ(' ')"; listed no-deadq risk
        mqsc 'DEFINE QLOCAL(DLQ.HELD) USAGE(DLQ) PUT(DISABLED)' -e 'DEFINE QLOCAL(HELD)' -e "DEFINE REDELIVERY('HELD') MAXFAIL(1)"
        ferrymq put HELD x; ferrymq get HELD --rollback
        listed alert critical; grep 'Correct BOQNAME, the policy or DEADQ' problem.json
        listed no-deadq risk; remedy
        kind=alert severity=critical; ended
    "#].concat());
}

#[test]
fn channels_and_nodes_that_let_nothing_through() {
    run(&[HELPERS, r#"
        start 2
        ferrymq mqsc QM2 -e 'ALTER QLOCAL(ORDERS) PUT(DISABLED)' -e 'ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) MRRTY(999999) MRTMR(200)'
        ferrymq put ORDERS.QM2 x --count 20 -m QM1
        listed paused critical; remedy
        eventually 'ferrymq queue show ORDERS -m QM2 | grep -P "CURDEPTH\t20"'

        ferrymq channel stop APP.SVRCONN -m QM1
        listed stopped critical; exported; (. c/app.env; refused ferrymq put ORDERS x -m QM1 --reconnect no)
        remedy; (. c/app.env; ferrymq put ORDERS x -m QM1)

        ferrymq mqsc QM1 -e "ALTER QMGR CONNAUTH(MISSING)"
        listed connauth critical
        ferrymq mqsc QM1 -e "DEFINE AUTHINFO(MISSING) AUTHTYPE(IDPWOS) CHCKCLNT(OPTIONAL)"; ended

        # A sender names the real cause first.
        why() { eventually "ferrymq mqsc QM1 -e 'DISPLAY CHSTATUS($1) LASTERR' | grep -F \"$2\" | grep -v 'not available'"; }
        there=$(ferrymq mqsc QM1 -e 'DISPLAY CHANNEL(QM1.TO.QM2) CONNAME' | grep -oP 'CONNAME\(\K.*?\)')
        ferrymq mqsc QM1 -e 'DEFINE QLOCAL(X) USAGE(XMITQ)' -e "DEFINE CHANNEL(PLAIN) CHLTYPE(SDR) XMITQ(X) CONNAME('$there') SHORTTMR(1)" -e 'START CHANNEL(PLAIN)'
        why PLAIN "SSLCIPH is blank"; listed channel warning; grep SSLCIPH problem.json
        ferrymq mqsc QM1 -e 'ALTER CHANNEL(PLAIN) CHLTYPE(SDR) SSLCIPH(ANY_TLS13)'
        why PLAIN PLAIN
        ferrymq channel stop QM1.TO.QM2 -m QM2
        listed stopped warning; ferrymq put ORDERS.QM2 x -m QM1; why QM1.TO.QM2 stopped; remedy

        stop 2
        listed node critical; listed down critical; grep 'QM2 is down' problem.json
        serve 2; ended
    "#].concat());
}
