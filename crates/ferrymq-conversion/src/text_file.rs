//! Decodes the text files that users bring: MQSC scripts, rules tables, XML, TOML and JSON.
//!
//! A file is UTF-8, unless a byte-order mark or a declaration in its first two lines names another encoding. That is never guessed: one wrong
//! letter in a distinguished name makes a blocking rule match nobody.

use std::io::{self, Read};

use encoding_rs::{Encoding, UTF_8};

/// The syntax of a file. A byte that cannot be decoded becomes U+FFFD, which only a comment may contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// MQSC and dead-letter rules tables: a comment line starts with `*`.
    Script,
    /// TOML: the caller refuses a value with U+FFFD.
    Toml,
    /// XML: the caller refuses a value with U+FFFD.
    Xml,
    /// JSON: no comments.
    Json,
}

/// Why a file is not readable text, with the line and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextError {
    line: usize,
    encoding: &'static str,
    syntax: Syntax,
}

impl core::fmt::Display for TextError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let (line, encoding) = (self.line, self.encoding);
        write!(
            f,
            "line {line}: the text is not valid {encoding}; save the file as UTF-8"
        )?;
        if self.syntax == Syntax::Script {
            f.write_str(", or name its encoding in the first line: * encoding: windows-1252")?;
        }
        Ok(())
    }
}

impl core::error::Error for TextError {}

/// Reads and decodes a whole file of at most `length_max` bytes.
///
/// # Errors
/// The error of `source`, or `InvalidData` if the file is too long or cannot be decoded.
pub fn read(source: impl Read, syntax: Syntax, length_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    source
        .take(length_max.saturating_add(1))
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > length_max {
        let cause = format!("it is longer than {length_max} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
    }
    decode(&bytes, syntax).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Decodes a whole file. The result has no byte-order mark, and its lines end in `\n`.
///
/// # Errors
/// [`TextError`] for the first line that cannot be decoded.
pub fn decode(bytes: &[u8], syntax: Syntax) -> Result<String, TextError> {
    LineDecoder::new(syntax).decode(bytes)
}

/// Whether a file that starts with these bytes is UTF-16, which a [`LineDecoder`] must get whole.
#[must_use]
pub fn is_wide(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// Decodes input that arrives line by line, as from a pipe.
#[derive(Debug)]
pub struct LineDecoder {
    syntax: Syntax,
    /// The number of lines so far.
    lines: usize,
    declared: Option<&'static Encoding>,
}

impl LineDecoder {
    /// A decoder at the start of a file.
    #[must_use]
    pub const fn new(syntax: Syntax) -> Self {
        Self {
            syntax,
            lines: 0,
            declared: None,
        }
    }

    /// Decodes the next whole lines, with their line ends.
    ///
    /// # Errors
    /// [`TextError`] for the first line that cannot be decoded.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<String, TextError> {
        let mut first_lines = bytes
            .split(|it| *it == b'\n')
            .take(2_usize.saturating_sub(self.lines));
        self.declared = self
            .declared
            .or_else(|| first_lines.find_map(declared_encoding));
        // Converters such as iconv leave the declaration as it was.
        let declared = self.declared.filter(|_| str::from_utf8(bytes).is_err());
        let (text, encoding, is_damaged) = declared.unwrap_or(UTF_8).decode(bytes);
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        for line in text.lines() {
            self.lines = self.lines.saturating_add(1);
            let may_be_comment = match self.syntax {
                Syntax::Script => line.starts_with('*'),
                Syntax::Toml | Syntax::Xml => true,
                Syntax::Json => false,
            };
            // UTF-32, and UTF-16 without a mark, decode to text with NUL characters.
            if line.contains('\0')
                || (is_damaged && !may_be_comment && line.contains(char::REPLACEMENT_CHARACTER))
            {
                return Err(TextError {
                    line: self.lines,
                    encoding: encoding.name(),
                    syntax: self.syntax,
                });
            }
        }
        Ok(text)
    }
}

/// The encoding in `* encoding: NAME`, `# encoding: NAME` or `<?xml ... encoding="NAME"?>`.
fn declared_encoding(line: &[u8]) -> Option<&'static Encoding> {
    let line = line.utf8_chunks().next()?.valid();
    if !line.starts_with(['*', '#']) && !line.starts_with("<?xml") {
        return None;
    }
    let value = line
        .split_once("coding")?
        .1
        .trim_start()
        .strip_prefix([':', '='])?;
    let name = value.trim_start_matches([' ', '"', '\'']).chars();
    let name = name.take_while(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    Encoding::for_label_no_replacement(String::from_iter(name).as_bytes())
        .map(Encoding::output_encoding)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "* Fähre\nDESCR('Süd 🚢')\n\nEND";

    fn refusal(bytes: &[u8], syntax: Syntax) -> String {
        decode(bytes, syntax).unwrap_err().to_string()
    }

    #[test]
    fn every_marked_form_and_line_end_gives_the_same_text() {
        for line_end in ["\n", "\r\n", "\r"] {
            let plain = TEXT.replace('\n', line_end);
            let marked = format!("\u{feff}{plain}");
            let forms: [Vec<u8>; 4] = [
                plain.bytes().collect(),
                marked.bytes().collect(),
                marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ];
            for bytes in forms {
                assert_eq!(decode(&bytes, Syntax::Script).unwrap(), TEXT, "{bytes:?}");
            }
        }
    }

    #[test]
    fn utf_32_and_unmarked_utf_16_are_refused() {
        for bytes in [&b"{\0}\0"[..], b"\xff\xfe\0\0{\0\0\0}\0\0\0"] {
            assert!(refusal(bytes, Syntax::Json).ends_with("save the file as UTF-8"));
        }
    }

    #[test]
    fn a_legacy_encoding_is_read_only_when_declared() {
        assert!(
            refusal(b"A\r\nS\xfcd", Syntax::Script)
                .starts_with("line 2: the text is not valid UTF-8")
        );
        let script = decode(b"* encoding: windows-1251\n\xde\xe3", Syntax::Script);
        assert!(script.unwrap().ends_with("\nЮг"));
        let xml = decode(
            b"<?xml version='1.0' encoding='ISO-8859-1'?><a>S\xfcd</a>",
            Syntax::Xml,
        );
        assert!(xml.unwrap().ends_with("<a>Süd</a>"));
    }

    #[test]
    fn only_comments_may_contain_undeclared_bytes() {
        assert_eq!(
            decode(b"* S\xfcd\nEND", Syntax::Script).unwrap(),
            "* S\u{fffd}d\nEND"
        );
        assert!(refusal(b"* encoding: morse\nS\xfcd", Syntax::Script).starts_with("line 2"));
    }

    #[test]
    fn truncated_and_oversized_files_are_refused() {
        assert!(
            refusal(b"\xff\xfeA\0\n\0B", Syntax::Json)
                .starts_with("line 2: the text is not valid UTF-16")
        );
        assert_eq!(read(&b"{}"[..], Syntax::Json, 2).unwrap(), "{}");
        let error = read(&b"{ }"[..], Syntax::Json, 2).unwrap_err();
        assert_eq!(error.to_string(), "it is longer than 2 bytes");
    }
}
