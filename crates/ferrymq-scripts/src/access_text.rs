//! The parts of warnings about authority records.

use ferrymq_objects::{Authority, AuthorityProfile, Entity, quote};

/// The authorities that reach messages.
const ACCESS: [Authority; 6] = [
    Authority::Browse,
    Authority::Get,
    Authority::Publish,
    Authority::Put,
    Authority::Resume,
    Authority::Subscribe,
];

/// Those of `authorities` that reach messages, if any.
pub(crate) fn access_words<'a>(
    authorities: impl IntoIterator<Item = &'a Authority>,
) -> Option<String> {
    words(authorities.into_iter().filter(|it| ACCESS.contains(it)))
}

/// All of `authorities`, if any.
pub(crate) fn words<'a>(authorities: impl IntoIterator<Item = &'a Authority>) -> Option<String> {
    let words = Vec::from_iter(authorities.into_iter().map(|it| it.type_word()));
    (!words.is_empty()).then(|| words.join(","))
}

/// A user or group, as MQSC names it.
pub(crate) fn describe(entity: &Entity) -> String {
    format!("{}({})", entity.type_word(), quote(entity.name()))
}

/// A command for the record of `name`, an object of the kind of `profile`, without its `AUTHADD` or `AUTHRMV`.
pub(crate) fn set_record(profile: &AuthorityProfile, name: &str, entity: &Entity) -> String {
    let (name, kind) = (quote(name), profile.object().type_word());
    format!(
        "SET AUTHREC PROFILE({name}) OBJTYPE({kind}) {}",
        describe(entity)
    )
}
