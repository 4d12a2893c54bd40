# docs/cluster.md and docs/backup.md: a cluster grows by tokens, and a message survives a lost disk in a backup.

create_cluster 3
sed -i '/^id =/d; /^first_start/d; /cluster.peers/,$d' cluster/node?/ferrymq.toml
at() { export FERRYMQ_URL=https://$(listener "$1" mq) FERRYMQ_QMGR=QM$1; }
voters() { ferrymq cluster health && [ "$(ferrymq cluster members | grep -cE 'leader|follower')" = "$1" ]; }

at 1
cd ~/cluster/node1
doc cluster/creating-a-cluster.1
eventually 'voters 1'
for n in 2 3; do
    cd ~/cluster/node$n
    doc cluster/adding-a-node.1
    eventually "voters $n && printed '$(listener $n mq)'"
done

at 3
eventually 'ferrymq mqsc -q -f objects.mqsc'
ferrymq put ORDERS 'backed up'
mkdir ~/backup
doc backup/creating-a-backup.1 ' /backup' ' ~/backup'
doc backup/testing-a-restore.1 ' /backup' ' ~/backup'
printed ORDERS
test -d restore-test/metadata
depth ORDERS 1
kill -9 $!
wait $! || true
rm -r data
doc backup/restoring-a-backup.1 ' /backup' ' ~/backup' /var/lib/ferrymq/data trial
printed ORDERS
test -d trial/qmgrs/QM3

at 1
doc cluster/a-disk-is-lost.1 ' /backup' ' ~/backup' /var/lib/ferrymq/data data
eventually "voters 3 && printed '$(listener 3 mq)'"
at 3
ferrymq get ORDERS | grep 'backed up'

at 1
doc cluster/cluster-nodes.1
eventually 'ferrymq cluster members | grep node2.*leader'
doc cluster/removing-a-node.1
eventually 'voters 2'
