//! JSON Web Tokens: the current keys, and the user that a token names.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use ferrymq_authority::Role;
use ferrymq_journal::{Writers, replace_file};
use jsonwebtoken::Validation;
use jsonwebtoken::errors::ErrorKind;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tracing::{error, info, warn};

use super::principal::{Mechanism, Principal};
use super::provider::Provider;
use super::token_keys::{Key, KeyFiles, parse_files, parse_published, read_files};
use super::users::check_name;
use crate::config::JwtConfig;
use crate::text::shorten;

/// The tolerated difference between the issuer's clock and ours.
const CLOCK_SKEW_S: u64 = 5;
/// A key that the provider withdraws is accepted for so long.
const FETCH_INTERVAL: Duration = Duration::from_hours(1);
/// After a failed fetch, and between fetches for unknown keys.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

enum KeySource {
    /// With their contents at the last reading.
    Files(Mutex<KeyFiles>),
    Provider(Published),
}

struct Published {
    provider: Arc<Provider>,
    /// A copy of the last good set, with which the node can start while the provider is down.
    saved: PathBuf,
    /// The last good set. Locked during a fetch, so that an older answer cannot replace a newer one.
    set: tokio::sync::Mutex<Value>,
    /// When a token last caused a fetch. Locked during it, so that other tokens with the new key wait.
    last_unknown: tokio::sync::Mutex<Option<Instant>>,
}

pub(super) struct TokenVerifier {
    config: JwtConfig,
    keys: ArcSwap<Vec<Key>>,
    generation: AtomicU64,
    source: KeySource,
}

