//! Recognises the commands that are meant to empty a queue, even with a syntax error.

use ferrymq_objects::{DeleteKind, ObjectKind};
use ferrymq_types::QueueName;

use super::spelling::{is_like, words};
use crate::words::verb;
use crate::{Statement, parse, purged_queue};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Method {
    Move,
    Purge,
    /// Without `PURGE`, so the queue is expected to be empty.
    Delete,
}

/// The queue that has no messages after a `MOVE`, `CLEAR` or `DELETE QLOCAL`. The command may have a syntax error.
#[must_use]
pub fn queue_to_empty(command: &str) -> Option<QueueName> {
    emptying(command).map(|(queue, _)| queue)
}

/// Whether a command with a syntax error looks like a `MOVE`, even if its source cannot be read.
#[must_use]
pub fn may_be_move(command: &str) -> bool {
    let verb = command.split_whitespace().next().unwrap_or_default();
    verb.eq_ignore_ascii_case("MOVE")
        || command.to_ascii_uppercase().contains("TOQLOCAL")
        || matches!(guess(command), Some((_, Method::Move)))
}

pub(super) fn emptying(command: &str) -> Option<(QueueName, Method)> {
    match parse(command) {
        Ok(Statement::MoveQueue { from, .. }) => Some((from, Method::Move)),
        Ok(Statement::Delete {
            kind: DeleteKind::Kind(ObjectKind::LocalQueue),
            name,
            purge: false,
            ..
        }) => Some((QueueName::new(&name).ok()?, Method::Delete)),
        Ok(Statement::NotSupported { .. }) | Err(_) => guess(command),
        Ok(statement) => Some((purged_queue(&statement)?, Method::Purge)),
    }
}

/// Ignores brackets, and allows a typing error in each word but the name.
fn guess(command: &str) -> Option<(QueueName, Method)> {
    let words = words(command);
    let is_known = verb(words.first()?).is_some();
    // A stray `+` may have joined it to the previous command.
    let starts = if is_known { words.len() } else { 1 };
    let has = |keyword| words.iter().any(|it| is_like(it, &[keyword]));
    let queue = |noun: &str, name: &str| {
        let is_queue = !["QA", "QM", "QR"].iter().any(|it| noun.starts_with(it))
            && (noun.starts_with('Q') || is_like(noun, &["QLOCAL", "QL"]));
        QueueName::new(name).ok().filter(|_| is_queue)
    };
    let by_verb = words.windows(3).take(starts).find_map(|it| {
        let [verb, noun, name] = it.first_chunk()?;
        let method = if is_like(verb, &["MOVE"]) {
            Method::Move
        } else if is_like(verb, &["CLEAR", "PURGE"]) || verb == "CLR" {
            Method::Purge
        } else if is_like(verb, &["DELETE"]) || verb == "DEL" {
            if has("PURGE") {
                Method::Purge
            } else {
                Method::Delete
            }
        } else {
            return None;
        };
        Some((queue(noun, name)?, method))
    });
    // The verb is wrong or missing.
    by_verb.or_else(|| {
        let method = if has("TOQLOCAL") {
            Method::Move
        } else {
            (has("PURGE") && !is_known).then_some(Method::Purge)?
        };
        let mut pairs = words.iter().zip(words.iter().skip(1)).take(2);
        Some((pairs.find_map(|(noun, name)| queue(noun, name))?, method))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_a_mistyped_command_keeps_every_character_of_its_name() {
        let names =
            Vec::from_iter((' '..='~').filter_map(|it| QueueName::new(&format!("A{it}B")).ok()));
        assert_eq!(names.len(), 68);
        for name in names {
            for form in [
                "CLAER QL('#')",
                "MV QL('#') TOQLOCAL(C)",
                "CLEAR QL('#)",
                "CLEAR QL:'#'",
                "MOVE QL:# TOQLOCAL:C",
                "CLAER QL(#)",
                "CLEAR QLOCAL #",
            ] {
                let command = form.replace('#', name.as_str());
                let meant = if form.contains('\'') {
                    name.to_string()
                } else {
                    name.as_str().to_uppercase()
                };
                assert_eq!(queue_to_empty(&command), meant.parse().ok(), "{command}");
            }
        }
    }

    #[test]
    fn regression_a_mistyped_command_keeps_its_queue_and_method() {
        assert_eq!(emptying("DELETE QL(A) NOPURG").unwrap().1, Method::Delete);
        for (command, method) in [
            ("CLEAR QLOCAL('#')", Method::Purge),
            ("delete ql('#') purge", Method::Purge),
            ("MOVE QLOCAL('#') TOQLOCAL(B)", Method::Move),
        ] {
            for (index, _) in command.match_indices(|it| !" #".contains(it)) {
                let mut mistyped = command.to_owned();
                mistyped.remove(index);
                let mistyped = mistyped.replace('#', "PAY.EU");
                assert_eq!(
                    emptying(&mistyped),
                    Some(("PAY.EU".parse().unwrap(), method)),
                    "{mistyped}"
                );
            }
        }
        for command in [
            "claer ql(a)",
            "CLEAR QLOCAL A",
            "CLEAR QLOCAL:A",
            "CLEAR QLOCAL=A",
            "PURGE QUEUE(A)",
            "DROP QLOCAL(A) PURGE",
            "QLOCAL(A) PURGE",
            "DEFINE QL(B) CLEAR QL(A)",
        ] {
            assert_eq!(
                emptying(command),
                Some(("A".parse().unwrap(), Method::Purge)),
                "{command}"
            );
        }
        for verb in ["MV", "TRANSFER", "ALTER", ""] {
            let command = format!("{verb} QLOCAL(A) TOQLOCAL(B)");
            assert_eq!(
                emptying(&command),
                Some(("A".parse().unwrap(), Method::Move)),
                "{command}"
            );
        }
        for command in [
            "REM MOVE QL(A) TOQLOCAL(B)",
            "DEFINE QL(A) DESCR('Purge daily') WRONG",
            "# CLEAR QL(A)",
            "REM CLEAR QL(A)",
            "DELETE QALIAS(A) WRONG",
            "DEF QL(A) WRONG",
            "DELETE CHL(A) NOW",
            "DEFINE QL(B) DESCR('CLEAR QL A') WRONG",
        ] {
            assert_eq!(emptying(command), None, "{command}");
        }
    }
}
