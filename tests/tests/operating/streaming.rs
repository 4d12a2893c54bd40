//! Streaming queues.

use super::new_installation::run;

const HELPERS: &str = r#"
    depth() { [ "$(ferrymq queue show $1 -o json ${3:+-m $3} | jq .curdepth)" = $2 ]; }
    field() { ferrymq browse $1 --id $2 -o json ${4:+-m $4} | jq -r ".$3"; }
"#;

#[test]
fn regression_a_message_is_copied_once_or_its_put_is_refused() {
    run(&[HELPERS, r#"
        ferrymq init c --nodes 2 --port $port; small; elect_after 2s c
        serve 2; serve 1; ready 1 2; . c/admin.env
        eventually 'ferrymq cluster health'
        mqsc 'DEFINE QLOCAL(COPY) MAXDEPTH(4)' -e 'DEFINE QLOCAL(Q) STREAMQ(COPY)' -e "DEFINE REDELIVERY('Q') MAXFAIL(1)" -e "DEFINE SUB(S) TOPICSTR('t') DEST(Q)"

        id=$(ferrymq put Q first --expiry 1h --correl 0a0b)
        [ $(field COPY $id body) = first ] && [ $(field COPY $id expiry_ms) = null ] && [ $(field Q $id expiry_ms) != null ]
        [ $(field COPY $id correl_id) = $(field Q $id correl_id) ]

        ferrymq get Q --rollback; ferrymq dlq retry DLQ.Q --all --yes; ferrymq purge Q --all --yes; ferrymq dlq undo --since 1m --yes
        depth Q 1; depth COPY 1
        ferrymq pub t published; depth COPY 2
        ferrymq put Q@QM1 sent -m QM2; eventually 'depth COPY 3'

        # The putter needs no authority on the archive.
        mqsc "SET AUTHREC PROFILE(COPY) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)"
        (. c/app.env; refused ferrymq put COPY direct -m QM1 | grep 2035; ferrymq put Q fourth -m QM1)
        depth COPY 4

        ferrymq put Q lost; depth Q 5; depth COPY 4
        { ferrymq cluster health || :; } | grep 'Q loses the copies.*2053'
        mqsc 'ALTER QLOCAL(Q) STRMQOS(MUSTDUP)'
        refused ferrymq put Q refused | grep 2053; depth Q 5
        refused ferrymq cluster health | grep 'critical: QM1: Q refuses puts'

        kill -9 ${pid[1]}; wait ${pid[1]} || :; serve 1; ready 1
        eventually 'depth Q 5'; depth COPY 4
        ferrymq get COPY --count 4; ferrymq put Q again; depth COPY 1
        eventually 'ferrymq cluster health >health'; refused grep 'STREAMQ' health

        mqsc 'DEFINE QLOCAL(OUT) STREAMQ(ORDERS.QM2) STRMQOS(MUSTDUP)'
        id=$(ferrymq put OUT far); eventually "[ \$(field ORDERS $id body QM2) = far ]"

        for wrong in 'QLOCAL(COPY) STREAMQ(ORDERS)' 'QLOCAL(ORDERS) STREAMQ(Q)' 'QLOCAL(Q) STREAMQ(Q)' 'QLOCAL(QM2) STREAMQ(COPY)' 'QLOCAL(Q) STREAMQ(QM2)'; do
            refused mqsc "ALTER $wrong" | grep FMQ8321E
        done
    "#].concat());
}

#[test]
fn regression_a_rerouted_message_is_copied_and_a_team_finds_its_own() {
    run(&[HELPERS, r#"
        ferrymq init c --nodes 2 --uniform --port $port; small; elect_after 20s c
        serve 2; serve 1; ready 1 2; . c/admin.env
        eventually 'ferrymq cluster health'
        mqsc 'DEFINE QLOCAL(COPY)' -e 'DEFINE QLOCAL(R) CLUSTER(UNIFORM) DEFBIND(NOTFIXED) CLWLUSEQ(ANY) STREAMQ(COPY) STRMQOS(MUSTDUP)'
        mqsc 'ALTER QLOCAL(SYSTEM.CLUSTER.TRANSMIT.UC.QM2) GET(DISABLED)'
        ferrymq put R x --count 6
        mqsc 'STOP CHANNEL(UC.QM2)'
        eventually 'depth R 6'; depth COPY 6; ferrymq log messages | grep 'workload balancing'

        id=$(ferrymq put ORDERS there -m QM2)
        mqsc "SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(DSP,BROWSE)" -e "SET AUTHREC OBJTYPE(QMGR) GROUP('Applications') AUTHADD(DSP)"
        . c/app.env
        ferrymq find $id -m QM1 | grep -P 'now\tready\tQM2'
        refused ferrymq find 0123456789 -m QM1 | grep 'covers only QM1, QM2'
    "#].concat());
}
