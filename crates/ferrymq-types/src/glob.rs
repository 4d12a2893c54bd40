//! Wildcard matching.

/// A wildcard syntax. Every other character matches itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Glob {
    /// Channel authentication records: `*` matches any characters.
    Asterisk,
    /// Dead-letter rules: `*` matches any characters, `?` one.
    AsteriskAndQuestionMark,
    /// Authority profiles: `**` matches any characters, `*` any except dots, `?` one.
    Qualifiers,
}

impl Glob {
    /// Whether `pattern` matches all of `text`. The time is at most proportional to the product of their lengths.
    #[must_use]
    pub fn matches(self, pattern: &str, text: &str) -> bool {
        // Every remainder of the text that the pattern so far can leave, longest first.
        let mut remainders = vec![text];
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
        remainders.last() == Some(&"")
    }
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
}
