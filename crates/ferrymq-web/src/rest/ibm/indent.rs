//! JSON in the layout of IBM MQ, which shell scripts read line by line.

use serde_json::Value;

/// One member on each line, indented by two spaces. An only member stays on the line of its bracket.
pub(super) fn indented(value: &Value) -> String {
    let mut text = String::new();
    write(&mut text, value, 0);
    text
}

fn write(text: &mut String, value: &Value, depth: usize) {
    let (brackets, members): (_, Vec<_>) = match value {
        Value::Object(fields) => (
            ['{', '}'],
            fields.iter().map(|(name, it)| (Some(name), it)).collect(),
        ),
        Value::Array(items) => (['[', ']'], items.iter().map(|it| (None, it)).collect()),
        scalar => return text.push_str(&scalar.to_string()),
    };
    let has_lines = members.len() > 1;
    let inner = depth + usize::from(has_lines);
    let new_line = |text: &mut String, depth| {
        if has_lines {
            text.push('\n');
            text.push_str(&"  ".repeat(depth));
        }
    };
    text.push(brackets[0]);
    for (index, (name, member)) in members.into_iter().enumerate() {
        if index > 0 {
            text.push(',');
        }
        new_line(text, inner);
        if let Some(name) = name {
            text.push_str(&Value::from(name.as_str()).to_string());
            text.push_str(": ");
        }
        write(text, member, inner);
    }
    new_line(text, depth);
    text.push(brackets[1]);
}
