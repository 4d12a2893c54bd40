//! The version 1 `channel` resource. As in IBM MQ it is read-only, and shows message channels only.

use axum::Json;
use axum::extract::{Path, Query};
use ferrymq_mqsc::Command;
use serde_json::{Value, json};

use super::attributes::{CHANNEL, CHANNEL_KEYS, CHANNEL_STATUS, CHANNEL_TYPES};
use super::fields::{self, Field, Form};
use super::listing::{Listing, Target};
use crate::error::Result;
use crate::rest::Caller;

const TYPE: Field = Field("type", "CHLTYPE", Form::Choice(CHANNEL_TYPES));

pub(super) async fn list(
    caller: Caller,
    Path(target): Path<Target>,
    Query(listing): Query<Listing>,
) -> Result<Json<Value>> {
    let attributes = fields::select(CHANNEL, listing.attributes.as_deref())?;
    let status = fields::select(CHANNEL_STATUS, listing.status.as_deref())?;
    let mut condition = listing.condition(&[CHANNEL, CHANNEL_STATUS])?;
    let client = caller.user.client();
    let mut channels = listing.find(&client, &target, "CHANNEL", TYPE).await?;
    let mut views = Vec::new();
    for (group, view) in [("currentStatus", "CURRENT"), ("savedStatus", "SAVED")] {
        let wanted = status.iter().filter(|field| field.0.starts_with(group));
        let wanted: Vec<Field> = wanted.copied().collect();
        let condition = condition.take_if(|it| it.is_within(group));
        if wanted.is_empty() && condition.is_none() {
            continue;
        }
        let display = Command::new("DISPLAY", "CHSTATUS", listing.pattern(&target)?);
        let display = display.flag(view).flag("ALL");
        let mut instances = client.display(&target.qmgr, display).await?;
        if let Some(condition) = condition {
            instances.retain(|it| condition.matches(it));
            channels.retain(|channel| {
                let name = channel.get("CHANNEL");
                instances.iter().any(|it| it.get("CHANNEL") == name)
            });
        }
        if !wanted.is_empty() {
            views.push((group, wanted, instances));
        }
    }
    channels.retain(|channel| condition.as_ref().is_none_or(|it| it.matches(channel)));
    let entries = channels.iter().map(|channel| {
        let (name, kind) = (
            channel.get("CHANNEL"),
            TYPE.read(channel).unwrap_or_default(),
        );
        let mut entry = json!({"name": name, "type": kind});
        fields::fill(&mut entry, &attributes, channel);
        let mut keys = Value::Null;
        fields::fill(&mut keys, CHANNEL_KEYS, channel);
        if !keys.is_null() {
            entry[kind.as_str().unwrap_or_default()] = keys;
        }
        for (group, wanted, instances) in &views {
            let own = instances.iter().filter(|it| it.get("CHANNEL") == name);
            let own = own.map(|instance| {
                let mut status = json!({*group: {}});
                fields::fill(&mut status, wanted, instance);
                status[*group].take()
            });
            entry[*group] = own.collect();
        }
        entry
    });
    Ok(Json(json!({"channel": entries.collect::<Value>()})))
}
