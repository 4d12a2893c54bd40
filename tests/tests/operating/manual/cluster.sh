# The pages whose examples run against a cluster from `ferrymq init`.

create_cluster 2
ferrymq cert server CN=partner,O=FerryMQ --san partner.example --dir cluster/certs --out cluster/node1/partner
printf '[tls.labels.partner]\ncert = "partner.crt"\nkey = "partner.key"\n' >>cluster/node1/ferrymq.toml

cd cluster/node1
cp ../certs/app.crt .
echo secret >node.password
openssl pkcs12 -export -in node.crt -inkey node.key -passout file:node.password -out node.p12
touch index
echo 01 >number
printf '[issuing]\ndatabase = index\ncrlnumber = number\n' >ca.cnf
openssl ca -gencrl -config ca.cnf -name issuing -md sha256 -crldays 7 -cert ca.crt -keyfile ../certs/ca.key -out issuing.crl
doc tls/checking-files.1 O=Example O=FerryMQ
printed CN=QM1
cd ~
doc security/1-request-certificates.1
openssl req -in QM1.csr -text | grep DNS:mq1.example.com

serve_cluster 2
for n in 1 2; do eventually "grep FMQ9100I $n.log && grep /console/ $n.log"; done
eventually 'ferrymq cluster health'
qm1="$(listener 1 mq | tr : '('))"
qm2="$(listener 2 mq | tr : '('))"

mqsc 'DELETE CHANNEL(QM1.TO.QM2)' -e 'DELETE QLOCAL(QM2)'
mqsc 'DELETE CHANNEL(QM1.TO.QM2)' -m QM2
FERRYMQ_QMGR=QM2 doc channels/defining-a-channel.1 O=Example O=FerryMQ
doc channels/defining-a-channel.2 O=Example O=FerryMQ 'qm2.example(1414)' "$qm2"
ferrymq put ORDERS.QM2 order
ferrymq get ORDERS -m QM2 --wait 60s
application_reads cluster ORDERS
doc channels/status.1
printed 'STATUS(RUNNING)'
doc channels/events-and-statistics.1
mqsc 'DEFINE CHANNEL(QM1.TO.BANK) CHLTYPE(SDR) LIKE(QM1.TO.QM2)'
doc tls/certlabl.1

metrics=(127.0.0.1:9157 "$(listener 1 metrics)")
doc runbook/first-look.1
printed MQRC_Q_FULL
doc runbook/daily-checks.1
grep ORDERS QM1.mqsc
mqsc "ALTER REDELIVERY('>') MAXFAIL(1)"
fail 1 'customer locked' ORDERS
eventually 'depth DLQ.ORDERS 1'
doc runbook/ferrymqdeadletterspresent.1
printed 'customer locked'
depth ORDERS 1
doc runbook/ferrymqdeadlettersgrowing.1
doc runbook/ferrymqhighvaluedeadletter.1
printed DLQ.ORDERS
doc runbook/ferrymqdeadletterhandling.1
printed 'HELD(0)'
doc runbook/ferrymqqueuenearfull.1
printed 'MSGAGE('
doc runbook/ferrymqdisklow.1
printed 'QUEUE(ORDERS)'
doc runbook/ferrymqmessagesunaccounted.1 "${metrics[@]}"
grep ferrymq_conservation_imbalance metrics.txt
grep ORDERS messages.ndjson
doc runbook/ferrymqchannelindoubt.1
printed LSTLUWID
ferrymq channel stop QM1.TO.QM2
eventually "mqsc 'DISPLAY CHSTATUS(QM1.TO.QM2)' | grep STOPPED"
ferrymq put ORDERS.QM2 waiting
doc runbook/ferrymqchanneldown.1
ferrymq get ORDERS -m QM2 --wait 60s
doc runbook/ferrymqscrapefailing.1 "${metrics[@]}"
doc runbook/ferrymqdegraded.1 "${metrics[@]}"
printed storage
doc runbook/ferrymqmemberdown.1
printed node2
doc runbook/ferrymqcertificateexpiresin30days.1 127.0.0.1 "$host"
doc runbook/ferrymqtlsreloadfailed.1
openssl s_client -connect "$(listener 1 mq)" </dev/null | grep -F -- "$(sed -n 2p cluster/node1/node.crt)"

(
    doc ccdt/client-connections-ccdt-reconnect-and-contexts.1 DIR cluster
    ferrymq get ORDERS -m QM2 | grep hello
    doc getting-started/a-tls-cluster.2
    cp cluster/ccdt.json cluster/certs/{ca.crt,shop.*} .
    unset "${!FERRYMQ_@}" MQCCDTURL
    doc ccdt/contexts.1 DIR cluster
    printed shop.crt
    cd cluster/certs
    doc security/2-configure-the-nodes.1 mq1.example.com:1414 "$(listener 1 mq)" root.crt ca.crt
    ferrymq auth whoami | grep administrator
)

for qmgr in QM1 QM2; do eventually "mqsc 'DELETE QLOCAL(ORDERS) PURGE' -m $qmgr"; done
doc cluster-queues/setting-up.1 O=Example O=FerryMQ 'qm2.example(1414)' "$qm1" TO.QM2 TO.QM1
export FERRYMQ_QMGR=QM2
doc cluster-queues/setting-up.1 O=Example O=FerryMQ 'qm2.example(1414)' "$qm2"
doc cluster-queues/setting-up.2
doc cluster-queues/suspending-and-removing-members.1
mqsc "DEFINE SUB(FERRIES) TOPICSTR('ferry/#') DEST(ORDERS)"
export FERRYMQ_QMGR=QM1
doc cluster-queues/gateways.1
doc publish-subscribe/cluster-topics.1
doc cluster-queues/status.1
printed 'CLUSQMGR(QM2)'
for queue in ORDERS SALES ORDERS@ANY.CLUSTER; do ferrymq put $queue order --persistent; done
ferrymq pub ferry/dover order --persistent
eventually 'FERRYMQ_QMGR=QM2 depth ORDERS 4'
application_reads cluster
doc cluster-queues/suspending-and-removing-members.2
eventually 'ferrymq put ORDERS order 2>&1 | grep 2085'

doc dead-letters/dead-letters.1
mqsc 'DEFINE QLOCAL(ORDERS)' -e "DEFINE REDELIVERY('ORDERS') MAXFAIL(1)"
fail 1 broken ORDERS
eventually 'depth DLQ.ORDERS 1'
application_reads cluster ORDERS
