//! The parameters that the version 1 `queue` and `channel` resources share.

use ferrymq_mqsc::Command;
use ferrymq_types::ReasonCode;
use serde::Deserialize;

use super::fields::{Condition, Field, Form};
use crate::client::Client;
use crate::error::{Error, Result};
use crate::mqsc::Object;

#[derive(Deserialize)]
pub(super) struct Target {
    pub(super) qmgr: String,
    name: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Listing {
    name: Option<String>,
    r#type: Option<String>,
    filter: Option<String>,
    pub(super) attributes: Option<String>,
    pub(super) status: Option<String>,
}

impl Listing {
    /// A name, or its beginning with a final `*`.
    pub(super) fn pattern<'a>(&'a self, target: &'a Target) -> Result<&'a str> {
        match (&target.name, &self.name) {
            (Some(_), Some(_)) => Err(Error::invalid(
                "give the name in the path or as a parameter, not both",
            )),
            (Some(name), None) | (None, Some(name)) => Ok(name),
            (None, None) => Ok("*"),
        }
    }

    pub(super) fn condition(&self, tables: &[&[Field]]) -> Result<Option<Condition>> {
        let filter = self.filter.as_deref();
        filter.map(|it| Condition::parse(it, tables)).transpose()
    }

    /// The objects that have the name, and one of the types of `kind`.
    pub(super) async fn find(
        &self,
        client: &Client,
        target: &Target,
        noun: &'static str,
        kind: Field,
    ) -> Result<Vec<Object>> {
        let wanted = self.r#type.as_deref().filter(|it| *it != "all");
        let wanted = wanted.map(|it| kind.write(&it.into())).transpose()?;
        let display = Command::new("DISPLAY", noun, self.pattern(target)?).flag("ALL");
        let mut found = client.display(&target.qmgr, display).await?;
        found.retain(|object| {
            let word = object.get(kind.1);
            matches!(kind.2, Form::Choice(words) if words.iter().any(|it| it.0 == word))
                && wanted.as_ref().is_none_or(|it| it.as_str() == Some(word))
        });
        match &target.name {
            Some(name) if found.is_empty() => Err(Error::of(
                ReasonCode::UNKNOWN_OBJECT_NAME,
                format!(
                    "{} has no {noun}({name}) of a type that this resource shows",
                    target.qmgr
                ),
            )),
            _ => Ok(found),
        }
    }
}
