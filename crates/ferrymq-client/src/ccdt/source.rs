//! Loading a table from a file or a URL, and keeping the last good copy.

use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use tokio::sync::watch;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::selection::{Selection, fnv1a};
use super::{CCDT_BYTES_MAX, Ccdt, CcdtError, QueueManagerSelector, binary, proxy};
use crate::{ConnectionError, platform};

/// The time limit for fetching a URL.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit for reading and parsing, which a pipe or a network file system can exceed.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// A URL is fetched at most this often.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);

/// How long a client that has a table waits for a newer one: a web server that hangs must not delay failover.
const REFETCH_WAIT: Duration = Duration::from_millis(200);

/// Escaped in a URL, like all characters outside ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ');

#[derive(Clone)]
enum Location {
    File(PathBuf),
    Url(Uri),
}

/// Where a table comes from. Clones share the loaded table and its affinity state.
#[derive(Clone)]
pub struct CcdtSource {
    location: Location,
    cache_directory: Option<PathBuf>,
    authorities: Option<PathBuf>,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    loading: bool,
    /// Counts finished loads.
    loads: u64,
    last: Option<(Instant, Result<LoadedCcdt, CcdtError>)>,
}

impl State {
    fn table(&self) -> Option<LoadedCcdt> {
        self.last
            .as_ref()
            .and_then(|(_, result)| result.clone().ok())
    }
}

/// One version of a table, with its selection state.
#[derive(Debug, Clone)]
pub struct LoadedCcdt {
    bytes: Arc<[u8]>,
    table: Arc<Ccdt>,
    selection: Arc<Mutex<Selection>>,
    warning: Option<Warning>,
}

#[derive(Debug, Clone)]
enum Warning {
    Stale(CcdtError),
    NotCached(String),
}

impl LoadedCcdt {
    fn parse(bytes: Vec<u8>) -> Result<Self, CcdtError> {
        let host = platform::host_name().unwrap_or_default();
        let selection = Selection::new(&host.to_string_lossy(), rand::random());
        Ok(Self {
            table: Arc::new(Ccdt::parse(&bytes)?),
            bytes: bytes.into(),
            selection: Arc::new(Mutex::new(selection)),
            warning: None,
        })
    }

    /// The table.
    #[must_use]
    pub fn table(&self) -> &Ccdt {
        &self.table
    }

    /// Whether it has IBM MQ's binary format.
    #[must_use]
    pub fn is_binary(&self) -> bool {
        self.bytes.starts_with(binary::MAGIC)
    }

    /// The content of the file or URL.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Why the source could not be loaded, if this is the last good copy.
    #[must_use]
    pub fn stale(&self) -> Option<&CcdtError> {
        match &self.warning {
            Some(Warning::Stale(error)) => Some(error),
            Some(Warning::NotCached(_)) | None => None,
        }
    }

    /// A sentence for the log, if the table is stale or could not be cached.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        self.warning.as_ref().map(|warning| match warning {
            Warning::Stale(error) => format!("{error}; using the last good copy"),
            Warning::NotCached(cause) => format!("not cached: {cause}"),
        })
    }

    /// The indexes of the entries to try for one connection, in order.
    ///
    /// # Errors
    /// [`CcdtError::NoEntry`] (2058).
    pub fn select<'a>(
        &'a self,
        wanted: &QueueManagerSelector,
    ) -> Result<impl Iterator<Item = usize> + Send + use<'a>, CcdtError> {
        self.selection.lock().order(&self.table, wanted)
    }

    pub(crate) fn report_failure(&self, entry: usize) {
        self.selection.lock().report_failure(entry);
    }
}

