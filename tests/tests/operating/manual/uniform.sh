# The creation of a uniform cluster, and the conversion of an ordinary one.

doc uniform-clusters/create-one.1 '--nodes 3' "--hosts $host,$host,$host"
for n in 1 2 3; do eventually "grep FMQ9100I shop/node$n.log"; done
doc uniform-clusters/create-one.2
printed 'invoice 1'
(. shop/admin.env; ferrymq dlq alerts --check 2>&1 | grep 'covers only QM. of uniform cluster UNIFORM')
eventually 'ferrymq ccdt export >exported.json && [ $(grep -c SVRCONN exported.json) = 9 ]'
diff <(ferrymq ccdt show --ccdt exported.json | sort) <(ferrymq ccdt show --ccdt shop/ccdt.json | sort)
mkdir ~/backup
. shop/admin.env
application_reads shop INVOICES ORDERS
doc backup/cluster-backups.1 ' /backup' ' ~/backup'
doc backup/restoring-a-cluster.1 ' /backup' ' ~/backup' /var/lib/ferrymq/data trial
printed 'consistent cut'
doc backup/channels-of-a-uniform-cluster.1
kill $(jobs -p)
wait

create_cluster 3
serve_cluster 3
for n in 1 2 3; do eventually "grep FMQ9100I $n.log && grep /console/ $n.log"; done
ferrymq put ORDERS before -m QM2
doc uniform-clusters/convert-an-existing-cluster.1
application_reads cluster ORDERS
. cluster/app.env
ferrymq ccdt test --ccdt ccdt.json -m '*SHOP'
[ "$(ferrymq get ORDERS --ccdt ccdt.json -m QM3 --wait 60s)" = before ]
