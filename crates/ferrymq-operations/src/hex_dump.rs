//! Binary data for a person to read.

/// Sixteen bytes a line: their offset, their digits in groups of four, and their characters, with a dot for what is not printable.
pub fn hex_dump(data: &[u8]) -> impl Iterator<Item = (usize, String, String)> {
    let character = |byte: &u8| match byte {
        b' '..=b'~' => char::from(*byte),
        _ => '.',
    };
    data.chunks(16).enumerate().map(move |(index, line)| {
        let digits: Vec<_> = line.chunks(2).map(hex::encode).collect();
        let text = line.iter().map(character).collect();
        (index * 16, digits.join(" "), text)
    })
}
