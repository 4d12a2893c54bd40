//! XML with the lines of its parts, within limits and without documents beside it.

use roxmltree::{Document, Node, ParsingOptions};

use super::{NotReadable, Wrong};

/// Longest configuration that is read, in bytes: 4 MiB. The example of ActiveMQ has 8 KiB.
const LENGTH_MAX: usize = 4 * 1024 * 1024;

/// Elements, texts and comments of a configuration. Elements may lie within each other as deep as that: nothing here calls itself for them.
const NODES_MAX: u32 = 100_000;

/// Reads a configuration. One that declares a document type is refused: so there are no entities, and nothing else is ever read.
pub(super) fn read(text: &str) -> Result<Document<'_>, NotReadable> {
    if text.len() > LENGTH_MAX {
        return Err(NotReadable(format!("it is longer than {LENGTH_MAX} bytes")));
    }
    let options = ParsingOptions {
        allow_dtd: false,
        nodes_limit: NODES_MAX,
        ..ParsingOptions::default()
    };
    let document = Document::parse_with_options(text, options).map_err(|error| {
        NotReadable(if error == roxmltree::Error::NodesLimitReached {
            format!("it has too many elements, texts and comments; the limit is {NODES_MAX}")
        } else {
            typography(text).unwrap_or_else(|| error.to_string())
        })
    })?;
    // The decoder has replaced each invalid byte, which only a comment may contain.
    let is_damaged = |node: &Node<'_, '_>| {
        let own = node.text().filter(|_| node.is_text());
        let mut values = node.attributes().map(|it| it.value()).chain(own);
        values.any(|it| it.contains(char::REPLACEMENT_CHARACTER))
    };
    if let Some(node) = document.descendants().find(is_damaged) {
        let (line, _) = place(text, node.range().start);
        return Err(NotReadable(format!(
            "line {line}: the text is not valid UTF-8; save the file as UTF-8, or name its encoding in the XML declaration"
        )));
    }
    Ok(document)
}

/// What printing does to the marks of XML: what it needs, what stands there instead, and what has to come before.
const PRINTED: [(&str, &[char], &str); 2] = [
    ("\"", &['“', '”', '„', '‟', '«', '»', '‘', '’', '″'], "="),
    ("--", &['–', '—', '‒', '―'], "<!"),
];

/// Whether a text is no XML because it was printed: with typographic quotation marks and dashes, as web pages and word processors do.
fn typography(text: &str) -> Option<String> {
    let mut found = Vec::new();
    for (needed, printed, before) in PRINTED {
        let mut places = text.match_indices(printed).filter(|(at, _)| {
            let before_it = text.get(..*at).unwrap_or_default();
            before_it.ends_with(before)
        });
        if let Some((at, mark)) = places.next() {
            let (line, column) = place(text, at);
            found.push(format!(
                "{mark} in place of {needed}, first on line {line} at character {column}"
            ));
        }
    }
    (!found.is_empty()).then(|| {
        format!(
            "invalid XML with typographic quotes or dashes: {}. Replace them with ASCII characters",
            found.join("; ")
        )
    })
}

fn place(text: &str, at: usize) -> (usize, usize) {
    let before = text.get(..at).unwrap_or_default();
    let line = before.matches('\n').count().saturating_add(1);
    let last = before.rsplit('\n').next().unwrap_or_default();
    (line, last.chars().count().saturating_add(1))
}

/// Where the lines of a text begin.
#[derive(Debug)]
pub(super) struct Lines(Vec<usize>);

impl Lines {
    pub(super) fn of(text: &str) -> Self {
        Self(text.match_indices('\n').map(|(at, _)| at).collect())
    }

    /// The line of a place, counted from 1.
    fn at(&self, at: usize) -> u64 {
        let before = self.0.partition_point(|end| *end < at);
        (before as u64).saturating_add(1)
    }
}

/// An element that knows its line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Element<'a> {
    node: Node<'a, 'a>,
    lines: &'a Lines,
}

/// An attribute that knows its line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Given<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
    pub(super) line: u64,
}

impl<'a> Element<'a> {
    pub(super) fn root(document: &'a Document<'a>, lines: &'a Lines) -> Self {
        let node = document.root_element();
        Self { node, lines }
    }

