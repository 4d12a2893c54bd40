//! Text in which backticks mark code.

use super::{Html, mono};

/// Documentation: every pair of backticks marks code.
pub(crate) fn markdown(text: &str) -> Html {
    with_code(text, "`")
}

/// A message that may quote a user's text: only a `ferrymq` command becomes code.
pub(crate) fn commands(text: &str) -> Html {
    with_code(text, "`ferrymq ")
}

fn with_code(mut text: &str, opening: &str) -> Html {
    let mut html = Html::default();
    while let Some(start) = text.find(opening)
        && let Some((code, rest)) = text[start + 1..].split_once('`')
    {
        html += Html::from(&text[..start]) + mono(code);
        text = rest;
    }
    html + text
}
