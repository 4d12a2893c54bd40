//! `--lines` of `get`, `browse` and `sub`: one line for each message.

use ferrymq_operations::Message;

use crate::failure::Failure;
use crate::output::Output;

/// Refuses `--lines` with JSON output. Clap misses a conflict with a global option that precedes the command.
pub(super) fn check(lines: bool, output: &Output) -> Result<(), Failure> {
    if lines && !output.is_text() {
        return Err(Failure::Usage(
            "give either --lines or -o json or ndjson, not both; JSON output already has one line per message".to_owned(),
        ));
    }
    Ok(())
}

/// Writes a body as one line. Only inner newlines are escaped, so whatever `put --lines` read comes back unchanged.
pub(super) fn write(output: &mut Output, message: &Message) -> Result<(), Failure> {
    let data = crate::message::printed_data(message);
    let body = data.strip_suffix(b"\n").unwrap_or(&data);
    let parts: Vec<&[u8]> = body.split(|byte| *byte == b'\n').collect();
    if parts.len() > 1 {
        output.remark(&format!(
            "warning: message {} has {} lines, which are joined with \\n; -o ndjson keeps bodies unchanged",
            message.id(),
            parts.len()
        ));
    }
    let line = parts.join(&b"\\n"[..]);
    if output.is_terminal() {
        return output.line(&String::from_utf8_lossy(&line));
    }
    output.bytes(&line)?;
    output.bytes(b"\n")
}
