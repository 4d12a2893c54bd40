//! SUSPEND and RESUME QMGR, REFRESH and RESET CLUSTER, from words.

use ferrymq_types::ClusterName;

use crate::clauses::{Clauses, name_of, no_value, required, text_of, value, word_of, yes_no};
use crate::error::SyntaxError;
use crate::lex::Clause;
use crate::statement::{ClusterNames, MemberName, Statement};

/// Source: IBM MQ, "SUSPEND QMGR", "RESUME QMGR".
pub(crate) fn suspension(
    suspend: bool,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    let keywords: &[&str] = if suspend {
        &["CLUSTER", "CLUSNL", "MODE"]
    } else {
        &["CLUSTER", "CLUSNL"]
    };
    let given = rest.among("this command", keywords)?;
    let mode = given.read("MODE", |it| word_of(it, &["QUIESCE", "FORCE"]))?;
    let clusters = match given.either(["CLUSTER", "CLUSNL"])? {
        Some(clause) if clause.keyword == "CLUSTER" => ClusterNames::One(name_of(clause)?),
        Some(clause) => ClusterNames::List(name_of(clause)?),
        None => return Err(required(second, "CLUSTER or CLUSNL")),
    };
    Ok(Statement::Suspension {
        suspend,
        clusters,
        force: mode == Some("FORCE"),
    })
}

/// Source: IBM MQ, "REFRESH CLUSTER".
pub(crate) fn refresh_cluster(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    if value(second)?.text != "*" {
        name_of::<ClusterName>(second)?;
    }
    rest.only("REFRESH CLUSTER", "REPOS", yes_no)?;
    Ok(Statement::RefreshCluster)
}

/// Source: IBM MQ, "RESET CLUSTER".
pub(crate) fn remove_from_cluster(
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let cluster = name_of(second)?;
    let given = rest.among("RESET CLUSTER", &["ACTION", "QMID", "QMNAME", "QUEUES"])?;
    let queues = given.read("QUEUES", yes_no)?.unwrap_or(false);
    let missing = |what| SyntaxError::at(second.end, "", format!("RESET CLUSTER needs {what}"));
    let action = given.read("ACTION", |it| word_of(it, &["FORCEREMOVE"]))?;
    action.ok_or_else(|| missing("ACTION(FORCEREMOVE)"))?;
    let member = match given.either(["QMNAME", "QMID"])? {
        Some(clause) if clause.keyword == "QMNAME" => MemberName::Name(name_of(clause)?),
        Some(clause) => MemberName::Id(text_of(clause)?),
        None => return Err(missing("QMNAME or QMID")),
    };
    Ok(Statement::RemoveFromCluster {
        cluster,
        member,
        queues,
    })
}
