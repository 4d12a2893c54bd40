# What the application of `ferrymq init` can read as its cluster changes shape.

create_cluster 3 --open
sed -i "s/CN=QM[0-9],OU=Nodes/OU=Nodes/" cluster/node?/objects.mqsc
serve_cluster 3
eventually '[ "$(cat ?.log | grep -c FMQ9043I)" = 3 ]'
for n in 1 2 3; do eventually "grep FMQ9100I $n.log && grep /console/ $n.log"; done

# With a dead-letter queue that a policy has created.
mqsc "DEFINE REDELIVERY('ORDERS') MAXFAIL(1)"
ferrymq put ORDERS order
ferrymq get ORDERS --rollback --wait 60s
eventually 'depth DLQ.ORDERS 1'
application_reads cluster ORDERS

# With the transmission queue of an MQ cluster.
for n in 1 2; do
    mqsc "DEFINE CHANNEL(TO.QM$n) CHLTYPE(CLUSRCVR) CLUSTER(HARBOUR) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Nodes,O=FerryMQ')" \
        -m QM$n --url "https://$(listener $n mq)"
done
mqsc 'DEFINE QLOCAL(SALES) CLUSTER(HARBOUR)' -m QM2
eventually 'ferrymq put SALES sale'
ferrymq get SALES -m QM2 --wait 60s
ferrymq queue list SYSTEM.CLUSTER.TRANSMIT | grep TO.QM2
application_reads cluster ORDERS

# With the route to a new queue manager.
ferrymq qmgr create QM4
application_reads cluster ORDERS
kill $(jobs -p)
wait
rm -r cluster ?.log

# A cluster that becomes uniform keeps its messages, and its exported CCDT reaches them through any member.
create_cluster 3 --open
serve_cluster 3
for n in 1 2 3; do eventually "grep FMQ9100I $n.log && grep /console/ $n.log"; done
ferrymq put ORDERS before -m QM2
for qmgr in QM1 QM2 QM3; do mqsc "ALTER QLOCAL(ORDERS) ORDERKEY(' ')" -e 'ALTER QMGR UNICLUS(SHOP)' -m $qmgr; done
mqsc 'DEFINE CHANNEL(APP.SHOP) CHLTYPE(SVRCONN) LIKE(APP.SVRCONN)'
mqsc "DEFINE CHANNEL(APP.SHOP) CHLTYPE(CLNTCONN) QMNAME(SHOP) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Nodes,O=FerryMQ')"
ferrymq ccdt export --out ccdt.json
application_reads cluster ORDERS
(
    . cluster/app.env
    ferrymq ccdt test --ccdt ccdt.json -m '*SHOP'
    [ "$(ferrymq get ORDERS --ccdt ccdt.json -m QM3 --wait 60s)" = before ]
)
kill $(jobs -p)
wait
rm -r cluster ?.log

# A cluster that is created uniform exports the CCDT that `init` wrote.
create_cluster 3 --open --uniform
serve_cluster 3
for n in 1 2 3; do eventually "grep FMQ9100I $n.log"; done
eventually 'ferrymq ccdt export >exported.json && [ $(grep -c SVRCONN exported.json) = 9 ]'
diff <(ferrymq ccdt show --ccdt exported.json | sort) <(ferrymq ccdt show --ccdt cluster/ccdt.json | sort)
application_reads cluster ORDERS
