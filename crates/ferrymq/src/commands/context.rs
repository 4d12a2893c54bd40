//! `ferrymq context`: named connection settings.

use std::collections::BTreeMap;

use serde_json::json;

use crate::cli::ContextCommand;
use crate::context::{Context, DEV_CONTEXT, KEYS, Settings, effective};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::table;

pub(crate) fn run(invocation: &mut Invocation, command: ContextCommand) -> Result<(), Failure> {
    let environment = &invocation.environment;
    let flags = Settings::of_flags(&invocation.options)?;
    let (name, result) = match command {
        ContextCommand::List => return list(invocation),
        ContextCommand::Show { name } => return show(invocation, name.as_deref()),
        ContextCommand::Add {
            name,
            label,
            from_env,
        } => {
            if environment.find_context(&name)?.is_some() {
                return Err(Failure::Usage(format!(
                    "context `{name}` exists; change it with `ferrymq context edit {name}`"
                )));
            }
            let base = if from_env {
                Settings::of_environment(environment)
            } else {
                Settings::default()
            };
            save(invocation, &name, flags.over(base), label, &[])?;
            (name, "added")
        }
        ContextCommand::Edit { name, label, unset } => {
            let saved = environment.context(&name)?;
            let settings = flags.over(Settings::of_context(&saved, &name)?);
            let label = label.or(saved.label.clone());
            if save(invocation, &name, settings, label, &unset)? == saved {
                (name, "unchanged")
            } else {
                (name, "changed")
            }
        }
        ContextCommand::Use { name } => {
            environment.set_default_context(&name)?;
            if Settings::of_environment(environment).has_route()
                || environment.get("FERRYMQ_CONTEXT").is_some()
            {
                invocation.output.remark("environment variables override the default context; see `ferrymq context show`");
            }
            (name, "selected")
        }
        ContextCommand::Remove { name } => {
            environment.delete_context(&name)?;
            (name, "removed")
        }
    };
    invocation.output.answer(
        &format!("Context {name} {result}."),
        &json!({"context": name, "result": result}),
    )
}

fn save(
    invocation: &Invocation,
    name: &str,
    settings: Settings,
    label: Option<String>,
    unset: &[String],
) -> Result<Context, Failure> {
    let mut values: BTreeMap<&str, String> = settings
        .by_key()
        .into_iter()
        .map(|(key, setting)| (key, setting.value))
        .collect();
    if let Some(variable) = values
        .keys()
        .find(|name| KEYS.iter().all(|(key, _)| key != *name))
    {
        return Err(Failure::Usage(format!(
            "{variable} cannot be saved in a context; give --url or --ccdt"
        )));
    }
    values.extend(label.map(|label| ("label", label)));
    for key in unset {
        values
            .remove(key.as_str())
            .ok_or_else(|| Failure::Usage(format!("context `{name}` has no setting `{key}`")))?;
    }
    let mut context: Context =
        serde_json::from_value(json!(values)).map_err(|error| Failure::Usage(error.to_string()))?;
    let directory = std::env::current_dir().map_err(|error| {
        Failure::System(format!("cannot determine the current directory: {error}"))
    })?;
    context.resolve_paths(&directory);
    let settings = Settings::of_context(&context, name)?;
    if !settings.has_route() {
        return Err(Failure::Usage("a context needs --url or --ccdt; `context add --from-env` takes them from the environment".to_owned()));
    }
    settings.without_secrets(&invocation.environment)?;
    invocation.environment.write_context(name, &context)?;
    Ok(context)
}

fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let (environment, output) = (&invocation.environment, &mut invocation.output);
    let default = environment
        .default_context()?
        .unwrap_or_else(|| DEV_CONTEXT.to_owned());
    let (mut rows, mut documents) = (Vec::new(), Vec::new());
    for name in environment.context_names()? {
        let Context {
            url,
            ccdt,
            qmgr,
            label,
            ..
        } = environment.context(&name).unwrap_or_else(|failure| {
            output.remark(&failure.sentence());
            Context::default()
        });
        let ccdt = ccdt.as_deref().map(redacted);
        let url = url.map(redacted_url);
        let mark = (name == default).then(|| "*".to_owned());
        documents.push(json!({"name": name, "default": mark.is_some(), "url": url, "ccdt": ccdt, "qmgr": qmgr, "label": label}));
        rows.push(
            [Some(name), mark, url.or(ccdt), qmgr, label]
                .map(Option::unwrap_or_default)
                .to_vec(),
        );
    }
    if output.is_text() {
        output.table(&["NAME", "DEFAULT", "URL OR CCDT", "QMGR", "LABEL"], &rows)
    } else {
        output.document(&documents)
    }
}

fn show(invocation: &mut Invocation, name: Option<&str>) -> Result<(), Failure> {
    let (environment, output) = (&invocation.environment, &mut invocation.output);
    let settings = match name {
        Some(name) => {
            Settings::of_context(&environment.context(name)?, &format!("context {name}"))?
        }
        None => effective(&invocation.options, environment)?.settings,
    };
    if !settings.has_route() {
        let route = Settings::default().without_secrets(environment)?.route;
        output.remark(&format!("no URL or CCDT is set, so commands use {route}"));
    }
    let mut settings = settings.by_key();
    for key in ["ccdt", "MQCHLLIB"] {
        settings
            .entry(key)
            .and_modify(|setting| setting.value = redacted(&setting.value));
    }
    if let Some(setting) = settings.get_mut("url") {
        setting.value = redacted_url(std::mem::take(&mut setting.value));
    }
    if !output.is_text() {
        return output.document(&settings);
    }
    table!(settings, |(key, it)| { "KEY" => key, "VALUE" => it.value, "ORIGIN" => it.origin })
        .print(output)
}

/// A server's URL, or why it is invalid. Only an invalid one can contain credentials.
fn redacted_url(url: String) -> String {
    url.parse::<ferrymq_client::ServerUrl>()
        .map_or_else(|error| error.to_string(), |_| url)
}

/// The location of a CCDT without the credentials that a URL may contain.
fn redacted(location: &str) -> String {
    ferrymq_client::CcdtSource::new(location)
        .map_or_else(|error| error.to_string(), |source| source.to_string())
}
