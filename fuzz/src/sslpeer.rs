//! Any text is an SSLPEER pattern or is refused; a pattern survives printing, and matching it never panics.
//!
//! The input is a pattern, then `|` and a subject.
#![no_main]

use ferrymq_authority::{PATTERN_LENGTH_MAX, PeerPattern, parse_distinguished_name};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    let (pattern, subject) = text.split_once('|').unwrap_or((&text, &text));
    let pattern = match PeerPattern::parse(pattern) {
        Ok(pattern) => pattern,
        Err(error) => {
            assert!(
                !error.to_string().chars().any(char::is_control),
                "{error:?}"
            );
            return;
        }
    };
    let printed = pattern.to_string();
    if printed.len() <= PATTERN_LENGTH_MAX {
        assert_eq!(
            PeerPattern::parse(&printed).as_ref(),
            Ok(&pattern),
            "{printed}"
        );
    }
    if let Ok(name) = parse_distinguished_name(subject)
        && let Err(mismatch) = pattern.matches(&name, &[0x0a, 0x1b])
    {
        assert!(
            !mismatch.to_string().chars().any(char::is_control),
            "{mismatch:?}"
        );
    }
});
