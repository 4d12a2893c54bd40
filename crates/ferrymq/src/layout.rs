//! The two forms of a command's result: a JSON document and a table.

use ferrymq_types::Timestamp;

/// A JSON object, written like the fields of a struct. Unlike `json!`, it keeps the order of its keys.
///
/// `#[serde(flatten)]` on an `Option` of another document adds that one's keys only if it is there.
macro_rules! document {
    ($($(#[$attribute:meta])* $key:ident $(: $value:expr)?),+ $(,)?) => {{
        #[allow(non_camel_case_types, reason = "each key also names the type of its value")]
        mod keys {
            #[derive(::serde::Serialize)]
            pub(crate) struct Document<$($key),+> {
                $($(#[$attribute])* pub(crate) $key: $key),+
            }
        }
        keys::Document { $($key $(: $value)?),+ }
    }};
}

/// A [`Table`] with a row for each item. Each column is a heading and the value of its cells.
macro_rules! table {
    ($items:expr, |$item:pat_param| { $($heading:literal => $cell:expr),+ $(,)? }) => {
        $crate::layout::Table {
            heading: vec![$($heading),+],
            rows: $items.into_iter().map(|$item| vec![$($cell.to_string()),+]).collect(),
        }
    };
}

pub(crate) use {document, table};

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) heading: Vec<&'static str>,
    pub(crate) rows: Vec<Vec<String>>,
}

impl Table {
    /// Leaves out the column with this heading, unless it `is_shown`.
    pub(crate) fn optional(mut self, heading: &str, is_shown: bool) -> Self {
        let found = self.heading.iter().position(|it| *it == heading);
        if let Some(column) = found.filter(|_| !is_shown) {
            self.heading.remove(column);
            for row in &mut self.rows {
                row.remove(column);
            }
        }
        self
    }
}

/// `None` for an empty text, which protobuf sends for an absent one.
pub(crate) fn given(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

/// The cell for a value that may be absent.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Milliseconds since 1970 as RFC 3339.
pub(crate) fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_string()
}
