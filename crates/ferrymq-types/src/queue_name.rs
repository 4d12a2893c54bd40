//! The name of a queue, and its form for IBM MQ's fields of 48 characters. See `docs/adr/0023-queue-names.md`.

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::str::FromStr;
use std::borrow::Cow;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::names::{NameError, check, is_mq_character};

/// Follows the name of a queue in the name of its poison queue.
const POISON: &str = ";POISON";

/// Hexadecimal digits at the end of an adapted name.
const HASH_LENGTH: usize = 16;

/// Most underscores in a stem whose name is recovered; each one doubles the work. Stored names rely on it, so it must not shrink.
const UNDERSCORES_MAX: usize = 8;

/// The name of a queue, of any kind: 1 to 255 characters of `A-Z a-z 0-9 . / _ % - :`. Case counts. The poison queue of a queue has
/// `;POISON` behind them.
///
/// A name that IBM MQ would refuse also has an [adapted form](Self::mq_name). Names are compared, ordered and hashed by that form, so
/// both mean the same queue.
#[derive(Clone)]
pub struct QueueName {
    text: Arc<str>,
    adapted: Option<Arc<Adapted>>,
}

struct Adapted {
    text: String,
    /// Whether parsing `text` yields the application's name.
    is_recoverable: bool,
}

impl QueueName {
    /// Characters in an [MQ name](Self::mq_name).
    pub const LENGTH_MAX: usize = 48;

    /// Characters allowed.
    pub const FULL_LENGTH_MAX: usize = 255;

    /// Characters of a name that its adapted form keeps in front of the hash.
    pub const STEM_LENGTH_MAX: usize = 31;

    /// Checks `text`; trailing blanks are dropped, as on the wire of IBM MQ. The adapted form of a short name with hyphens yields
    /// that name.
    ///
    /// # Errors
    /// [`NameError`] if it is empty, too long or has a character that names may not have.
    pub fn new(text: &str) -> Result<Self, NameError> {
        let text = text.trim_end_matches(' ');
        let (queue, suffix) = split_poison(text);
        let queue = check(queue, Self::FULL_LENGTH_MAX, Self::allows)?;
        let both = |own: &str, adapted: &str, is_recoverable| Self {
            text: [own, suffix].concat().into(),
            adapted: Some(Arc::new(Adapted {
                text: [adapted, suffix].concat(),
                is_recoverable,
            })),
        };
        if is_mq_name(queue) {
            return Ok(recover(queue)
                .map_or_else(|| Self::plain(text.into()), |own| both(&own, queue, true)));
        }
        let adapted = adapt(queue);
        let is_recoverable = queue.len() <= Self::STEM_LENGTH_MAX
            && recover(&adapted).is_some_and(|own| own == queue);
        Ok(both(queue, &adapted, is_recoverable))
    }

    /// The queue at an AMQP address. An address that is not a valid name has only its adapted form.
    #[must_use]
    pub fn from_address(address: &str) -> Self {
        let own = Self::new(address).ok().filter(|_| !address.ends_with(' '));
        own.unwrap_or_else(|| Self::plain(adapt(address).into()))
    }

    pub(crate) const fn plain(text: Arc<str>) -> Self {
        Self {
            text,
            adapted: None,
        }
    }

    /// Whether a queue name may have this character.
    #[must_use]
    pub const fn allows(c: char) -> bool {
        is_mq_character(c) || matches!(c, '-' | ':')
    }

    /// As text, without padding: the name that is shown, and that patterns match.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The name for MQ headers, channels and older releases. It is the name itself if IBM MQ allows that. Otherwise it is adapted:
    /// `order-events` becomes `order_events.90025F8E59BEBED3`.
    #[must_use]
    pub fn mq_name(&self) -> &str {
        match &self.adapted {
            Some(adapted) => &adapted.text,
            None => &self.text,
        }
    }

