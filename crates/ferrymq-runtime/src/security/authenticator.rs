//! Verifies the `authorization` metadata of a call: a password against the replicated users, or a token against the configured keys.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use argon2::{Argon2, PasswordHash, PasswordHasher as _, PasswordVerifier as _};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ferrymq_metadata::{Metadata, UserAccount};
use ferrymq_proto::status::CallError;
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use ring::hmac;
use tokio::sync::OnceCell;

use super::oidc::OidcClient;
use super::principal::{Credentials, Mechanism, Principal};
use super::provider::Provider;
use super::tokens::TokenVerifier;
use super::verifier_pool::VerifierPool;
use crate::config::NodeConfig;
use crate::ids;

/// Cached results; beyond this an arbitrary one is dropped.
const CACHED_MAX: usize = 16_384;

/// Recorded in place of a name that has no account.
const UNKNOWN_USER: &str = "(unknown)";

type Cache = BTreeMap<Vec<u8>, Arc<OnceCell<Credentials>>>;

#[derive(Debug)]
pub(super) struct Authenticator {
    metadata: Metadata,
    tokens: Option<Arc<TokenVerifier>>,
    pub(super) oidc: Option<OidcClient>,
    pool: VerifierPool,
    /// Clients send their credentials with every call, so results are cached. The cache is per connection: otherwise a stranger
    /// could test guesses against it without paying for a hash.
    cache: Mutex<Cache>,
    cache_secret: hmac::Key,
}

impl Authenticator {
    pub(super) fn new(config: &NodeConfig, metadata: Metadata) -> Result<Self, String> {
        let secret =
            ids::random::<32>().map_err(|_| "the operating system provides no random bytes")?;
        let (tokens, oidc) = load_tokens(config)?;
        Ok(Self {
            metadata,
            tokens,
            oidc,
            pool: VerifierPool::new(config.auth.password_checks),
            cache: Mutex::default(),
            cache_secret: hmac::Key::new(hmac::HMAC_SHA256, &secret),
        })
    }

    /// # Errors
    /// 2537 if too many checks are pending.
    pub(super) async fn authenticate(
        &self,
        authorization: &str,
        from: SocketAddr,
    ) -> Result<Credentials, CallError> {
        let (scheme, value) = authorization.split_once(' ').unwrap_or_default();
        if scheme.eq_ignore_ascii_case("Basic") {
            self.check_password(value.trim(), from).await
        } else if scheme.eq_ignore_ascii_case("Bearer") {
            self.check_token(value.trim(), from).await
        } else {
            Ok(Credentials::invalid(
                "",
                "the authorization scheme is neither Basic nor Bearer",
            ))
        }
    }

    /// Checks that the account of a signed-in user has not changed since.
    pub(super) fn check_account(&self, principal: &Principal) -> Result<(), String> {
        let account = self.account(&principal.name);
        if account.as_ref().map(|account| account.revision) == principal.revision {
            return Ok(());
        }
        let change = match account {
            None => "removed",
            Some(account) if account.disabled => "disabled",
            Some(_) => "changed",
        };
        Err(format!("user '{}' was {change}", principal.name))
    }

    /// Whether a signed-in user may still start calls.
    pub(super) fn is_current(&self, principal: &Principal) -> bool {
        principal
            .expires
            .is_none_or(|at| jsonwebtoken::get_current_timestamp() <= at)
            && self.check_account(principal).is_ok()
    }

    /// The credentials of a user whose password is taken as correct.
    pub(super) fn assume(&self, user: &str) -> Credentials {
        match self.account(user) {
            Some(account) => Principal::new(user, Mechanism::Local).with_account(&account),
            None => Credentials::invalid(user, "there is no such user"),
        }
    }

    /// A salted Argon2id hash in PHC string format.
    pub(super) async fn hash(&self, password: String) -> Result<String, CallError> {
        let this_node = IpAddr::from([0; 4]);
        let hashed = self
            .pool
            .run(this_node, move || hash(password.as_bytes()))
            .await?;
        hashed.map_err(|cause| {
            super::error(
                ReasonCode::RESOURCE_PROBLEM,
                format!("cannot hash the password: {cause}"),
            )
        })
    }

    /// Reads the token key files again. Blocks.
    pub(super) fn reload_keys(&self) {
        if let Some(tokens) = &self.tokens {
            tokens.reload();
        }
    }

    /// Keeps the keys of a provider current.
    pub(super) async fn follow_provider(&self) -> ! {
        match &self.tokens {
            Some(tokens) => tokens.follow_provider().await,
            None => std::future::pending::<!>().await,
        }
    }

