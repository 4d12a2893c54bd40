//! What the files in `deploy/` expect of a node.

use std::os::unix::net::UnixDatagram;

use ferrymq_tests::command_line::Home;

use crate::shell;

#[test]
fn only_a_node_that_serves_reports_readiness_to_systemd() {
    let home = Home::new();
    let systemd = UnixDatagram::bind(home.directory.path().join("notify")).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let script = r#"
        export NOTIFY_SOCKET=$PWD/notify
        ferrymq init c --nodes 1 --port 0
        serve='ferrymq serve --config c/node1/ferrymq.toml'
        $serve --check
        $serve >first.out &
        eventually 'grep listens first.out'
        if $serve; then exit 1; fi
        kill $!; wait $!

        NOTIFY_SOCKET=$PWD/missing $serve 2>second.err &
        eventually 'grep NOTIFY_SOCKET second.err'
        . c/app.env
        ferrymq put ORDERS 'still serving'
    "#;
    shell::run(&home, script);
    let mut datagram = [0; 64];
    let length = systemd.recv(&mut datagram).unwrap();
    assert_eq!(&datagram[..length], b"READY=1\n");
    assert!(systemd.recv(&mut datagram).is_err());
}
