//! Certificates and requests that claim more than they are, against the listeners of a generated cluster.

use ferrymq_tests::command_line::Home;

use crate::operating::shell;

#[test]
fn sec_p11_p13_p14_p15_nobody_gains_the_rights_of_another() {
    let script = r#"
        ferrymq dev --nodes 3 --port 0 --dir c >dev.out &
        eventually 'grep context: dev.out'
        mq=$(sed -n 's/^mq = "\(.*\)"/\1/p' c/node1/ferrymq.toml)
        peer=$(sed -n 's/^peer = "\(.*\)"/\1/p' c/node1/ferrymq.toml | head -1)
        define() { ferrymq mqsc -q -e "$@"; }
        exits() { local status=0; "${@:2}" >&2 || status=$?; test $status = $1; }
        as() { ferrymq "${@:2}" --channel APP.SVRCONN --cert $1.crt --key $1.key; }
        for name in shop billing; do ferrymq cert client CN=$name,OU=Applications,O=FerryMQ --dir c/certs --out $name; done
        ferrymq cert client CN=QM9,OU=Nodes,O=FerryMQ --dir c/certs --out partner
        # A put to ORDERS that claims the user "admin" and another address.
        forged() {
            printf '\0\0\0\0\x13\x12\x06ORDERS\x22\x09\x0a\x07\x7a\x05admin' |
                curl -sS --http2 --cacert c/certs/ca.crt --cert shop.crt --key shop.key --data-binary @- -o /dev/null -D - \
                    -H 'content-type: application/grpc' -H 'ferrymq-channel: APP.SVRCONN' -H 'x-forwarded-for: 127.0.0.9' \
                    https://$mq/ferrymq.v1.Messaging/Put
        }

        # P11: SSLPEER ignores the CN, but rights do not.
        define "SET AUTHREC PROFILE(DEAD.LETTER.QUEUE) OBJTYPE(QUEUE) PRINCIPAL('shop') AUTHADD(PUT)"
        as shop put DEAD.LETTER.QUEUE x
        exits 5 as billing put DEAD.LETTER.QUEUE x

        # P15: the server sets the identity.
        forged | grep 'grpc-status: 0'
        ferrymq get ORDERS -o ndjson | grep '"user":"shop"'

        # P14: no certificate acts as another kind, and no sender as another.
        exits 5 ferrymq put ORDERS x --channel QM2.TO.QM1 --cert c/node2/node.crt --key c/node2/node.key
        exits 5 as c/node2/node put ORDERS x
        exits 5 as c/node2/node dump --all
        exits 5 as partner dump --all --url https://$peer --ca c/certs/ca.crt
        define 'DEFINE CHANNEL(QM2.TO.QM1) CHLTYPE(SDR) LIKE(QM3.TO.QM1)' -m QM3
        define 'PING CHANNEL(QM3.TO.QM1)' -m QM3
        exits 10 define 'PING CHANNEL(QM2.TO.QM1)' -m QM3
        eventually 'grep "AMQ9636E.*QM2.TO.QM1" c/node1/ferrymq.log'

        # P13: which rule applies.
        rule() { define "SET CHLAUTH(APP.SVRCONN) $1 ACTION(REPLACE)"; }
        exits 10 rule "TYPE(ADDRESSMAP) ADDRESS('300.1.1.1') USERSRC(NOACCESS)"
        rule "TYPE(QMGRMAP) QMNAME('*') USERSRC(NOACCESS)"
        rule "TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS) WARN(YES)"
        as shop put ORDERS x
        eventually 'grep AMQ9777W c/node1/ferrymq.log'
        rule "TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)"
        rule "TYPE(ADDRESSMAP) ADDRESS('127.0.0.9') USERSRC(CHANNEL)"
        forged | grep 'grpc-status: 7'
        rule "TYPE(SSLPEERMAP) SSLPEER('CN=shop') USERSRC(CHANNEL)"
        as shop put ORDERS x
        exits 5 as billing put ORDERS x
        rule "TYPE(BLOCKUSER) USERLIST('shop')"
        exits 5 as shop put ORDERS x
        ferrymq mqsc -e 'DISPLAY QLOCAL(ORDERS) CURDEPTH'
    "#;
    let out = shell::run(&Home::new(), script);
    assert!(out.contains("CURDEPTH(2)"), "{out}");
}
