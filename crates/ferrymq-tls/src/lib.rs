//! TLS for FerryMQ: certificates and keys from files, rustls configurations that reload, and what a peer's certificate says.
//!
//! TLS 1.2 and 1.3 with forward secrecy and authenticated encryption only, by rustls with ring. Sessions are never resumed: a resumed
//! session would skip the verification of certificates, and outlive a changed pattern or revocation. No early data, no key log.
//!
//! **Invariants:** a peer's name is read from the certificate's encoding, attribute by attribute; a key never appears in an error, a log or a
//! debug print; what cannot be loaded leaves what was loaded before in force.

mod certificate;
mod client;
mod error;
mod files;
mod formats;
mod identity;
mod inspect;
mod own_certificate;
mod password;
mod problems;
mod protocol;
mod reloader;
mod revocation;
mod scope;
mod trust;
mod verifier;

pub mod authority;

pub use certificate::{CertificateError, PeerCertificate};
pub use client::{ClientFiles, ClientTls, ServerRule};
pub use error::TlsError;
pub use ferrymq_authority::PeerPattern;
pub use ferrymq_types::{CipherSpec, CipherSpecError};
pub use files::load_certificates;
pub use identity::{ClientVerification, HandshakeOptions, TlsFiles, TlsIdentity, TlsOptions};
pub use inspect::{CertificateDetails, Inspection, inspect};
pub use own_certificate::KeyFiles;
pub use password::KeyPassword;
pub use problems::{ProblemKind, TlsProblem};
pub use protocol::{ChannelHint, provider};
pub use reloader::TlsReloader;
pub use revocation::RevocationList;
pub use scope::{Purpose, TrustScope};
pub use trust::{PeerRole, RevocationPolicy, Verdict};
pub use verifier::{ServerNameMismatch, explain};
