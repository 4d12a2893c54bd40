//! Objects that store all their attributes by keyword: topics, subscriptions, namelists, listeners and others.
//!
//! A new kind needs a variant of [`KeptKind`] and a module with its attribute table.

pub(crate) mod authinfo;
pub(crate) mod client_connection;
mod comminfo;
mod listener;
mod namelist;
mod policy;
mod quota;
mod service;
pub(crate) mod subscription;
pub(crate) mod topic;

use ferrymq_types::{AttributeValue, ChannelName, NameError, ObjectId, ObjectName, Timestamp};

use crate::attribute::{AttributeError, AttributeForm, AttributeSpec, Attributes, shorten};
use crate::kind::{KeptKind, ObjectKind};
use crate::table::codec::{date, time};
use crate::table::forms::{SHOWN, number};
use crate::table::{Declaration, NoEffect, Row, Tabled, attributes};

/// Message lines about a kind of object: id and text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KindMessages {
    /// It was defined.
    pub created: (&'static str, &'static str),
    /// It was altered.
    pub changed: (&'static str, &'static str),
    /// It was deleted.
    pub deleted: (&'static str, &'static str),
    /// The line above what `DISPLAY` shows of it.
    pub displayed: &'static str,
}

impl KeptKind {
    /// The lines that answer its commands.
    #[must_use]
    pub fn messages(self) -> &'static KindMessages {
        &self.table().messages
    }

    /// Why its objects have no effect; `None` if they have one.
    #[must_use]
    pub fn no_effect(self) -> Option<NoEffect> {
        self.table().no_effect
    }

    /// The attribute that says of which type an object is, such as `AUTHTYPE`, and never changes.
    #[must_use]
    pub fn type_attribute(self) -> Option<&'static AttributeSpec> {
        let keyword = self.table().type_keyword?;
        let mut rows = self.table().rows.iter();
        rows.find(|r| r.declaration.spec.keyword == keyword)
            .map(|r| &r.declaration.spec)
    }

    /// Whether `DEFINE` must say of which type the object is.
    #[must_use]
    pub fn requires_type(self) -> bool {
        self == Self::AuthenticationInformation
    }

    /// The object from which a new one with these attributes takes the others; blank if there is none.
    pub(crate) fn default_object(self, attributes: &Attributes) -> String {
        match attributes.text("AUTHTYPE") {
            Some(of_type) => format!("SYSTEM.DEFAULT.AUTHINFO.{of_type}"),
            None => ObjectKind::Kept(self).default_object().to_owned(),
        }
    }

    const fn table(self) -> &'static KindTable {
        match self {
            Self::NameList => &namelist::KIND,
            Self::Listener => &listener::KIND,
            Self::Service => &service::KIND,
            Self::AuthenticationInformation => &authinfo::KIND,
            Self::CommunicationInformation => &comminfo::KIND,
            Self::Policy => &policy::KIND,
            Self::Topic => &topic::KIND,
            Self::Subscription => &subscription::KIND,
            Self::ClientConnection => &client_connection::KIND,
            Self::Quota => &quota::KIND,
        }
    }
}

/// The kind and the name of an object that is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeptName {
    kind: KeptKind,
    name: Box<str>,
}

/// Longest name of a subscription, in characters.
///
/// Source: IBM MQ, `MQ_SUB_NAME_LENGTH`.
const SUBSCRIPTION_NAME_LENGTH_MAX: usize = 10_240;

impl KeptName {
    /// Checks `name`: 1 to 48 characters of `A-Z a-z 0-9 . / _ %`, of a channel 20; of a subscription up to 10240 characters, none of them
    /// a control character.
    ///
    /// # Errors
    /// [`NameError`] if it is none.
    pub fn new(kind: KeptKind, name: &str) -> Result<Self, NameError> {
        let name = match kind {
            KeptKind::Subscription => subscription_name(name)?.into(),
            KeptKind::ClientConnection => ChannelName::new(name)?.as_str().into(),
            KeptKind::NameList
            | KeptKind::Listener
            | KeptKind::Service
            | KeptKind::AuthenticationInformation
            | KeptKind::CommunicationInformation
            | KeptKind::Policy
            | KeptKind::Quota
            | KeptKind::Topic => ObjectName::new(name)?.as_str().into(),
        };
        Ok(Self { kind, name })
    }

    /// Sorts before every name of this kind.
    pub(crate) fn before_all(kind: KeptKind) -> Self {
        Self {
            kind,
            name: Box::default(),
        }
    }

    /// The kind.
    #[must_use]
    pub const fn kind(&self) -> KeptKind {
        self.kind
    }

    /// The name.
    #[must_use]
    pub const fn as_str(&self) -> &str {
        &self.name
    }
}

fn subscription_name(name: &str) -> Result<&str, NameError> {
    let name = name.trim_end_matches(' ');
    let (length, max) = (name.chars().count(), SUBSCRIPTION_NAME_LENGTH_MAX);
    let bad = name.chars().enumerate().find(|(_, c)| c.is_control());
    match bad {
        Some((index, character)) => Err(NameError::Character {
            character,
            position: index.saturating_add(1),
        }),
        None if name.is_empty() => Err(NameError::Empty),
        None if length > max => Err(NameError::TooLong { length, max }),
        None => Ok(name),
    }
}

