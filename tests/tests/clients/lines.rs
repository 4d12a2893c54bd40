//! `--lines` of `get`, `browse` and `sub`.

use ferrymq_tests::command_line::{Dev, Home, assert_has, check};

use crate::clients::support::run;

#[test]
fn regression_lines_that_were_put_come_back_unchanged() {
    let home = Home::new();
    let _dev = Dev::start(&home);
    let input = b"1\n\n{\"a\": \"b\\n\"}\tc\r\n";
    check(
        &home.run_with_input(&["put", "DEV.QUEUE.1", "--lines"], input),
        0,
    );
    for line in [
        "browse DEV.QUEUE.1 --lines",
        "get DEV.QUEUE.1 --count all --lines",
    ] {
        let (lines, remarks) = run(&home, line, 0);
        assert_eq!((lines.as_bytes(), &*remarks), (&input[..], ""));
    }
    run(&home, "pub news one --retain", 0);
    assert_eq!(run(&home, "sub news --count 1 --lines", 0).0, "one\n");
}

#[test]
fn a_body_with_newlines_is_one_line() {
    let home = Home::new();
    let _dev = Dev::start(&home);
    run(&home, "put DEV.QUEUE.1 echoed\n", 0);
    let id = run(&home, "put DEV.QUEUE.1 a\nb", 0).0;
    let (lines, remarks) = run(&home, "get DEV.QUEUE.1 --count all --lines", 0);
    assert_eq!(lines, "echoed\na\\nb\n");
    assert_eq!(remarks.lines().count(), 1, "{remarks}");
    assert_has(&remarks, &format!("message {} has 2 lines", id.trim()));
}

#[test]
fn another_output_option_is_refused_before_connecting() {
    let home = Home::new();
    for line in [
        "get Q --lines --out .",
        "get Q --lines -o json",
        "browse Q --lines --hex",
        "-o ndjson browse Q --lines",
        "sub news --lines -o ndjson",
    ] {
        let line = format!("{line} --url unix:absent.sock");
        assert_has(&run(&home, &line, 2).1, "--lines");
    }
}
