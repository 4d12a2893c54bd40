//! Checks the attributes of order per key.

use ferrymq_types::Properties;

use super::{LocalQueue, Usage};
use crate::attribute::AttributeError;

impl LocalQueue {
    /// The `ORDERKEY` that gives all messages of a queue the same key.
    pub const SINGLE_ORDER_KEY: &'static str = "*";

    pub(super) fn check_order_key(&self) -> Result<(), AttributeError> {
        let (keyword, given, allowed) = match self.order_key() {
            None if self.holds_failed_keys() => (
                "ORDERACT",
                "HOLD",
                "CONTINUE, because the queue has no ORDERKEY",
            ),
            Some(_) if self.holds_failed_keys() && self.definition_type.is_temporary() => (
                "ORDERACT",
                "HOLD",
                "CONTINUE, because a temporary queue cannot keep a failed message; use DEFTYPE(PERMDYN) or a durable subscription",
            ),
            Some(name) if self.usage == Usage::Transmission => (
                "ORDERKEY",
                name,
                "a blank on a transmission queue; set it on the target queue",
            ),
            Some(name)
                if name != Self::SINGLE_ORDER_KEY
                    && Properties::explain_names([name]).is_some() =>
            {
                (
                    "ORDERKEY",
                    name,
                    "'*' or a property name in single quotes, such as 'JMSXGroupID'",
                )
            }
            None | Some(_) => return Ok(()),
        };
        Err(AttributeError::value(keyword, given, allowed))
    }
}
