//! `DISPLAY APSTATUS`.

use ferrymq_types::{ClusterName, Timestamp};

use crate::{ApplicationMember, ApplicationStatus, RuntimeStatus, Statement, parse};

/// Members with this many movable instances of `billing`; `None` is down.
fn cluster(counts: &[Option<u32>]) -> ApplicationStatus {
    let member = |(count, number): (&Option<u32>, u32)| ApplicationMember {
        name: format!("QM{number}"),
        reported: count.map(|_| Timestamp::from_millis(0)),
        counts: count.iter().map(|n| ("billing".into(), (*n, *n))).collect(),
        ..ApplicationMember::default()
    };
    ApplicationStatus {
        cluster: ClusterName::new("G").ok(),
        members: counts.iter().zip(1..).map(member).collect(),
        instances: Vec::new(),
        homes: ferrymq_objects::HomeTable::default(),
    }
}

/// The values of one attribute in all blocks.
fn shown(status: &ApplicationStatus, command: &str, keyword: &str) -> String {
    let statement = parse(command).unwrap();
    assert_eq!(parse(&statement.to_string()).unwrap(), statement);
    let Statement::Display(display) = statement else {
        panic!("{command} is no display");
    };
    let status = RuntimeStatus {
        applications: status.clone(),
        ..RuntimeStatus::default()
    };
    let objects = crate::display(&display, super::Bench::new().qm1(), &status);
    let text = objects.iter().flat_map(|it| it.lines()).collect::<String>();
    let start = format!(" {keyword}(");
    let values = text.split(&start).skip(1);
    let values: Vec<_> = values.filter_map(|rest| rest.split(')').next()).collect();
    values.join(" ")
}

#[test]
fn members_are_compared_with_the_mean_of_those_that_take_applications() {
    let states = |status: &ApplicationStatus| {
        let balanced = shown(status, "DIS APS(*)", "BALANCED");
        balanced + ": " + &shown(status, "DIS APS(*) TYPE(QMGR) BALSTATE", "BALSTATE")
    };
    assert_eq!(
        states(&cluster(&[Some(5), Some(2), Some(0)])),
        "NO: HIGH OK LOW"
    );
    let mut status = cluster(&[Some(3), Some(2), None]);
    assert_eq!(states(&status), "YES: OK OK UNKNOWN");
    status.members[0].is_suspended = true;
    assert_eq!(states(&status), "NO: HIGH LOW UNKNOWN");
    let mut alone = cluster(&[Some(3)]);
    alone.cluster = None;
    assert_eq!(states(&alone), "NOTAPPLIC: NOTAPPLIC");
}

#[test]
fn names_take_asterisks_anywhere_and_filters_apply() {
    let status = cluster(&[Some(5), Some(2)]);
    let count = |name| shown(&status, &format!("DIS APSTATUS('{name}')"), "COUNT");
    assert_eq!(["billing", "*ll*", "b*l*g", "**"].map(count), ["7"; 4]);
    assert_eq!(["bill", "*x*", "billi*ling", "BILLING"].map(count), [""; 4]);
    let few = "DIS APSTATUS(*) WHERE(COUNT LT 3) TYPE(QMGR)";
    assert_eq!(shown(&status, few, "QMNAME"), "QM2");
}

#[test]
fn a_wrong_type_or_an_attribute_of_another_type_is_refused() {
    for (command, part) in [
        ("DIS APSTATUS(*) TYPE(CONN)", "APPL"),
        ("DIS APSTATUS(*) BALSTATE", "BALSTATE"),
        ("DIS APSTATUS(*) TYPE(APPL) TYPE(QMGR)", "more than once"),
        ("DIS APSTATUS(*) WHERE(COUNT EQ many)", "number"),
    ] {
        let error = parse(command).unwrap_err();
        assert!(error.message.contains(part), "{command}: {error:?}");
    }
}
