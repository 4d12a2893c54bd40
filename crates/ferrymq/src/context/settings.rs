//! Merging flags, environment and context into the client's connection options.

use std::collections::BTreeMap;

use ferrymq_client::{ConnectionOptions, Credentials, Reconnect};
use serde::Serialize;

use super::{Context, DEV_CONTEXT, Environment};
use crate::cli::{GlobalOptions, ReconnectChoice};
use crate::failure::Failure;
use crate::input;

/// `PutApplName` of messages from the command line.
const APPLICATION: &str = "ferrymq";

const USER: &str = "FERRYMQ_USER";
const PASSWORD_FILE: &str = "FERRYMQ_PASSWORD_FILE";
const TOKEN_FILE: &str = "FERRYMQ_TOKEN_FILE";
const KEY_PASSWORD_FILE: &str = "FERRYMQ_KEY_PASSWORD_FILE";
const CHANNEL: &str = "FERRYMQ_CHANNEL";

/// Each connection key of a context file, and its environment variable.
pub(crate) const KEYS: [(&str, &str); 11] = [
    ("url", "FERRYMQ_URL"),
    ("ccdt", "MQCCDTURL"),
    ("qmgr", "FERRYMQ_QMGR"),
    ("channel", CHANNEL),
    ("ca", "FERRYMQ_CA"),
    ("cert", "FERRYMQ_CERT"),
    ("key", "FERRYMQ_KEY"),
    ("key_password_file", KEY_PASSWORD_FILE),
    ("user", USER),
    ("password_file", PASSWORD_FILE),
    ("token_file", TOKEN_FILE),
];

/// The origin of settings from environment variables.
const ENVIRONMENT: &str = "environment";

#[derive(Debug, Serialize)]
pub(crate) struct Setting {
    pub(crate) value: String,
    pub(crate) origin: String,
}

/// Connection settings by variable name.
#[derive(Debug, Default)]
pub(crate) struct Settings(BTreeMap<&'static str, Setting>);

impl Settings {
    pub(crate) fn of_context(context: &Context, origin: &str) -> Result<Self, Failure> {
        let values = context.values()?;
        let setting = |(key, variable): (&str, &'static str)| {
            let (value, origin) = (values.get(key)?.clone(), origin.to_owned());
            Some((variable, Setting { value, origin }))
        };
        Ok(Self(KEYS.into_iter().filter_map(setting).collect()))
    }

    pub(crate) fn of_flags(options: &GlobalOptions) -> Result<Self, Failure> {
        // Clap does not see the conflict if one flag is before the subcommand and one after it.
        if options.url.is_some() && options.ccdt.is_some() {
            return Err(Failure::Usage(
                "give either --url or --ccdt, not both".to_owned(),
            ));
        }
        if [&options.url, &options.ccdt]
            .into_iter()
            .flatten()
            .any(String::is_empty)
        {
            return Err(Failure::Usage(
                "--url and --ccdt must not be empty".to_owned(),
            ));
        }
        let options = options.clone();
        let flags = Context {
            url: options.url,
            ccdt: options.ccdt,
            qmgr: options.queue_manager.map(|name| name.to_string()),
            channel: options.channel.map(|name| name.to_string()),
            ca: options.ca,
            cert: options.cert,
            key: options.key,
            key_password_file: options.key_password_file,
            user: options.login_user,
            password_file: options.password_file,
            token_file: options.token_file,
            label: None,
        };
        Self::of_context(&flags, "flag")
    }

    pub(crate) fn of_environment(environment: &Environment) -> Self {
        let variables = KEYS
            .into_iter()
            .map(|(_, variable)| variable)
            .chain(ConnectionOptions::ROUTE_VARIABLES);
        let setting = |variable| {
            let (value, origin) = (environment.get(variable)?, ENVIRONMENT.to_owned());
            Some((variable, Setting { value, origin }))
        };
        let mut settings = Self(variables.filter_map(setting).collect());
        // Only the first route counts; the last two variables form one.
        let routes = ConnectionOptions::ROUTE_VARIABLES;
        if let Some(first) = routes[..3]
            .iter()
            .position(|route| settings.has_any(&[route]))
        {
            settings.remove(&routes[first + 1..]);
        }
        settings
    }

    /// Adds the settings of `lower` that these neither have nor replace with an alternative.
    pub(crate) fn over(self, mut lower: Self) -> Self {
        let alternatives: [(&[&str], &[&str]); 3] = [
            (
                &ConnectionOptions::ROUTE_VARIABLES,
                &ConnectionOptions::ROUTE_VARIABLES,
            ),
            (&[TOKEN_FILE], &[USER, PASSWORD_FILE]),
            (&[USER, PASSWORD_FILE], &[TOKEN_FILE]),
        ];
        for (chosen, replaced) in alternatives {
            if self.has_any(chosen) {
                lower.remove(replaced);
            }
        }
        lower.0.extend(self.0);
        // A CCDT and MQSERVER name their own channels, which only a flag or context overrides.
        let from_environment = lower
            .0
            .get(CHANNEL)
            .is_some_and(|channel| channel.origin == ENVIRONMENT);
        if from_environment && lower.has_any(&ConnectionOptions::ROUTE_VARIABLES[1..]) {
            lower.remove(&[CHANNEL]);
        }
        lower
    }

    pub(crate) fn has_route(&self) -> bool {
        self.has_any(&ConnectionOptions::ROUTE_VARIABLES)
    }

    /// By context key, or by variable name where there is no key.
    pub(crate) fn by_key(self) -> BTreeMap<&'static str, Setting> {
        let key = |variable| {
            KEYS.iter()
                .find(|(_, known)| *known == variable)
                .map_or(variable, |(key, _)| *key)
        };
        self.0
            .into_iter()
            .map(|(variable, setting)| (key(variable), setting))
            .collect()
    }

    /// The options without the secrets, which may need a prompt.
    pub(crate) fn without_secrets(
        mut self,
        environment: &Environment,
    ) -> Result<ConnectionOptions, Failure> {
        self.remove(&[USER, PASSWORD_FILE, TOKEN_FILE, KEY_PASSWORD_FILE]);
        self.options(environment)
    }

    /// Secrets are read once, since a command may connect several times and they may come from a prompt or pipe.
    fn with_secrets(mut self, environment: &Environment) -> Result<ConnectionOptions, Failure> {
        if let Some(secrets) = environment.secrets.get() {
            let mut options = self.without_secrets(environment)?;
            (options.credentials, options.key_password) = secrets.clone();
            return Ok(options);
        }
        let prompts = input::is_terminal() && !self.has_any(&[PASSWORD_FILE, TOKEN_FILE]);
        // The prompt would show a password that was given as `user:password`.
        let prompts = prompts
            && self
                .0
                .get(USER)
                .is_none_or(|user| !user.value.contains(':'));
        let user = prompts.then(|| self.0.remove(USER)).flatten();
        let mut options = self.options(environment)?;
        if let Some(Setting { value: user, .. }) = user {
            let password =
                rpassword::prompt_password(format!("Password for {}: ", user.escape_debug()));
            let password = password.map_err(|error| {
                if error.kind() == std::io::ErrorKind::Interrupted {
                    return Failure::Interrupted;
                }
                Failure::Usage(format!(
                    "cannot read the password: {error}; use --password-file"
                ))
            })?;
            options.credentials = Some(Credentials::password(user, password));
        }
        environment
            .secrets
            .get_or_init(|| (options.credentials.clone(), options.key_password.clone()));
        Ok(options)
    }

    fn options(&self, environment: &Environment) -> Result<ConnectionOptions, Failure> {
        let mut options = ConnectionOptions::from_variables(|name| match name {
            "HOME" | "XDG_CACHE_HOME" => environment.get(name),
            _ => self.0.get(name).map(|setting| setting.value.clone()),
        })?;
        if let Some(Setting { value, .. }) = self.0.get(CHANNEL) {
            options.channel = Some(
                value
                    .parse()
                    .map_err(|error| Failure::Usage(format!("channel {value:?}: {error}")))?,
            );
        }
        Ok(options)
    }

    fn has_any(&self, variables: &[&str]) -> bool {
        variables
            .iter()
            .any(|variable| self.0.contains_key(*variable))
    }

    fn remove(&mut self, variables: &[&str]) {
        self.0.retain(|variable, _| !variables.contains(variable));
    }
}

