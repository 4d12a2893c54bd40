//! The equalities that a selector requires, by which it can be indexed.

use crate::condition::{Comparison, Condition, Operand};
use crate::ids::is_id;
use crate::message::CHANGING_FIELDS;
use crate::value::Value;

/// Each alternative is an index entry, which a consumer adds and removes whenever it waits.
const ALTERNATIVES_MAX: usize = 64;

/// Conditions that an alternative keeps. Fewer only make it less selective.
const CONDITIONS_MAX: usize = 8;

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
fn combine<'a>(left: Vec<Alternative<'a>>, right: Vec<Alternative<'a>>) -> Vec<Alternative<'a>> {
    let is_full = left.iter().all(|it| it.len() == CONDITIONS_MAX);
    let has_id = |it: &Alternative<'_>| it.iter().any(|(name, _)| is_id(name));
    if is_full || left.len().saturating_mul(right.len()) > ALTERNATIVES_MAX {
        return if right.iter().all(has_id) {
            right
        } else {
            left
        };
    }
    let pairs = left
        .iter()
        .flat_map(|a| right.iter().map(move |b| a.iter().chain(b)));
    pairs
        .map(|both| both.take(CONDITIONS_MAX).cloned().collect())
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::Selector;

    #[test]
    fn a_long_selector_gives_few_equalities_and_keeps_its_id() {
        let lengths = |text: &str| {
            let selector: Selector = text.parse().unwrap();
            Vec::from_iter(selector.equalities().iter().map(Vec::len))
        };
        let long = format!("a IN ('x', 'y'){}", " AND b = 1".repeat(100));
        assert_eq!(lengths(&long), [8, 8]);
        assert_eq!(lengths(&format!("{long} AND JMSMessageID = 'x'")), [1]);
        assert_eq!(lengths(&["a IN ('x', 'y')"; 7].join(" AND ")), [6; 64]);
        assert!(lengths(&["a = 1"; 65].join(" OR ")).is_empty());
    }
}
