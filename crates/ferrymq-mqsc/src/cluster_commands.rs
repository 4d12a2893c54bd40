//! SUSPEND and RESUME QMGR, REFRESH and RESET CLUSTER, from words.

use ferrymq_types::{ClusterName, QueueManagerName};

use crate::SyntaxError;
use crate::clauses::{Clauses, bad_name, choice, no_value, once, queue_name, value, wrong, yes_no};
use crate::lex::Clause;
use crate::statement::{ClusterNames, MemberName, Statement};

fn cluster_name(clause: &Clause) -> Result<ClusterName, SyntaxError> {
    let item = value(clause)?;
    ClusterName::new(&item.text).map_err(|e| bad_name(item, &e))
}

/// Source: IBM MQ, "SUSPEND QMGR", "RESUME QMGR".
pub(crate) fn suspension(
    suspend: bool,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    let (mut clusters, mut force) = (None, None);
    for clause in rest {
        match clause.keyword.as_str() {
            "CLUSTER" => {
                let name = ClusterNames::One(cluster_name(&clause)?);
                once(&mut clusters, &clause, name)?;
            }
            "CLUSNL" => {
                let list = ClusterNames::List(queue_name(&clause)?);
                once(&mut clusters, &clause, list)?;
            }
            "MODE" if suspend => {
                let mode = choice(&clause, &["QUIESCE", "FORCE"], core::convert::identity)?;
                once(&mut force, &clause, mode == "FORCE")?;
            }
            _ => {
                let words: &[&str] = if suspend {
                    &["CLUSTER", "CLUSNL", "MODE"]
                } else {
                    &["CLUSTER", "CLUSNL"]
                };
                let error = wrong(&clause, "not a keyword of this command");
                return Err(error.suggest(words.iter().copied()));
            }
        }
    }
    let missing = || SyntaxError::at(second.end, "", "CLUSTER or CLUSNL is required");
    Ok(Statement::Suspension {
        suspend,
        clusters: clusters.ok_or_else(missing)?,
        force: force.unwrap_or(false),
    })
}

/// Source: IBM MQ, "REFRESH CLUSTER".
pub(crate) fn refresh_cluster(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    if value(second)?.text != "*" {
        cluster_name(second)?;
    }
    rest.only("REFRESH CLUSTER", "REPOS", yes_no)?;
    Ok(Statement::RefreshCluster)
}

/// Source: IBM MQ, "RESET CLUSTER".
pub(crate) fn remove_from_cluster(
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let cluster = cluster_name(second)?;
    let (mut action, mut member, mut queues) = (None, None, None);
    for clause in rest {
        match clause.keyword.as_str() {
            "ACTION" => {
                let chosen = choice(&clause, &["FORCEREMOVE"], core::convert::identity)?;
                once(&mut action, &clause, chosen)?;
            }
            "QMNAME" => {
                let item = value(&clause)?;
                let name = QueueManagerName::new(&item.text).map_err(|e| bad_name(item, &e))?;
                once(&mut member, &clause, MemberName::Name(name))?;
            }
            "QMID" => {
                let id = MemberName::Id(value(&clause)?.text.clone());
                once(&mut member, &clause, id)?;
            }
            "QUEUES" => once(&mut queues, &clause, yes_no(&clause)?)?,
            _ => {
                let words = ["ACTION", "QMID", "QMNAME", "QUEUES"];
                return Err(wrong(&clause, "not a keyword of RESET CLUSTER").suggest(words));
            }
        }
    }
    let missing = |what| SyntaxError::at(second.end, "", format!("RESET CLUSTER needs {what}"));
    action.ok_or_else(|| missing("ACTION(FORCEREMOVE)"))?;
    Ok(Statement::RemoveFromCluster {
        cluster,
        member: member.ok_or_else(|| missing("QMNAME or QMID"))?,
        queues: queues.unwrap_or(false),
    })
}
