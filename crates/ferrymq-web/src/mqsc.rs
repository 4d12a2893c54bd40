//! Reads the reports of MQSC commands.

use std::collections::BTreeMap;

use ferrymq_objects::{
    AttributeForm, any_channel_attribute, any_queue_attribute, queue_manager_attribute,
};
use ferrymq_operations::attribute_pair;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::{ReasonCode, mqrccf};
use serde_json::Value;

use crate::error::{Error, Result};

/// List attributes of objects other than queues, channels and the queue manager.
const OTHER_LISTS: [&str; 4] = ["NAMES", "AUTHLIST", "USERLIST", "ADDRLIST"];

pub(crate) fn means_no_match(reason: ReasonCode) -> bool {
    reason == ReasonCode::UNKNOWN_OBJECT_NAME || reason == mqrccf::CHL_STATUS_NOT_FOUND
}

pub(crate) fn succeeded(report: pb::RunMqscResponse) -> Result<pb::RunMqscResponse> {
    if report.reason == 0 {
        return Ok(report);
    }
    Err(Error::of(
        ReasonCode::new(report.reason),
        report.lines.join("\n"),
    ))
}

/// An object as DISPLAY reported it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Object {
    attributes: Vec<pb::Attribute>,
    version: u64,
}

impl Object {
    pub(crate) fn all(report: pb::RunMqscResponse) -> Vec<Self> {
        let objects = report.objects.into_iter();
        objects
            .map(|object| Self {
                attributes: object.attributes,
                version: report.seen,
            })
            .collect()
    }

    /// For [`ferrymq_mqsc::Command::unless_changed_since`].
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// Empty if the object does not have the attribute.
    pub(crate) fn get(&self, keyword: &str) -> &str {
        self.pairs()
            .find(|(name, _)| *name == keyword)
            .map_or("", |(_, value)| value)
    }

    /// Keywords and values. NOTRIGGER appears as TRIGGER with the value NO.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.attributes.iter().map(attribute_pair)
    }

    /// With lower-case keys, numbers as numbers and lists as arrays.
    pub(crate) fn to_json(&self) -> BTreeMap<String, Value> {
        let entries = self
            .pairs()
            .zip(&self.attributes)
            .map(|((keyword, value), attribute)| {
                let value = match value.parse::<i64>() {
                    Ok(number) if attribute.number => number.into(),
                    _ if is_list(keyword) => ferrymq_mqsc::list_items(value).into(),
                    _ => value.into(),
                };
                (keyword.to_ascii_lowercase(), value)
            });
        entries.collect()
    }
}

fn is_list(keyword: &str) -> bool {
    let spec = any_queue_attribute(keyword)
        .or_else(|_| any_channel_attribute(keyword))
        .or_else(|_| queue_manager_attribute(keyword));
    OTHER_LISTS.contains(&keyword)
        || spec.is_ok_and(|spec| {
            matches!(
                spec.form,
                AttributeForm::List { .. } | AttributeForm::WordList(_)
            )
        })
}
