//! The rows of the tables that say what DISPLAY shows of a status.

use ferrymq_objects::{AttributeForm, AttributeValue, mqsc_date, mqsc_time};
use ferrymq_types::Timestamp;

/// A keyword of status, and how it is read.
pub(crate) struct StatusRow<T: 'static> {
    pub(crate) keyword: &'static str,
    /// Whether it is a number.
    pub(crate) number: bool,
    /// Whether `SAVED` shows it too.
    pub(crate) saved: bool,
    pub(crate) get: fn(&T) -> Option<AttributeValue>,
}

pub(crate) fn text(t: &str) -> Option<AttributeValue> {
    Some(AttributeValue::Text(t.to_owned()))
}

pub(crate) fn word(w: &str) -> Option<AttributeValue> {
    Some(AttributeValue::Word(w.to_owned()))
}

pub(crate) const fn number(n: u64) -> Option<AttributeValue> {
    Some(AttributeValue::Number(n))
}

pub(crate) fn yes_no(yes: bool) -> Option<AttributeValue> {
    word(if yes { "YES" } else { "NO" })
}

/// A date, blank if there is none.
pub(crate) fn date(t: Option<Timestamp>) -> Option<AttributeValue> {
    text(&t.map_or_else(String::new, mqsc_date))
}

/// A time, blank if there is none.
pub(crate) fn time(t: Option<Timestamp>) -> Option<AttributeValue> {
    text(&t.map_or_else(String::new, mqsc_time))
}

macro_rules! status_rows {
    ($name:ident: $type:ty; $($keyword:literal, $number:literal, $saved:literal, $get:expr;)+) => {
        pub(crate) static $name: &[$crate::status_row::StatusRow<$type>] = &[$($crate::status_row::StatusRow {
            keyword: $keyword,
            number: $number,
            saved: $saved,
            get: $get,
        }),+];
    };
}

pub(crate) use status_rows;

/// A keyword that DISPLAY knows, and whether it is a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) keyword: &'static str,
    pub(crate) number: bool,
    pub(crate) flag: bool,
    pub(crate) list: bool,
}

pub(crate) fn of_spec(spec: &'static ferrymq_objects::AttributeSpec) -> Shown {
    // `MAXPRTY` is shown only, so its form does not say that it is a number.
    let number = matches!(spec.form, AttributeForm::Number { .. }) || spec.keyword == "MAXPRTY";
    Shown {
        keyword: spec.keyword,
        number,
        flag: spec.form == AttributeForm::Flag,
        list: matches!(spec.form, AttributeForm::List { .. }),
    }
}

pub(crate) const fn plain(keyword: &'static str, number: bool) -> Shown {
    Shown {
        keyword,
        number,
        flag: false,
        list: false,
    }
}

pub(crate) fn keywords<T>(rows: &[StatusRow<T>]) -> Vec<Shown> {
    rows.iter().map(|it| plain(it.keyword, it.number)).collect()
}

pub(crate) fn shown<T>(
    rows: &'static [StatusRow<T>],
    of: &T,
) -> Vec<(&'static str, AttributeValue)> {
    let all = rows.iter();
    all.filter_map(|r| Some((r.keyword, (r.get)(of)?)))
        .collect()
}