    async fn check_password(
        &self,
        encoded: &str,
        from: SocketAddr,
    ) -> Result<Credentials, CallError> {
        let decoded = STANDARD
            .decode(encoded)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok());
        let Some((user, password)) = decoded.as_ref().and_then(|text| text.split_once(':')) else {
            return Ok(Credentials::invalid(
                "",
                "the Basic credentials are not base64 of user:password in UTF-8",
            ));
        };
        let account = self.account(user);
        let revision = account.as_ref().map(|account| account.revision);
        let key = self.cache_key(&format!("password {from} {revision:?} {encoded}"));
        let (user, password) = (user.to_owned(), password.to_owned());
        self.cached(key, from, move || {
            verify(&user, password.as_bytes(), account.as_deref())
        })
        .await
    }

    async fn check_token(&self, token: &str, from: SocketAddr) -> Result<Credentials, CallError> {
        let Some(tokens) = &self.tokens else {
            return Ok(Credentials::invalid(
                "",
                "a token was sent, but [auth.jwt] is not configured",
            ));
        };
        let generation = tokens.generation();
        let checked = self.verify_token(tokens, token, from).await?;
        if matches!(checked, Credentials::Invalid { .. }) {
            if tokens.lacks_key_for(token) {
                // In a task, so that a caller who gives up does not waste the minute's one fetch.
                drop(tokio::spawn(Arc::clone(tokens).fetch_for_unknown_key()).await);
            }
            if tokens.generation() != generation {
                return Box::pin(self.verify_token(tokens, token, from)).await;
            }
        }
        Ok(checked)
    }

    async fn verify_token(
        &self,
        tokens: &Arc<TokenVerifier>,
        token: &str,
        from: SocketAddr,
    ) -> Result<Credentials, CallError> {
        let key = self.cache_key(&format!("token {from} {} {token}", tokens.generation()));
        let (tokens, token) = (Arc::clone(tokens), token.to_owned());
        let verify = move || match tokens.verify(&token) {
            Ok(principal) => Credentials::Valid(Arc::new(principal)),
            Err(cause) => Credentials::invalid("", cause),
        };
        let verified = self.cached(key.clone(), from, verify).await?;
        let Credentials::Valid(principal) = verified else {
            // A token that is too early (`nbf`) becomes valid later.
            self.cache.lock().remove(&key);
            return Ok(verified);
        };
        if principal.expires < Some(jsonwebtoken::get_current_timestamp()) {
            return Ok(Credentials::invalid(
                &principal.name,
                "the token has expired",
            ));
        }
        Ok(self.apply_account(principal))
    }

    /// Applies the account that has the name of a token's user, if there is one.
    pub(super) fn apply_account(&self, principal: Arc<Principal>) -> Credentials {
        match self.account(&principal.name) {
            // An account with a password may be another person's, so it can only lock the token out.
            Some(account) if account.password_hash.is_some() => {
                let mut lockout = UserAccount::clone(&account);
                lockout.roles.clear();
                lockout.groups.clear();
                Principal::clone(&principal).with_account(&lockout)
            }
            Some(account) => Principal::clone(&principal).with_account(&account),
            None => Credentials::Valid(principal),
        }
    }

    /// Concurrent calls with the same key share one verification.
    async fn cached(
        &self,
        key: Vec<u8>,
        from: SocketAddr,
        verify: impl FnOnce() -> Credentials + Send + 'static,
    ) -> Result<Credentials, CallError> {
        let cell = {
            let mut cache = self.cache.lock();
            if cache.len() >= CACHED_MAX && !cache.contains_key(&key) {
                // Keys are uniformly distributed, so the new key's neighbour is a random entry.
                let evicted = cache
                    .range(key.clone()..)
                    .chain(cache.iter())
                    .next()
                    .map(|(key, _)| key.clone());
                cache.remove(&evicted.unwrap_or_default());
            }
            Arc::clone(cache.entry(key).or_default())
        };
        cell.get_or_try_init(|| self.pool.run(from.ip(), verify))
            .await
            .cloned()
    }

    fn cache_key(&self, text: &str) -> Vec<u8> {
        hmac::sign(&self.cache_secret, text.as_bytes())
            .as_ref()
            .to_vec()
    }

    fn account(&self, user: &str) -> Option<Arc<UserAccount>> {
        self.metadata.users().get(user).cloned()
    }
}

/// Reads the files of `[auth.jwt]` and `[auth.oidc]`.
pub(super) fn load_tokens(
    config: &NodeConfig,
) -> Result<(Option<Arc<TokenVerifier>>, Option<OidcClient>), String> {
    let Some(jwt) = config.auth.jwt.clone() else {
        return Ok((None, None));
    };
    if jwt.has_key_files() && config.auth.oidc.is_none() {
        return Ok((Some(Arc::new(TokenVerifier::load(jwt)?)), None));
    }
    let provider = Arc::new(Provider::new(&jwt)?);
    let tokens = Arc::new(if jwt.has_key_files() {
        TokenVerifier::load(jwt)?
    } else {
        TokenVerifier::of_provider(jwt, Arc::clone(&provider), &config.node.data_dir)
    });
    let oidc = config.auth.oidc.clone();
    let oidc = oidc.map(|oidc| OidcClient::load(oidc, provider, Arc::clone(&tokens)));
    Ok((Some(tokens), oidc.transpose()?))
}

fn hash(password: &[u8]) -> Result<String, argon2::password_hash::Error> {
    Ok(Argon2::default().hash_password(password)?.to_string())
}

fn verify(user: &str, password: &[u8], account: Option<&UserAccount>) -> Credentials {
    let stored =
        account.and_then(|account| PasswordHash::new(account.password_hash.as_ref()?).ok());
    let (Some(account), Some(stored)) = (account, stored) else {
        // Take as long as for a known user, so that timing does not reveal who exists.
        drop(std::hint::black_box(hash(password)));
        // A name without an account may be a password or token in the wrong field.
        let user = account.map_or(UNKNOWN_USER, |_| user);
        return Credentials::invalid(user, "there is no such user with a password");
    };
    match Argon2::default().verify_password(password, &stored) {
        Ok(()) => Principal::new(user, Mechanism::Password).with_account(account),
        Err(_) => Credentials::invalid(user, "the password is wrong"),
    }
}
