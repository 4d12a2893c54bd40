//! Numbers, sizes and durations for people.

use crate::runtime::now_ms;

/// With thousands separators.
pub(crate) fn count(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

/// Such as "1 message" or "1,200 messages".
pub(crate) fn plural(number: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        count(number),
        if number == 1 { "" } else { "s" }
    )
}

fn rounded(value: f64) -> String {
    let decimals = usize::from(value < 100.0);
    format!("{value:.decimals$}")
        .trim_end_matches(".0")
        .to_owned()
}

/// Such as "2.5", "340" or "1.2k".
pub(crate) fn compact(value: f64) -> String {
    match value {
        1e6.. => format!("{}M", rounded(value / 1e6)),
        1e3.. => format!("{}k", rounded(value / 1e3)),
        _ => rounded(value),
    }
}

fn in_units(value: u64, units: &[(u64, &str)], smallest: &str) -> String {
    let (size, unit) = units
        .iter()
        .copied()
        .find(|(size, _)| value >= *size)
        .unwrap_or((1, smallest));
    format!("{}\u{a0}{unit}", rounded(value as f64 / size as f64))
}

pub(crate) fn bytes(length: u64) -> String {
    in_units(
        length,
        &[
            (1 << 40, "TiB"),
            (1 << 30, "GiB"),
            (1 << 20, "MiB"),
            (1 << 10, "KiB"),
        ],
        "B",
    )
}

pub(crate) fn duration(ms: u64) -> String {
    in_units(
        ms,
        &[
            (86_400_000, "d"),
            (3_600_000, "h"),
            (60_000, "min"),
            (1000, "s"),
        ],
        "ms",
    )
}

/// The time since `then_ms` in whole seconds or minutes; `None` for 0, which is no time.
pub(crate) fn age(then_ms: u64) -> Option<String> {
    let ms = now_ms().saturating_sub(then_ms).max(1000);
    let unit = if ms < 60_000 { 1000 } else { 60_000 };
    (then_ms != 0).then(|| duration(ms - ms % unit))
}

/// At most `length` characters and an ellipsis.
pub(crate) fn shorten(text: &str, length: usize) -> String {
    match text.char_indices().nth(length) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
