//! The keys that verify JSON Web Tokens, from PEM files and key sets.

use std::path::Path;

use ferrymq_conversion::text_file::{self, Syntax};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, Header};
use serde_json::Value;
use tracing::warn;

use crate::config::JwtConfig;

const ED25519_KEY_BYTES: usize = 32;
/// Source: RFC 7518, section 3.3.
const RSA_BITS_MIN: usize = 2048;

#[derive(Debug)]
pub(super) struct Key {
    id: Option<String>,
    /// The only algorithm that the key may be used with, if its JWK names one.
    algorithm: Option<Algorithm>,
    pub(super) key: DecodingKey,
}

impl Key {
    pub(super) fn fits(&self, header: &Header) -> bool {
        self.key.family() == header.alg.family()
            && self
                .algorithm
                .is_none_or(|algorithm| algorithm == header.alg)
            && (self.id.is_none() || header.kid.is_none() || self.id == header.kid)
            && self.weakness(Some(header.alg)).is_none()
    }

    fn is_strong(&self, source: &Path) -> bool {
        let weakness = self.weakness(self.algorithm);
        weakness
            .inspect(|why| skip(self.id.as_deref(), &in_file(source, why)))
            .is_none()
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
pub(super) type KeyFiles = Result<Vec<Vec<u8>>, String>;

fn in_file(path: &Path, cause: impl std::fmt::Display) -> String {
    format!("auth.jwt: {}: {cause}", path.display())
}

pub(super) fn read_files(config: &JwtConfig) -> KeyFiles {
    let paths = config.keys.iter().chain(&config.jwks);
    paths
        .map(|path| std::fs::read(path).map_err(|cause| in_file(path, cause)))
        .collect()
}

pub(super) fn parse_files(config: &JwtConfig, files: &KeyFiles) -> Result<Vec<Key>, String> {
    let mut keys = Vec::new();
    for (path, bytes) in config.keys.iter().chain(&config.jwks).zip(files.as_ref()?) {
        let text = text_file::decode(bytes, Syntax::Json).map_err(|cause| in_file(path, cause))?;
        let parsed = if config.jwks.as_ref() == Some(path) {
            let set = serde_json::from_str(&text).map_err(|cause| format!("invalid JSON: {cause}"));
            set.and_then(|set| parse_key_set(&set))
        } else {
            parse_pem(&text).map(|key| vec![key])
        };
        let parsed = parsed.map_err(|cause| in_file(path, cause))?;
        keys.extend(parsed.into_iter().filter(|key| key.is_strong(path)));
    }
    Ok(keys)
}

/// The keys of a set that anybody can download, in which a shared secret is therefore no secret.
pub(super) fn parse_published(set: &Value) -> Result<Vec<Key>, String> {
    let mut keys = parse_key_set(set)?;
    keys.retain(|key| {
        key.key.family() != Algorithm::HS256.family() && key.is_strong(Path::new("jwks_uri"))
    });
    if keys.is_empty() {
        return Err("the provider's key set has no usable public key".to_owned());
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
fn parse_key_set(set: &Value) -> Result<Vec<Key>, String> {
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
            parse_jwk(member).ok_or("it is malformed or unsupported")
        } else {
            Err("its key_ops lacks \"verify\"")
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_published_secret_verifies_nothing() {
        let set = json!({"keys": [{"kty": "oct", "k": "A".repeat(64)}]});
        assert_eq!(parse_key_set(&set).unwrap().len(), 1);
        assert!(parse_published(&set).is_err());
    }
}
