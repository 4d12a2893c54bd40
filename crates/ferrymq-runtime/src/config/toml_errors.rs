//! Puts the errors of the TOML parser into the words of a file's author.

/// Parses a decoded file.
///
/// # Errors
/// What is wrong, and where.
pub fn parse_toml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    let is_damaged = |text: &str| text.contains(char::REPLACEMENT_CHARACTER);
    if is_damaged(text)
        && let Ok(table) = text.parse::<toml::Table>()
        && let Some((key, _)) = table.iter().find(|it| is_damaged(&format!("{it:?}")))
    {
        return Err(format!(
            "a value in {key} is not valid UTF-8; save the file as UTF-8"
        ));
    }
    toml::from_str(text).map_err(|error| explain_toml_error(&error, text))
}

/// Line and column of an error in `text`, its cause, and the nearest key if one was mistyped.
fn explain_toml_error(error: &toml::de::Error, text: &str) -> String {
    let message = error.message().trim_end();
    let cause = wrong_type(message).or_else(|| mistyped_key(message));
    let cause = cause.unwrap_or_else(|| message.to_owned());
    let Some(span) = error.span() else {
        return cause;
    };
    let before = text.get(..span.start).unwrap_or(text);
    let (number, start) = before.split('\n').enumerate().last().unwrap_or_default();
    let line = text.split('\n').nth(number).unwrap_or_default();
    // In a file that parses, the line may belong to a string of several lines.
    let stray = stray_character(line).filter(|_| text.parse::<toml::Table>().is_err());
    let (column, cause) = stray.unwrap_or_else(|| (start.chars().count(), cause));
    let (number, column) = (number.saturating_add(1), column.saturating_add(1));
    format!("line {number}, column {column}: {cause}")
}

/// The position and description of the first character that is not ASCII and is outside quotes and comments.
/// Such characters come with text that is copied from a web page or a word processor.
fn stray_character(line: &str) -> Option<(usize, String)> {
    let (mut quote, mut escaped) = (None, false);
    for (column, c) in line.chars().enumerate() {
        match (quote, c) {
            (None, '#') => break,
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if open == c && !escaped => quote = None,
            (None, _) if !c.is_ascii() => {
                let code = format!("U+{:04X}", u32::from(c));
                let name = match c {
                    '\u{a0}' | '\u{202f}' => "a no-break space".to_owned(),
                    _ => format!("the character {c:?}"),
                };
                let remedy = "remove it, or type a plain space, quote or letter instead";
                let cause = format!("{name} ({code}) is allowed only inside quotes; {remedy}");
                return Some((column, cause));
            }
            _ => {}
        }
        escaped = quote == Some('"') && c == '\\' && !escaped;
    }
    None
}

/// Replaces the name of a Rust type in `invalid type: ..., expected usize`.
fn wrong_type(message: &str) -> Option<String> {
    let (found, expected) = message.rsplit_once(", expected ")?;
    let is_quoted = found.starts_with("invalid type: string");
    let expected = match expected {
        "u8" | "u16" | "u32" | "u64" | "usize" if is_quoted => "a number without quotes",
        "u8" => "a whole number up to 255",
        "u16" => "a whole number up to 65535",
        "u32" => "a whole number up to 4294967295",
        "u64" | "usize" => "a whole number without a sign",
        "a boolean" => "true or false without quotes",
        "a sequence" => "a list in square brackets",
        _ => return None,
    };
    Some(format!("{found}, expected {expected}"))
}

fn mistyped_key(message: &str) -> Option<String> {
    let fields = message.strip_prefix("unknown field")?;
    let mut words = fields.split('`').skip(1).step_by(2);
    let wrong = words.next()?;
    let (distance, known) = words
        .map(|known| (strsim::damerau_levenshtein(wrong, known), known))
        .min()?;
    (distance <= known.len() / 2).then(|| format!("{message}; did you mean `{known}`?"))
}
