//! SET POLICY, START LISTENER and STOP LISTENER, from words. What other kinds of objects that are kept have is read as that of queues is.

use ferrymq_objects::{AttributeForm, KeptKind, ObjectKind};

use crate::clauses::{Clauses, Collector, object_name, once, several, word_of, yes_no};
use crate::error::SyntaxError;
use crate::lex::Clause;
use crate::statement::{Statement, settable_words};

/// `SET POLICY`: it replaces what is there. Several signers and recipients may have a clause each.
///
/// Source: IBM MQ, "SET POLICY".
pub(crate) fn set_policy(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let kind = ObjectKind::Kept(KeptKind::Policy);
    let name = object_name(kind.noun(), second)?;
    let mut action = None;
    // There are two keywords for lists, so that looking among them costs nothing.
    let (mut lists, mut others) = (Vec::<Clause>::new(), Vec::new());
    for clause in rest {
        if clause.keyword == "ACTION" {
            let chosen = word_of(&clause, &["REPLACE", "ADD", "REMOVE"])?;
            once(&mut action, &clause, chosen)?;
            continue;
        }
        let spec = kind.attribute(&clause.keyword);
        let is_list = spec.is_ok_and(|s| matches!(s.form, AttributeForm::List { .. }));
        if !is_list {
            others.push(clause);
            continue;
        }
        let more = several(&clause)?.to_vec();
        match lists.iter_mut().find(|c| c.keyword == clause.keyword) {
            Some(earlier) => earlier.items.get_or_insert_default().extend(more),
            None => lists.push(clause),
        }
    }
    if let Some(other) = action.filter(|a| *a != "REPLACE") {
        let what = format!("SET POLICY ACTION({other})");
        return Ok(Statement::NotSupported { what });
    }
    let mut collector = Collector::new(kind.to_string());
    for clause in lists.iter().chain(&others) {
        collector.read(
            clause,
            |w| kind.attribute(w),
            || {
                let mut words = settable_words(kind.attributes());
                words.extend(["TOLERATE", "ACTION"]);
                words
            },
        )?;
    }
    Ok(collector.finish(|attributes| Statement::Define {
        kind,
        name,
        attributes,
        like: None,
        replace: true,
    }))
}

/// Source: IBM MQ, "START LISTENER", "STOP LISTENER".
pub(crate) fn act_on_listener(
    verb: &str,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let default = "SYSTEM.DEFAULT.LISTENER.TCP";
    let name = match second.items {
        Some(_) => object_name("LISTENER", second)?,
        None => default.to_owned(),
    };
    // That it is so already is never a failure.
    rest.only(&format!("{verb} LISTENER"), "IGNSTATE", yes_no)?;
    Ok(if verb == "START" {
        Statement::StartListener { name }
    } else {
        Statement::StopListener { name }
    })
}
