//! Any text is a distinguished name or is refused; a name prints safely and matches the pattern made from it.
#![no_main]

use ferrymq_authority::{PeerPattern, parse_distinguished_name};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let name = match parse_distinguished_name(&String::from_utf8_lossy(bytes)) {
        Ok(name) => name,
        Err(error) => {
            assert!(
                !error.to_string().chars().any(char::is_control),
                "{error:?}"
            );
            return;
        }
    };
    assert!(!name.to_string().chars().any(char::is_control), "{name:?}");
    // Nodes recognise each other by this pattern, which is stored as text.
    if let Some(pattern) = PeerPattern::of_subject(&name) {
        assert_eq!(pattern.matches(&name, &[1]), Ok(()), "{pattern}");
        let printed = pattern.to_string();
        if printed.len() <= ferrymq_authority::PATTERN_LENGTH_MAX {
            assert_eq!(PeerPattern::parse(&printed), Ok(pattern), "{printed}");
        }
    }
});
