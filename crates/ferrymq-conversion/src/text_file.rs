//! Decodes the text files that users bring: MQSC scripts, rules tables, XML, TOML and JSON.
//!
//! UTF-8, UTF-16 and UTF-32 are recognised with or without a byte-order mark, and every kind of line end becomes `\n`.
//! A legacy encoding is used only if the file names it in its first two lines. It is never guessed: one wrong letter in a
//! distinguished name makes a blocking rule match nobody.

use std::io::{self, Read};

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

/// The syntax of a file, which decides where its comments are. Comments may contain any bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// MQSC and dead-letter rules tables: a comment line starts with `*`.
    Script,
    /// TOML: a comment starts with `#`.
    Toml,
    /// XML: a comment lies between `<!--` and `-->`.
    Xml,
    /// JSON: no comments.
    Json,
}

/// Why a file is not readable text, with the line and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextError {
    line: usize,
    cause: String,
}

impl core::fmt::Display for TextError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "line {}: {}", self.line, self.cause)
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
    let mut decoder = LineDecoder::new(syntax);
    match Wide::detect(bytes) {
        Some(wide) => decoder.decode(wide.decode(bytes)?.as_bytes()),
        None => decoder.decode(bytes),
    }
}

/// Whether a file that starts with these bytes is UTF-16 or UTF-32, which a [`LineDecoder`] cannot read.
#[must_use]
pub fn is_wide(start: &[u8]) -> bool {
    Wide::detect(start).is_some()
}

/// Decodes input that arrives line by line, as from a pipe.
#[derive(Debug)]
pub struct LineDecoder {
    syntax: Syntax,
    line: usize,
    declared: Option<String>,
    in_xml_comment: bool,
}

impl LineDecoder {
    /// A decoder at the start of a file.
    #[must_use]
    pub const fn new(syntax: Syntax) -> Self {
        Self {
            syntax,
            line: 0,
            declared: None,
            in_xml_comment: false,
        }
    }

    /// Decodes the next whole lines, with their line ends.
    ///
    /// # Errors
    /// [`TextError`] for the first line that cannot be decoded.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<String, TextError> {
        let mut text = String::with_capacity(bytes.len());
        // DOS editors end a file with Ctrl-Z.
        let mut rest = bytes.strip_suffix(b"\x1a").unwrap_or(bytes);
        while !rest.is_empty() {
            let end = rest.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
            let (line, tail) = rest.split_at(end.unwrap_or(rest.len()));
            self.line = self.line.saturating_add(1);
            // Files joined with `cat` keep their byte-order marks.
            self.push_line(
                line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line),
                &mut text,
            )?;
            text.extend(end.map(|_| '\n'));
            rest = match tail {
                [b'\r', b'\r', b'\n', tail @ ..] | [b'\r', b'\n', tail @ ..] | [_, tail @ ..] => {
                    tail
                }
                [] => tail,
            };
        }
        Ok(text)
    }

    fn push_line(&mut self, line: &[u8], text: &mut String) -> Result<(), TextError> {
        if self.line <= 2 && self.declared.is_none() {
            self.declared = declared_encoding(line);
        }
        let code = self.without_comments(line);
        // Valid UTF-8 wins over a declaration: converters such as iconv leave the declaration as it was.
        if let Ok(line) = str::from_utf8(line) {
            text.push_str(line);
        } else if str::from_utf8(&code).is_ok() {
            for chunk in line.utf8_chunks() {
                text.push_str(chunk.valid());
                text.push_str(&WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0);
            }
        } else {
            let decoded = self.decode_legacy(line);
            text.push_str(&decoded.map_err(|cause| TextError {
                line: self.line,
                cause,
            })?);
        }
        Ok(())
    }

    fn decode_legacy(&self, line: &[u8]) -> Result<String, String> {
        let encoding = match &self.declared {
            None => UTF_8,
            Some(name) => Encoding::for_label_no_replacement(name.as_bytes())
                .ok_or_else(|| {
                    format!("the file declares the unknown encoding {name}; save it as UTF-8")
                })?
                .output_encoding(),
        };
        let decoded = encoding.decode_without_bom_handling_and_without_replacement(line);
        decoded.map(String::from).ok_or_else(|| {
            let declaration = match self.syntax {
                Syntax::Script => ", or name its encoding in the first line: * encoding: windows-1252",
                Syntax::Toml => ", or name its encoding in the first line: # encoding: windows-1252",
                Syntax::Xml => ", or name its encoding in the XML declaration",
                Syntax::Json => "",
            };
            format!(
                "the text is not valid {}; save the file as UTF-8 (for example: iconv -f windows-1252 -t utf-8){declaration}",
                encoding.name()
            )
        })
    }

    fn without_comments(&mut self, line: &[u8]) -> Vec<u8> {
        let mut code = Vec::new();
        match self.syntax {
            Syntax::Script if line.starts_with(b"*") => {}
            Syntax::Script | Syntax::Json => code.extend(line),
            Syntax::Toml => {
                let (mut quote, mut escaped) = (None, false);
                for &byte in line {
                    match (quote, byte) {
                        (None, b'#') => break,
                        (None, b'"' | b'\'') => quote = Some(byte),
                        (Some(open), _) if open == byte && !escaped => quote = None,
                        _ => {}
                    }
                    escaped = quote == Some(b'"') && byte == b'\\' && !escaped;
                    code.push(byte);
                }
            }
            Syntax::Xml => {
                let mut rest = line;
                while let [byte, tail @ ..] = rest {
                    let mark = if self.in_xml_comment { "-->" } else { "<!--" };
                    self.in_xml_comment ^= rest.starts_with(mark.as_bytes());
                    if !self.in_xml_comment {
                        code.push(*byte);
                    }
                    rest = tail;
                }
            }
        }
        code
    }
}

