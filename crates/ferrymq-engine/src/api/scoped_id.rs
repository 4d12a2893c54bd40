//! Unit-of-work ids that belong to one user.
//!
//! Layout: a 2-byte marker, 10 bytes of a digest of the user and the application's id, and a 4-byte fingerprint. The first 12 bytes
//! identify the unit of work. The fingerprint is zero except in the token of a put, where it covers data and destination: the stored
//! outcome thus says which put it belongs to, with no extra bytes on disk.

use ferrymq_types::UnitOfWorkId;

const MARKER: u128 = 0xfe9d << 112;

const MARKER_MASK: u128 = 0xffff << 112;

const FINGERPRINT_MASK: u128 = 0xffff_ffff;

/// The engine's id for a unit of work that an application named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScopedId(u128);

impl ScopedId {
    /// From a cryptographic digest of the user and the application's id.
    #[must_use]
    pub const fn from_digest(digest: [u8; 16]) -> Self {
        Self(MARKER | (u128::from_be_bytes(digest) & !MARKER_MASK & !FINGERPRINT_MASK))
    }

    /// `None` if `id` is not scoped.
    #[must_use]
    pub fn of(id: UnitOfWorkId) -> Option<Self> {
        let bits = u128::from_be_bytes(*id.as_bytes());
        (bits & MARKER_MASK == MARKER).then_some(Self(bits))
    }

    /// Adds a few bytes, such as a name or a hash of the data, to the fingerprint (FNV-1a).
    #[must_use]
    pub fn covering(self, bytes: &[u8]) -> Self {
        let add = |sum: u128, byte: &u8| {
            (sum ^ u128::from(*byte)).wrapping_mul(0x0100_0193) & FINGERPRINT_MASK
        };
        let fingerprint = bytes
            .iter()
            .chain(&[0xff])
            .fold(self.0 & FINGERPRINT_MASK, add);
        Self((self.0 & !FINGERPRINT_MASK) | fingerprint)
    }

    /// The id to use in requests.
    #[must_use]
    pub fn id(self) -> UnitOfWorkId {
        UnitOfWorkId::new(self.0.to_be_bytes())
    }
}

/// The lowest and highest id that name the same unit of work as `id`.
pub(crate) fn id_range(id: UnitOfWorkId) -> (UnitOfWorkId, UnitOfWorkId) {
    ScopedId::of(id).map_or((id, id), |ScopedId(bits)| {
        (
            ScopedId(bits & !FINGERPRINT_MASK).id(),
            ScopedId(bits | FINGERPRINT_MASK).id(),
        )
    })
}

/// The token of a put with the names of its destination added to the fingerprint.
pub(crate) fn with_destination(token: UnitOfWorkId, names: &[&str]) -> UnitOfWorkId {
    ScopedId::of(token).map_or(token, |scoped| {
        names
            .iter()
            .fold(scoped, |id, name| id.covering(name.as_bytes()))
            .id()
    })
}
