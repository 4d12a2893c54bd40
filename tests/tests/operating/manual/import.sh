# An import from IBM MQ into an open cluster from `ferrymq init`.

create_cluster 2 --open
serve_cluster 2
for n in 1 2; do eventually "grep FMQ9100I $n.log"; done
app() { ferrymq "$@" --channel APP.SVRCONN --cert cluster/certs/app.crt --key cluster/certs/app.key; }

# import QUEUE: an IBM MQ script that opens its queue and topic to the group hr alone.
import() {
    printf '%s\n' "DEFINE QLOCAL($1)" "DEFINE TOPIC($1) TOPICSTR('$1')" \
        "SET AUTHREC PROFILE($1) OBJTYPE(QUEUE) GROUP('hr') AUTHADD(GET,PUT)" >hr.mqsc
    ferrymq config import --from ibm hr.mqsc "${@:2}" >~/out 2>&1
}
inherited() { echo "the existing PROFILE('**') gives GROUP('Applications') BROWSE,GET,PUT on the script's $1"; }
import HR.OPEN --keep-grants
printed "warning: $(inherited HR.OPEN)"
ferrymq config export >before
import HR.CLOSED -q && exit 1
printed "$(inherited HR.CLOSED)"
import HR.CLOSED -o json && exit 1
jq -r .error.message ~/out | grep -F "$(inherited HR.CLOSED)"
ferrymq config export | diff before -
echo 'DEFINE QLOCAL(HR.PLAIN)' | ferrymq config import --from ibm /dev/stdin 2>&1 | grep 'sets no authority records'
doc reference/authority/remove-the-broad-grants-of-init.1
import HR.CLOSED
[[ $(<~/out) != *warning* ]]
application_reads cluster ORDERS
app put HR.CLOSED@QM1 forged -m QM2 --persistent
eventually 'depth DEAD.LETTER.QUEUE 1'
depth HR.CLOSED 0
$(grep -oP 'ferrymq cert client [^`]+' "$REPOSITORY/docs/reference/authority.md") --dir cluster/certs --out clerk
ferrymq put HR.CLOSED salary --channel APP.SVRCONN --cert clerk.crt --key clerk.key

# Requests and replies still cross in both directions, with both ends closed.
FERRYMQ_QMGR=QM2 doc reference/authority/remove-the-broad-grants-of-init.1
round_trip() {
    app reply ORDERS --echo --count 1 -m "$2" &
    app request "ORDERS.$2" ping --wait 60s -m "$1" | grep ping
    wait $!
}
round_trip QM1 QM2
round_trip QM2 QM1
ferrymq config import --from ibm "$REPOSITORY/tests/fixtures/ibm/default-objects.mqsc" -o json | jq -e '.cancelled == false'
