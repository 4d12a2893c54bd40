//! Wildcard matching.

/// A wildcard syntax. Every other character matches itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Glob {
    /// Channel authentication records: `*` matches any characters.
    Asterisk,
    /// Dead-letter rules: `*` matches any characters, `?` one.
    AsteriskAndQuestionMark,
    /// Authority profiles: `**` matches any characters, `*` any except dots, `?` one.
    Qualifiers,
    /// The same, but a `**` that is a whole qualifier may also stand for none, so `PAY.**` matches `PAY`.
    OptionalQualifiers,
}

impl Glob {
    /// Whether `pattern` matches all of `text`. The time is at most proportional to the product of their lengths.
    #[must_use]
    pub fn matches(self, pattern: &str, text: &str) -> bool {
        // Most patterns already differ before their first wildcard. A dot there may be omitted with a `**`.
        let literal = pattern.split(['*', '?']).next().unwrap_or_default();
        if !text.starts_with(literal.trim_end_matches('.')) {
            return false;
        }
        if self == Self::OptionalQualifiers {
            return Self::Qualifiers.matches(pattern, text)
                || (pattern.contains("**") && matches_omitting(pattern, text));
        }
        self.advance(pattern, vec![text]).last() == Some(&"")
    }

    /// Every remainder of the text that `pattern` can leave of `remainders`, longest first.
    fn advance<'a>(self, pattern: &str, mut remainders: Vec<&'a str>) -> Vec<&'a str> {
        let mut pattern = pattern.chars().peekable();
        while !remainders.is_empty()
            && let Some(wanted) = pattern.next()
        {
            if wanted == '*' {
                let crosses_dots = pattern.next_if_eq(&'*').is_some() || self != Self::Qualifiers;
                remainders = skip_any(&remainders, |c| crosses_dots || c != '.');
            } else {
                let is_any = wanted == '?' && self != Self::Asterisk;
                remainders.retain_mut(|rest| {
                    let after = rest.strip_prefix(|c: char| is_any || c == wanted);
                    *rest = after.unwrap_or_default();
                    after.is_some()
                });
            }
        }
        remainders
    }
}

fn matches_omitting(pattern: &str, text: &str) -> bool {
    // Every qualifier then ends with a dot, which is omitted with it.
    let (pattern, text) = (format!("{pattern}."), format!("{text}."));
    let mut remainders = vec![text.as_str()];
    for qualifier in pattern.split_inclusive('.') {
        let first = remainders.first().copied();
        remainders = Glob::Qualifiers.advance(qualifier, remainders);
        // The others follow a dot too, so `**.` has left them already.
        remainders.splice(..0, first.filter(|_| qualifier == "**."));
    }
    remainders.last() == Some(&"")
}

/// The distinct remainders after any number of `skippable` characters, longest first.
fn skip_any<'a>(remainders: &[&'a str], skippable: impl Fn(char) -> bool) -> Vec<&'a str> {
    let mut all: Vec<&str> = Vec::new();
    for &start in remainders {
        if all.last().is_none_or(|last| start.len() < last.len()) {
            all.extend(core::iter::successors(Some(start), |&rest| {
                rest.strip_prefix(&skippable)
            }));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::Glob;

    #[test]
    fn each_syntax_has_its_own_wildcards() {
        let syntaxes = [
            Glob::Asterisk,
            Glob::AsteriskAndQuestionMark,
            Glob::Qualifiers,
        ];
        for (pattern, text, expected) in [
            ("", "", [true; 3]),
            ("*", "", [true; 3]),
            ("A", "AB", [false; 3]),
            ("AB*BC", "ABC", [false; 3]),
            ("A*C", "ACäC", [true; 3]),
            ("A?", "Aä", [false, true, true]),
            ("A?", "A", [false; 3]),
            ("A.*", "A.B.C", [true, true, false]),
            ("**.*X", "A.BX.CX", [true; 3]),
            ("*?*", "A.B", [false, true, true]),
        ] {
            assert_eq!(
                syntaxes.map(|glob| glob.matches(pattern, text)),
                expected,
                "{pattern} {text}"
            );
        }
    }

    /// All sequences of one to four of these qualifiers.
    fn names(qualifiers: &[&str]) -> Vec<String> {
        let mut all = Vec::from_iter(qualifiers.iter().map(|it| (*it).to_owned()));
        for _ in 1..4 {
            let longer = all
                .iter()
                .flat_map(|name| qualifiers.iter().map(move |it| format!("{name}.{it}")));
            all = Vec::from_iter(longer.chain(qualifiers.iter().map(|it| (*it).to_owned())));
        }
        all
    }

    #[test]
    fn optional_qualifiers_match_as_if_any_of_them_were_left_out() {
        fn matches(kept: &[&str], rest: &[&str], text: &str) -> bool {
            let Some((next, rest)) = rest.split_first() else {
                return !kept.is_empty() && Glob::Qualifiers.matches(&kept.join("."), text);
            };
            matches(&[kept, &[*next]].concat(), rest, text)
                || (*next == "**" && matches(kept, rest, text))
        }
        let texts = names(&["A", "B"]);
        for pattern in names(&["A", "*", "**", "**?B"]) {
            let qualifiers = Vec::from_iter(pattern.split('.'));
            for text in &texts {
                assert_eq!(
                    Glob::OptionalQualifiers.matches(&pattern, text),
                    matches(&[], &qualifiers, text),
                    "{pattern} {text}"
                );
            }
        }
    }
}
