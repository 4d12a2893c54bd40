//! The `mqsc` action, with the command as text or as JSON.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::Path;
use axum::http::HeaderMap;
use bytes::Bytes;
use ferrymq_mqsc::Command;
use ferrymq_operations::Operations as _;
use ferrymq_proto::admin_v1 as pb;
use serde::Deserialize;
use serde_json::{Value, json};

use super::prefers_extensions;
use crate::client::Client;
use crate::error::Result;
use crate::mqsc::Object;
use crate::rest::{Caller, parse_json};

/// `MQRCCF_COMMAND_FAILED`.
const COMMAND_FAILED: u32 = 3008;

/// Attributes that IBM MQ does not have. Strict clients reject unknown attributes, so these are sent only on request.
const EXTENSIONS: [&str; 28] = [
    "authrec",
    "autoq",
    "backouts",
    "batchwnd",
    "dead",
    "delayed",
    "dlqsvc",
    "faulted",
    "getrate",
    "gets",
    "held",
    "hold",
    "holdchl",
    "holdcmd",
    "holdmsg",
    "holdrc",
    "holdtext",
    "lasterr",
    "msglog",
    "orderact",
    "orderkey",
    "replicas",
    "subdlq",
    "unattend",
    "uniclus",
    "uniform",
    "unsetage",
    "unsettled",
];

/// The same for `DISPLAY QMSTATUS` only: a listener has a `backlog` in IBM MQ too.
const REPLICA_STATUS: [&str; 3] = ["backlog", "insync", "role"];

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
            let report = client.run_mqsc(&qmgr, &parameters.command).await?;
            (
                (report.completion_code, report.reason),
                text_responses(&report),
            )
        }
        Action::Json {
            command,
            qualifier,
            name,
            mut parameters,
            response_parameters,
        } => {
            if let Some(name) = name.as_deref()
                && command.eq_ignore_ascii_case("ALTER")
                && qualifier.eq_ignore_ascii_case("CHANNEL")
                && !parameters
                    .keys()
                    .any(|key| key.eq_ignore_ascii_case("CHLTYPE"))
            {
                let kind = channel_type(&client, &qmgr, name).await?;
                parameters.extend(kind.map(|kind| ("chltype".to_owned(), kind.into())));
            }
            // Strict clients know no attribute of the command server, so its state is in the message.
            let is_command_server = qualifier.eq_ignore_ascii_case("CMDSERV");
            let is_status = qualifier.eq_ignore_ascii_case("QMSTATUS");
            let command = Command::checked(&command, &qualifier, name.as_deref())?;
            let command = parameters
                .iter()
                .try_fold(command, |command, (name, value)| {
                    command.set_json(name, value)
                })?;
            let command = response_parameters
                .iter()
                .try_fold(command, |command, name| command.request(name))?;
            let report = client.run_mqsc(&qmgr, command.text()).await?;
            let is_wanted = |name: &str| {
                !(is_command_server
                    || EXTENSIONS.contains(&name)
                    || (is_status && REPLICA_STATUS.contains(&name)))
                    || prefers_extensions(&headers)
                    || response_parameters
                        .iter()
                        .any(|wanted| wanted.eq_ignore_ascii_case(name))
            };
            let codes = (report.completion_code, report.reason);
            let message = is_command_server.then(|| json!(report.lines));
            let mut responses = json_responses(report, is_wanted);
            if let Some((response, message)) = responses.first_mut().zip(message) {
                response["message"] = message;
            }
            (codes, responses)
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

/// The type of the channel with this name. A client-connection channel can share the name of another, and then gives way to it.
async fn channel_type(client: &Client, qmgr: &str, name: &str) -> Result<Option<String>> {
    let display = Command::new("DISPLAY", "CHANNEL", name);
    // The ALTER reports what is wrong with the name.
    let found = Object::all(client.run_mqsc(qmgr, display.text()).await?);
    let types = found.iter().map(|channel| channel.get("CHLTYPE"));
    Ok(types
        .min_by_key(|kind| *kind == "CLNTCONN")
        .map(str::to_owned))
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