    /// The [MQ name](Self::mq_name) of the queue called `text`, or `text` if that is not a name.
    #[must_use]
    pub fn mq_form(text: &str) -> Cow<'_, str> {
        if is_mq_name(text) {
            return text.into();
        }
        Self::new(text).map_or_else(|_| text.into(), |name| name.mq_name().to_owned().into())
    }

    /// Whether two texts name the same queue. Two full names that only share a hash do not.
    #[must_use]
    pub fn are_same(one: &str, other: &str) -> bool {
        if one == other {
            return true;
        }
        Self::mq_form(one) == Self::mq_form(other)
            && !matches!((Self::new(one), Self::new(other)), (Ok(a), Ok(b)) if a.collides_with(&b))
    }

    /// The text from which [`Self::new`] restores this name. It is the MQ name if possible, because older releases read only those.
    #[must_use]
    pub fn stored_name(&self) -> &str {
        match &self.adapted {
            Some(adapted) if adapted.is_recoverable => &adapted.text,
            Some(_) | None => &self.text,
        }
    }

    /// The name if it fits a field of 48 characters, otherwise the MQ name.
    #[must_use]
    pub fn short_name(&self) -> &str {
        if self.text.len() <= Self::LENGTH_MAX {
            &self.text
        } else {
            self.mq_name()
        }
    }

    /// The same queue, with only what its MQ name tells.
    #[must_use]
    pub fn reduced(&self) -> Self {
        match &self.adapted {
            Some(adapted) if !adapted.is_recoverable => Self::plain(adapted.text.as_str().into()),
            Some(_) | None => self.clone(),
        }
    }

    /// Whether the name differs from its MQ name.
    #[must_use]
    pub const fn has_two_forms(&self) -> bool {
        self.adapted.is_some()
    }

    /// Whether a part of the name is lost where only its MQ name is kept.
    #[must_use]
    pub fn needs_full_form(&self) -> bool {
        self.adapted.as_ref().is_some_and(|it| !it.is_recoverable)
    }

    /// Whether this is another name than `stored`, a queue's name that it equals, and only has the same hash.
    #[must_use]
    pub fn collides_with(&self, stored: &Self) -> bool {
        self.has_two_forms() && self.text != stored.text && stored.has_two_forms()
    }

    /// If this looks like the adapted form of an unknown name: the start of that name, with `_` for the characters that MQ refuses.
    #[must_use]
    pub fn stem(&self) -> Option<&str> {
        let (stem, _) = split_hash(split_poison(&self.text).0)?;
        self.adapted.is_none().then_some(stem)
    }

    /// Whether this has a [stem](Self::stem) that may lack the end of the name.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.stem()
            .is_some_and(|stem| stem.len() == Self::STEM_LENGTH_MAX)
    }

    /// Whether `pattern` was written for `adapted`, an adapted form of this name: it matches, and not merely because a wildcard takes
    /// the hash for one more word. `matches` applies the pattern.
    #[must_use]
    pub fn is_pattern_for(
        &self,
        adapted: &str,
        pattern: &str,
        matches: impl Fn(&str) -> bool,
    ) -> bool {
        let stem = adapted.rsplit_once('.').map_or(adapted, |(stem, _)| stem);
        let start = self.text.get(..stem.len()).unwrap_or(&self.text);
        matches(adapted) && (pattern.starts_with(stem) || !matches(&format!("{start}. ")))
    }

    /// The name of its poison queue; that of a poison queue is its own.
    #[must_use]
    pub fn poison_queue(&self) -> Self {
        Self::new(&[&self.text, POISON].concat()).unwrap_or_else(|_| self.clone())
    }

    /// Whether it is the name of a poison queue, which no command defines.
    #[must_use]
    pub fn is_poison_queue(&self) -> bool {
        self.text.ends_with(POISON)
    }

    /// The name of the queue whose poison queue this is.
    #[must_use]
    pub fn poison_origin(&self) -> Option<&str> {
        self.text.strip_suffix(POISON)
    }
}

fn split_poison(text: &str) -> (&str, &str) {
    text.strip_suffix(POISON)
        .map_or((text, ""), |queue| (queue, POISON))
}

fn is_mq_name(text: &str) -> bool {
    text.len() <= QueueName::LENGTH_MAX && text.bytes().all(|byte| is_mq_character(byte.into()))
}

/// Queues are stored under the result, so this must never change.
fn adapt(text: &str) -> String {
    let stem = text.chars().take(QueueName::STEM_LENGTH_MAX);
    let stem: String = stem
        .map(|c| if is_mq_character(c) { c } else { '_' })
        .collect();
    format!("{stem}.{:016X}", xxh3_64(text.as_bytes()))
}

