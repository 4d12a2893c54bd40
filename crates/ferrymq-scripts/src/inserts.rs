//! Inserts: `+QMNAME+` and its kind, which a script for several queue managers has where their definitions differ.
//!
//! Source: IBM MQ, "Automatic configuration of uniform clusters".

/// A command with the values of the inserts that `value` knows; others stay as they are.
///
/// A word with an insert gets apostrophes if it has none: the value may need them.
#[must_use]
pub fn fill_inserts<'a>(command: &str, value: impl Fn(&str) -> Option<&'a str>) -> String {
    let mut filled = String::with_capacity(command.len());
    let mut is_quoted = false;
    let mut rest = command;
    while !rest.is_empty() {
        let ends = |c: char| c == '\'' || (!is_quoted && matches!(c, ' ' | '\t' | ',' | '(' | ')'));
        let (word, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
        match fill_word(word, is_quoted, &value) {
            None => filled.push_str(word),
            Some(word) if is_quoted => filled.push_str(&word),
            Some(word) => {
                filled.push('\'');
                filled.push_str(&word);
                filled.push('\'');
            }
        }
        let mut after = after.chars();
        if let Some(end) = after.next() {
            filled.push(end);
            is_quoted ^= end == '\'';
        }
        rest = after.as_str();
    }
    filled
}

/// `None` if nothing is to be put in.
fn fill_word<'a>(
    word: &str,
    is_quoted: bool,
    value: &impl Fn(&str) -> Option<&'a str>,
) -> Option<String> {
    let mut filled: Option<String> = None;
    let mut done = 0;
    let mut at = 0;
    let literal = |part: &str| {
        // As the parser would have read it.
        if is_quoted {
            part.to_owned()
        } else {
            part.to_ascii_uppercase()
        }
    };
    while let Some((begin, name, end)) = insert_from(word, at) {
        let Some(value) = value(&name.to_ascii_uppercase()) else {
            // The second plus sign may begin another.
            at = end.saturating_sub(1);
            continue;
        };
        let filled = filled.get_or_insert_default();
        filled.push_str(&literal(word.get(done..begin).unwrap_or_default()));
        filled.push_str(&value.replace('\'', "''"));
        done = end;
        at = end;
    }
    let mut filled = filled?;
    filled.push_str(&literal(word.get(done..).unwrap_or_default()));
    Some(filled)
}

/// The next two plus signs from `at` on, with what is between them: where the first is, and what follows the second.
fn insert_from(word: &str, at: usize) -> Option<(usize, &str, usize)> {
    let begin = at.saturating_add(word.get(at..)?.find('+')?);
    let name = word.get(begin.saturating_add(1)..)?;
    let name = name.get(..name.find('+')?)?;
    let end = begin.saturating_add(name.len()).saturating_add(2);
    Some((begin, name, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_known_is_put_in_and_the_rest_stays() {
        let value = |name: &str| match name {
            "QMNAME" => Some("qm.One"),
            "CONNAME" => Some("one.example(1414)"),
            "ODD" => Some("it's"),
            _ => None,
        };
        for (command, expected) in [
            (
                "DEFINE CHANNEL(pool.+QMNAME+) CONNAME(+conname+) DESCR('of +QMNAME+')",
                "DEFINE CHANNEL('POOL.qm.One') CONNAME('one.example(1414)') DESCR('of qm.One')",
            ),
            ("DESCR(+ODD+,'+ODD+''s')", "DESCR('it''s','it''s''s')"),
            (
                "A(+OTHER+) B('1+1 ++QMNAME+ +')",
                "A(+OTHER+) B('1+1 +qm.One +')",
            ),
            ("A(+X+QMNAME+Y+)", "A('+Xqm.OneY+')"),
            ("A('open +QMNAME+", "A('open qm.One"),
            ("", ""),
        ] {
            assert_eq!(fill_inserts(command, value), expected);
        }
    }
}
