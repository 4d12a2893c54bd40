//! `ALTER QMGR REPLICAS`.

use ferrymq_objects::QueueManagerAttributes;

use super::{Bench, commands};
use crate::export;

#[test]
fn node_names_are_stored_displayed_and_exported_as_typed() {
    let mut bench = Bench::new();
    let answer = bench.must("alter qmgr replicas(node1, mq-0,'Node 3')");
    assert_eq!(answer.lines, ["AMQ8005I: FerryMQ queue manager changed."]);
    let attributes = bench.qm1().attributes.clone();
    assert_eq!(attributes.replicas(), ["node1", "mq-0", "Node 3"]);
    let restored = QueueManagerAttributes::from_attributes(&attributes.to_attributes());
    assert_eq!(restored.unwrap(), attributes);

    let shown = bench.must("DISPLAY QMGR REPLICAS").lines.join("\n");
    assert!(shown.contains("REPLICAS(node1,mq-0,Node 3)"), "{shown}");

    let mut copy = Bench::new();
    copy.must(&commands(&export(bench.qm1()).join("\n"))[0]);
    assert_eq!(copy.qm1().attributes.replicas(), attributes.replicas());
}

#[test]
fn the_export_of_a_single_copy_applies_to_a_replicated_queue_manager() {
    let exported = commands(&export(Bench::new().qm1()).join("\n"));
    let mut bench = Bench::new();
    bench.must("ALTER QMGR REPLICAS(a,b,c)");
    bench.must(&exported[0]);
    assert_eq!(bench.qm1().attributes.replicas(), ["a", "b", "c"]);
}

#[test]
fn invalid_node_lists_are_refused() {
    let mut bench = Bench::new();
    bench.must("ALTER QMGR REPLICAS(' ')");
    assert!(!bench.qm1().attributes.is_replicated());
    bench.must("ALTER QMGR REPLICAS(a,b,c,d,e)");
    for (nodes, cause) in [
        ("a,b,a", "different node names"),
        ("a,b,c,d,e,f,g", "1, 3 or 5 nodes"),
        ("a,b,c,d,e,f,g,h,i,j,k,l", "at most 10"),
        ("' '", "name one node"),
    ] {
        let answer = bench.run(&format!("ALTER QMGR REPLICAS({nodes})"));
        assert!(!answer.is_done(), "{nodes}");
        assert!(answer.lines.join(" ").contains(cause), "{:?}", answer.lines);
        assert_eq!(bench.qm1().attributes.replicas().len(), 5);
    }
    bench.must("ALTER QMGR REPLICAS(b)");
}