impl std::fmt::Debug for TokenVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenVerifier")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl TokenVerifier {
    /// With the keys in the files that `config` names.
    pub(super) fn load(config: JwtConfig) -> Result<Self, String> {
        let files = read_files(&config);
        let keys = parse_files(&config, &files)?;
        if keys.is_empty() {
            return Err("auth.jwt has no usable signature key: set `keys` to PEM public keys or `jwks` to a JSON Web Key Set file. An RSA key needs 2048 bits, and an oct key 256".into());
        }
        Ok(Self::new(config, keys, KeySource::Files(Mutex::new(files))))
    }

    /// With the keys that the provider publishes. It makes no request yet.
    pub(super) fn of_provider(config: JwtConfig, provider: Arc<Provider>, data_dir: &Path) -> Self {
        let saved = data_dir.join("token-keys.json");
        let bytes = std::fs::read(&saved).unwrap_or_default();
        let set = serde_json::from_slice::<Value>(&bytes).ok();
        let set = set.filter(|set| set["issuer"] == config.issuer);
        let set = set.unwrap_or_default();
        let keys = parse_published(&set).unwrap_or_default();
        let published = Published {
            provider,
            saved,
            set: set.into(),
            last_unknown: tokio::sync::Mutex::default(),
        };
        Self::new(config, keys, KeySource::Provider(published))
    }

    fn new(config: JwtConfig, keys: Vec<Key>, source: KeySource) -> Self {
        Self {
            config,
            keys: ArcSwap::from_pointee(keys),
            generation: AtomicU64::new(0),
            source,
        }
    }

    fn adopt(&self, keys: Vec<Key>) {
        let count = keys.len();
        self.keys.store(Arc::new(keys));
        self.generation.fetch_add(1, Ordering::Release);
        info!(id = "FMQ9304I", count, "token keys reloaded");
    }

    /// Loads the key files if they have changed. If they are invalid, the previous keys stay in use. Blocks.
    pub(super) fn reload(&self) {
        let KeySource::Files(last_read) = &self.source else {
            return;
        };
        let files = read_files(&self.config);
        let mut last_read = last_read.lock();
        if *last_read == files {
            return;
        }
        match parse_files(&self.config, &files) {
            Ok(keys) => self.adopt(keys),
            Err(cause) => report_stale(&cause),
        }
        *last_read = files;
    }

    /// Fetches the provider's keys at intervals.
    pub(super) async fn follow_provider(&self) -> ! {
        loop {
            let pause = self
                .fetch()
                .await
                .map_or(RETRY_INTERVAL, |()| FETCH_INTERVAL);
            tokio::time::sleep(pause).await;
        }
    }

    /// Fetches the provider's keys, at most once in [`RETRY_INTERVAL`].
    pub(super) async fn fetch_for_unknown_key(self: Arc<Self>) {
        if let KeySource::Provider(published) = &self.source
            && let mut last = published.last_unknown.lock().await
            && last.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL)
        {
            *last = Some(Instant::now());
            // A failure is logged, and the token is then refused for its key.
            drop(self.fetch().await);
        }
    }

    /// Fetches the provider's keys, unless they come from files. If that fails, the previous keys stay in use.
    pub(super) async fn fetch(&self) -> Result<(), String> {
        let KeySource::Provider(published) = &self.source else {
            return Ok(());
        };
        let fetched = self.fetch_from(published).await;
        fetched.inspect_err(|cause| report_stale(&format!("cannot fetch the token keys: {cause}")))
    }

    async fn fetch_from(&self, published: &Published) -> Result<(), String> {
        let mut last = published.set.lock().await;
        let url = published.provider.discover().await?.jwks_uri;
        let fetched = published.provider.get(&url).await?;
        let set = json!({"issuer": self.config.issuer, "keys": fetched["keys"]});
        if set == *last {
            return Ok(());
        }
        self.adopt(parse_published(&set).map_err(|cause| format!("{url}: {cause}"))?);
        let (path, text) = (published.saved.clone(), set.to_string());
        *last = set;
        let save = move || {
            let write = |file: &mut dyn std::io::Write| file.write_all(text.as_bytes());
            if let Err(error) = replace_file(&path, Writers::Many, None, write) {
                warn!(
                    id = "FMQ9307W",
                    "cannot save the token keys in {}: {error}",
                    path.display()
                );
            }
        };
        let saved = tokio::task::spawn_blocking(save).await;
        saved.map_err(|error| error.to_string())
    }

    /// Whether the token is a JWT that fits none of the keys.
    pub(super) fn lacks_key_for(&self, token: &str) -> bool {
        jsonwebtoken::decode_header(token)
            .is_ok_and(|header| !self.keys.load().iter().any(|key| key.fits(&header)))
    }

    pub(super) fn roles_claim(&self) -> Option<&str> {
        self.config.roles_claim.as_deref()
    }

    /// Changes whenever the keys do.
    pub(super) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// The user that a token names, or why the token is invalid.
    pub(super) fn verify(&self, token: &str) -> Result<Principal, String> {
        self.principal(&self.claims(token, &self.config.audience)?)
    }

    /// The claims of a token for `audience`, or why the token is invalid.
    pub(super) fn claims(&self, token: &str, audience: &str) -> Result<Value, String> {
        let header = jsonwebtoken::decode_header(token)
            .map_err(|_| "the token is not a JWT with a supported signature algorithm; for an Ed25519 key, alg must be EdDSA")?;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.set_issuer(&[&self.config.issuer]);
        validation.set_audience(&[audience]);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_SKEW_S;
        for key in self.keys.load().iter().filter(|key| key.fits(&header)) {
            let error = match jsonwebtoken::decode::<Value>(token, &key.key, &validation) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(error) => error,
            };
            return Err(match error.kind() {
                ErrorKind::ExpiredSignature => "the token has expired".to_owned(),
                ErrorKind::ImmatureSignature => "the token is not valid yet".to_owned(),
                ErrorKind::InvalidIssuer => "the token's iss is not auth.jwt.issuer".to_owned(),
                ErrorKind::InvalidAudience => format!("the token's aud lacks {audience}"),
                ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => {
                    format!("the token has no valid {claim} claim")
                }
                _ => continue,
            });
        }
        let kid = header
            .kid
            .map(|kid| format!(" (kid {:?})", shorten(&kid, 100)));
        let kid = kid.unwrap_or_default();
        Err(format!("no known key verifies the token's signature{kid}"))
    }

    pub(super) fn principal(&self, claims: &Value) -> Result<Principal, String> {
        let user_claim = self.config.user_claim.as_deref().unwrap_or("sub");
        let name = claim(claims, user_claim)
            .and_then(Value::as_str)
            .unwrap_or_default();
        check_name(name)
            .map_err(|why| format!("the token's {user_claim} claim is not a user name: {why}"))?;
        let list = |name: &Option<String>| match name.as_ref().and_then(|name| claim(claims, name))
        {
            Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).collect(),
            other => Vec::from_iter(other.and_then(Value::as_str)),
        };
        let expires = claims["exp"]
            .as_f64()
            .and_then(|at| Duration::try_from_secs_f64(at).ok());
        Ok(Principal {
            groups: list(&self.config.groups_claim)
                .into_iter()
                .map(str::to_owned)
                .collect(),
            roles: list(&self.config.roles_claim)
                .into_iter()
                .filter_map(Role::parse)
                .collect(),
            expires: Some(
                expires
                    .unwrap_or_default()
                    .as_secs()
                    .saturating_add(CLOCK_SKEW_S),
            ),
            ..Principal::new(name, Mechanism::Token)
        })
    }
}

fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    if name.starts_with('/') {
        claims.pointer(name)
    } else {
        claims.get(name)
    }
}

fn report_stale(cause: &str) {
    error!(
        id = "FMQ9305E",
        "{cause}; the previous token keys stay in use"
    );
}
