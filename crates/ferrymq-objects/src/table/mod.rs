//! Attribute tables. Each object kind has one, with one row per attribute. Parsing, `DISPLAY`, export, snapshots, command versions and
//! `config check` all derive from that row.
//!
//! | Row | Effect | How code reads it |
//! |---|---|---|
//! | `field(PART, name as Codec)`, `custom(get, set)` | yes | a field of the definition, always stored |
//! | `sparse(default)` | yes | the generated constant in `keys`; stored in `kept` unless it is the default |
//! | `descriptive(default)` | describes the object | it has no key; stored like `sparse` |
//! | `ignored(default, REASON)` | no, and `config check` reports it | it has no key; stored like `sparse` |
//! | `computed(get)` | read-only | it is derived for `DISPLAY` |
//!
//! `.inquiry(name, numbers)` names the attribute for `Inquire` and `Set`, and `.label(section, text)` places it in the console's form.
//! `.since(version)` refuses it until the cluster has enabled that command version.
//!
//! The compiler checks the declared effect: using the key of an `ignored` attribute is an error, and a `sparse` attribute that nothing
//! reads is dead code. To implement an ignored attribute, make it `sparse`; stored definitions stay valid. Never change a stored default.

pub(crate) mod codec;
pub(crate) mod forms;
mod macros;
pub(crate) mod reasons;
mod row;
pub(crate) mod stored;
pub(crate) mod uniform;

use ferrymq_types::{AttributeValue, QueueName};

use crate::attribute::{
    AttributeError, AttributeForm, AttributeProblem, AttributeSpec, Attributes,
};
use crate::kind::ObjectKind;

pub use codec::{Enabled, mqsc_date, mqsc_time};
pub(crate) use codec::{Words, words};
pub(crate) use macros::{attributes, key, part, row};
pub use reasons::NoEffect;
pub(crate) use row::{Declaration, Key, Part, Row};

/// A definition with an attribute table.
pub(crate) trait Tabled: Sized + 'static {
    /// Keywords that IBM MQ has for it and FerryMQ refuses.
    const NOT_SUPPORTED: &'static [&'static str] = &[];

    /// The table that covers `kind`, in display order. It may have rows of other kinds too.
    fn rows(kind: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>>;

    /// Its kind; `None` for the queue manager itself.
    fn object_kind(&self) -> Option<ObjectKind>;

    /// The values that are stored by keyword, if the definition has any.
    fn kept(&self) -> Option<&Attributes> {
        None
    }

    fn kept_mut(&mut self) -> Option<&mut Attributes> {
        None
    }

    /// Whether its type, such as `AUTHTYPE`, has this attribute of its kind.
    fn has(&self, _attribute: &Declaration) -> bool {
        true
    }

    /// Sets one attribute.
    fn set(&mut self, keyword: &str, value: &AttributeValue) -> Result<(), AttributeError> {
        find_row::<Self>(self.object_kind(), keyword)
            .and_then(|row| {
                let is_queue = row.declaration.spec.form == AttributeForm::QueueName;
                match value.as_str().filter(|_| is_queue).map(QueueName::new) {
                    Some(Ok(name)) if name.has_two_forms() => {
                        row.set(self, &AttributeValue::text(name.as_str()))
                    }
                    Some(_) | None => row.set(self, value),
                }
            })
            .map_err(|problem| AttributeError::new(keyword, problem))
    }

    /// Sets every attribute given.
    fn set_all(&mut self, attributes: &Attributes) -> Result<(), AttributeError> {
        attributes.iter().try_for_each(|(k, v)| self.set(k, v))
    }

    /// The values of the selected attributes, in display order.
    fn values(
        &self,
        select: impl Fn(&Declaration) -> bool,
    ) -> impl Iterator<Item = (&'static str, AttributeValue)> {
        rows_of::<Self>(self.object_kind())
            .filter(move |row| select(&row.declaration) && self.has(&row.declaration))
            .filter_map(|row| Some((row.declaration.spec.keyword, row.get(self)?)))
    }

    /// Every attribute that can be set, except passwords.
    fn settable(&self) -> impl Iterator<Item = (&'static str, AttributeValue)> {
        self.values(Declaration::is_exported)
    }

    /// One of the [`Self::settable`] attributes.
    fn value_of(&self, keyword: &str) -> Option<AttributeValue> {
        let mut found = self.values(|row| row.spec.keyword == keyword && row.is_exported());
        found.next().map(|(_, value)| value)
    }

    /// The attributes in a snapshot: the `fixed` parts that no command sets, all fields, and the other attributes that differ from their
    /// defaults.
    fn to_store(
        &self,
        fixed: impl IntoIterator<Item = (&'static str, AttributeValue)>,
    ) -> Attributes {
        let fields = self.values(|row| row.spec.settable && row.default.is_none());
        let kept = self.kept().into_iter().flat_map(Attributes::iter);
        (fixed.into_iter().chain(fields))
            .map(|(k, v)| (k.to_owned(), v))
            .chain(kept.map(|(k, v)| (k.to_owned(), v.clone())))
            .collect()
    }

    /// Sets the attributes of a snapshot, except its `fixed` parts.
    fn set_stored(&mut self, stored: &Attributes, fixed: &[&str]) -> Result<(), AttributeError> {
        let rest = stored.iter().filter(|(k, _)| !fixed.contains(k));
        self.set_all(&rest.map(|(k, v)| (k, v.clone())).collect())
    }

    /// Every attribute, in display order.
    fn all(&self) -> Vec<(&'static str, AttributeValue)> {
        self.values(|_| true).collect()
    }
}

fn rows_of<T: Tabled>(kind: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<T>> {
    T::rows(kind).filter(move |row| row.declaration.applies_to(kind))
}

fn find_row<T: Tabled>(
    kind: Option<ObjectKind>,
    word: &str,
) -> Result<&'static Row<T>, AttributeProblem> {
    let named = || T::rows(kind).filter(|row| row.declaration.spec.is(word));
    named()
        .find(|row| row.declaration.applies_to(kind))
        .ok_or_else(|| {
            if named().next().is_some() {
                AttributeProblem::NotApplicable
            } else if T::NOT_SUPPORTED.contains(&word) {
                AttributeProblem::NotSupported
            } else {
                AttributeProblem::Unknown
            }
        })
}

/// The attribute that `word` names for `kind`; without a kind, for any kind of the table.
pub(crate) fn find<T: Tabled>(
    kind: Option<ObjectKind>,
    word: &str,
) -> Result<&'static Declaration, AttributeProblem> {
    Ok(&find_row::<T>(kind, word)?.declaration)
}

/// The public part of [`find`].
pub(crate) fn find_spec<T: Tabled>(
    kind: Option<ObjectKind>,
    word: &str,
) -> Result<&'static AttributeSpec, AttributeProblem> {
    Ok(&find::<T>(kind, word)?.spec)
}

/// The attributes of a definition of `kind`, alphabetically.
pub(crate) fn specs<T: Tabled>(kind: Option<ObjectKind>) -> Vec<&'static AttributeSpec> {
    let mut all: Vec<_> = rows_of::<T>(kind)
        .map(|row| &row.declaration.spec)
        .collect();
    all.sort_by_key(|spec| spec.keyword);
    all
}
