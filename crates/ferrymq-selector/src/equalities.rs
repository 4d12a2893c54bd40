//! The equalities that a selector requires, by which it can be indexed.

use crate::condition::{Comparison, Condition, Operand};
use crate::message::CHANGING_FIELDS;
use crate::value::Value;

/// Each alternative is an index entry, which a consumer adds and removes whenever it waits.
const ALTERNATIVES_MAX: usize = 64;

/// Conditions `name = literal` that hold together.
pub(crate) type Alternative<'a> = Vec<(&'a str, Value<'a>)>;

/// One of them holds if the condition is TRUE. `None` if it has none, or too many.
pub(crate) fn alternatives(condition: &Condition) -> Option<Vec<Alternative<'_>>> {
    let is_fixed = |name: &str| !CHANGING_FIELDS.contains(&name);
    match condition {
        Condition::Compare {
            left: Operand::Property(name),
            operator: Comparison::Equal,
            right: Operand::Literal(value),
        }
        | Condition::Compare {
            left: Operand::Literal(value),
            operator: Comparison::Equal,
            right: Operand::Property(name),
        } if is_fixed(name) => Some(vec![vec![(name.as_str(), value.borrow())]]),
        Condition::In {
            name,
            strings,
            negated: false,
        } if is_fixed(name) && strings.len() <= ALTERNATIVES_MAX => {
            let values = strings.iter().map(|it| Value::String(it.as_str().into()));
            Some(values.map(|value| vec![(name.as_str(), value)]).collect())
        }
        Condition::Or(any) => any.iter().try_fold(Vec::new(), |mut found, inner| {
            found.extend(alternatives(inner)?);
            (found.len() <= ALTERNATIVES_MAX).then_some(found)
        }),
        Condition::And(all) => all.iter().filter_map(alternatives).reduce(combine),
        Condition::Constant(_)
        | Condition::Property(_)
        | Condition::Not(_)
        | Condition::Compare { .. }
        | Condition::Between { .. }
        | Condition::In { .. }
        | Condition::Like { .. }
        | Condition::IsNull { .. } => None,
    }
}

/// The alternatives of `left AND right`. Those of one side are enough if there would be too many.
fn combine<'a>(
    mut left: Vec<Alternative<'a>>,
    right: Vec<Alternative<'a>>,
) -> Vec<Alternative<'a>> {
    if let [only] = right.as_slice() {
        // In place, or a long chain of `AND` would cost its square.
        for alternative in &mut left {
            alternative.extend_from_slice(only);
        }
    } else if left.len().saturating_mul(right.len()) <= ALTERNATIVES_MAX {
        let pairs = left.iter().flat_map(|a| {
            right
                .iter()
                .map(move |b| [a.as_slice(), b.as_slice()].concat())
        });
        return pairs.collect();
    }
    left
}
