//! Commands about topic strings.

use ferrymq_types::TopicString;

use crate::SyntaxError;
use crate::clauses::{Clauses, choice, once, value, wrong};
use crate::lex::Clause;
use crate::statement::Statement;

/// A topic string, perhaps with wildcards.
pub(crate) fn topic_string(clause: &Clause) -> Result<String, SyntaxError> {
    let item = value(clause)?;
    match TopicString::new(&item.text) {
        Ok(topic) => Ok(topic.to_string()),
        Err(error) => Err(SyntaxError::at(item.end, "", error.to_string())),
    }
}

/// `CLEAR TOPICSTR(...) CLRTYPE(RETAINED)`. What is retained is this queue manager's, whatever `SCOPE` says.
pub(crate) fn clear_topic(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let topic = topic_string(second)?;
    let (mut cleared, mut scope) = (None, None);
    for clause in rest {
        let (slot, words): (_, &[&'static str]) = match clause.keyword.as_str() {
            "CLRTYPE" => (&mut cleared, &["RETAINED"]),
            "SCOPE" => (&mut scope, &["LOCAL", "GLOBAL"]),
            _ => {
                let error = wrong(&clause, "not a keyword of CLEAR TOPICSTR");
                return Err(error.suggest(["CLRTYPE", "SCOPE"]));
            }
        };
        once(
            slot,
            &clause,
            choice(&clause, words, core::convert::identity)?,
        )?;
    }
    if cleared.is_none() {
        return Err(SyntaxError::at(second.end, "", "CLRTYPE is required"));
    }
    Ok(Statement::ClearTopic { topic })
}
