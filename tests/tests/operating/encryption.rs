//! Encryption at rest: no file has a marked body or property, and a missing key is named.

use super::new_installation::run;

/// RocksDB compresses, so each mark has random letters that occur once. `clean DIRECTORY...` fails if a file has a mark.
const HELPERS: &str = r#"
    mark() { echo "MARK$(head -c 24 /dev/urandom | base32 | tr -d =)"; }
    send() { ferrymq put "$@" "$(mark | tee -a marks)" --property "card=$(mark | tee -a marks)" >/dev/null; }
    clean() { cut -c 9-28 marks >patterns; refused grep -rlFf patterns "$@"; }
    depth() { [ "$(ferrymq queue show $1 -o json | jq .curdepth)" = $2 ]; }
    marked() { [ $(ferrymq get "$@" --count all -o ndjson | grep -oFf marks | sort -u | wc -l) = $want ]; }
"#;

#[test]
fn no_file_of_any_node_or_backup_has_a_marked_message() {
    run(&[HELPERS, r#"
        ferrymq init c --nodes 3 --encrypt --port $port; small; elect_after 3s c; . c/admin.env
        sed -i 's/^\[storage\]/&\nnon_persistent_memory = "64KiB"/' c/node?/ferrymq.toml
        serve 1; serve 2; serve 3; ready 1 2 3
        [ $(stat -c %a c/node2/message.keys) = 600 ]
        mqsc 'DEFINE QLOCAL(Q) MSGLOG(YES) STREAMQ(COPY)' -e 'DEFINE QLOCAL(COPY)' -e 'DEFINE QLOCAL(MOVED)' \
            -e "DEFINE REDELIVERY('Q') MAXFAIL(1)" -e "DEFINE SUB(S) TOPICSTR('news') DEST(MOVED)" \
            -e "DEFINE QLOCAL(KEYED) ORDERKEY('card')" -e 'DEFINE QREMOTE(LOST) RNAME(NOWHERE) RQMNAME(QM2)'
        ferrymq mqsc -m QM2 -e 'DEFINE QLOCAL(HIGH) NPMCLASS(HIGH) DEFPSIST(NO)'

        # Dead letters, a stream's copy, a move, a publication, channels, and a key of order.
        send Q; ferrymq get Q --rollback >/dev/null; depth DLQ.Q 1
        send Q; ferrymq move Q MOVED --all --yes
        ferrymq pub news --retain "$(mark | tee -a marks)"
        send ORDERS.QM2; send LOST; send KEYED
        eventually 'FERRYMQ_QMGR=QM2 depth DEAD.LETTER.QUEUE 1'
        # An edit, an import, and both REST interfaces.
        ferrymq dlq export DLQ.Q >letters; ferrymq dlq purge DLQ.Q --all --yes; ferrymq dlq import letters
        send Q; id=$(ferrymq get Q --rollback -o json | jq -r .message_id)
        ferrymq dlq edit $id --to MOVED --body "$(mark | tee -a marks)" --property "card=$(mark | tee -a marks)" --yes
        echo 'a long password' | ferrymq auth user add root --role administrator
        https=$(sed -n 's/^https = "\(.*\)"/\1/p' c/node1/ferrymq.toml)
        rest() { curl -sS --fail-with-body --cacert c/certs/ca.crt -u 'root:a long password' "https://$https$@"; }
        rest /api/v1/queues/MOVED/messages -d "{\"body\": \"$(mark | tee -a marks)\", \"properties\": {\"card\": \"$(mark | tee -a marks)\"}}"
        rest /ibmmq/rest/v3/messaging/qmgr/QM1/queue/MOVED/message -H 'ibm-mq-rest-csrf-token: x' -H 'Content-Type: text/plain' \
            -H 'ibm-mq-md-persistence: persistent' -d "$(mark | tee -a marks)"
        # Spill files, and the messages that a stop saves.
        for n in $(seq 40); do echo "$(mark | tee -a marks)$(seq -s, 2000)"; done | ferrymq put HIGH -m QM2 --lines >/dev/null
        eventually 'ls c/node2/data/qmgrs/QM2/spill/*.spill'
        clean c
        stop 2; test -s c/node2/data/qmgrs/QM2/non-persistent.saved; clean c; serve 2; ready 2
        # New replicas get a snapshot of the rows, and then a log.
        mqsc 'ALTER QMGR REPLICAS(node1,node2,node3)'; ferrymq replica status --wait
        send MOVED; ferrymq backup create ~/backup --cluster
        clean c backup ?.log

        # A node without the key stays a standby, and keeps its copy.
        key=$(ferrymq key list -o json | jq -r '.keys[0].id')
        mv c/node3/message.keys kept; ferrymq key add c/node3/message.keys
        eventually "ferrymq replica status 2>&1 | grep 'key $key is missing'"
        refused ferrymq replica switch QM1 --to node3 | grep $key
        refused ferrymq cluster health | grep "node3 cannot read its keys.*$key"
        mv kept c/node3/message.keys; ferrymq replica status --wait
        ferrymq replica switch QM1 --to node3
        test ! -e c/node3/data/set-aside

        want=2 marked DLQ.Q; want=6 marked COPY; want=10 marked MOVED; want=2 marked KEYED
        want=2 marked ORDERS -m QM2; want=2 marked DEAD.LETTER.QUEUE -m QM2; want=40 marked HIGH -m QM2

        # With the key on no node, an application learns why nothing serves.
        for n in 1 2 3; do stop $n; rm c/node$n/message.keys; ferrymq key add c/node$n/message.keys; done
        serve 1; serve 2; serve 3
        eventually "ferrymq get Q --reconnect no 2>&1 | grep 'lacks an encryption key'"
    "#].concat());
}

#[test]
fn keys_rotate_and_a_restored_backup_needs_them() {
    run(&[HELPERS, r#"
        ferrymq init c --port $port; small; . c/admin.env
        sed -i 's/^\[storage\]/&\nkey_file = "keys"/' c/node1/ferrymq.toml
        old=$(ferrymq key add c/node1/keys)
        serve 1; ready 1
        mqsc 'DEFINE QLOCAL(A)' -e 'DEFINE QLOCAL(B)'
        send A; grep -rqFf marks c; mv marks plain
        refused ferrymq cluster health | grep 'no key is in use'
        refused ferrymq key use 0123456789abcdef | grep 'missing on node1'
        ferrymq key use $old
        send A
        # With its envelope, this body takes one more row.
        head -c 262140 /dev/urandom | base64 -w0 | head -c 262140 >long; ferrymq put A @long
        new=$(ferrymq key add c/node1/keys); ferrymq key use $new
        ferrymq move A B --all --yes; send B
        refused ferrymq key retire $new | grep 'is in use'
        ferrymq backup create ~/backup; stop 1
        clean c backup
        ferrymq backup verify backup >verified; grep "key $old: 2 messages" verified; grep "key $new: 4 messages" verified

        rm -r c/node1/data; ferrymq backup restore backup c/node1/data
        mv c/node1/keys both; ferrymq key add c/node1/keys
        serve 1; ready 1
        refused ferrymq cluster health | grep "key $old is missing, and key $new is missing"
        refused ferrymq get B
        cp both c/node1/keys; eventually 'depth B 4'

        # A running node keeps its keys when the file is spoilt.
        echo typo >>c/node1/keys
        eventually "ferrymq cluster health 2>&1 | grep 'cannot read its keys'"
        ferrymq key list | grep "$new.*in-use"; cp both c/node1/keys
        chmod 644 c/node1/keys; eventually "ferrymq cluster health 2>&1 | grep 'mode 0644'"; chmod 600 c/node1/keys

        # A key that was retired too early is asked for, and nothing is taken for damage.
        ferrymq key retire $old; ferrymq key list | grep "$old.*optional"
        stop 1; grep -v $old both >c/node1/keys; serve 1; ready 1
        ferrymq get B | grep -Ff plain
        ferrymq get B >second &
        eventually "ferrymq cluster health 2>&1 | grep 'key $old is missing'"
        cp both c/node1/keys; wait $!; grep -Ff marks second
        ferrymq get B -o json | jq -j .body | cmp - long
        want=2 marked B
        stop 1; ferrymq store check c/node1/data >checked; refused grep 'key \|remark' checked
    "#].concat());
}
