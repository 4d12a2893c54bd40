//! SET, DELETE and DISPLAY AUTHREC, and DISPLAY ENTAUTH, from words.

use std::collections::BTreeSet;

use ferrymq_objects::{
    AUTHORITY_PROFILE_LENGTH_MAX, Authority, AuthorityChange, AuthorityObject, AuthorityProfile,
    Entity,
};

use crate::SyntaxError;
use crate::clauses::{Clauses, choice, no_value, once, several, value, wrong};
use crate::lex::Clause;
use crate::statement::{AuthorityQuery, RightsQuery, Statement};

/// What commands about authority records say in common.
#[derive(Default)]
struct Given {
    profile: Option<String>,
    object: Option<AuthorityObject>,
    entities: Option<Vec<Entity>>,
}

impl Given {
    /// Takes a clause, if it is one of these.
    fn read(&mut self, clause: &Clause) -> Result<bool, SyntaxError> {
        match clause.keyword.as_str() {
            "PROFILE" => once(&mut self.profile, clause, value(clause)?.text.clone())?,
            "OBJTYPE" => {
                let object = choice(clause, &AuthorityObject::ALL, AuthorityObject::type_word)?;
                once(&mut self.object, clause, object)?;
            }
            "PRINCIPAL" | "GROUP" => {
                let entities = read_entities(clause)?;
                if self.entities.is_some() {
                    return Err(wrong(clause, "PRINCIPAL or GROUP may be given only once"));
                }
                self.entities = Some(entities);
            }
            // There is one authorisation service.
            "SERVCOMP" => {
                value(clause)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn profile(&self, second: &Clause) -> Result<AuthorityProfile, SyntaxError> {
        let missing = |what: &str| SyntaxError::at(second.end, "", format!("{what} is required"));
        let object = self.object.ok_or_else(|| missing("OBJTYPE"))?;
        let text = match (&self.profile, object) {
            (Some(text), _) => text,
            (None, AuthorityObject::QueueManager) => "",
            (None, _) => return Err(missing("PROFILE")),
        };
        AuthorityProfile::new(object, text).ok_or_else(|| {
            let message = format!(
                "invalid profile: use at most {AUTHORITY_PROFILE_LENGTH_MAX} name characters, ? and * (255 for queues)"
            );
            SyntaxError::at(second.end, text, message)
        })
    }

    fn entities(&mut self, second: &Clause) -> Result<Vec<Entity>, SyntaxError> {
        self.entities
            .take()
            .ok_or_else(|| SyntaxError::at(second.end, "", "PRINCIPAL or GROUP is required"))
    }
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
    no_value(second)?;
    let mut given = Given::default();
    let (mut added, mut removed) = (None, None);
    for clause in rest {
        match clause.keyword.as_str() {
            // What they mean depends on OBJTYPE, which may come later.
            "AUTHADD" => once(&mut added, &clause, clause.clone())?,
            "AUTHRMV" => once(&mut removed, &clause, clause.clone())?,
            _ if given.read(&clause)? => {}
            _ => {
                let words = [
                    "PROFILE",
                    "OBJTYPE",
                    "PRINCIPAL",
                    "GROUP",
                    "AUTHADD",
                    "AUTHRMV",
                    "SERVCOMP",
                ];
                return Err(wrong(&clause, "not a keyword of SET AUTHREC").suggest(words));
            }
        }
    }
    let profile = given.profile(second)?;
    let entities = given.entities(second)?;
    if added.is_none() && removed.is_none() {
        return Err(SyntaxError::at(
            second.end,
            "",
            "AUTHADD or AUTHRMV is required",
        ));
    }
    let read = |clause: Option<Clause>| match clause {
        Some(clause) => authorities(profile.object(), &clause),
        None => Ok(BTreeSet::new()),
    };
    let (add, remove) = (read(added)?, read(removed)?);
    Ok(Statement::ChangeAuthorities {
        profile,
        entities,
        change: AuthorityChange::Set { add, remove },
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
    no_value(second)?;
    let mut given = Given::default();
    for clause in rest {
        if !given.read(&clause)? {
            let words = ["PROFILE", "OBJTYPE", "PRINCIPAL", "GROUP", "SERVCOMP"];
            return Err(wrong(&clause, "not a keyword of DELETE AUTHREC").suggest(words));
        }
    }
    Ok(Statement::ChangeAuthorities {
        profile: given.profile(second)?,
        entities: given.entities(second)?,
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
            "OBJTYPE" => {
                let chosen = choice(&clause, &AuthorityObject::ALL, AuthorityObject::type_word)?;
                once(&mut object, &clause, chosen)?;
            }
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
    let missing = |what: &str| SyntaxError::at(second.end, "", format!("{what} is required"));
    let object = object.ok_or_else(|| missing("OBJTYPE"))?;
    let name = match (name, object) {
        (_, AuthorityObject::QueueManager) => String::new(),
        (Some(name), _) => name.trim_end().to_owned(),
        (None, _) => return Err(missing("OBJNAME")),
    };
    if entities.is_empty() {
        return Err(missing("PRINCIPAL or GROUP"));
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
    no_value(second)?;
    let mut given = Given::default();
    let (mut matching, mut all) = (None, None);
    let mut requested = Vec::new();
    for clause in rest {
        let shown = SHOWN.into_iter().find(|k| *k == clause.keyword);
        match (clause.keyword.as_str(), shown) {
            ("MATCH", _) => {
                let words = ["PROFILE", "MEMBERSHIP", "EXACT"];
                let chosen = choice(&clause, &words, core::convert::identity)?;
                once(&mut matching, &clause, chosen)?;
            }
            ("ALL", _) => {
                no_value(&clause)?;
                once(&mut all, &clause, ())?;
            }
            (_, Some(keyword)) => {
                no_value(&clause)?;
                if requested.contains(&keyword) {
                    return Err(wrong(&clause, "given more than once"));
                }
                requested.push(keyword);
            }
            _ if given.read(&clause)? => {}
            _ => {
                let words = ["PROFILE", "OBJTYPE", "PRINCIPAL", "GROUP", "MATCH", "ALL"];
                let error = wrong(&clause, "not a keyword of DISPLAY AUTHREC");
                return Err(error.suggest(words.into_iter().chain(SHOWN)));
            }
        }
    }
    let mut entities = given.entities.unwrap_or_default();
    if entities.len() > 1 {
        return Err(SyntaxError::at(
            second.end,
            "",
            "give only one user or group",
        ));
    }
    if all.is_some() {
        requested.clear();
    }
    Ok(Statement::DisplayAuthorities(AuthorityQuery {
        profile: given.profile,
        exact: matching == Some("EXACT"),
        object: given.object,
        entity: entities.pop(),
        requested,
    }))
}