impl AsRef<str> for KeptName {
    fn as_ref(&self) -> &str {
        &self.name
    }
}

/// An object that is kept and shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptObject {
    /// Never used again.
    pub id: ObjectId,
    /// Kind and name.
    pub name: KeptName,
    /// The attributes without a field of their own, where they differ from the default.
    pub kept: Attributes,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// A kind of object.
struct KindTable {
    /// The attribute that says of which type an object is.
    type_keyword: Option<&'static str>,
    /// In the order of display.
    rows: &'static [Row<KeptObject>],
    messages: KindMessages,
    no_effect: Option<NoEffect>,
}

const EVERY: &[ObjectKind] = &[
    ObjectKind::Kept(KeptKind::NameList),
    ObjectKind::Kept(KeptKind::Listener),
    ObjectKind::Kept(KeptKind::Service),
    ObjectKind::Kept(KeptKind::AuthenticationInformation),
    ObjectKind::Kept(KeptKind::CommunicationInformation),
    ObjectKind::Kept(KeptKind::Policy),
    ObjectKind::Kept(KeptKind::Topic),
    ObjectKind::Kept(KeptKind::Subscription),
    ObjectKind::Kept(KeptKind::ClientConnection),
    ObjectKind::Kept(KeptKind::Quota),
];

// The read-only attributes. `DISPLAY` shows the count first and the dates last.
attributes! {
    KeptObject;
    NAMCOUNT: &[ObjectKind::Kept(KeptKind::NameList)], number(0, 256) => computed(|o| Some(AttributeValue::Number(o.names().len() as u64)));
    ALTDATE: EVERY, SHOWN => computed(|o| Some(date(o.altered)));
    ALTTIME: EVERY, SHOWN => computed(|o| Some(time(o.altered)));
}

/// For z/OS or Windows alone. Source: IBM MQ, "DEFINE LISTENER", "DEFINE NAMELIST" and others.
const NOT_SUPPORTED: &[&str] = &[
    "ADAPTER", "CMDSCOPE", "COMMANDS", "LOCLNAME", "NLTYPE", "NTBNAMES", "QSGDISP", "SESSIONS",
    "SOCKET", "TPNAME",
];

impl Tabled for KeptObject {
    const NOT_SUPPORTED: &'static [&'static str] = NOT_SUPPORTED;

    fn rows(kind: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        let own = match kind {
            Some(ObjectKind::Kept(kind)) => kind.table().rows,
            Some(_) | None => &[],
        };
        let (count, dates) = ROWS.split_at(1);
        count.iter().chain(own).chain(dates)
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        Some(ObjectKind::Kept(self.name.kind))
    }

    fn kept(&self) -> Option<&Attributes> {
        Some(&self.kept)
    }

    fn kept_mut(&mut self) -> Option<&mut Attributes> {
        Some(&mut self.kept)
    }

    fn has(&self, row: &Declaration) -> bool {
        row.types.is_empty()
            || self
                .of_type()
                .is_some_and(|t| row.types.contains(&t.as_str()))
    }

    /// The type first: it decides which others there are. What another type has given stays with that type.
    fn set_all(&mut self, attributes: &Attributes) -> Result<(), AttributeError> {
        let keyword = self.name.kind.table().type_keyword.unwrap_or_default();
        if let Some(value) = attributes.get(keyword) {
            let before = self.of_type().unwrap_or_default();
            if !self.kept.is_empty() && value.as_str() != Some(&before) {
                return Err(AttributeError::value(
                    keyword,
                    shorten(value.as_str().unwrap_or_default()),
                    format!("{before}, because the type cannot be changed"),
                ));
            }
            self.set(keyword, value)?;
        }
        let rest = attributes.iter().filter(|(k, _)| *k != keyword);
        for (keyword, value) in rest {
            self.set(keyword, value)?;
        }
        Ok(())
    }
}

impl KeptObject {
    /// An object with IBM MQ's defaults, id and time zero.
    #[must_use]
    pub const fn with_defaults(name: KeptName) -> Self {
        Self {
            id: ObjectId::ZERO,
            name,
            kept: Attributes::new(),
            altered: Timestamp::ZERO,
        }
    }

    /// The default objects of a kind, one for each of its types, without ids and times.
    pub(crate) fn default_objects(kind: KeptKind) -> Vec<Self> {
        let mut types = vec![Attributes::new()];
        if let Some(spec) = kind.type_attribute()
            && let AttributeForm::Words(words) = spec.form
        {
            let of_type = |word: &&str| [(spec.keyword, AttributeValue::Word((*word).to_owned()))];
            types = words
                .iter()
                .map(of_type)
                .map(Attributes::from_iter)
                .collect();
        }
        let default = |attributes: &Attributes| {
            let mut object =
                Self::with_defaults(KeptName::new(kind, &kind.default_object(attributes)).ok()?);

            object
                .set_all(attributes)
                .expect("a constant that the attribute takes");
            Some(object)
        };
        types.iter().filter_map(default).collect()
    }

    /// The value of the attribute that says of which type it is.
    #[must_use]
    pub fn of_type(&self) -> Option<String> {
        let keyword = self.name.kind.table().type_keyword?;
        let mut rows = self.name.kind.table().rows.iter();
        let row = rows.find(|r| r.declaration.spec.keyword == keyword)?;
        row.get(self)?.as_str().map(str::to_owned)
    }
}
