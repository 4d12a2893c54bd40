# docs/dead-letters.md, with messages that have really failed.

ferrymq dev --port 0 >dev.out &
eventually 'grep context: dev.out'
doc dead-letters/dead-letters.1
printed 'MAXFAIL(11)'
mqsc "DEFINE REDELIVERY('ORDERS') MAXFAIL(1)" -e 'DEFINE QLOCAL(ORDERS)' -e 'DEFINE QLOCAL(ORDERS.REPAIR)'

# Something for each command of the list: a poison message, dead letters for each filter, and a delayed message.
mqsc 'DEFINE DLQRULE(POISON) DLQACT(RETRY) MAXCYCLES(0)'
fail 1 broken ORDERS
eventually "ferrymq browse 'ORDERS;POISON' | grep order"
mqsc 'DELETE DLQRULE(POISON)'
fail 1 locked ORDERS --msgid 01
fail 10 locked ORDERS --count 10
fail 1 invalid ORDERS --property region=EU
fail 3 invalid ORDERS --count 3
eventually 'depth DLQ.ORDERS 15'
mqsc "ALTER REDELIVERY('ORDERS') MAXFAIL(2) INITDELAY(900000) MAXDELAY(900000)"
fail 1 busy ORDERS --msgid 02
doc dead-letters/inspecting-and-retrying.1 'show ID' 'show 01' '--id ID' '--id 02'
depth ORDERS 13
depth ORDERS.REPAIR 1
depth DLQ.ORDERS 0

first_retry=$(grep -o 'dlq undo [0-9a-f]*' out | sed 's/.* //;q')
doc dead-letters/undo.1 OPERATION "$first_retry"
depth DLQ.ORDERS 13
doc dead-letters/export-and-import.1
[ "$(wc -l <dead.ndjson)" = 13 ]
depth DLQ.ORDERS 13

mqsc 'CLEAR QLOCAL(ORDERS)'
doc dead-letters/redrive-jobs.1
eventually 'depth ORDERS 1'
doc dead-letters/redrive-jobs.2
eventually 'depth DLQ.ORDERS 13'

doc dead-letters/dead-letter-rules.1
mqsc 'DEFINE QLOCAL(RETURNS) BOTHRESH(1)'
fail 1 invalid RETURNS --msgid 03
ferrymq get SUPPORT.INBOX --id 03 --wait 60s -o json

cp "$REPOSITORY/tests/fixtures/activemq/redelivery.xml" activemq.xml
cp "$REPOSITORY/tests/fixtures/activemq/address-settings.xml" broker.xml
doc activemq-import/run-the-import.1
printed MAXFAIL