/// The settings in effect.
#[derive(Debug)]
pub(crate) struct Effective {
    pub(crate) settings: Settings,
    label: Option<String>,
    is_guess: bool,
}

/// Flags come first, then a context named by `--context`, the environment, and any other context. The default context is used
/// only if neither flags nor environment name a route, so that its credentials are not sent elsewhere.
pub(crate) fn effective(
    options: &GlobalOptions,
    environment: &Environment,
) -> Result<Effective, Failure> {
    let (flags, variables) = (
        Settings::of_flags(options)?,
        Settings::of_environment(environment),
    );
    let has_route = flags.has_route() || variables.has_route();
    let mut name = options
        .context
        .clone()
        .or_else(|| environment.get("FERRYMQ_CONTEXT"));
    if name.is_none() && !has_route {
        name = environment.default_context()?;
    }
    let is_guess = name.is_none() && !has_route;
    let context = match &name {
        Some(name) => environment.context(name)?,
        // Without a home there are no contexts to look for.
        None if is_guess && environment.contexts_directory().is_ok() => {
            environment.find_context(DEV_CONTEXT)?.unwrap_or_default()
        }
        None => Context::default(),
    };
    let saved = Settings::of_context(
        &context,
        &format!("context {}", name.as_deref().unwrap_or(DEV_CONTEXT)),
    )?;
    let settings = if options.context.is_some() {
        flags.over(saved).over(variables)
    } else {
        flags.over(variables).over(saved)
    };
    Ok(Effective {
        settings,
        label: context.label,
        is_guess,
    })
}

/// The queue manager that a command is for, and how to reach it.
#[derive(Debug, Clone)]
pub(crate) struct Destination {
    pub(crate) options: ConnectionOptions,
    pub(crate) label: Option<String>,
    /// No route was chosen, so a `ferrymq dev` that is starting may still write its context.
    pub(crate) is_guess: bool,
}

pub(crate) fn resolve(
    flags: &GlobalOptions,
    environment: &Environment,
) -> Result<Destination, Failure> {
    let Effective {
        settings,
        label,
        is_guess,
    } = effective(flags, environment)?;
    let mut options = settings.with_secrets(environment)?;
    options.application = Some(APPLICATION.to_owned());
    options.reconnect = flags.reconnect.map(|choice| match choice {
        ReconnectChoice::Yes => Reconnect::Yes,
        ReconnectChoice::Qmgr => Reconnect::QueueManager,
        ReconnectChoice::No => Reconnect::No,
    });
    options.reconnect_timeout = flags.reconnect_timeout.unwrap_or(options.reconnect_timeout);
    options.restart_timeout = flags.in_doubt_timeout.unwrap_or(options.restart_timeout);
    options.heartbeat_timeout = flags.heartbeat_timeout;
    Ok(Destination {
        options,
        label,
        is_guess,
    })
}
