//! Cuts an encoded message into its sections (3.2).

use crate::wire::{Item, Purpose, Scalar, check};

/// The sections, in the order that they have in a message. The number is the descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Section {
    Header = 0x70,
    DeliveryAnnotations,
    MessageAnnotations,
    Properties,
    ApplicationProperties,
    Data,
    Sequence,
    Value,
    Footer,
}

const NAMES: [(Section, &str); 9] = [
    (Section::Header, "amqp:header:list"),
    (
        Section::DeliveryAnnotations,
        "amqp:delivery-annotations:map",
    ),
    (Section::MessageAnnotations, "amqp:message-annotations:map"),
    (Section::Properties, "amqp:properties:list"),
    (
        Section::ApplicationProperties,
        "amqp:application-properties:map",
    ),
    (Section::Data, "amqp:data:binary"),
    (Section::Sequence, "amqp:amqp-sequence:list"),
    (Section::Value, "amqp:amqp-value:*"),
    (Section::Footer, "amqp:footer:map"),
];

impl Section {
    pub(super) const fn is_body(self) -> bool {
        matches!(self, Self::Data | Self::Sequence | Self::Value)
    }

    fn holds(self, value: Item<'_>) -> bool {
        if self == Self::Value {
            return true;
        }
        let is_bare = value.described().is_none();
        // Some encoders write a null for an empty section.
        let is_null = value.scalar() == Some(Scalar::Null);
        match self {
            Self::Data => is_null || matches!(value.scalar(), Some(Scalar::Binary(_))),
            Self::Header | Self::Properties | Self::Sequence | Self::Value => {
                is_null || (is_bare && value.is_list())
            }
            Self::DeliveryAnnotations
            | Self::MessageAnnotations
            | Self::ApplicationProperties
            | Self::Footer => is_null || (is_bare && value.is_map()),
        }
    }
}

/// One section of a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Part<'a> {
    pub(crate) section: Section,
    pub(crate) value: Item<'a>,
    /// With the descriptor.
    pub(crate) raw: &'a [u8],
}

/// The sections of a message, each checked. Ends after the first error.
pub(crate) fn sections(mut input: &[u8]) -> impl Iterator<Item = Result<Part<'_>, &'static str>> {
    std::iter::from_fn(move || {
        let part = (!input.is_empty()).then(|| read(&mut input))?;
        if part.is_err() {
            input = &[];
        }
        Some(part)
    })
}

fn read<'a>(input: &mut &'a [u8]) -> Result<Part<'a>, &'static str> {
    const UNKNOWN: &str = "a section is of no known kind";
    let (raw, (descriptor, value)) = Item::read(input)
        .and_then(|item| Some((item.raw(), item.described()?)))
        .ok_or("a section is cut short or has no descriptor")?;
    check(raw, Purpose::Section)?;
    let (code, name) = (descriptor.number(), descriptor.text());
    let found = NAMES
        .iter()
        .find(|it| code == Some(it.0 as u64) || name == Some(it.1));
    let section = found.ok_or(UNKNOWN)?.0;
    if !section.holds(value) {
        return Err("a section has the wrong type");
    }
    Ok(Part {
        section,
        value,
        raw,
    })
}

/// The sections of a message by kind.
#[derive(Debug, Default)]
pub(super) struct Parts<'a> {
    pub(super) header: Option<Part<'a>>,
    pub(super) annotations: Option<Part<'a>>,
    pub(super) properties: Option<Part<'a>>,
    pub(super) application: Option<Part<'a>>,
    /// The first section of the body.
    pub(super) first_body: Option<Part<'a>>,
    /// All sections of the body.
    pub(super) body: &'a [u8],
    pub(super) footer: Option<Part<'a>>,
}

impl<'a> Parts<'a> {
    /// Sections may come in any order, as long as those of the body are together.
    pub(super) fn read(input: &'a [u8]) -> Result<Self, &'static str> {
        let mut parts = Self::default();
        let mut delivery_annotations = None;
        let (mut offset, mut body_start, mut previous) = (0_usize, 0, None);
        for part in sections(input) {
            let part = part?;
            let slot = match part.section {
                Section::Header => &mut parts.header,
                Section::DeliveryAnnotations => &mut delivery_annotations,
                Section::MessageAnnotations => &mut parts.annotations,
                Section::Properties => &mut parts.properties,
                Section::ApplicationProperties => &mut parts.application,
                Section::Data | Section::Sequence | Section::Value => &mut parts.first_body,
                Section::Footer => &mut parts.footer,
            };
            let continues_body = matches!(part.section, Section::Data | Section::Sequence)
                && previous == Some(part.section);
            if slot.is_none() {
                *slot = Some(part);
            } else if !continues_body {
                return Err("a section is repeated");
            }
            if part.section.is_body() && !continues_body {
                body_start = offset;
            }
            offset = offset.saturating_add(part.raw.len());
            if part.section.is_body() {
                parts.body = &input[body_start..offset];
            }
            previous = Some(part.section);
        }
        Ok(parts)
    }

    pub(super) fn annotation(&self, name: &str) -> Option<Item<'a>> {
        let mut entries = self.annotations?.value.entries();
        entries.find_map(|(key, value)| (key.text() == Some(name)).then_some(value))
    }
}

/// The first fields of a section that is a list; `None` where one is null or missing.
pub(super) fn fields<const N: usize>(part: Option<Part<'_>>) -> [Option<Item<'_>>; N] {
    let mut elements = part.and_then(|it| it.value.elements()).unwrap_or_default();
    std::array::from_fn(|_| elements.next().filter(|it| it.raw() != [0x40]))
}
