//! The `mqsc` action, with the command as text or as JSON.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::Path;
use axum::http::HeaderMap;
use bytes::Bytes;
use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;
use serde::Deserialize;
use serde_json::{Value, json};

use super::prefers_extensions;
use crate::error::Result;
use crate::mqsc::Object;
use crate::rest::{Caller, parse_json};

/// `MQRCCF_COMMAND_FAILED`.
const COMMAND_FAILED: u32 = 3008;

/// Attributes that IBM MQ does not have. Strict clients reject unknown attributes, so these are sent only on request.
const EXTENSIONS: [&str; 12] = [
    "authrec", "autoq", "batchwnd", "dead", "delayed", "dlqsvc", "faulted", "held", "replicas",
    "unattend", "uniclus", "uniform",
];

#[derive(Deserialize)]
#[serde(tag = "type", deny_unknown_fields)]
enum Action {
    #[serde(rename = "runCommand")]
    Text { parameters: TextParameters },
    #[serde(rename = "runCommandJSON", rename_all = "camelCase")]
    Json {
        command: String,
        qualifier: String,
        name: Option<String>,
        #[serde(default)]
        parameters: BTreeMap<String, Value>,
        #[serde(default)]
        response_parameters: Vec<String>,
    },
}

#[derive(Deserialize)]
struct TextParameters {
    command: String,
}

pub(super) async fn run(
    caller: Caller,
    Path(qmgr): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<Value>> {
    let client = caller.user.client();
    let (codes, mut responses) = match parse_json(&body)? {
        Action::Text { parameters } => {
            let report = client.mqsc(&qmgr, parameters.command, None).await?;
            (
                (report.completion_code, report.reason),
                text_responses(&report),
            )
        }
        Action::Json {
            command,
            qualifier,
            name,
            parameters,
            response_parameters,
        } => {
            let command = Command::checked(&command, &qualifier, name.as_deref())?;
            let command = parameters
                .iter()
                .try_fold(command, |command, (name, value)| {
                    command.set_json(name, value)
                })?;
            let command = response_parameters
                .iter()
                .try_fold(command, |command, name| command.request(name))?;
            let report = client.mqsc(&qmgr, command.text().to_owned(), None).await?;
            let is_wanted = |name: &str| {
                !EXTENSIONS.contains(&name)
                    || prefers_extensions(&headers)
                    || response_parameters
                        .iter()
                        .any(|wanted| wanted.eq_ignore_ascii_case(name))
            };
            (
                (report.completion_code, report.reason),
                json_responses(report, is_wanted),
            )
        }
    };
    let (completion, reason) = codes;
    for response in &mut responses {
        response["completionCode"] = completion.into();
        response["reasonCode"] = reason.into();
    }
    Ok(Json(json!({
        "commandResponse": responses,
        "overallCompletionCode": completion,
        "overallReasonCode": if reason == 0 { 0 } else { COMMAND_FAILED },
    })))
}

/// One response for each displayed object, with its lines joined.
fn text_responses(report: &pb::RunMqscResponse) -> Vec<Value> {
    if report.objects.is_empty() {
        return vec![json!({"text": report.lines})];
    }
    let blocks = report
        .lines
        .chunk_by(|_, line| line.is_empty() || line.starts_with(' '));
    blocks
        .map(|lines| json!({"text": [lines.concat()]}))
        .collect()
}

fn json_responses(report: pb::RunMqscResponse, is_wanted: impl Fn(&str) -> bool) -> Vec<Value> {
    if report.objects.is_empty() {
        return vec![json!({"message": report.lines})];
    }
    let responses = Object::all(report).into_iter().map(|object| {
        let mut parameters = object.to_json();
        parameters.retain(|name, _| is_wanted(name));
        json!({"parameters": parameters})
    });
    responses.collect()
}
