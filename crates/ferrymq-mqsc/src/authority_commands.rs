//! SET, DELETE and DISPLAY AUTHREC, and DISPLAY ENTAUTH, from words.

use std::collections::BTreeSet;

use ferrymq_objects::{
    AUTHORITY_PROFILE_LENGTH_MAX, Authority, AuthorityChange, AuthorityObject, AuthorityProfile,
    Entity,
};

use crate::clauses::{
    Clauses, Given, choice, no_value, once, required, several, text_of, value, word_of, wrong,
};
use crate::error::SyntaxError;
use crate::lex::Clause;
use crate::statement::{AuthorityQuery, RightsQuery, Statement};

/// `SERVCOMP` is accepted and ignored: there is one authorisation service.
const SUBJECT: [&str; 5] = ["PROFILE", "OBJTYPE", "PRINCIPAL", "GROUP", "SERVCOMP"];

/// The clauses of a command that has the keywords of [`SUBJECT`], and `others`.
fn read_given(
    command: &str,
    second: &Clause,
    rest: Clauses,
    others: &[&'static str],
) -> Result<Given, SyntaxError> {
    no_value(second)?;
    let given = rest.among(command, &[&SUBJECT[..], others].concat())?;
    given.read("SERVCOMP", text_of)?;
    Ok(given)
}

fn object_type(clause: &Clause) -> Result<AuthorityObject, SyntaxError> {
    choice(clause, &AuthorityObject::ALL, AuthorityObject::type_word)
}

fn given_entities(given: &Given) -> Result<Option<Vec<Entity>>, SyntaxError> {
    let clause = given
        .either(["PRINCIPAL", "GROUP"])
        .map_err(|error| SyntaxError {
            message: "PRINCIPAL or GROUP may be given only once".to_owned(),
            ..error
        })?;
    clause.map(read_entities).transpose()
}

/// The profile and the users or groups whose records a command changes.
fn records(given: &Given, second: &Clause) -> Result<(AuthorityProfile, Vec<Entity>), SyntaxError> {
    let (text, entities) = (given.read("PROFILE", text_of)?, given_entities(given)?);
    let object = given.read("OBJTYPE", object_type)?;
    let object = object.ok_or_else(|| required(second, "OBJTYPE"))?;
    let text = text.or((object == AuthorityObject::QueueManager).then(String::new));
    let text = text.ok_or_else(|| required(second, "PROFILE"))?;
    let profile = AuthorityProfile::new(object, &text).ok_or_else(|| {
        let message = format!(
            "invalid profile: use at most {AUTHORITY_PROFILE_LENGTH_MAX} name characters, ? and * (255 for queues)"
        );
        SyntaxError::at(second.end, &text, message)
    })?;
    Ok((
        profile,
        entities.ok_or_else(|| required(second, "PRINCIPAL or GROUP"))?,
    ))
}

/// The users or groups of a clause.
fn read_entities(clause: &Clause) -> Result<Vec<Entity>, SyntaxError> {
    let entities = several(clause)?.iter().map(|item| {
        Entity::new(&clause.keyword, &item.text)
            .ok_or_else(|| SyntaxError::at(item.end, &item.text, "invalid user or group name"))
    });
    entities.collect()
}

/// Source: IBM MQ, "SET AUTHREC".
pub(crate) fn set_authorities(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let given = read_given("SET AUTHREC", second, rest, &["AUTHADD", "AUTHRMV"])?;
    let (profile, entities) = records(&given, second)?;
    let read = |keyword| given.read(keyword, |it| authorities(profile.object(), it));
    let change = match (read("AUTHADD")?, read("AUTHRMV")?) {
        (None, None) => return Err(required(second, "AUTHADD or AUTHRMV")),
        (add, remove) => AuthorityChange::Set {
            add: add.unwrap_or_default(),
            remove: remove.unwrap_or_default(),
        },
    };
    Ok(Statement::ChangeAuthorities {
        profile,
        entities,
        change,
    })
}

fn authorities(
    object: AuthorityObject,
    clause: &Clause,
) -> Result<BTreeSet<Authority>, SyntaxError> {
    let mut all = BTreeSet::new();
    for item in several(clause)? {
        let word = item.text.to_ascii_uppercase();
        let found = object.authorities(&word).ok_or_else(|| {
            SyntaxError::at(item.end, &item.text, "unknown authority").suggest(Authority::words())
        })?;
        all.extend(found);
    }
    Ok(all)
}

/// Source: IBM MQ, "DELETE AUTHREC".
pub(crate) fn delete_authorities(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let (profile, entities) = records(&read_given("DELETE AUTHREC", second, rest, &[])?, second)?;
    Ok(Statement::ChangeAuthorities {
        profile,
        entities,
        change: AuthorityChange::Delete,
    })
}

/// What `DISPLAY AUTHREC` can be asked for.
const SHOWN: [&str; 3] = ["AUTHLIST", "ENTITY", "ENTTYPE"];

/// Source: IBM MQ, "DISPLAY ENTAUTH". With a user groups may be named that it is in, since only its certificate tells them.
pub(crate) fn display_rights(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    let (mut object, mut name) = (None, None);
    let mut entities = Vec::new();
    for clause in rest {
        match clause.keyword.as_str() {
            "OBJTYPE" => once(&mut object, &clause, object_type(&clause)?)?,
            "OBJNAME" => once(&mut name, &clause, value(&clause)?.text.clone())?,
            "PRINCIPAL" | "GROUP" => entities.extend(read_entities(&clause)?),
            "ALL" | "AUTHLIST" | "ENTITY" | "ENTTYPE" => no_value(&clause)?,
            // There is one authorisation service.
            "SERVCOMP" => {
                value(&clause)?;
            }
            _ => {
                let words = ["OBJTYPE", "OBJNAME", "PRINCIPAL", "GROUP", "AUTHLIST"];
                return Err(wrong(&clause, "not a keyword of DISPLAY ENTAUTH").suggest(words));
            }
        }
    }
    let object = object.ok_or_else(|| required(second, "OBJTYPE"))?;
    let name = match (name, object) {
        (_, AuthorityObject::QueueManager) => String::new(),
        (Some(name), _) => name.trim_end().to_owned(),
        (None, _) => return Err(required(second, "OBJNAME")),
    };
    if entities.is_empty() {
        return Err(required(second, "PRINCIPAL or GROUP"));
    }
    Ok(Statement::DisplayRights(RightsQuery {
        object,
        name,
        entities,
    }))
}

/// Source: IBM MQ, "DISPLAY AUTHREC". Groups are not known here, so that `MATCH(MEMBERSHIP)` finds what is the user's own.
pub(crate) fn display_authorities(
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let others = [&["MATCH", "ALL"][..], &SHOWN].concat();
    let given = read_given("DISPLAY AUTHREC", second, rest, &others)?;
    let matching = given.read("MATCH", |it| {
        word_of(it, &["PROFILE", "MEMBERSHIP", "EXACT"])
    })?;
    let mut requested = Vec::new();
    for keyword in SHOWN {
        requested.extend(given.read(keyword, no_value)?.map(|()| keyword));
    }
    if given.read("ALL", no_value)?.is_some() {
        requested.clear();
    }
    let mut entities = given_entities(&given)?.unwrap_or_default();
    if entities.len() > 1 {
        return Err(SyntaxError::at(
            second.end,
            "",
            "give only one user or group",
        ));
    }
    Ok(Statement::DisplayAuthorities(AuthorityQuery {
        profile: given.read("PROFILE", text_of)?,
        exact: matching == Some("EXACT"),
        object: given.read("OBJTYPE", object_type)?,
        entity: entities.pop(),
        requested,
    }))
}
