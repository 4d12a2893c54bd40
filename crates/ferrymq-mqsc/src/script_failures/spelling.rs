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
            words.extend(found.flat_map(split_keyword));
        }
    }
    words
}

/// Splits `GET:DISABLED`, but not a name such as `ORDERS:EU`.
fn split_keyword(word: &str) -> Vec<String> {
    const KEYWORDS: &str =
        "AUTHRMV CHANNEL CHL GET MAXINST MAXINSTC QA QALIAS QL QLOCAL QUEUE TOQLOCAL TYPE USERSRC";
    let word = word.to_ascii_uppercase();
    let has_keyword = word
        .split_once(':')
        .is_some_and(|(first, _)| KEYWORDS.split(' ').any(|it| it == first));
    let parts = word.splitn(if has_keyword { 2 } else { 1 }, ':');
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
