//! Commands about topic strings.

use ferrymq_types::TopicString;

use crate::clauses::{Clauses, required, value, word_of};
use crate::error::SyntaxError;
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
    let given = rest.among("CLEAR TOPICSTR", &["CLRTYPE", "SCOPE"])?;
    given.read("SCOPE", |it| word_of(it, &["LOCAL", "GLOBAL"]))?;
    let cleared = given.read("CLRTYPE", |it| word_of(it, &["RETAINED"]))?;
    cleared.ok_or_else(|| required(second, "CLRTYPE"))?;
    Ok(Statement::ClearTopic { topic })
}
