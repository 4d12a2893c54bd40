//! The cause of a failure, which is often a stack trace.

use super::{Html, code_block, format, tag};

/// The first line of a cause, cut to `length` characters, for places that have room for one line.
pub(crate) fn headline(cause: &str, length: usize) -> String {
    format::shorten(split(cause).0, length)
}

/// The first line in bold, and any further lines in a code block.
pub(crate) fn full(cause: &str) -> Html {
    let (first, rest) = split(cause);
    tag("strong", "", first) + code_block(rest).only_if(!rest.is_empty())
}

fn split(cause: &str) -> (&str, &str) {
    let cause = cause.trim();
    let (first, rest) = cause.split_once(['\r', '\n']).unwrap_or((cause, ""));
    (first.trim_end(), rest.trim_start_matches(['\r', '\n']))
}
