//! Random tokens, and digests under which they are stored and compared.

use axum::http::StatusCode;
use ring::digest::{Context, SHA256};

use crate::error::{Error, Result};

/// 128 random bits in hexadecimal.
pub(crate) fn token() -> Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        Error::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("generate a token: {error}"),
        )
    })?;
    Ok(hex::encode(bytes))
}

/// A SHA-256 digest. The time that comparing two of them takes reveals nothing about the secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Digest([u8; 32]);

impl Digest {
    pub(crate) fn of(secret: &str) -> Self {
        Self::of_parts(&[secret.as_bytes()])
    }

    pub(crate) const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn of_parts(parts: &[&[u8]]) -> Self {
        let mut context = Context::new(&SHA256);
        for part in parts {
            context.update(&part.len().to_le_bytes());
            context.update(part);
        }
        let mut digest = [0; 32];
        digest.copy_from_slice(context.finish().as_ref());
        Self(digest)
    }
}
