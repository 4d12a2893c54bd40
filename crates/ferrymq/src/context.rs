//! Contexts: named connection settings in the user's configuration directory.

mod settings;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ferrymq_client::{Credentials, KeyPassword, ServerUrl};
use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_journal::{Writers, replace_file};
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, cannot};
pub(crate) use settings::{Destination, KEYS, Settings, effective, resolve};

/// The file, beside the contexts, that names the default one.
const DEFAULT_FILE: &str = ".default";

/// The largest context file, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The context that `ferrymq dev` writes, used when none is chosen.
pub(crate) const DEV_CONTEXT: &str = "dev";

/// Characters of a context's name.
const NAME_LENGTH_MAX: usize = 64;

/// A named connection: a file `NAME.toml`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Context {
    /// As `--url`.
    pub(crate) url: Option<String>,
    /// As `--ccdt`.
    pub(crate) ccdt: Option<String>,
    /// As `--qmgr`.
    pub(crate) qmgr: Option<String>,
    /// As `--channel`.
    pub(crate) channel: Option<String>,
    /// As `--ca`; relative to the file's directory, as all paths.
    pub(crate) ca: Option<PathBuf>,
    /// As `--cert`.
    pub(crate) cert: Option<PathBuf>,
    /// As `--key`.
    pub(crate) key: Option<PathBuf>,
    /// As `--key-password-file`.
    pub(crate) key_password_file: Option<PathBuf>,
    /// As `--user`.
    pub(crate) user: Option<String>,
    /// As `--password-file`.
    pub(crate) password_file: Option<PathBuf>,
    /// As `--token-file`.
    pub(crate) token_file: Option<PathBuf>,
    /// What it is for; `prod` makes the MQSC shell ask before it destroys.
    pub(crate) label: Option<String>,
}

impl Context {
    /// The values by key.
    fn values(&self) -> Result<BTreeMap<String, String>, Failure> {
        let text = toml::to_string(self).map_err(|error| Failure::Usage(error.to_string()))?;
        toml::from_str(&text).map_err(|error| Failure::Usage(error.to_string()))
    }

    /// Makes relative paths start at `directory`.
    pub(crate) fn resolve_paths(&mut self, directory: &Path) {
        let files = [
            &mut self.ca,
            &mut self.cert,
            &mut self.key,
            &mut self.key_password_file,
            &mut self.password_file,
            &mut self.token_file,
        ];
        for file in files.into_iter().flatten() {
            *file = directory.join(&file);
        }
        if let Some(table) = self.ccdt.as_mut().filter(|table| !table.contains(":/")) {
            *table = directory
                .join(table.strip_prefix("file:").unwrap_or(table))
                .display()
                .to_string();
        }
        let url = self
            .url
            .as_ref()
            .and_then(|url| url.parse::<ServerUrl>().ok());
        if let Some(socket) = url.as_ref().and_then(ServerUrl::socket_path) {
            self.url = Some(format!("unix:{}", directory.join(socket).display()));
        }
    }
}

/// The value of an environment variable.
type Lookup = dyn Fn(&str) -> Option<String> + Send + Sync;

/// Environment variables, as values.
pub(crate) struct Environment {
    lookup: Box<Lookup>,
    /// The secrets, once they have been read.
    secrets: OnceLock<(Option<Credentials>, Option<KeyPassword>)>,
}

impl core::fmt::Debug for Environment {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Environment").finish_non_exhaustive()
    }
}

impl Environment {
    /// That of the process.
    pub(crate) fn of_process() -> Self {
        Self::of(|name| std::env::var(name).ok())
    }

    /// One with the given variables.
    pub(crate) fn of(lookup: impl Fn(&str) -> Option<String> + Send + Sync + 'static) -> Self {
        Self {
            lookup: Box::new(lookup),
            secrets: OnceLock::new(),
        }
    }

