//! The commands of an operator's day, and the warnings for definitions that lead nowhere.

use super::new_installation::run;

const START: &str = "
    ferrymq init c --port $port; small; serve 1; ready 1; . c/admin.env
    status() { \"${@:2}\" && code=0 || code=$?; [ $code = $1 ]; }
";

#[test]
fn regression_traffic_and_consumers_can_be_watched() {
    run(&[START, r#"
        status 4 ferrymq find 0123456789 2>err; grep 'only on queues with MSGLOG' err
        id=$(ferrymq put ORDERS queued --correl 6f726465722d3137)
        ferrymq find order-17 | grep -P "now\t$id\tready\tQM1\tORDERS"
        ferrymq get ORDERS

        ferrymq tail ORDERS --count 202 -o json >tail 2>hint & follower=$!
        eventually 'grep run: hint'; eval "$(sed 's/.*run: //' hint)"
        ferrymq put ORDERS x --count 200
        ferrymq top ORD --count 1 -o json | jq -e '.queues == [.queues[0]] and .queues[0].depth == 200 and .queues[0].bytes > 200'
        ferrymq get ORDERS --count 2
        wait $follower
        [ "$(jq -r .reason tail | uniq -c | xargs)" = '200 put 2 got' ]

        # One consumer answers at once, and the other holds its second message.
        mqsc 'DEFINE QLOCAL(WORK)' -e 'DEFINE QLOCAL(REPLIES)'
        ferrymq put WORK x --reply-to REPLIES; held=$(ferrymq put WORK x --reply-to REPLIES)
        ferrymq reply WORK --exec 'if [ -e once ]; then sleep 300; fi; touch once' &
        eventually "ferrymq queue show WORK -o json | jq -e '.consumers == [.consumers[0]] and (.consumers[0] | .gets == 1 and .unsettled == 1 and .backouts == 0)'"
        ferrymq find $held -o json | jq -e '.places[0] | .state == "locked" and (.holder | test("ferrymq"))'
        ferrymq put ORDERS x --count 300 & ferrymq top --count 1 >top; grep -P '^QM1\tWORK\t' top

        ferrymq queue show ORDERS >short; ferrymq queue show ORDERS --all >long
        grep -P 'MSGLOG\tYES' short; grep MSGAGE short; refused grep OTELTRAC short; grep OTELTRAC long

        [ $(ferrymq dump WORK | wc -l) = 1 ] && [ $(ferrymq dump | wc -l) -gt 198 ]; refused ferrymq dump WROK | grep 2085
        ferrymq log --help | grep messages; ferrymq dlq --help | { ! grep -w '^  log'; }
        ferrymq log account | grep -w got; ferrymq dlq log | grep -w got

        ferrymq backup create --cluster ~/all; ferrymq backup verify all | grep 'as in the manifest'
        before=$(ferrymq cert inspect c/node1/node.crt); sleep 1
        ferrymq cert renew c/node1/node.crt --dir c/certs
        mqsc 'REFRESH SECURITY TYPE(SSL)' | { ! grep FMQ8202; }
        [ "$(diff <(echo "$before") <(ferrymq cert inspect c/node1/node.crt) | grep -c '^> \(Subject\|Hosts\|Issuer\)')" = 0 ]
        [ "$before" != "$(ferrymq cert inspect c/node1/node.crt)" ]; ferrymq queue list
        ferrymq cert ca "$(sed -n 's/^Issuer[[:space:]]*//p' <<<"$before")" --dir forged
        refused ferrymq cert renew c/node1/node.crt --dir forged | grep 'not issued by'
        ferrymq cert revoke c/certs/app.crt --dir c/certs
        refused ferrymq cert renew c/certs/app.crt --dir c/certs | grep 'it is revoked'
    "#].concat());
}

#[test]
fn regression_no_reference_or_setting_is_silently_without_effect() {
    run(&[START, r#"
        cat >wrong.mqsc <<'END'
DEFINE SUB(S) TOPICSTR('t') DEST(NO.SUCH)
DEFINE QLOCAL(A) BOQNAME(NO.BACKOUT)
DEFINE QLOCAL(B) STREAMQ(NO.ARCHIVE)
DEFINE QLOCAL(C) PROCESS(NO.PROCESS)
DEFINE QALIAS(D) TARGET(NO.TARGET)
DEFINE QREMOTE(E) RNAME(Q) RQMNAME(NO.ROUTE)
DEFINE CHANNEL(F) CHLTYPE(SDR) CONNAME('localhost(1)') XMITQ(NO.XMITQ)
DEFINE QLOCAL(G) ACCTQ(ON)
END
        { ferrymq config diff wrong.mqsc || :; } >planned 2>&1
        ferrymq mqsc -f wrong.mqsc >run
        { ferrymq config check || :; } >checked 2>&1
        for way in planned run checked; do
            for name in SUCH BACKOUT ARCHIVE PROCESS TARGET ROUTE XMITQ; do grep "unusable.* NO\.$name" $way; done
            grep 'ACCTQ.* has no effect' $way
        done

        mqsc 'DEFINE QLOCAL(NO.SUCH)' -e 'ALTER QLOCAL(A) BOQNAME(NO.SUCH)' -e 'ALTER QALIAS(D) TARGET(NO.SUCH)' | { ! grep FMQ8301; }
        ferrymq queue delete NO.SUCH >deleted
        grep 'BOQNAME of QLOCAL' deleted; grep 'TARGET of QALIAS' deleted; grep 'DEST of SUB' deleted
        ferrymq queue delete D | { ! grep FMQ8301; }; refused ferrymq queue show D

        mqsc 'DEFINE QLOCAL(FAILED)' -e 'ALTER QLOCAL(A) BOQNAME(FAILED) BOTHRESH(1)'
        ferrymq put A x; ferrymq get A --rollback --cause 'HTTP 503'
        mqsc "DEFINE DLQRULE(R) ORIGQ(A) CAUSE('HTTP <number>') DLQACT(RETRY) CYCLEDELAY(0)" >rule
        mqsc "$(grep -o 'ALTER.*DLQSVC(YES)' rule)"
        ferrymq get A --wait 60s
    "#].concat());
}
