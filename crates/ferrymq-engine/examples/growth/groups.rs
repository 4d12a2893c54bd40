//! The groups of rows in the table of `docs/internals/measurements.md`.

use crate::{DIMENSIONS, Table, is_paged, is_slow, slowest, time_ratio};

/// A row belongs to the first group with a word that occurs in its name, where `$` is the end of the name.
const GROUPS: [(&str, &str); 10] = [
    ("Put, publish", "::Put$"),
    ("Get", "::Get$"),
    (
        "Browse, commit, backout, open, close",
        "::Browse$ ::Unlock$ ::Begin ::Commit$ ::Prepare$ ::Merge$ ::EndBranch ::BackOut ::Settle$ Deliveries ::Open$ ::Close$",
    ),
    ("Channel transfers", "Sender Receive PrepareBatch"),
    (
        "Dead-letter requests",
        "MovePage Job$ Import Sources OfGroups State ReleaseFault TakeOverdue DeadLetterStatistics AffectedBy RuleHits ResumeOperation ListMessages LocateMessage",
    ),
    (
        "Status and listings",
        "Statistics Status Dump Account Dead Jobs Alerts Rows DynamicQueues OpenQueues Handles LogExtent IdsEnding Uncommitted MoveCounts DurableQueues",
    ),
    (
        "Subscriptions and topics",
        "Topic Subscri Unsubscribe Retained Publications Promise xchanged CheckRoom TermsOf DropRepeats Ended",
    ),
    ("Changes of definitions", "DefinitionsChanged"),
    ("Timers", "Ticked"),
    ("All others", "$"),
];

/// The first groups carry messages. Their total work must not grow.
const MESSAGING: usize = 4;

fn group_of(row: &str) -> usize {
    let name = format!("{row}$");
    let matches = |(_, words): &(&str, &str)| words.split(' ').any(|word| name.contains(word));
    GROUPS.iter().position(matches).expect("the last matches")
}

pub(crate) fn may_be_paged(row: &str) -> bool {
    group_of(row) >= MESSAGING
}

/// A cell has the highest ratio of constant work, and in parentheses that of paged work. A miss is bold.
pub(crate) fn print(table: &Table) {
    let heading = DIMENSIONS.map(|it| format!("{it:?}")).join(" | ");
    println!("\n| Requests | {heading} | Slowest step at 10,000 |");
    println!("|---|{}", "--:|".repeat(DIMENSIONS.len() + 1));
    for (group, (title, _)) in GROUPS.iter().enumerate() {
        let rows = table.iter().filter(|(row, _)| group_of(row) == group);
        let rows = Vec::from_iter(rows.map(|(_, costs)| costs));
        print!("| {title} |");
        for column in 0..DIMENSIONS.len() {
            for (paged, open, close) in [(false, "", ""), (true, "(", ")")] {
                let cells = rows.iter().map(|costs| &costs[column]);
                let worst = cells
                    .filter(|it| is_paged(it) == paged)
                    .max_by(|a, b| time_ratio(a).total_cmp(&time_ratio(b)));
                if let Some(worst) = worst {
                    let bold = if is_slow(worst) { "**" } else { "" };
                    print!(" {open}{bold}{:.1}{bold}{close}", time_ratio(worst));
                }
            }
            print!(" |");
        }
        println!(" {} µs |", slowest(rows.into_iter().flatten()).as_micros());
    }
}
