# docs/scaling.md: a queue manager is created, moved and deleted, and a node is drained.

create_cluster 3
sed -i "s/CN=QM[0-9],OU=Nodes/OU=Nodes/" cluster/node?/objects.mqsc
serve_cluster 3
eventually '[ "$(cat ?.log | grep -c FMQ9043I)" = 3 ]'
ferrymq put -m QM3 ORDERS 'moves with QM3' --url "https://$(listener 3 mq)"

doc scaling/create-a-queue-manager.1
printed 'QM4 is active on'
ferrymq replica status --wait
application_reads cluster ORDERS
doc scaling/balance-the-nodes.1
doc scaling/move-a-queue-manager.1
printed 'QM4 runs on node3'
doc scaling/delete-a-queue-manager.1
printed 'QM4 is deleted'
doc scaling/drain-a-node.1
printed 'node3 is drained'
ferrymq get -m QM3 ORDERS | grep 'moves with QM3'
