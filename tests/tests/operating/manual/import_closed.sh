# An import from IBM MQ into a closed cluster needs no further record, and opens nothing.

create_cluster 2
serve_cluster 2
for n in 1 2; do eventually "grep FMQ9100I $n.log"; done
cat >qm1.mqsc <<'END'
DEFINE QLOCAL(PAY.IN) BOTHRESH(3) BOQNAME(PAY.BOQ)
DEFINE QLOCAL(PAY.BOQ)
DEFINE QALIAS(PAY.DROP) TARGET(PAY.IN)
DEFINE QLOCAL(BANK) USAGE(XMITQ)
DEFINE QREMOTE(PAY.OUT) RNAME(IN) RQMNAME(BANK)
DEFINE TOPIC(RATES) TOPICSTR('rates')
SET AUTHREC OBJTYPE(QMGR) GROUP('pay') AUTHADD(CONNECT)
SET AUTHREC PROFILE(PAY.IN) OBJTYPE(QUEUE) GROUP('pay') AUTHADD(PUT,GET)
SET AUTHREC PROFILE(PAY.OUT) OBJTYPE(QUEUE) GROUP('pay') AUTHADD(PUT)
SET AUTHREC PROFILE(PAY.DROP) OBJTYPE(QUEUE) GROUP('shop') AUTHADD(PUT)
SET AUTHREC PROFILE(RATES) OBJTYPE(TOPIC) GROUP('pay') AUTHADD(PUB)
SET AUTHREC PROFILE(RATES) OBJTYPE(TOPIC) GROUP('shop') AUTHADD(SUB)
END
ferrymq config import --from ibm qm1.mqsc >~/out 2>&1
printed '12 accepted'
[[ $(<~/out) != *warning* ]]

# allowed GROUP: the calls that the queue manager allows an application of that group.
allowed() {
    local calls=('put IN@BANK x' 'pub rates x' 'sub rates --wait 0s') call status
    for queue in PAY.IN PAY.BOQ PAY.DROP PAY.OUT BANK; do calls+=("put $queue x" "get $queue" "browse $queue"); done
    ferrymq cert client "CN=$1,OU=Applications,OU=$1,O=FerryMQ" --dir cluster/certs --out "$1" >/dev/null
    for call in "${calls[@]}"; do
        status=0
        ferrymq $call --channel APP.SVRCONN --cert "$1.crt" --key "$1.key" >/dev/null || status=$?
        if ((status != 5)); then printf '%s;' "$call"; fi
    done
}
[ "$(allowed pay)" = 'pub rates x;put PAY.IN x;get PAY.IN;put PAY.OUT x;' ]
[ "$(allowed shop)" = 'sub rates --wait 0s;put PAY.DROP x;' ]
[ "$(allowed other)" = '' ]
(. cluster/app.env && ferrymq put ORDERS hello && ferrymq get ORDERS)
ferrymq config import --from ibm "$REPOSITORY/tests/fixtures/ibm/default-objects.mqsc" -o json | jq -e '.cancelled == false'
