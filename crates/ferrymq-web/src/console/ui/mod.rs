//! The components that pages are built from. Markup comes only from the templates, which escape every value.

#![allow(
    unused_qualifications,
    clippy::let_underscore_must_use,
    reason = "in code that askama generates for an enum"
)]

pub(crate) mod cause;
pub(crate) mod chart;
mod form;
pub(crate) mod format;
pub(crate) mod problem;
pub(crate) mod prose;
mod table;

use std::fmt::{self, Display};
use std::ops::{Add, AddAssign};

use askama::Template;
use ferrymq_types::{ReasonCode, Timestamp};

use crate::error::Error;
pub(crate) use form::{Field, Form};
pub(crate) use table::Table;

/// Rendered markup. Converting a string into it escapes the string.
#[derive(Debug, Clone, Default)]
pub(crate) struct Html(String);

impl Html {
    pub(crate) fn render(template: &impl Template) -> Self {
        Self(
            template
                .render()
                .expect("templates only format strings and numbers"),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn only_if(self, condition: bool) -> Self {
        if condition { self } else { Self::default() }
    }
}

impl askama::filters::HtmlSafe for Html {}

impl Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl axum::response::IntoResponse for Html {
    fn into_response(self) -> axum::response::Response {
        axum::response::Html(self.0).into_response()
    }
}

impl From<&str> for Html {
    fn from(text: &str) -> Self {
        Self::render(&Element::Text(text))
    }
}

impl From<&String> for Html {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<String> for Html {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<u64> for Html {
    fn from(number: u64) -> Self {
        format::count(number).into()
    }
}

impl From<u32> for Html {
    fn from(number: u32) -> Self {
        u64::from(number).into()
    }
}

impl<T: Into<Self>> From<Option<T>> for Html {
    fn from(content: Option<T>) -> Self {
        content.map(Into::into).unwrap_or_default()
    }
}

impl<T: Into<Self>> AddAssign<T> for Html {
    fn add_assign(&mut self, other: T) {
        self.0.push_str(&other.into().0);
    }
}

impl<T: Into<Self>> Add<T> for Html {
    type Output = Self;

    fn add(mut self, other: T) -> Self {
        self += other;
        self
    }
}

impl FromIterator<Self> for Html {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Add::add)
    }
}

/// The cells of a table row, from values of any types that convert to [`Html`].
macro_rules! cells {
    ($($cell:expr),* $(,)?) => { [$($crate::console::ui::Html::from($cell)),*] };
}

/// Labelled values for [`facts`] and [`stats`].
macro_rules! labelled {
    ($(($label:expr, $value:expr $(,)?)),* $(,)?) => { vec![$(($label, $crate::console::ui::Html::from($value))),*] };
}

pub(crate) use {cells, labelled};

/// The colour of a state, most severe first. Text always accompanies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Bad,
    Warn,
    Info,
    Good,
    Neutral,
}

impl Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bad => "bad",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Good => "good",
            Self::Neutral => "neutral",
        })
    }
}

#[derive(Debug)]
pub(crate) struct Tab<'a> {
    pub(crate) label: &'a str,
    pub(crate) href: String,
    pub(crate) current: bool,
}

