//! The objects that DISPLAY has found: their filter, choice of attributes and layout.

use core::cmp::Ordering;

use ferrymq_objects::{AttributeValue, KeptObject, ObjectKind, flag_word};

use crate::statement::{Display, DisplayNoun, Filter, FilterValue, Operator, Pattern, Requested};

/// An object that DISPLAY found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DisplayedObject {
    /// Such as `AMQ8409I: Display Queue details.`
    pub heading: String,
    /// Keyword and value, in the order of display. A word that stands alone, such as `NOTRIGGER`, has no value.
    pub pairs: Vec<(String, Option<AttributeValue>)>,
}

/// An object before the choice of attributes.
pub(crate) struct Found {
    pub(crate) heading: &'static str,
    /// Always shown. The first two, name and type, come first; the others among the rest.
    pub(crate) keys: Vec<(&'static str, AttributeValue)>,
    /// The rest, in alphabetical order.
    pub(crate) rest: Vec<(&'static str, AttributeValue)>,
}

impl Found {
    fn get(&self, keyword: &str) -> Option<&AttributeValue> {
        let mut all = self.keys.iter().chain(&self.rest);
        all.find(|(k, _)| *k == keyword).map(|(_, v)| v)
    }
}

/// Applies `WHERE` and the choice of attributes.
pub(crate) fn selected(display: &Display, found: Vec<Found>) -> Vec<DisplayedObject> {
    found
        .into_iter()
        .filter(|f| {
            display
                .filter
                .as_ref()
                .is_none_or(|filter| passes(filter, f))
        })
        .map(|f| choose(display, f))
        .collect()
}

pub(crate) fn text(t: &str) -> AttributeValue {
    AttributeValue::Text(t.to_owned())
}

pub(crate) fn word(w: &str) -> AttributeValue {
    AttributeValue::Word(w.to_owned())
}

/// An object that is kept: its type comes behind its name, if it is the first that its table shows.
pub(crate) fn kept(object: &KeptObject) -> Found {
    let kind = object.name.kind();
    let mut keys = vec![(ObjectKind::Kept(kind).noun(), text(object.name.as_str()))];
    if let Some(of_type) = ObjectKind::Kept(kind).channel_type() {
        keys.push(("CHLTYPE", word(of_type)));
    }
    let mut rest = object.displayed();
    let type_keyword = kind.type_attribute().map(|s| s.keyword);
    if rest.first().is_some_and(|(k, _)| Some(*k) == type_keyword) {
        keys.push(rest.remove(0));
    }
    Found {
        heading: kind.messages().displayed,
        keys,
        rest,
    }
}

fn passes(filter: &Filter, found: &Found) -> bool {
    let Some(value) = found.get(&filter.keyword) else {
        return false;
    };
    // What the value is to each kind of operator; `None` where that kind does not apply to it.
    let (mut order, mut is_like, mut contains, mut contains_like) = (None, None, None, None);
    match (value, &filter.value) {
        (AttributeValue::Number(n), FilterValue::Number(with)) => order = Some(n.cmp(with)),
        (AttributeValue::Text(t) | AttributeValue::Word(t), FilterValue::Text(with)) => {
            order = Some(t.cmp(with));
            is_like = Some(Pattern::new(with).matches(t));
        }
        (AttributeValue::List(items), FilterValue::Text(with)) => {
            let pattern = Pattern::new(with);
            contains = Some(items.contains(with));
            contains_like = Some(items.iter().any(|item| pattern.matches(item)));
        }
        (_, FilterValue::Number(_) | FilterValue::Text(_)) => {}
    }
    match filter.operator {
        Operator::Less => order.is_some_and(Ordering::is_lt),
        Operator::Greater => order.is_some_and(Ordering::is_gt),
        Operator::LessOrEqual => order.is_some_and(Ordering::is_le),
        Operator::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
        Operator::Equal => order.is_some_and(Ordering::is_eq),
        Operator::NotEqual => order.is_some_and(Ordering::is_ne),
        Operator::Like => is_like == Some(true),
        Operator::NotLike => is_like == Some(false),
        Operator::Contains => contains == Some(true),
        Operator::Excludes => contains == Some(false),
        Operator::ContainsLike => contains_like == Some(true),
        Operator::ExcludesLike => contains_like == Some(false),
    }
}

/// Where a keyword stands among the others: in alphabetical order, but for some that came late.
///
/// Source: printed sessions of IBM MQ.
fn place(noun: DisplayNoun, keyword: &str) -> (usize, &str) {
    const LAST: [&str; 4] = ["CURSHCNV", "MAXSHCNV", "RVERSION", "RPRODUCT"];
    match (noun, keyword) {
        (DisplayNoun::QueueManager, "KEYRPWD") => (0, "SSLFIPS "),
        (DisplayNoun::ChannelStatus { .. }, _) => {
            let late = LAST.iter().position(|k| *k == keyword);
            (late.map_or(0, |at| at.saturating_add(1)), keyword)
        }
        _ => (0, keyword),
    }
}

impl Display {
    /// Whether every attribute is shown.
    ///
    /// Source: IBM MQ: without any asked for, all for one object by its full name, the keys alone for several.
    #[must_use]
    pub fn shows_all(&self) -> bool {
        match &self.requested {
            Requested::All => true,
            Requested::Unsaid => {
                self.noun == DisplayNoun::QueueManager
                    || matches!(self.noun, DisplayNoun::ApplicationStatus { .. })
                    || (self.filter.is_none() && !self.name.is_generic())
            }
            Requested::These(_) => false,
        }
    }
}

/// Always shown of a channel authentication record: whom it matches, and whether it maps or blocks them.
const RULE_KEYS: [&str; 9] = [
    "ADDRLIST", "USERLIST", "CLNTUSER", "QMNAME", "SSLPEER", "SSLCERTI", "ADDRESS", "USERSRC",
    "MCAUSER",
];

/// The key attributes and those asked for, the filtered one included.
pub(crate) fn choose(display: &Display, found: Found) -> DisplayedObject {
    let everything = display.shows_all();
    let filtered = display.filter.as_ref().map(|f| f.keyword.as_str());
    let of_rule = matches!(display.noun, DisplayNoun::ChannelRule { .. });
    let asked = |keyword: &str| {
        everything
            || (of_rule && RULE_KEYS.contains(&keyword))
            || filtered == Some(keyword)
            || match &display.requested {
                Requested::These(these) => these.iter().any(|t| t == keyword),
                Requested::All | Requested::Unsaid => false,
            }
    };
    let asked_for = found.rest.into_iter().filter(|(k, _)| asked(k));
    let mut keys = found.keys.into_iter();
    let lead: Vec<_> = keys.by_ref().take(2).collect();
    let mut rest: Vec<_> = keys.chain(asked_for).collect();
    // Records and what is kept have an order of their own.
    if !of_rule && !matches!(display.noun, DisplayNoun::Kept { .. }) {
        rest.sort_by_key(|(k, _)| place(display.noun, k));
    }
    DisplayedObject {
        heading: found.heading.to_owned(),
        pairs: lead
            .into_iter()
            .chain(rest)
            .map(|(keyword, value)| match value {
                AttributeValue::Flag(on) => (flag_word(keyword, on), None),
                AttributeValue::Number(_)
                | AttributeValue::Text(_)
                | AttributeValue::Word(_)
                | AttributeValue::List(_) => (keyword.to_owned(), Some(value)),
            })
            .collect(),
    }
}

/// Width of a column, blanks included.
const COLUMN: usize = 40;

/// The longest cell that shares its line.
const CELL_MAX: usize = 37;

impl DisplayedObject {
    /// The lines that `runmqsc` would print: the heading, then two columns that start at characters 4 and 44.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.heading.clone()];
        let mut left: Option<String> = None;
        for (keyword, value) in &self.pairs {
            let cell = match value {
                None => keyword.clone(),
                Some(AttributeValue::List(names)) if keyword == "NAMES" && !names.is_empty() => {
                    lines.extend(left.take().map(|cell| format!("   {cell}")));
                    lines.extend(name_lines(names));
                    continue;
                }
                Some(value) => format!("{keyword}({})", printed(value)),
            };
            // A list begins on a line of its own.
            let listed = matches!(value, Some(AttributeValue::List(_)));
            let short = cell.chars().count() <= CELL_MAX && !listed;
            match left.take() {
                Some(first) if short => lines.push(format!("   {first:<COLUMN$}{cell}")),
                Some(first) => {
                    lines.push(format!("   {first}"));
                    lines.push(format!("   {cell}"));
                }
                None if short => left = Some(cell),
                None => lines.push(format!("   {cell}")),
            }
        }
        lines.extend(left.map(|cell| format!("   {cell}")));
        lines
    }
}

/// `NAMES` has a line for each name.
fn name_lines(names: &[String]) -> Vec<String> {
    let last = names.len().saturating_sub(1);
    let line = |(at, name): (usize, &String)| {
        let begin = if at == 0 { "   NAMES(" } else { "        ," };
        let end = if at == last { ")" } else { "" };
        format!("{begin}{}{end}", clean(name))
    };
    names.iter().enumerate().map(line).collect()
}

/// A value between its brackets. Control characters, which a partner's certificate may hold, are not passed on to a terminal.
fn printed(value: &AttributeValue) -> String {
    let text = match value {
        AttributeValue::Number(n) => return n.to_string(),
        AttributeValue::Text(t) | AttributeValue::Word(t) => t.clone(),
        AttributeValue::List(items) => items.join(","),
        AttributeValue::Flag(_) => String::new(),
    };
    if text.is_empty() {
        " ".to_owned()
    } else {
        clean(&text)
    }
}

/// Without control characters but the tab.
#[must_use]
pub fn clean(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() && c != '\t' { '?' } else { c })
        .collect()
}

/// Takes the keys out of what is shown, in their order.
pub(crate) fn keyed(
    heading: &'static str,
    first: Vec<(&'static str, AttributeValue)>,
    keys: &[&str],
    all: Vec<(&'static str, AttributeValue)>,
) -> Found {
    let (of_key, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(k, _)| keys.contains(k));
    Found {
        heading,
        keys: first.into_iter().chain(of_key).collect(),
        rest,
    }
}
