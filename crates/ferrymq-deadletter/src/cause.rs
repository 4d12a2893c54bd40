//! Which causes are the same one: "order 17 is locked" and "order 18 is locked" are.

/// A cause without what changes from message to message: a word with a digit in it (a number, an id, an address) is `#`, and so
/// are several with only `.`, `:`, `-` or `/` between them. Lower case; blanks in a row are one.
#[must_use]
fn cause_pattern(cause: &str) -> String {
    let masked = mask_numbers(cause, "#");
    let spaced = Vec::from_iter(masked.split_whitespace()).join(" ");
    spaced.chars().flat_map(char::to_lowercase).collect()
}

/// The label of a group of causes: one of them, with `<number>` for each part that grouping ignores, as in `HTTP <number>`.
#[must_use]
pub fn cause_label(cause: &str) -> String {
    mask_numbers(cause, "<number>")
}

fn mask_numbers(cause: &str, mark: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut label = String::with_capacity(cause.len());
    for part in cause.split_inclusive(|c| !is_word(c)) {
        let (word, separator) = part.split_at(part.trim_end_matches(|c| !is_word(c)).len());
        let before = label.trim_end_matches(['.', ':', '-', '/']);
        if !word.chars().any(char::is_numeric) {
            label.push_str(word);
        } else if before.ends_with(mark) {
            label.truncate(before.len());
        } else {
            label.push_str(mark);
        }
        label.push_str(separator);
    }
    label
}

/// A number for causes that are alike: FNV-1a of [`cause_pattern`]. The same in every version, since it is stored.
#[must_use]
pub fn cause_hash(cause: &str) -> u64 {
    cause_pattern(cause)
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changes_from_message_to_message_does_not_count() {
        let table = [
            ("order 17 is locked", "order # is locked"),
            ("Order 4711  is   locked ", "order # is locked"),
            ("connect to 10.0.0.1:5432 failed", "connect to # failed"),
            (
                "row 3f2a91bc-77aa-4410-9e1f-000000000001 missing",
                "row # missing",
            ),
            ("at 2026-12-01T10:11:12.345Z: timeout", "at #: timeout"),
            (
                "java.lang.NullPointerException",
                "java.lang.nullpointerexception",
            ),
            ("", ""),
            ("Zahlung 5 für Müller", "zahlung # für müller"),
        ];
        for (cause, pattern) in table {
            assert_eq!(cause_pattern(cause), pattern);
        }
    }

    #[test]
    fn a_label_marks_the_numbers_and_keeps_the_rest() {
        assert_eq!(cause_label("HTTP 401"), "HTTP <number>");
        assert_eq!(
            cause_label("No route to 10.0.0.1:5432: Müller"),
            "No route to <number>: Müller"
        );
    }

    #[test]
    fn like_causes_have_one_hash_and_others_another() {
        assert_eq!(
            cause_hash("order 1 is locked"),
            cause_hash("order 999 is locked")
        );
        assert_ne!(
            cause_hash("order 1 is locked"),
            cause_hash("order 1 is missing")
        );
        // It is stored: it never changes.
        assert_eq!(cause_hash(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(cause_hash("backed out"), 6_524_398_181_402_785_187);
    }

    proptest::proptest! {
        #[test]
        fn any_text_has_a_pattern_that_is_its_own(cause in "\\PC{0,200}") {
            let once = cause_pattern(&cause);
            proptest::prop_assert_eq!(cause_pattern(&once), once);
        }
    }
}