#[derive(Template)]
#[template(path = "element.html")]
enum Element<'a> {
    Text(&'a str),
    Tag {
        name: &'static str,
        class: &'a str,
        content: Html,
    },
    Link {
        href: &'a str,
        class: &'static str,
        content: Html,
    },
    Time(Timestamp),
    Bar {
        label: &'a str,
        class: Tone,
        value: u64,
        max: u64,
    },
    Selector(u64),
    Code(Html),
    Card {
        title: &'a str,
        actions: Html,
        body: Html,
    },
    Facts {
        class: &'static str,
        facts: Vec<(&'a str, Html)>,
    },
    Tabs {
        label: &'a str,
        class: &'static str,
        tabs: Vec<Tab<'a>>,
    },
}

pub(crate) fn tag(name: &'static str, class: &str, content: impl Into<Html>) -> Html {
    Html::render(&Element::Tag {
        name,
        class,
        content: content.into(),
    })
}

pub(crate) fn link(href: &str, content: impl Into<Html>) -> Html {
    Html::render(&Element::Link {
        href,
        class: "",
        content: content.into(),
    })
}

/// A link that looks like a button.
pub(crate) fn button(href: &str, label: &str) -> Html {
    Html::render(&Element::Link {
        href,
        class: "button",
        content: label.into(),
    })
}

pub(crate) fn badge(tone: Tone, text: &str) -> Html {
    tag("span", &format!("badge {tone}"), text)
}

pub(crate) fn notice(tone: Tone, content: impl Into<Html>) -> Html {
    tag("div", &format!("notice {tone}"), content)
}

pub(crate) fn error_notice(error: &Error) -> Html {
    let reason = error.reason.map(|reason| {
        detail(prose::commands(&format!(
            "{reason}. {}",
            error.hint().unwrap_or_default()
        )))
    });
    notice(
        Tone::Bad,
        tag("p", "sentence", prose::commands(&error.to_string())) + reason,
    )
}

/// A secondary line under the main text of a cell.
pub(crate) fn detail(content: impl Into<Html>) -> Html {
    tag("small", "", content)
}

pub(crate) fn note(content: impl Into<Html>) -> Html {
    tag("p", "note", content)
}

pub(crate) fn mono(text: &str) -> Html {
    tag("code", "", text).only_if(!text.is_empty())
}

pub(crate) fn code_block(content: impl Into<Html>) -> Html {
    Html::render(&Element::Code(content.into()))
}

/// The script shows it in the viewer's time zone. 0 is no time.
pub(crate) fn time(ms: u64) -> Html {
    Html::render(&Element::Time(Timestamp::from_millis(ms))).only_if(ms != 0)
}

pub(crate) fn reason(code: u32) -> Html {
    tag("span", "whole", ReasonCode::new(code).to_string()).only_if(code != 0)
}

pub(crate) fn bar(label: &str, class: Tone, value: u64, max: u64) -> Html {
    Html::render(&Element::Bar {
        label,
        class,
        value,
        max: max.max(1),
    })
}

/// The checkbox that selects a message.
pub(crate) fn selector(position: u64) -> Html {
    Html::render(&Element::Selector(position))
}

pub(crate) fn card(title: &str, body: impl Into<Html>) -> Html {
    card_with(title, Html::default(), body)
}

pub(crate) fn card_with(title: &str, actions: impl Into<Html>, body: impl Into<Html>) -> Html {
    Html::render(&Element::Card {
        title,
        actions: actions.into(),
        body: body.into(),
    })
}

/// Side by side, where there is room.
pub(crate) fn columns(cards: Html) -> Html {
    tag("div", "columns", cards)
}

pub(crate) fn row(items: impl Into<Html>) -> Html {
    tag("div", "row", items)
}

/// Says why a list is empty and what to do next.
pub(crate) fn empty(title: &str, advice: impl Into<Html>) -> Html {
    tag("div", "empty", tag("strong", "", title) + note(advice))
}

/// Names and values. Empty values are left out.
pub(crate) fn facts(mut facts: Vec<(&str, Html)>) -> Html {
    facts.retain(|(_, value)| !value.is_empty());
    Html::render(&Element::Facts {
        class: "facts",
        facts,
    })
}

/// A row of headline numbers.
pub(crate) fn stats(facts: Vec<(&str, Html)>) -> Html {
    Html::render(&Element::Facts {
        class: "stats",
        facts,
    })
}

/// The pages of a section.
pub(crate) fn tabs(tabs: Vec<Tab<'_>>) -> Html {
    Html::render(&Element::Tabs {
        label: "Section",
        class: "tabs",
        tabs,
    })
}

/// A choice between views of one page.
pub(crate) fn switch<'a>(label: &'a str, tabs: Vec<Tab<'a>>) -> Html {
    Html::render(&Element::Tabs {
        label,
        class: "switch",
        tabs,
    })
}
