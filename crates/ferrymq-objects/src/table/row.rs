//! One row of an attribute table.

use ferrymq_types::AttributeValue;

use super::{NoEffect, Tabled};
use crate::attribute::{
    AttributeForm, AttributeProblem, AttributeSpec, Attributes, WordNumbers, shorten,
};
use crate::kind::ObjectKind;

/// The facts about an attribute that do not depend on the definition's Rust type.
pub(crate) struct Declaration {
    pub(crate) spec: AttributeSpec,
    /// For an attribute that is stored by keyword, its default as MQSC text. A blank flag is off.
    pub(crate) default: Option<&'static str>,
    /// The types that have it, if the kind has types; empty for all.
    pub(crate) types: &'static [&'static str],
    /// The first command version that knows it. Rows leave out those before 13, with which no queue manager runs.
    pub(crate) since: u32,
    no_effect: Option<NoEffect>,
}

impl Declaration {
    pub(crate) fn default_value(&self) -> Option<AttributeValue> {
        let default = self.default?;
        if self.spec.form == AttributeForm::Flag {
            return Some(AttributeValue::Flag(!default.is_empty()));
        }
        self.spec.form.read(default).ok()
    }

    /// Why the attribute has no effect. `None` if it has one, or if `value` is the default.
    pub(crate) fn no_effect(&self, value: Option<&AttributeValue>) -> Option<NoEffect> {
        self.no_effect
            .filter(|_| value != self.default_value().as_ref())
    }

    pub(super) fn applies_to(&self, kind: Option<ObjectKind>) -> bool {
        kind.is_none_or(|kind| self.spec.kinds.contains(&kind))
    }

    pub(super) fn is_exported(&self) -> bool {
        self.spec.settable && self.spec.form != AttributeForm::Secret
    }
}

/// Returns `None` if the definition does not set the attribute.
type Getter<T> = fn(&T) -> Option<AttributeValue>;

/// Is called with values that the form allows. Returns `None` to refuse the value.
type Setter<T> = fn(&mut T, &AttributeValue) -> Option<()>;

enum Storage<T> {
    Field(Getter<T>, Setter<T>),
    ByKeyword,
}

/// An attribute of `T`.
pub(crate) struct Row<T> {
    pub(crate) declaration: Declaration,
    storage: Storage<T>,
}

impl<T: Tabled> Row<T> {
    const fn new(spec: AttributeSpec, storage: Storage<T>) -> Self {
        let declaration = Declaration {
            spec,
            default: None,
            types: &[],
            since: 1,
            no_effect: None,
        };
        Self {
            declaration,
            storage,
        }
    }

    pub(crate) const fn custom(spec: AttributeSpec, get: Getter<T>, set: Setter<T>) -> Self {
        Self::new(spec, Storage::Field(get, set))
    }

    pub(crate) const fn computed(mut spec: AttributeSpec, get: Getter<T>) -> Self {
        spec.settable = false;
        Self::custom(spec, get, |_, _| None)
    }

    pub(crate) const fn sparse(spec: AttributeSpec, default: &'static str) -> Self {
        let mut row = Self::new(spec, Storage::ByKeyword);
        row.declaration.default = Some(default);
        row
    }

    pub(crate) const fn descriptive(spec: AttributeSpec, default: &'static str) -> Self {
        Self::sparse(spec, default)
    }

    pub(crate) const fn ignored(
        spec: AttributeSpec,
        default: &'static str,
        reason: NoEffect,
    ) -> Self {
        let mut row = Self::sparse(spec, default);
        row.declaration.no_effect = Some(reason);
        row
    }

    pub(crate) const fn synonyms(mut self, synonyms: &'static [&'static str]) -> Self {
        self.declaration.spec.synonyms = synonyms;
        self
    }

    pub(crate) const fn only_for(mut self, types: &'static [&'static str]) -> Self {
        self.declaration.types = types;
        self
    }

    pub(crate) const fn inquiry(mut self, name: &'static str, numbers: WordNumbers) -> Self {
        self.declaration.spec.inquiry = Some((name, numbers));
        self
    }

    pub(crate) const fn label(mut self, section: &'static str, text: &'static str) -> Self {
        self.declaration.spec.label = Some((section, text));
        self
    }

    /// Every new attribute needs this, so that it is refused until all nodes know it (docs/adr/0005).
    pub(crate) const fn since(mut self, version: u32) -> Self {
        self.declaration.since = version;
        self
    }

    pub(crate) fn get(&self, object: &T) -> Option<AttributeValue> {
        match self.storage {
            Storage::Field(get, _) => get(object),
            Storage::ByKeyword => {
                let stored = object.kept()?.get(self.declaration.spec.keyword);
                stored.cloned().or_else(|| self.declaration.default_value())
            }
        }
    }

    pub(crate) fn set(
        &self,
        object: &mut T,
        value: &AttributeValue,
    ) -> Result<(), AttributeProblem> {
        let spec = &self.declaration.spec;
        if !object.has(&self.declaration) {
            return Err(AttributeProblem::NotApplicable);
        }
        if !spec.settable {
            return Err(AttributeProblem::ReadOnly);
        }
        spec.form.check(value)?;
        self.store(object, value)
    }

    /// Sets a value that needs no check, because it comes from another definition.
    pub(crate) fn store(
        &self,
        object: &mut T,
        value: &AttributeValue,
    ) -> Result<(), AttributeProblem> {
        let spec = &self.declaration.spec;
        match self.storage {
            Storage::Field(_, set) => set(object, value).ok_or_else(|| AttributeProblem::Value {
                given: shorten(value.as_str().unwrap_or_default()),
                allowed: spec.form.allowed(),
            }),
            Storage::ByKeyword => {
                let differs = self.declaration.default_value().as_ref() != Some(value);
                let kept = object.kept_mut().ok_or(AttributeProblem::NotApplicable)?;
                kept.put(spec.keyword, differs.then(|| value.clone()));
                Ok(())
            }
        }
    }
}

/// Reads a `sparse` attribute from a definition's `kept` values.
#[derive(Clone, Copy)]
pub(crate) struct Key {
    pub(crate) keyword: &'static str,
    pub(crate) default: &'static str,
}

impl Key {
    /// The value, unless it is the default.
    pub(crate) fn get(self, kept: &Attributes) -> Option<&AttributeValue> {
        kept.get(self.keyword)
    }

    /// The text or word, or the default.
    pub(crate) fn text(self, kept: &Attributes) -> &str {
        self.get(kept)
            .and_then(AttributeValue::as_str)
            .unwrap_or(self.default)
    }

    /// The number, or the default.
    pub(crate) fn number(self, kept: &Attributes) -> u32 {
        let stored = self.get(kept).and_then(AttributeValue::as_u32);
        stored.unwrap_or_else(|| self.default.parse().unwrap_or_default())
    }
}

/// A part `P` that some variants of `T` have.
pub(crate) struct Part<T, P> {
    pub(crate) get: fn(&T) -> Option<&P>,
    pub(crate) get_mut: fn(&mut T) -> Option<&mut P>,
}