/// The stem and hash of a name that [`adapt`] may have made.
fn split_hash(text: &str) -> Option<(&str, u64)> {
    let (stem, hash) = text.split_at_checked(text.len().checked_sub(HASH_LENGTH)?)?;
    let stem = stem.strip_suffix('.')?;
    // Dynamic queues end in a counter of the same length.
    let is_hash = !hash.starts_with("000000")
        && hash
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'));
    if !is_hash || !(stem.contains('_') || stem.len() == QueueName::STEM_LENGTH_MAX) {
        return None;
    }
    Some((stem, u64::from_str_radix(hash, 16).ok()?))
}

/// The name whose adapted form is `text`, if it differs from the stem only in hyphens.
fn recover(text: &str) -> Option<String> {
    let (stem, hash) = split_hash(text)?;
    if stem.matches('_').count() > UNDERSCORES_MAX {
        return None;
    }
    // Counts down in binary, from all hyphens to none.
    let mut name = stem.replace('_', "-").into_bytes();
    while let Some(first) = name.iter().position(|byte| *byte == b'-') {
        if xxh3_64(&name) == hash {
            return String::from_utf8(name).ok();
        }
        for byte in name.get_mut(..=first)? {
            *byte = match *byte {
                b'-' => b'_',
                b'_' => b'-',
                other => other,
            };
        }
    }
    None
}

impl PartialEq for QueueName {
    fn eq(&self, other: &Self) -> bool {
        self.mq_name() == other.mq_name()
    }
}

impl Eq for QueueName {}

impl PartialOrd for QueueName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for QueueName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.mq_name().cmp(other.mq_name())
    }
}

impl Hash for QueueName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.mq_name().hash(state);
    }
}

impl FromStr for QueueName {
    type Err = NameError;
    fn from_str(s: &str) -> Result<Self, NameError> {
        Self::new(s)
    }
}

impl From<&QueueName> for Arc<str> {
    fn from(name: &QueueName) -> Self {
        Self::clone(&name.text)
    }
}

impl AsRef<str> for QueueName {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.text, f)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::ObjectName;

    #[test]
    fn adapted_names_are_those_of_release_0_2() {
        let name = QueueName::from_address("order-events");
        assert_eq!(name.mq_name(), "order_events.90025F8E59BEBED3");
        assert_eq!(
            name.poison_queue().mq_name(),
            "order_events.90025F8E59BEBED3;POISON"
        );
        assert_eq!(
            QueueName::from_address("ORDERS.in/1").mq_name(),
            "ORDERS.in/1"
        );
    }

    #[test]
    fn similar_addresses_are_different_queues() {
        let (long, longer) = ("x".repeat(49), "x".repeat(300));
        let all = [
            "a-b", "a:b", "a b", "a_b", "a_b ", "aüb", "", &long, &longer,
        ];
        assert_eq!(
            BTreeSet::from(all.map(QueueName::from_address)).len(),
            all.len()
        );
    }

    #[test]
    fn a_dynamic_name_is_not_taken_for_an_adapted_one() {
        assert_eq!(
            QueueName::from_address("MY_APP.0000000000000017").stem(),
            None
        );
        assert_eq!(QueueName::from_address("my app").stem(), Some("my_app"));
    }

    proptest! {
        #[test]
        fn every_form_leads_to_the_same_queue(text in "[a-f_.:-]{1,60}|[a-z-]{200,255}") {
            let name = QueueName::new(&text).unwrap();
            assert!(ObjectName::new(name.mq_name()).is_ok());
            assert_eq!(name.as_str(), text);
            for name in [name.poison_queue(), name] {
                for form in [name.as_str(), name.mq_name(), name.short_name()] {
                    assert_eq!(QueueName::new(form).unwrap(), name);
                }
                assert_eq!(QueueName::new(name.stored_name()).unwrap().as_str(), name.as_str());
                assert_eq!(name.reduced().stored_name(), name.mq_name());
            }
        }

        #[test]
        fn a_short_name_is_recovered_from_its_mq_name(text in "([a-z.]{0,2}[_-]){1,8}[a-z]{0,7}") {
            assert_eq!(QueueName::new(&QueueName::mq_form(&text)).unwrap().as_str(), text);
        }
    }
}
