//! The OpenAPI document, generated from the handlers' own types, and a page that presents it.

use std::sync::{Arc, LazyLock};

use axum::Json;
use axum::extract::State;
use ferrymq_operations::DEAD_LETTER_FACTS;
use serde_json::{Map, Value, json};
use utoipa::OpenApi;

use super::{PROBLEM_JSON, Problem, cluster, dead_letters, jobs, messages, queues, timeline};
use crate::app::App;
use crate::console::page::Page;
use crate::console::ui::prose::markdown;
use crate::console::ui::{self, Html, Table, cells};

#[derive(OpenApi)]
#[openapi(
    info(title = "FerryMQ REST API", description = "Queues, messages, dead letters, jobs and cluster state."),
    servers((url = "/api/v1")),
    components(schemas(Problem)),
    paths(
        queues::list_queues, queues::get_queue, queues::define_queue, queues::alter_queue, queues::delete_queue,
        messages::put_message, messages::get_message, messages::browse_messages, messages::export_messages,
        messages::read_message, messages::download_body, messages::discard_message, timeline::get_timeline,
        dead_letters::list_groups, dead_letters::read_log,
        jobs::retry_all, jobs::retry_messages, jobs::move_messages, jobs::purge_messages,
        jobs::list_jobs, jobs::get_job, jobs::control_job,
        cluster::get_cluster, cluster::transfer_leadership, cluster::stream_events,
    )
)]
struct Api;

/// The generated document, plus what the middleware adds to every operation.
static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let mut document = json!(Api::openapi());
    document["security"] = json!([{"password": []}, {"token": []}]);
    document["components"]["securitySchemes"] = json!({
        "password": {"type": "http", "scheme": "basic"},
        "token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
    });
    // A filter's fields are optional, but `null` is refused.
    let filter = document["components"]["schemas"]["Filter"]["properties"].as_object_mut();
    for field in filter.into_iter().flat_map(Map::values_mut) {
        if let Some(kind) = field["type"].get(0).cloned() {
            field["type"] = kind;
        }
    }
    let dead_letter = &mut document["components"]["schemas"]["DeadLetter"];
    for fact in DEAD_LETTER_FACTS {
        dead_letter["properties"][fact.key] =
            json!({"type": ["string", "null"], "description": fact.description});
    }

    let paths = document["paths"]
        .as_object_mut()
        .into_iter()
        .flat_map(Map::values_mut);
    for (method, operation) in paths.filter_map(Value::as_object_mut).flatten() {
        operation["responses"]["default"] = json!({
            "description": "An error",
            "content": {PROBLEM_JSON: {"schema": {"$ref": "#/components/schemas/Problem"}}},
        });
        if method != "get" {
            let key = json!({
                "name": "Idempotency-Key",
                "in": "header",
                "schema": {"type": "string", "minLength": 1},
                "description": "A request that is repeated to the same node with the same key acts once. One that failed without effect runs again.",
            });
            operation["parameters"] = items(&operation["parameters"])
                .cloned()
                .chain([key])
                .collect();
        }
    }
    document
});

pub(super) async fn json(State(app): State<Arc<App>>) -> Json<Value> {
    let mut document = DOCUMENT.clone();
    document["servers"][0]["url"] = format!("{}/api/v1", app.node.path_prefix()).into();
    Json(document)
}

pub(super) async fn page() -> Html {
    let mut body = ui::note(
        Html::from(
            "Authenticate with a user name and password (Basic), a JWT (Bearer) or a client certificate. For tools: ",
        ) + ui::link("/api/openapi.json", "openapi.json"),
    );
    for (path, methods) in entries(&DOCUMENT["paths"]) {
        for (method, operation) in entries(methods) {
            let parameters =
                items(&operation["parameters"]).filter(|parameter| parameter["in"] != "path");
            let parameters = parameters
                .map(|parameter| row(text(&parameter["name"]), &parameter["schema"], parameter));
            let request = operation
                .get("requestBody")
                .map(|request| row("request body", json_schema(request), request));
            let responses =
                entries(&operation["responses"]).filter(|(status, _)| *status != "default");
            let responses = responses.map(|(status, response)| {
                row(
                    &format!("response {status}"),
                    json_schema(response),
                    response,
                )
            });
            body += card(
                &format!("{} /api/v1{path}", method.to_uppercase()),
                &operation["summary"],
                parameters.chain(request).chain(responses).collect(),
            );
        }
    }
    for (name, schema) in entries(&DOCUMENT["components"]["schemas"]) {
        let fields = entries(&schema["properties"]).map(|(name, field)| row(name, field, field));
        let values = items(&schema["enum"]).map(|value| row(text(value), schema, value));
        body += card(name, &schema["description"], fields.chain(values).collect());
    }
    Page::new("REST API", body).render_bare()
}

fn card(title: &str, summary: &Value, rows: Vec<[Html; 3]>) -> Html {
    let table = Table::new("Fields", ["Name", "Type", "Description"], rows).prose(&["Description"]);
    ui::card(
        title,
        Html::from(summary.as_str().map(|it| ui::note(markdown(it)))) + table,
    )
}

fn row(name: &str, schema: &Value, described: &Value) -> [Html; 3] {
    cells![
        ui::mono(name),
        type_name(schema),
        markdown(text(&described["description"]))
    ]
}

fn type_name(schema: &Value) -> String {
    let named = schema["$ref"]
        .as_str()
        .and_then(|path| path.rsplit('/').next())
        .or(schema["type"].as_str());
    let types = named
        .into_iter()
        .chain(items(&schema["type"]).map(text))
        .map(str::to_owned);
    types
        .chain(items(&schema["oneOf"]).map(type_name))
        .collect::<Vec<_>>()
        .join(" or ")
}

fn json_schema(body: &Value) -> &Value {
    &body["content"]["application/json"]["schema"]
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
