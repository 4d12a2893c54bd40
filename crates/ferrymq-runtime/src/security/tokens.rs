//! JSON Web Tokens: the configured keys, and the user that a token names.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ferrymq_authority::Role;
use ferrymq_conversion::text_file::{self, Syntax};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, Header, Validation};
use parking_lot::Mutex;
use serde_json::Value;
use tracing::{error, info, warn};

use super::principal::{Mechanism, Principal};
use super::users::check_name;
use crate::config::JwtConfig;

/// The tolerated difference between the issuer's clock and ours.
const CLOCK_SKEW_S: u64 = 5;
const ED25519_KEY_BYTES: usize = 32;
/// Source: RFC 7518, section 3.3.
const RSA_BITS_MIN: usize = 2048;

#[derive(Debug)]
struct Key {
    id: Option<String>,
    /// The only algorithm that the key may be used with, if its JWK names one.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

impl Key {
    fn fits(&self, header: &Header) -> bool {
        self.key.family() == header.alg.family()
            && self
                .algorithm
                .is_none_or(|algorithm| algorithm == header.alg)
            && (self.id.is_none() || header.kid.is_none() || self.id == header.kid)
            && self.weakness(Some(header.alg)).is_none()
    }

    /// Why the key is too short for an algorithm; without one, for every algorithm of its family.
    ///
    /// Source: RFC 7518, sections 3.2 and 3.3.
    fn weakness(&self, algorithm: Option<Algorithm>) -> Option<String> {
        let family = self.key.family();
        let (bits, bits_min) = match self.key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, .. } => (bit_length(n), RSA_BITS_MIN),
            DecodingKeyKind::SecretOrDer(der) if family == Algorithm::RS256.family() => {
                (rsa_modulus(der).map_or(0, bit_length), RSA_BITS_MIN)
            }
            DecodingKeyKind::SecretOrDer(secret) if family == Algorithm::HS256.family() => {
                let hash_bits = match algorithm {
                    Some(Algorithm::HS512) => 512,
                    Some(Algorithm::HS384) => 384,
                    _ => 256,
                };
                (secret.len() * 8, hash_bits)
            }
            DecodingKeyKind::SecretOrDer(_) => return None,
        };
        (bits < bits_min).then(|| format!("it has {bits} bits, and needs at least {bits_min}"))
    }
}

/// The contents of the key files, the key set last, or why one cannot be read.
type KeyFiles = Result<Vec<Vec<u8>>, String>;

pub(super) struct TokenVerifier {
    config: JwtConfig,
    keys: ArcSwap<Vec<Key>>,
    generation: AtomicU64,
    last_read: Mutex<KeyFiles>,
}

