//! Commands that handle many messages, a page at a time.

use super::new_installation::run;

const HELPERS: &str = r#"
    depth() { [ "$(ferrymq queue show $1 -o json | jq .curdepth)" = $2 ]; }
    ferrymq init c --port $port; small; serve 1; ready 1; . c/admin.env
"#;

#[test]
fn a_rules_table_makes_one_call_for_a_page_and_names_each_refusal() {
    run(&[HELPERS, r#"
        mqsc 'DEFINE QLOCAL(Q)' -e "DEFINE REDELIVERY('Q') MAXFAIL(1)" -e 'DEFINE QLOCAL(SMALL) MAXDEPTH(250)'
        seq 300 | ferrymq put Q --lines; ferrymq get Q --count 300 --rollback >/dev/null 2>&1; depth DLQ.Q 300

        ferrymq dlq export DLQ.Q >all
        printf 'WAIT(NO) RETRYINT(1)\nACTION(FWD) FWDQ(SMALL) HEADER(NO) RETRY(2)\nACTION(RETRY)\n' >rules
        ferrymq dlq run -f rules DLQ.Q -o ndjson >done
        [ $(jq -s 'map(select(.refused == 2053)) | length' done) = 100 ]
        calls() { jq -s --arg action $1 'map(select(.done and .action == $action).operation) | unique | length' done; }
        [ $(calls FWD) = 1 ]
        # The refused messages were on two pages, which may become due together or apart.
        [ $(calls RETRY) -le 2 ]
        diff <(ferrymq get SMALL --count all --lines) <(seq 250)
        diff <(ferrymq get Q --count all --lines) <(seq 251 300)

        # The whole file is checked first, also from a pipe.
        { cat all; echo broken; } | refused ferrymq dlq import - | grep 'line 301.*Nothing was imported'
        depth DLQ.Q 0
        head -100 all | iconv -t UTF-16 | ferrymq dlq import - | grep 'Imported 100 messages (0 already'
        ferrymq dlq import all | grep 'Imported 200 messages (100 already'
        diff <(ferrymq browse DLQ.Q --limit 1000 --lines) <(seq 300)
    "#].concat());
}

#[test]
fn gets_that_are_sent_together_keep_the_order_and_the_count() {
    run(&[
        HELPERS,
        r#"
        mqsc 'DEFINE QLOCAL(Q)'
        for from in 1 201 401; do
            seq $from $((from + 199)) | ferrymq put Q --lines
            seq 600 | ferrymq put Q --lines --expiry 100ms
        done
        stop 1; serve 1; ready 1
        syncs() { curl -s "http://$(sed -n 's/^metrics = "\(.*\)"/\1/p' c/node1/ferrymq.toml)/metrics" | awk '/^ferrymq_journal_sync_seconds_count/ { print $2 }'; }
        before=$(syncs)
        diff <(ferrymq get Q --count 299 --lines) <(seq 299)
        diff <(ferrymq get Q --count all --lines) <(seq 300 600)
        # Under the default policy, each get that went alone would wait for a sync of its own.
        (( before > 0 && $(syncs) - before < 150 ))

        # A long message is not got together with others, and not overtaken by them.
        { seq 5; seq -s, 20000; seq 5; } >mixed
        ferrymq put Q --lines <mixed
        stop 1; serve 1; ready 1
        ferrymq get Q --count all --lines | diff - mixed
    "#,
    ]
    .concat());
}

#[test]
fn an_import_takes_as_much_memory_for_ten_times_the_file() {
    run(&[HELPERS, r#"
        mqsc 'DEFINE QLOCAL(Q)' -e "DEFINE REDELIVERY('Q') MAXFAIL(1)"
        for n in $(seq 40); do printf '%0250000d\n' $n; done | ferrymq put Q --lines >/dev/null
        ferrymq get Q --count 40 --rollback >/dev/null 2>&1
        ferrymq dlq export DLQ.Q >40; head -4 40 >4; ferrymq dlq purge DLQ.Q --all --yes
        for count in 4 40; do
            ferrymq dlq import $count & child=$!
            while now=$(grep -s VmHWM /proc/$child/status); do peak[count]=${now//[^0-9]/}; sleep 0.05; done
            wait $child; depth DLQ.Q $count; ferrymq dlq purge DLQ.Q --all --yes
        done
        # In KiB, as much as the file has grown.
        (( peak[40] - peak[4] < 8800 ))
    "#].concat());
}