/// The name in `* encoding: NAME`, `# encoding: NAME` or `<?xml ... encoding="NAME"?>`.
fn declared_encoding(line: &[u8]) -> Option<String> {
    const NAME_LENGTH_MAX: usize = 40;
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
    Some(name.take(NAME_LENGTH_MAX).collect())
}

/// UTF-16 or UTF-32.
#[derive(Debug, Clone, Copy)]
struct Wide {
    unit_bytes: usize,
    big_endian: bool,
}

impl Wide {
    /// Detects by the byte-order mark, or by the zero bytes of the ASCII characters that every supported syntax starts with.
    fn detect(start: &[u8]) -> Option<Self> {
        let (unit_bytes, big_endian) = match start {
            [0xff, 0xfe, 0, 0, ..] | [1..=0x7f, 0, 0, 0, ..] => (4, false),
            [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..=0x7f, ..] => (4, true),
            [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => (2, false),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => (2, true),
            _ => return None,
        };
        Some(Self {
            unit_bytes,
            big_endian,
        })
    }

    fn decode(self, bytes: &[u8]) -> Result<String, TextError> {
        let mut text = String::new();
        let mut push = |character: Option<char>| character.map(|c| text.push(c)).is_some();
        let (name, is_whole) = if self.unit_bytes == 2 {
            let unit = if self.big_endian {
                u16::from_be_bytes
            } else {
                u16::from_le_bytes
            };
            let (units, rest) = bytes.as_chunks::<2>();
            let mut characters = char::decode_utf16(units.iter().copied().map(unit));
            (
                "UTF-16",
                characters.all(|c| push(c.ok())) && rest.is_empty(),
            )
        } else {
            let unit = if self.big_endian {
                u32::from_be_bytes
            } else {
                u32::from_le_bytes
            };
            let (units, rest) = bytes.as_chunks::<4>();
            (
                "UTF-32",
                units.iter().all(|u| push(char::from_u32(unit(*u)))) && rest.is_empty(),
            )
        };
        if is_whole {
            return Ok(text);
        }
        Err(TextError {
            line: text.split('\n').count(),
            cause: format!(
                "the file starts as {name} but is damaged or cut off here; save it again as UTF-8"
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "* Fähre\nDESCR('Süd 🚢')\n\nEND";

    fn refusal(bytes: &[u8], syntax: Syntax) -> String {
        decode(bytes, syntax).unwrap_err().to_string()
    }

    #[test]
    fn every_unicode_form_and_line_end_gives_the_same_text() {
        for mark in ["", "\u{feff}"] {
            for line_end in ["\n", "\r\n", "\r", "\r\r\n"] {
                let text = format!("{mark}{}", TEXT.replace('\n', line_end));
                let forms: [Vec<u8>; 5] = [
                    text.bytes().collect(),
                    text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                    text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                    text.chars()
                        .map(u32::from)
                        .flat_map(u32::to_le_bytes)
                        .collect(),
                    text.chars()
                        .map(u32::from)
                        .flat_map(u32::to_be_bytes)
                        .collect(),
                ];
                for bytes in forms {
                    assert_eq!(decode(&bytes, Syntax::Script).unwrap(), TEXT, "{bytes:?}");
                }
            }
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
        assert!(
            refusal(b"# encoding: morse\na='\xfc'", Syntax::Toml)
                .contains("unknown encoding morse")
        );
    }

    #[test]
    fn only_comments_may_contain_undeclared_bytes() {
        assert_eq!(
            decode(b"* S\xfcd\nEND\x1a", Syntax::Script).unwrap(),
            "* Süd\nEND"
        );
        assert_eq!(
            decode(b"a = 'x' # \xfc", Syntax::Toml).unwrap(),
            "a = 'x' # ü"
        );
        assert_eq!(
            decode(b"<!--\n\xfc --><a/>", Syntax::Xml).unwrap(),
            "<!--\nü --><a/>"
        );
        assert!(refusal(b"a = \"\\\"# \xfc\"", Syntax::Toml).starts_with("line 1"));
        assert!(refusal(b"<!--\n--><a>\xfc</a>", Syntax::Xml).starts_with("line 2"));
    }

    #[test]
    fn truncated_and_oversized_files_are_refused() {
        assert!(
            refusal(b"\xff\xfeA\0\n\0B", Syntax::Json)
                .starts_with("line 2: the file starts as UTF-16")
        );
        assert_eq!(read(&b"{}"[..], Syntax::Json, 2).unwrap(), "{}");
        let error = read(&b"{ }"[..], Syntax::Json, 2).unwrap_err();
        assert_eq!(error.to_string(), "it is longer than 2 bytes");
    }
}