impl std::fmt::Debug for TokenVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenVerifier")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl TokenVerifier {
    pub(super) fn load(config: JwtConfig) -> Result<Self, String> {
        let files = read_files(&config);
        let keys = parse_files(&config, &files)?;
        if keys.is_empty() {
            return Err("auth.jwt has no usable signature key: set `keys` to PEM public keys or `jwks` to a JSON Web Key Set file. An RSA key needs 2048 bits, and an oct key 256".into());
        }
        Ok(Self {
            config,
            keys: ArcSwap::from_pointee(keys),
            generation: AtomicU64::new(0),
            last_read: Mutex::new(files),
        })
    }

    /// Loads the key files if they have changed. If they are invalid, the previous keys stay in use. Blocks.
    pub(super) fn reload(&self) {
        let files = read_files(&self.config);
        let mut last_read = self.last_read.lock();
        if *last_read == files {
            return;
        }
        match parse_files(&self.config, &files) {
            Ok(keys) => {
                let count = keys.len();
                self.keys.store(Arc::new(keys));
                self.generation.fetch_add(1, Ordering::Release);
                info!(id = "FMQ9304I", count, "token keys reloaded");
            }
            Err(cause) => error!(
                id = "FMQ9305E",
                "{cause}; the previous token keys stay in use"
            ),
        }
        *last_read = files;
    }

    /// Changes whenever the keys do.
    pub(super) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// The user that a token names, or why the token is invalid.
    pub(super) fn verify(&self, token: &str) -> Result<Principal, String> {
        let header = jsonwebtoken::decode_header(token)
            .map_err(|_| "the token is not a JWT with a supported signature algorithm; for an Ed25519 key, alg must be EdDSA")?;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.set_issuer(&[&self.config.issuer]);
        validation.set_audience(&[&self.config.audience]);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_SKEW_S;
        for key in self.keys.load().iter().filter(|key| key.fits(&header)) {
            let error = match jsonwebtoken::decode::<Value>(token, &key.key, &validation) {
                Ok(decoded) => return self.principal(&decoded.claims),
                Err(error) => error,
            };
            return Err(match error.kind() {
                ErrorKind::ExpiredSignature => "the token has expired".to_owned(),
                ErrorKind::ImmatureSignature => "the token is not valid yet".to_owned(),
                ErrorKind::InvalidIssuer => "the token's iss is not auth.jwt.issuer".to_owned(),
                ErrorKind::InvalidAudience => "the token's aud lacks auth.jwt.audience".to_owned(),
                ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => {
                    format!("the token has no valid {claim} claim")
                }
                _ => continue,
            });
        }
        Err("no configured key verifies the token's signature".to_owned())
    }

    fn principal(&self, claims: &Value) -> Result<Principal, String> {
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
            .and_then(|at| std::time::Duration::try_from_secs_f64(at).ok());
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

fn in_file(path: &Path, cause: impl std::fmt::Display) -> String {
    format!("auth.jwt: {}: {cause}", path.display())
}

fn read_files(config: &JwtConfig) -> KeyFiles {
    let paths = config.keys.iter().chain(&config.jwks);
    paths
        .map(|path| std::fs::read(path).map_err(|cause| in_file(path, cause)))
        .collect()
}

fn parse_files(config: &JwtConfig, files: &KeyFiles) -> Result<Vec<Key>, String> {
    let mut keys = Vec::new();
    for (path, bytes) in config.keys.iter().chain(&config.jwks).zip(files.as_ref()?) {
        let text = text_file::decode(bytes, Syntax::Json).map_err(|cause| in_file(path, cause))?;
        let parsed = if config.jwks.as_ref() == Some(path) {
            parse_key_set(&text)
        } else {
            parse_pem(&text).map(|key| vec![key])
        };
        for key in parsed.map_err(|cause| in_file(path, cause))? {
            match key.weakness(key.algorithm) {
                Some(why) => skip(key.id.as_deref(), &in_file(path, why)),
                None => keys.push(key),
            }
        }
    }
    Ok(keys)
}

fn parse_pem(text: &str) -> Result<Key, String> {
    if text.contains("PRIVATE KEY-----") {
        return Err(
            "this is a private key; extract the public key with `openssl pkey -pubout`".to_owned(),
        );
    }
    if text.matches("-----BEGIN ").count() > 1 {
        return Err("the file has several PEM sections; give each key its own file".to_owned());
    }
    let pem = text.as_bytes();
    let key = DecodingKey::from_rsa_pem(pem)
        .or_else(|_| DecodingKey::from_ec_pem(pem))
        .or_else(|_| DecodingKey::from_ed_pem(pem));
    let key = key
        .ok()
        .filter(is_usable)
        .ok_or("expected an RSA, EC or Ed25519 public key in PEM")?;
    Ok(Key {
        id: None,
        algorithm: None,
        key,
    })
}

/// Skips encryption keys and unknown algorithms, which identity providers publish in the same set (RFC 7517, section 5).
fn parse_key_set(text: &str) -> Result<Vec<Key>, String> {
    let set: Value =
        serde_json::from_str(text).map_err(|cause| format!("invalid JSON: {cause}"))?;
    let members = set["keys"]
        .as_array()
        .ok_or("expected a JSON Web Key Set: an object with a \"keys\" array")?;
    let signing = members
        .iter()
        .filter(|member| member.get("use").is_none_or(|purpose| purpose == "sig"));
    let keys = signing.filter_map(|member| {
        let verifies = member.get("key_ops").is_none_or(|operations| {
            let operations = operations.as_array();
            operations.is_some_and(|all| all.iter().any(|operation| operation == "verify"))
        });
        let key = if verifies {
            parse_jwk(member).ok_or("auth.jwt.jwks: it is malformed or unsupported")
        } else {
            Err("auth.jwt.jwks: its key_ops lacks \"verify\"")
        };
        key.inspect_err(|why| skip(member["kid"].as_str(), why))
            .ok()
    });
    Ok(keys.collect())
}

fn skip(kid: Option<&str>, why: &str) {
    warn!(id = "FMQ9306W", kid, "a token key is ignored: {why}");
}

/// The first integer of a PKCS #1 `RSAPublicKey` in DER.
fn rsa_modulus(der: &[u8]) -> Option<&[u8]> {
    fn contents(element: &[u8]) -> Option<&[u8]> {
        let (&first, rest) = element.get(1..)?.split_first()?;
        let Some(count) = first.checked_sub(0x80) else {
            return rest.get(..first.into());
        };
        let (digits, rest) = rest.split_at_checked(count.into())?;
        let length = digits.iter().try_fold(0_usize, |length, &digit| {
            length.checked_mul(256)?.checked_add(digit.into())
        });
        rest.get(..length?)
    }
    contents(contents(der)?)
}

/// The significant bits of a big-endian number.
fn bit_length(number: &[u8]) -> usize {
    let bits = number
        .iter()
        .flat_map(|byte| (0..8).rev().map(move |bit| (byte >> bit) & 1));
    bits.skip_while(|bit| *bit == 0).count()
}

fn parse_jwk(member: &Value) -> Option<Key> {
    let jwk: Jwk = serde_json::from_value(member.clone()).ok()?;
    Some(Key {
        id: member["kid"].as_str().map(str::to_owned),
        algorithm: member["alg"]
            .as_str()
            .map(str::parse::<Algorithm>)
            .transpose()
            .ok()?,
        key: DecodingKey::from_jwk(&jwk).ok().filter(is_usable)?,
    })
}

/// The library accepts an Edwards key of any length, but verifies Ed25519 only.
fn is_usable(key: &DecodingKey) -> bool {
    key.family() != Algorithm::EdDSA.family()
        || key
            .try_get_as_bytes()
            .is_ok_and(|bytes| bytes.len() == ED25519_KEY_BYTES)
}