impl CcdtSource {
    /// A file. It is checked for changes at every connect and reconnect.
    #[must_use]
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self::at(Location::File(path.into()))
    }

    /// A path, or a `file:`, `http:` or `https:` URL.
    ///
    /// # Errors
    /// [`ConnectionError::Configuration`] for a malformed URL or another scheme.
    pub fn new(location: &str) -> Result<Self, ConnectionError> {
        let invalid =
            |cause: String| ConnectionError::Configuration(format!("invalid CCDT URL: {cause}"));
        let (scheme, rest) = location.split_once(':').unwrap_or_default();
        match scheme.to_ascii_lowercase().as_str() {
            "http" | "https" => match utf8_percent_encode(location, ESCAPED).to_string().parse() {
                Ok(uri) => Ok(Self::at(Location::Url(uri))),
                Err(error) => Err(invalid(error.to_string())),
            },
            "file" => {
                let local = rest
                    .split_at_checked("//localhost".len())
                    .filter(|(host, path)| {
                        host.eq_ignore_ascii_case("//localhost") && path.starts_with('/')
                    })
                    .map(|(_, path)| path);
                let path = local.or(rest.strip_prefix("//")).unwrap_or(rest);
                Ok(Self::file(platform::path_from_bytes(
                    percent_decode_str(path).collect(),
                )))
            }
            _ if rest.starts_with("//") => Err(invalid(format!(
                "{scheme}: is not supported; use file:, http: or https:"
            ))),
            _ => Ok(Self::file(location)),
        }
    }

    fn at(location: Location) -> Self {
        Self {
            location,
            cache_directory: None,
            authorities: None,
            state: watch::Sender::new(State::default()),
        }
    }

    /// Keeps the last good copy of a URL in this directory, for later processes. Default: in memory only.
    #[must_use]
    pub fn cached_in(mut self, directory: impl Into<PathBuf>) -> Self {
        self.cache_directory = Some(directory.into());
        self
    }

    /// Trusts the certificate authorities in this file for an `https:` URL, in addition to the system's.
    #[must_use]
    pub fn trusting(mut self, authorities: impl Into<PathBuf>) -> Self {
        self.authorities = Some(authorities.into());
        self
    }

    /// The current table, or the last good copy if the source is unavailable or invalid. Concurrent calls share one load.
    ///
    /// # Errors
    /// [`ConnectionError::Ccdt`] if there is no good copy.
    pub async fn load(&self) -> Result<LoadedCcdt, ConnectionError> {
        let is_url = matches!(self.location, Location::Url(_));
        let (mut previous, mut loads, mut fresh, mut start) = (None, 0, false, false);
        self.state.send_if_modified(|state| {
            (previous, loads) = (state.table(), state.loads);
            fresh =
                is_url && matches!(&state.last, Some((at, Ok(_))) if at.elapsed() < FETCH_INTERVAL);
            start = !fresh && !std::mem::replace(&mut state.loading, true);
            false
        });
        if start {
            // Not a blocking task: a runtime waits for those when it ends, and a read can hang.
            let (source, previous) = (self.clone(), previous.clone());
            thread::spawn(move || source.reload(previous));
        }
        if !fresh {
            let wait = if is_url && previous.is_some() {
                REFETCH_WAIT
            } else {
                LOAD_TIMEOUT
            };
            let mut state = self.state.subscribe();
            drop(tokio::time::timeout(wait, state.wait_for(|state| state.loads > loads)).await);
        }
        let result = match &self.state.borrow().last {
            Some((_, result)) => result.clone(),
            None => Err(CcdtError::Read(format!("not read within {LOAD_TIMEOUT:?}"))),
        };
        result.map_err(|error| self.error(error))
    }

    /// An error that names this source.
    #[must_use]
    pub fn error(&self, error: CcdtError) -> ConnectionError {
        ConnectionError::Ccdt {
            location: self.to_string(),
            error,
        }
    }

    fn reload(&self, previous: Option<LoadedCcdt>) {
        let result = self.read_current(previous.as_ref()).or_else(|error| {
            let cached = || LoadedCcdt::parse(read_file(&self.cache_file()?).ok()?).ok();
            match previous.or_else(cached) {
                Some(copy) => Ok(LoadedCcdt {
                    warning: Some(Warning::Stale(error)),
                    ..copy
                }),
                None => Err(error),
            }
        });
        self.state.send_modify(|state| {
            *state = State {
                loading: false,
                loads: state.loads + 1,
                last: Some((Instant::now(), result)),
            };
        });
    }

    fn read_current(&self, previous: Option<&LoadedCcdt>) -> Result<LoadedCcdt, CcdtError> {
        let bytes = match &self.location {
            Location::File(path) => {
                read_file(path).map_err(|error| CcdtError::Read(error.to_string()))?
            }
            Location::Url(uri) => self.fetch(uri).map_err(|error| {
                CcdtError::Fetch(match error {
                    ureq::Error::Timeout(_) => format!("no answer within {FETCH_TIMEOUT:?}"),
                    ureq::Error::Io(error) => error.to_string(),
                    other => other.to_string(),
                })
            })?,
        };
        // Contents are compared, since time stamps miss quick edits and copies that preserve them.
        if let Some(same) = previous.filter(|previous| *previous.bytes == *bytes) {
            return Ok(LoadedCcdt {
                warning: None,
                ..same.clone()
            });
        }
        let mut loaded = LoadedCcdt::parse(bytes)?;
        if let Some(path) = self.cache_file()
            && let Err(error) = replace_file(&path, &loaded.bytes)
        {
            loaded.warning = Some(Warning::NotCached(format!(
                "write {}: {error}",
                path.display()
            )));
        }
        Ok(loaded)
    }

    fn cache_file(&self) -> Option<PathBuf> {
        let Location::Url(uri) = &self.location else {
            return None;
        };
        let name = format!("{:016x}.json", fnv1a(&uri.to_string()));
        Some(self.cache_directory.as_ref()?.join(name))
    }

    fn fetch(&self, uri: &Uri) -> Result<Vec<u8>, ureq::Error> {
        let mut roots = rustls_native_certs::load_native_certs().certs;
        if let Some(path) = &self.authorities {
            roots.extend(ferrymq_tls::load_certificates(path, None).map_err(io::Error::other)?);
        }
        let roots: Vec<_> = roots
            .iter()
            .map(|der| Certificate::from_der(der).to_owned())
            .collect();
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(ferrymq_tls::provider(None))
            .root_certs(RootCerts::new_with_certs(&roots));
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(FETCH_TIMEOUT))
            .https_only(uri.scheme_str() == Some("https"))
            .proxy(proxy::for_url(uri, |name| std::env::var(name).ok()))
            .tls_config(tls.build());
        let mut request = config.build().new_agent().get(uri);
        if let Some(value) = authorization(uri) {
            request = request.header("Authorization", value);
        }
        let response = request.call()?;
        Ok(read_limited(response.into_body().into_reader())?)
    }
}

/// The path, or the URL without credentials and query, which may be secret.
impl fmt::Display for CcdtSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Location::File(path) => write!(f, "{}", path.display()),
            Location::Url(uri) => {
                let server = uri
                    .authority()
                    .and_then(|authority| authority.as_str().rsplit('@').next());
                write!(
                    f,
                    "{}://{}{}",
                    uri.scheme_str().unwrap_or_default(),
                    server.unwrap_or_default(),
                    uri.path()
                )
            }
        }
    }
}

impl fmt::Debug for CcdtSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CcdtSource({self})")
    }
}

/// Basic authentication with the URL's user and password. `ureq` would send their percent escapes undecoded.
pub(super) fn authorization(uri: &Uri) -> Option<String> {
    let (credentials, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let pair: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    Some(format!("Basic {}", BASE64_STANDARD.encode(pair)))
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_limited(File::open(path)?)
}

/// Reads one byte beyond the limit, so that the parser reports it.
fn read_limited(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(CCDT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if read_file(path).is_ok_and(|present| present == bytes) {
        return Ok(());
    }
    let directory = path.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
