//! `config import` on a cluster without plans, and beside other programs.

use ferrymq_tests::command_line::{Home, assert_has};

use super::shell::{self, repository};
use super::startup_scripts::NODE;

#[test]
fn regression_before_an_upgrade_is_confirmed_an_import_needs_its_restrictions_first() {
    let data = repository("tests/fixtures/release-47023ef/node.tar.gz");
    let script = r#"
        : >start.mqsc; serve
        echo 'DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)' >open
        echo "SET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')" >>open
        echo 'DEFINE QLOCAL(FIRST); CLEAR QLOCAL(FIRST)' | cat - open >long
        ferrymq config import --from ibm long && exit 1
        [ $(ferrymq config export | grep -c "'FIRST'") = 0 ]
        tac open >closed
        ferrymq config import --from ibm closed
    "#;
    let script = format!("tar xzf '{}'{NODE}{script}", data.display());
    assert_has(
        &shell::run(&Home::new(), &script),
        "After this command, channel SHOP lacks its final restrictions",
    );
}

/// The report of the invalid lines fills a pipe, so the last stage waits for the reader.
const LONG_IMPORT: &str = r#"
    echo 'DEFINE QLOCAL(OURS); DEFINE QLOCAL(THEIRS)' >start.mqsc; serve
    echo 'ALTER QLOCAL(OURS) MAXDEPTH(1); CLEAR QLOCAL(OURS)' >long
    yes 'DEFINE QLOCAL(A) MAXDEPTH(X)' | head -5000 >>long
    cat >>long <<END
DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)
SET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')
ALTER QLOCAL(OURS) MAXDEPTH(2)
DEFINE QLOCAL(THEIRS) REPLACE
END
    ferrymq config import --from ibm long |"#;

#[test]
fn regression_an_import_overwrites_only_its_own_changes() {
    let script = "{ read; ferrymq mqsc -q -e 'ALTER QLOCAL(THEIRS) GET(DISABLED)'; tail -2; }
        ferrymq mqsc -e 'DISPLAY QLOCAL(OURS) MAXDEPTH; DISPLAY QLOCAL(THEIRS) GET'";
    let out = shell::run(&Home::new(), &format!("{NODE}{LONG_IMPORT}{script}"));
    for expected in ["FMQ8051E", "5 accepted", "GET(DISABLED)", "MAXDEPTH(2)"] {
        assert_has(&out, expected);
    }
}

#[test]
fn regression_an_import_finishes_although_its_reader_leaves() {
    let script = "head -1; ferrymq mqsc -e 'DISPLAY QLOCAL(OURS) MAXDEPTH'";
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{LONG_IMPORT}{script}")),
        "MAXDEPTH(2)",
    );
}

#[test]
fn regression_an_import_follows_the_real_result_of_a_move() {
    let script = r#"
        record="AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('readers')"
        echo "DEFINE QLOCAL(A); DEFINE QLOCAL(B); SET $record AUTHADD(GET)" >start.mqsc; serve
        ferrymq put A kept
        import() { echo "$1" >script; ferrymq config import --from ibm script; }
        import "MOVE QLOCAL(A) TOQLOCAL(NONE); DELETE QLOCAL(A) PURGE; DELETE $record" && exit 1
        [ $(ferrymq config export | grep -c readers) = 0 ]
        planned="DEFINE CHANNEL(C) CHLTYPE(SVRCONN); SET CHLAUTH(C) TYPE(BLOCKUSER) USERLIST('eve')"
        import "SET $record AUTHADD(GET)"
        import "MOVE QLOCAL(A) TOQLOCAL(NONE); $planned; DELETE QLOCAL(A); DELETE $record" && exit 1
        [ $(ferrymq config export | grep -c readers) = 0 ]
        import 'MOVE QLOCAL(A) TOQLOCAL(B); ALTER QLOCAL(A) USAGE(XMITQ)'
        ferrymq get B
    "#;
    assert_has(
        &shell::run(&Home::new(), &format!("{NODE}{script}")),
        "kept",
    );
}
