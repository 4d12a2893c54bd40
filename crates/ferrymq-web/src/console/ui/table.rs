//! Data tables.

use askama::Template;

use super::{Html, link, tag};

#[derive(Debug)]
struct Column {
    label: &'static str,
    heading: Html,
    class: &'static str,
    sorted: Option<&'static str>,
}

#[derive(Debug, Template)]
#[template(path = "table.html")]
pub(crate) struct Table {
    caption: &'static str,
    columns: Vec<Column>,
    rows: Vec<Vec<Html>>,
    keys: Vec<String>,
}

impl Table {
    pub(crate) fn new<const N: usize>(
        caption: &'static str,
        labels: [&'static str; N],
        rows: impl IntoIterator<Item = [Html; N]>,
    ) -> Self {
        let columns = labels.map(|label| Column {
            label,
            heading: label.into(),
            class: "",
            sorted: None,
        });
        Self {
            caption,
            columns: columns.into(),
            rows: rows.into_iter().map(Vec::from).collect(),
            keys: Vec::new(),
        }
    }

    /// Names each row, so that a live update can keep it in its place. Without keys, a row's first link names it.
    pub(crate) fn keyed(self, keys: impl IntoIterator<Item = String>) -> Self {
        Self {
            keys: keys.into_iter().collect(),
            ..self
        }
    }

    fn change(mut self, labels: &[&str], change: impl FnMut(&mut Column)) -> Self {
        self.columns
            .iter_mut()
            .filter(|column| labels.contains(&column.label))
            .for_each(change);
        self
    }

    /// Aligns these columns to the right.
    pub(crate) fn numeric(self, labels: &[&str]) -> Self {
        self.change(labels, |column| column.class = "number")
    }

    /// Lets the text of these columns wrap.
    pub(crate) fn prose(self, labels: &[&str]) -> Self {
        self.change(labels, |column| column.class = "prose")
    }

    /// Makes a column of buttons or checkboxes narrow, with a heading for screen readers only.
    pub(crate) fn controls(self, label: &str) -> Self {
        self.change(&[label], |column| {
            (column.class, column.heading) = ("controls", tag("span", "hidden", label))
        })
    }

    /// Links a heading to the page sorted by it. `sorted` is the `aria-sort` value if that is the current order.
    pub(crate) fn sortable(self, label: &str, href: &str, sorted: Option<&'static str>) -> Self {
        self.change(&[label], |column| {
            (column.heading, column.sorted) = (link(href, label), sorted)
        })
    }

    /// The table, or an explanation if it has no rows.
    pub(crate) fn or_empty(self, title: &str, advice: impl Into<Html>) -> Html {
        if self.rows.is_empty() {
            super::empty(title, advice)
        } else {
            self.into()
        }
    }
}

impl From<Table> for Html {
    fn from(table: Table) -> Self {
        Self::render(&table)
    }
}