    /// The value of a variable; an empty one counts as not set.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        (self.lookup)(name).filter(|value| !value.is_empty())
    }

    /// A directory of the XDG specification: as a variable says, or below the home directory.
    fn base_directory(&self, variable: &str, below_home: &str) -> Result<PathBuf, Failure> {
        let absolute = |name: &str| {
            self.get(name)
                .map(PathBuf::from)
                .filter(|p| p.is_absolute())
        };
        absolute(variable)
            .or_else(|| absolute("HOME").map(|home| home.join(below_home)))
            .map(|base| base.join("ferrymq"))
            .ok_or_else(|| Failure::Usage(format!("neither {variable} nor HOME names a directory")))
    }

    /// The user's editor, with any arguments.
    pub(crate) fn editor(&self) -> Option<String> {
        let chosen = self.get("VISUAL").or(self.get("EDITOR"));
        chosen.filter(|editor| !editor.trim().is_empty())
    }

    /// Where data is kept if nothing says otherwise.
    pub(crate) fn data_directory(&self) -> Result<PathBuf, Failure> {
        self.base_directory("XDG_DATA_HOME", ".local/share")
    }

    /// Where what programs remember is kept.
    pub(crate) fn state_directory(&self) -> Result<PathBuf, Failure> {
        self.base_directory("XDG_STATE_HOME", ".local/state")
    }

    fn context_file(&self, name: &str) -> Result<PathBuf, Failure> {
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let valid = !name.is_empty()
            && name.len() <= NAME_LENGTH_MAX
            && !name.starts_with('.')
            && name.chars().all(fits);
        if !valid {
            return Err(Failure::Usage(format!(
                "`{name}` is not a valid context name"
            )));
        }
        Ok(self.contexts_directory()?.join(format!("{name}.toml")))
    }

    fn contexts_directory(&self) -> Result<PathBuf, Failure> {
        Ok(self
            .base_directory("XDG_CONFIG_HOME", ".config")?
            .join("contexts"))
    }

    pub(crate) fn find_context(&self, name: &str) -> Result<Option<Context>, Failure> {
        read_context(&self.context_file(name)?)
    }

    pub(crate) fn context(&self, name: &str) -> Result<Context, Failure> {
        self.find_context(name)?
            .ok_or_else(|| unknown_context(name))
    }

    /// The names of all contexts, sorted.
    pub(crate) fn context_names(&self) -> Result<Vec<String>, Failure> {
        let directory = self.contexts_directory()?;
        let entries = match fs::read_dir(&directory) {
            Ok(entries) => entries.flatten(),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(cannot("read", &directory)(error)),
        };
        let files = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let names = files.filter_map(|file| Some(file.strip_suffix(".toml")?.to_owned()));
        let mut names: Vec<String> = names.collect();
        names.sort();
        Ok(names)
    }

    /// The context chosen with `ferrymq context use`.
    pub(crate) fn default_context(&self) -> Result<Option<String>, Failure> {
        let Ok(directory) = self.contexts_directory() else {
            return Ok(None);
        };
        let name = read_text(&directory.join(DEFAULT_FILE))?.map(|name| name.trim().to_owned());
        // `dev` is the built-in default, and exists only while `ferrymq dev` runs.
        Ok(name.filter(|name| name != DEV_CONTEXT))
    }

    pub(crate) fn set_default_context(&self, name: &str) -> Result<(), Failure> {
        if name != DEV_CONTEXT {
            self.context(name)?;
        }
        let path = self.contexts_directory()?.join(DEFAULT_FILE);
        replace_private(&path, name.as_bytes()).map_err(cannot("write", &path))
    }

    /// Deletes a context, even one that cannot be parsed.
    pub(crate) fn delete_context(&self, name: &str) -> Result<(), Failure> {
        let path = self.context_file(name)?;
        fs::remove_file(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => unknown_context(name),
            _ => cannot("remove", &path)(error),
        })?;
        if self.default_context()?.as_deref() == Some(name) {
            self.set_default_context(DEV_CONTEXT)?;
        }
        Ok(())
    }

    /// Writes a context, mode 0600, in place of one that is there.
    pub(crate) fn write_context(&self, name: &str, context: &Context) -> Result<(), Failure> {
        let path = self.context_file(name)?;
        let text = toml::to_string(context).map_err(|e| Failure::System(e.to_string()))?;
        replace_private(&path, text.as_bytes()).map_err(cannot("write", &path))
    }

    /// Removes a context if it still is as `context` says.
    pub(crate) fn remove_context(&self, name: &str, context: &Context) -> Result<(), Failure> {
        let path = self.context_file(name)?;
        if read_context(&path)?.as_ref() == Some(context) {
            fs::remove_file(&path).map_err(cannot("remove", &path))?;
        }
        Ok(())
    }
}

/// Written beside and moved into place, so that no reader sees half of it.
fn replace_private(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    replace_file(path, Writers::Many, Some(0o600), |file| {
        file.write_all(bytes)
    })
}

fn unknown_context(name: &str) -> Failure {
    Failure::Usage(format!(
        "there is no context `{name}`; see `ferrymq context list`"
    ))
}

fn read_text(path: &Path) -> Result<Option<String>, Failure> {
    match File::open(path).and_then(|file| text_file::read(file, Syntax::Toml, FILE_BYTES_MAX)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::Usage(format!(
            "cannot read context {}: {error}",
            path.display()
        ))),
    }
}

