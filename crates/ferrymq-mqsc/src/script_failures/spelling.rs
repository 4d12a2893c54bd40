//! Reads commands that may have typing errors.

/// Ignores brackets. Unquoted words are in upper case, and quoted text gives only its first word.
pub(super) fn words(command: &str) -> Vec<String> {
    // The comments of other languages.
    if command.trim_start().starts_with(['#', '-', '/']) {
        return Vec::new();
    }
    let mut words = Vec::new();
    for (part, is_quoted) in command
        .split(['\'', '"'])
        .zip([false, true].into_iter().cycle())
    {
        let mut found = part
            .split(|it: char| it.is_whitespace() || "(),=".contains(it))
            .filter(|it| !it.is_empty());
        if is_quoted {
            words.extend(found.next().map(str::to_owned));
        }
        // An open quote takes in the rest of the command.
        if !is_quoted || command.ends_with(part) {
            words.extend(found.flat_map(|word| split_keyword(word, part)));
        }
    }
    words
}

/// Splits `GET:DISABLED`, but not a name such as `ORDERS:EU`, or a value in `text` such as that of `QL(QUEUE:EU)`.
fn split_keyword(word: &str, text: &str) -> Vec<String> {
    const KEYWORDS: &str =
        "AUTHRMV CHANNEL CHL GET MAXINST MAXINSTC QA QALIAS QL QLOCAL QUEUE TOQLOCAL TYPE USERSRC";
    let is_value = || {
        text.split_once(&format!("({word})"))
            .is_some_and(|(before, _)| before.ends_with(char::is_alphabetic))
    };
    let upper = word.to_ascii_uppercase();
    let has_keyword = upper
        .split_once(':')
        .is_some_and(|(first, _)| KEYWORDS.split(' ').any(|it| it == first));
    let parts = upper.splitn(if has_keyword && !is_value() { 2 } else { 1 }, ':');
    parts
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Allows one typing error.
pub(super) fn is_like(word: &str, meant: &[&str]) -> bool {
    meant
        .iter()
        .any(|it| strsim::damerau_levenshtein(&word.to_ascii_uppercase(), it) <= 1)
}

#[cfg(test)]
mod tests {
    use super::words;

    #[test]
    fn regression_a_name_that_begins_like_a_keyword_keeps_its_colon() {
        assert_eq!(
            words("alter ql(queue:eu) (get:disabled)"),
            ["ALTER", "QL", "QUEUE:EU", "GET", "DISABLED"]
        );
    }
}
