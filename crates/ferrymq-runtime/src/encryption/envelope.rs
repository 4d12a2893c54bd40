//! AES-256-GCM around some bytes. An envelope is the key's id (8 bytes), a salt (12), a counter (8), the ciphertext and a tag (16).
//!
//! The cipher's key is derived by HKDF-SHA256 from the key and the salt. Each [`Sealer`] has a random salt and counts its nonces, so
//! none depends on a position or an id, which repeat after a failover or a restore.

use std::fmt;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrymq_store::ENVELOPE_BYTES;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce};
use ring::{digest, hkdf};

const ID_BYTES: usize = 8;
const ORIGIN_BYTES: usize = ID_BYTES + 12;
const HEAD_BYTES: usize = ORIGIN_BYTES + size_of::<u64>();
const _: () = assert!(HEAD_BYTES + MAX_TAG_LEN == ENVELOPE_BYTES);

const PURPOSE: &[u8] = b"FerryMQ stored message";

/// The key's id and the salt, with which an envelope begins.
pub(super) type Origin = [u8; ORIGIN_BYTES];

/// The id of the key that an envelope needs.
#[must_use]
pub(crate) fn key_id(envelope: &[u8]) -> String {
    hex::encode(envelope.get(..ID_BYTES).unwrap_or_default())
}

/// A secret of 256 bits. It prints only its id.
#[derive(Clone, PartialEq, Eq)]
pub struct Key([u8; 32]);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id())
    }
}

impl Key {
    /// A new key.
    ///
    /// # Errors
    /// The operating system provides no random bytes.
    pub fn generate() -> io::Result<Self> {
        let mut key = Self([0; _]);
        getrandom::fill(&mut key.0).map_err(io::Error::other)?;
        Ok(key)
    }

    pub(super) fn from_hex(digits: &str) -> Option<Self> {
        hex::FromHex::from_hex(digits).ok().map(Self)
    }

    pub(super) fn to_hex(&self) -> String {
        hex::encode(self.0)
    }

    fn fingerprint(&self) -> digest::Digest {
        digest::digest(&digest::SHA256, &self.0)
    }

    /// The first 16 hexadecimal digits of its SHA-256.
    #[must_use]
    pub fn id(&self) -> String {
        key_id(self.fingerprint().as_ref())
    }

    pub(super) fn cipher(&self, origin: &Origin) -> Cipher {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, origin).extract(&self.0);
        let derived = secret.expand(&[PURPOSE], &AES_256_GCM);
        Cipher(LessSafeKey::new(
            derived.expect("HKDF can yield 32 bytes").into(),
        ))
    }
}

fn nonce(counter: [u8; 8]) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..counter.len()].copy_from_slice(&counter);
    Nonce::assume_unique_for_key(nonce)
}

/// Opens the envelopes of one origin.
#[derive(Debug)]
pub(super) struct Cipher(LessSafeKey);

impl Cipher {
    /// `None` if the envelope was changed.
    pub(super) fn open(&self, envelope: &[u8]) -> Option<Vec<u8>> {
        let (head, sealed) = envelope.split_first_chunk::<HEAD_BYTES>()?;
        let mut plain = sealed.to_vec();
        let opened = self
            .0
            .open_in_place(nonce(*head.last_chunk()?), Aad::empty(), &mut plain);
        let length = opened.ok()?.len();
        plain.truncate(length);
        Some(plain)
    }
}

/// Makes envelopes, on any thread.
#[derive(Debug)]
pub struct Sealer {
    origin: Origin,
    cipher: Cipher,
    counter: AtomicU64,
}

impl Sealer {
    pub(super) fn new(key: &Key) -> io::Result<Self> {
        let mut origin = [0; ORIGIN_BYTES];
        getrandom::fill(&mut origin).map_err(io::Error::other)?;
        origin[..ID_BYTES].copy_from_slice(&key.fingerprint().as_ref()[..ID_BYTES]);
        Ok(Self {
            cipher: key.cipher(&origin),
            origin,
            counter: AtomicU64::new(0),
        })
    }

    /// The id of its key.
    #[must_use]
    pub fn key_id(&self) -> String {
        key_id(&self.origin)
    }

    pub(crate) fn seal(&self, plain: &[u8]) -> Vec<u8> {
        let counter = self.counter.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        let mut envelope = Vec::with_capacity(plain.len() + ENVELOPE_BYTES);
        for part in [&self.origin, &counter[..], plain] {
            envelope.extend_from_slice(part);
        }
        let content = &mut envelope[HEAD_BYTES..];
        let tag = (self.cipher.0).seal_in_place_separate_tag(nonce(counter), Aad::empty(), content);
        envelope.extend_from_slice(tag.expect("a message is shorter than 64 GiB").as_ref());
        envelope
    }
}
