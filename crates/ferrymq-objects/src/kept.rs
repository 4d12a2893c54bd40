//! Attributes that are stored by keyword, most of them since IBM MQ has them and they do nothing here. They are kept, shown and exported, so that an administrator's script runs as it is
//! and comes back as it was; `ferrymq config check` names those that say something.
//!
//! Those that say `USED` instead of a reason have an effect, and are here since few objects have them: only what is not the default is
//! stored. Who needs one reads it by its keyword.
//!
//! An attribute that gets an effect moves to the table of what has one, with the same keyword and values: what is stored stays valid.

use ferrymq_types::AttributeValue;

use crate::attribute::{AttributeForm, AttributeProblem, AttributeSpec, Attributes};

/// Why an attribute or an object has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoEffect {
    /// The reason, as it stands behind `has no effect: `.
    pub why: &'static str,
    /// Whether it is missed where it is set, since something is not protected or does not happen: then the answer to the command says
    /// so at once.
    pub missed: bool,
}

impl NoEffect {
    /// It has one: what has an effect can stand in a table of what is kept, where it is stored in the same way.
    pub(crate) const HAS_ONE: Self = Self::new("");

    /// Why it has none, if that is so.
    pub(crate) const fn if_none(self) -> Option<Self> {
        if self.why.is_empty() {
            None
        } else {
            Some(self)
        }
    }

    pub(crate) const fn new(why: &'static str) -> Self {
        Self { why, missed: false }
    }

    pub(crate) const fn missed(why: &'static str) -> Self {
        Self { why, missed: true }
    }
}

/// A row: an attribute that is kept.
pub(crate) struct KeptRow {
    pub(crate) spec: AttributeSpec,
    /// What it is where no command says another, as a command would write it; of a flag, blank is off.
    ///
    /// Only what differs from it is stored, so it is never changed.
    pub(crate) default: &'static str,
    /// The types of object that have it, where the kind has types; empty: all of them.
    pub(crate) types: &'static [&'static str],
    pub(crate) no_effect: NoEffect,
}

impl KeptRow {
    pub(crate) fn default_value(&self) -> AttributeValue {
        if matches!(self.spec.form, AttributeForm::Flag) {
            return AttributeValue::Flag(!self.default.is_empty());
        }
        // A test reads the default of every row.
        let value = self.spec.form.read(self.default);
        value.unwrap_or_else(|_| AttributeValue::text(self.default))
    }

    pub(crate) fn get(&self, kept: &Attributes) -> AttributeValue {
        let found = kept.get(self.spec.keyword).cloned();
        found.unwrap_or_else(|| self.default_value())
    }

    pub(crate) fn set(
        &self,
        kept: &mut Attributes,
        value: &AttributeValue,
    ) -> Result<(), AttributeProblem> {
        if !self.spec.settable {
            return Err(AttributeProblem::ReadOnly);
        }
        self.spec.form.check(value)?;
        let value = Some(value).filter(|v| **v != self.default_value());
        kept.put(self.spec.keyword, value.cloned());
        Ok(())
    }
}

/// A table of what is kept: keyword, kinds of object, form, default, why it has no effect, and perhaps the types that have it.
macro_rules! kept_rows {
    ($name:ident; $($keyword:literal, $kinds:expr, $form:expr, $default:literal, $no_effect:ident $(, $types:expr)?;)+) => {
        pub(crate) static $name: &[$crate::kept::KeptRow] = &[$($crate::kept::KeptRow {
            spec: $crate::attribute::AttributeSpec {
                keyword: $keyword,
                synonyms: &[],
                form: $form,
                kinds: $kinds,
                settable: true,
            },
            default: $default,
            types: $crate::kept::types!($($types)?),
            no_effect: $crate::kept::no_effect!($no_effect),
        }),+];
    };
}

/// Why a row has no effect.
macro_rules! no_effect {
    (USED) => {
        $crate::kept::NoEffect::HAS_ONE
    };
    ($reason:ident) => {
        $reason
    };
}

/// The types of a row; none given is all.
macro_rules! types {
    () => {
        &[]
    };
    ($types:expr) => {
        $types
    };
}

pub(crate) use {kept_rows, no_effect, types};

/// Short names for the forms of the tables.
pub(crate) mod forms {
    use ferrymq_types::ATTRIBUTE_MAX;

    use crate::AttributeForm;

    pub(crate) const ON_OFF: AttributeForm = AttributeForm::Words(&["DISABLED", "ENABLED"]);
    pub(crate) const YES_NO: AttributeForm = AttributeForm::Words(&["NO", "YES"]);
    pub(crate) const NAME: AttributeForm = AttributeForm::QueueName;
    pub(crate) const NINES: AttributeForm = number(0, ATTRIBUTE_MAX as u64);

    pub(crate) const fn words(words: &'static [&'static str]) -> AttributeForm {
        AttributeForm::Words(words)
    }

    pub(crate) const fn number(min: u64, max: u64) -> AttributeForm {
        AttributeForm::Number { min, max }
    }

    pub(crate) const fn number_or(word: &'static str, min: u64, max: u64) -> AttributeForm {
        AttributeForm::NumberOr { word, min, max }
    }

    pub(crate) const fn text(max: usize) -> AttributeForm {
        AttributeForm::Text { max }
    }
}

/// Reasons that several tables give.
pub(crate) mod reasons {
    use super::NoEffect;

    pub(crate) const REPOSITORIES: NoEffect =
        NoEffect::new("every node has all definitions: there are no repositories");
    pub(crate) const CLUSTER_QUEUES: NoEffect =
        NoEffect::new("each cluster-sender channel has a transmission queue of its own");
    pub(crate) const STATISTICS: NoEffect =
        NoEffect::new("no accounting, statistics or monitoring data are collected for it");
    pub(crate) const TRACES: NoEffect = NoEffect::new(
        "calls of applications are not traced; the context of a trace travels with a message as its properties do",
    );
    pub(crate) const EXITS: NoEffect = NoEffect::missed("user exits are not called");
    pub(crate) const CERTIFICATES: NoEffect =
        NoEffect::new("certificates are those of the node's configuration ([tls])");
    pub(crate) const PUBLICATIONS: NoEffect = NoEffect::new(
        "topics say which publications other queue managers of a cluster hear of, and these travel as other messages do",
    );
    pub(crate) const MULTICAST: NoEffect = NoEffect::new("publications are not sent by multicast");
    pub(crate) const MEDIA: NoEffect = NoEffect::new(
        "the journal is checkpointed by itself, and backups are made by `ferrymq backup`",
    );
    pub(crate) const CUSTOM: NoEffect = NoEffect::new("no custom attribute is known");
}
