//! Finds the attributes of any kind of object by their keywords.

use ferrymq_types::AttributeValue;

use crate::attribute::{AttributeProblem, AttributeSpec};
use crate::channel::Channel;
use crate::kind::ObjectKind;
use crate::queue::Queue;
use crate::queue_manager::QueueManagerAttributes;
use crate::table::{Declaration, NoEffect, find, find_spec, specs};

/// Calls a function that is generic over the Rust type of a class.
macro_rules! of_class {
    ($class:expr, $function:ident $arguments:tt) => {
        match $class {
            $crate::ObjectClass::Queue => $function::<$crate::Queue> $arguments,
            $crate::ObjectClass::Channel => $function::<$crate::Channel> $arguments,
            $crate::ObjectClass::Process => $function::<$crate::Process> $arguments,
            $crate::ObjectClass::Redelivery => $function::<$crate::RedeliveryPolicy> $arguments,
            $crate::ObjectClass::DeadLetterRule => $function::<$crate::DeadLetterRule> $arguments,
            $crate::ObjectClass::Kept(_) => $function::<$crate::KeptObject> $arguments,
        }
    };
}
pub(crate) use of_class;

impl ObjectKind {
    /// The attribute of this kind of object that `word`, in upper case, means: a keyword or a synonym, without `NO`.
    ///
    /// # Errors
    /// [`AttributeProblem`]: not known, not supported, or of another kind of object.
    pub fn attribute(self, word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
        of_class!(self.class(), find_spec(Some(self), word))
    }

    /// The attributes of this kind of object, alphabetically.
    #[must_use]
    pub fn attributes(self) -> Vec<&'static AttributeSpec> {
        of_class!(self.class(), specs(Some(self)))
    }

    /// Why the attribute `keyword` of this kind of object has no effect with this value, or with any. `None` if it has one, if the
    /// value is the default and asks for nothing, or if there is no such attribute.
    #[must_use]
    pub fn no_effect(self, keyword: &str, value: Option<&AttributeValue>) -> Option<NoEffect> {
        declaration(Some(self), keyword)?.no_effect(value)
    }
}

/// An attribute of `kind`; without a kind, of the queue manager.
pub(crate) fn declaration(kind: Option<ObjectKind>, keyword: &str) -> Option<&'static Declaration> {
    match kind {
        Some(of) => of_class!(of.class(), find(kind, keyword)).ok(),
        None => find::<QueueManagerAttributes>(None, keyword).ok(),
    }
}

/// The attribute that `word`, in upper case, means on a queue of any kind.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn any_queue_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    find_spec::<Queue>(None, word)
}

/// The attribute that `word`, in upper case, means on a channel of any type.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn any_channel_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    find_spec::<Channel>(None, word)
}
