//! A message body as text, JSON, XML or hexadecimal.

use ferrymq_operations::Message;

use super::ui::{self, Html, Tab, format};
use super::visit::Visit;

const HEX_BYTES_MAX: usize = 4096;
/// Deeper nesting is not indented further, which bounds the output.
const INDENT_MAX: usize = 16;

pub(super) fn card(visit: &Visit, message: &Message, download: &str) -> Html {
    let text = message.readable().unwrap_or_default();
    let views = [
        (
            "JSON",
            text.trim_start().starts_with(['{', '['])
                && serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok(),
        ),
        ("XML", text.trim_start().starts_with('<')),
        ("Text", !text.is_empty()),
        ("Hex", true),
    ];
    let views: Vec<_> = views
        .into_iter()
        .filter_map(|(view, applies)| applies.then_some(view))
        .collect();
    let view = visit
        .params
        .get("view")
        .filter(|view| views.contains(view))
        .unwrap_or(views[0]);
    let shown = if view == "Hex" {
        message.body.len().min(HEX_BYTES_MAX)
    } else {
        message.body.len()
    };
    let content = match view {
        "JSON" => ui::code_block(indent_json(&text)),
        "XML" => ui::code_block(indent_xml(&text)),
        "Text" => ui::code_block(&*text),
        _ => ui::tag(
            "div",
            "hex",
            ui::code_block(hex_dump(&message.body[..shown])),
        ),
    };
    let cut = ui::note(format!(
        "Showing the first {}. Download the body to see all of it.",
        format::bytes(shown as u64)
    ))
    .only_if((shown as u64) < message.size);
    let tabs = views.iter().map(|label| Tab {
        label,
        href: visit.url_with("view", label),
        current: *label == view,
    });
    let actions = ui::switch("Body format", tabs.collect()) + ui::button(download, "Download");
    ui::card_with(
        &format!("Body, {}", format::bytes(message.size)),
        actions,
        cut + content,
    )
}

fn new_line(out: &mut String, depth: usize) {
    out.push('\n');
    out.push_str(&"  ".repeat(depth.min(INDENT_MAX)));
}

/// Changes white space only. Parsing and printing would round numbers and drop duplicate keys, which may be the very fault to find.
fn indent_json(json: &str) -> String {
    let mut out = String::new();
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    for c in json.chars() {
        match c {
            _ if in_string => {
                in_string = escaped || c != '"';
                escaped = !escaped && c == '\\';
                out.push(c);
            }
            '{' | '[' | ',' => {
                depth += usize::from(c != ',');
                out.push(c);
                new_line(&mut out, depth);
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                out.truncate(out.trim_end().len());
                if !out.ends_with(['{', '[']) {
                    new_line(&mut out, depth);
                }
                out.push(c);
            }
            ':' => out.push_str(": "),
            _ if c.is_whitespace() => {}
            _ => {
                in_string = c == '"';
                out.push(c);
            }
        }
    }
    out
}

/// Puts adjacent tags on separate lines. It does not parse, so it also works on malformed and truncated documents.
fn indent_xml(xml: &str) -> String {
    let mut out = String::new();
    let mut depth = 0_usize;
    for piece in xml.trim().split_inclusive('>') {
        let (text, tag) = piece.split_at(piece.find('<').unwrap_or(piece.len()));
        let closes = tag.starts_with("</");
        depth = depth.saturating_sub(closes.into());
        if text.trim().is_empty() && !out.is_empty() {
            new_line(&mut out, depth);
        } else {
            out.push_str(text);
        }
        out.push_str(tag);
        let opens = !(tag.is_empty()
            || closes
            || tag.starts_with("<?")
            || tag.starts_with("<!")
            || tag.ends_with("/>"));
        depth += usize::from(opens);
    }
    out
}

fn hex_dump(bytes: &[u8]) -> String {
    let lines = ferrymq_operations::hex_dump(bytes)
        .map(|(offset, digits, text)| format!("{offset:04x}  {digits:39}  {text}"));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indented_json_keeps_numbers_order_and_duplicate_keys() {
        assert_eq!(
            indent_json(r#"{"b":1.10,"b":[ ],"a":"\\\", {"}"#),
            "{\n  \"b\": 1.10,\n  \"b\": [],\n  \"a\": \"\\\\\\\", {\"\n}"
        );
    }

    #[test]
    fn truncated_xml_is_indented() {
        assert_eq!(
            indent_xml("<?xml?><a><b>1 > 0</b><c/><d"),
            "<?xml?>\n<a>\n  <b>1 > 0</b>\n  <c/>\n  <d"
        );
    }
}