    /// Its name without the namespace, which differs between releases.
    pub(super) fn name(self) -> &'a str {
        self.node.tag_name().name()
    }

    pub(super) fn line(self) -> u64 {
        self.lines.at(self.node.range().start)
    }

    pub(super) fn children(self) -> impl DoubleEndedIterator<Item = Self> {
        let lines = self.lines;
        let elements = self.node.children().filter(Node::is_element);
        elements.map(move |node| Self { node, lines })
    }

    /// Whether it or anything within it has this [name](Self::bean_name).
    pub(super) fn contains(self, name: &str) -> bool {
        let lines = self.lines;
        let mut nodes = self.node.descendants();
        nodes.any(|node| Self { node, lines }.bean_name() == name)
    }

    pub(super) fn attributes(self) -> impl Iterator<Item = Given<'a>> {
        let lines = self.lines;
        self.node.attributes().map(move |a| Given {
            name: a.name(),
            value: a.value().trim(),
            line: lines.at(a.range().start),
        })
    }

    pub(super) fn attribute(self, name: &str) -> Option<&'a str> {
        let mut given = self.attributes().filter(|a| a.name == name);
        given.next().map(|a| a.value)
    }

    /// Itself as if it were an attribute: its name and its text, whatever comments surround the text.
    pub(super) fn setting(self) -> Given<'a> {
        Given {
            name: self.name(),
            value: texts(self.node).next().unwrap_or_default(),
            line: self.line(),
        }
    }

    /// Whether a comment cuts its text in two.
    pub(super) fn has_split_text(self) -> bool {
        texts(self.node).nth(1).is_some()
    }

    /// Its name; of a Spring `bean`, the element name that stands for its class.
    pub(super) fn bean_name(self) -> String {
        let class = self.attribute("class").filter(|_| self.name() == "bean");
        let mut letters = class
            .and_then(|class| class.rsplit('.').next())
            .unwrap_or(self.name())
            .chars();
        letters
            .next()
            .map(|first| first.to_ascii_lowercase())
            .into_iter()
            .chain(letters)
            .collect()
    }

    /// Its attributes and its Spring `property` children.
    pub(super) fn properties(self) -> Result<Vec<Given<'a>>, Wrong> {
        let mut all: Vec<_> = self
            .attributes()
            .filter(|given| !matches!(given.name, "class" | "id"))
            .collect();
        for property in self.children().filter(|child| child.name() == "property") {
            let (name, line) = (
                property.attribute("name").unwrap_or_default(),
                property.line(),
            );
            let nested = || {
                Some(
                    property
                        .children()
                        .find(|child| child.name() == "value")?
                        .setting()
                        .value,
                )
            };
            let value = property
                .attribute("value")
                .or_else(nested)
                .ok_or_else(|| Wrong {
                    line,
                    why: format!("property {name} has no plain value: write it as value=\"...\""),
                })?;
            all.push(Given { name, value, line });
        }
        Ok(all)
    }
}

fn texts<'a>(node: Node<'a, 'a>) -> impl Iterator<Item = &'a str> {
    let texts = node
        .children()
        .filter(Node::is_text)
        .filter_map(|text| text.text());
    texts.map(str::trim).filter(|text| !text.is_empty())
}

impl Given<'_> {
    fn wrong(&self, expected: &str) -> Wrong {
        let Self { name, value, line } = self;
        let why = format!("{name} is {value:?}: expected {expected}");
        Wrong { line: *line, why }
    }

    pub(super) fn yes_no(&self) -> Result<bool, Wrong> {
        match self.value.to_ascii_lowercase().as_str() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(self.wrong("true or false")),
        }
    }

    pub(super) fn number(&self) -> Result<i64, Wrong> {
        self.value.parse().map_err(|_| self.wrong("a whole number"))
    }

    /// A number with a point, not below 0.
    pub(super) fn factor(&self) -> Result<f64, Wrong> {
        let number = self.value.parse().ok();
        number
            .filter(|n: &f64| n.is_finite() && *n >= 0.0)
            .ok_or_else(|| self.wrong("a non-negative number"))
    }
}