/// Reads a context file; `None` if there is none.
fn read_context(path: &Path) -> Result<Option<Context>, Failure> {
    let Some(text) = read_text(path)? else {
        return Ok(None);
    };
    let invalid = |cause: &str| Failure::Usage(format!("context {}: {cause}", path.display()));
    let mut context: Context =
        ferrymq_runtime::config::parse_toml(&text).map_err(|cause| invalid(&cause))?;
    if context.url.is_some() && context.ccdt.is_some() {
        return Err(invalid("set either url or ccdt, not both"));
    }
    context.resolve_paths(path.parent().unwrap_or(path));
    Ok(Some(context))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::GlobalOptions;

    struct Home {
        directory: tempfile::TempDir,
    }

    impl Home {
        fn new() -> Self {
            Self {
                directory: tempfile::tempdir().unwrap(),
            }
        }

        fn environment(&self, variables: &[(&str, &str)]) -> Environment {
            let mut all: BTreeMap<String, String> = variables
                .iter()
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
                .collect();
            all.insert(
                "HOME".into(),
                self.directory.path().to_str().unwrap().into(),
            );
            Environment::of(move |name| all.get(name).cloned())
        }

        fn context(&self, name: &str, url: &str) {
            let context = Context {
                url: Some(url.into()),
                qmgr: Some("QM1".into()),
                ..Context::default()
            };
            self.environment(&[]).write_context(name, &context).unwrap();
        }
    }

    fn url(options: &GlobalOptions, environment: &Environment) -> String {
        resolve(options, environment)
            .unwrap()
            .options
            .route
            .to_string()
    }

    #[test]
    fn flag_goes_before_environment_before_context_before_built_in() {
        let home = Home::new();
        home.context("c", "http://127.0.0.1:3");
        let flag = GlobalOptions {
            url: Some("http://127.0.0.1:1".into()),
            ..Default::default()
        };
        let none = GlobalOptions::default();
        let both = home.environment(&[
            ("FERRYMQ_URL", "http://127.0.0.1:2"),
            ("FERRYMQ_CONTEXT", "c"),
        ]);
        assert_eq!(url(&flag, &both), "http://127.0.0.1:1");
        assert_eq!(url(&none, &both), "http://127.0.0.1:2");
        assert_eq!(
            url(&none, &home.environment(&[("FERRYMQ_CONTEXT", "c")])),
            "http://127.0.0.1:3"
        );
        assert_eq!(
            url(&none, &home.environment(&[("FERRYMQ_URL", "")])),
            "http://127.0.0.1:1414"
        );
        let named = GlobalOptions {
            context: Some("c".into()),
            ..Default::default()
        };
        assert_eq!(url(&named, &both), "http://127.0.0.1:3");
    }

    #[test]
    fn an_unknown_context_is_an_error_and_never_a_fallback() {
        let home = Home::new();
        home.context(DEV_CONTEXT, "http://127.0.0.1:3");
        for name in ["nowhere", "", "../dev", ".dev", "a/b"] {
            let options = GlobalOptions {
                context: Some(name.into()),
                ..Default::default()
            };
            let failure = resolve(&options, &home.environment(&[])).unwrap_err();
            assert_eq!(failure.exit().code(), 2, "{name}");
        }
    }

    #[test]
    fn the_context_of_dev_is_used_when_nothing_else_is_said() {
        let home = Home::new();
        home.context(DEV_CONTEXT, "http://127.0.0.1:3");
        let environment = home.environment(&[]);
        let found = resolve(&GlobalOptions::default(), &environment).unwrap();
        assert_eq!(found.options.route.to_string(), "http://127.0.0.1:3");
        assert_eq!(found.options.queue_manager.to_string(), "QM1");
        assert!(found.is_guess);
        let said = home.environment(&[("FERRYMQ_URL", "http://127.0.0.1:2")]);
        let found = resolve(&GlobalOptions::default(), &said).unwrap();
        assert!(!found.is_guess && found.options.queue_manager.name().is_none());
    }

    #[test]
    fn a_context_is_private_and_removed_only_by_who_wrote_it() {
        let home = Home::new();
        home.context("c", "http://127.0.0.1:3");
        let environment = home.environment(&[]);
        let path = environment.context_file("c").unwrap();
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            assert_eq!(
                fs::metadata(&path).unwrap().permissions().mode() & 0o777,
                0o600
            );
        }
        environment
            .remove_context("c", &Context::default())
            .unwrap();
        assert!(path.exists());
        let written = read_context(&path).unwrap().unwrap();
        environment.remove_context("c", &written).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn an_unknown_key_and_half_an_identity_are_errors() {
        let home = Home::new();
        let environment = home.environment(&[("FERRYMQ_CERT", "c.pem")]);
        assert_eq!(
            resolve(&GlobalOptions::default(), &environment)
                .unwrap_err()
                .exit()
                .code(),
            2
        );
        home.context("c", "http://127.0.0.1:3");
        let environment = home.environment(&[("FERRYMQ_CONTEXT", "c")]);
        fs::write(environment.context_file("c").unwrap(), "password = 'x'").unwrap();
        let failure = resolve(&GlobalOptions::default(), &environment).unwrap_err();
        assert!(failure.text("x").contains("password"), "{failure:?}");
    }
}
