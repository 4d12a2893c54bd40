//! The values of `SSLCIPH`: IBM MQ's CipherSpec names and the TLS cipher suites that they allow.

use core::fmt;
use core::str::FromStr;

/// Each supported CipherSpec with the prefix of the cipher suites that it allows. Suites have their IANA names, except that those of
/// TLS 1.3 begin with `TLS13_`, as in `DISPLAY CHSTATUS`.
const SUPPORTED: &[(&str, &str)] = &[
    ("ANY", "TLS"),
    ("ANY_TLS12", "TLS_"),
    ("ANY_TLS12_OR_HIGHER", "TLS"),
    ("ANY_TLS13", "TLS13_"),
    ("ANY_TLS13_OR_HIGHER", "TLS13_"),
    ("TLS_AES_128_GCM_SHA256", "TLS13_AES_128_GCM_SHA256"),
    ("TLS_AES_256_GCM_SHA384", "TLS13_AES_256_GCM_SHA384"),
    (
        "TLS_CHACHA20_POLY1305_SHA256",
        "TLS13_CHACHA20_POLY1305_SHA256",
    ),
    (
        "ECDHE_ECDSA_AES_128_GCM_SHA256",
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ),
    (
        "ECDHE_ECDSA_AES_256_GCM_SHA384",
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    ),
    (
        "ECDHE_RSA_AES_128_GCM_SHA256",
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    ),
    (
        "ECDHE_RSA_AES_256_GCM_SHA384",
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    ),
];

/// CipherSpecs of IBM MQ that FerryMQ never negotiates: CCM, and those without forward secrecy or authenticated encryption.
const UNSUPPORTED: &[&str] = &[
    "AES_SHA_US",
    "DES_SHA_EXPORT",
    "DES_SHA_EXPORT1024",
    "ECDHE_ECDSA_3DES_EDE_CBC_SHA256",
    "ECDHE_ECDSA_AES_128_CBC_SHA256",
    "ECDHE_ECDSA_AES_256_CBC_SHA384",
    "ECDHE_ECDSA_NULL_SHA256",
    "ECDHE_ECDSA_RC4_128_SHA256",
    "ECDHE_RSA_3DES_EDE_CBC_SHA256",
    "ECDHE_RSA_AES_128_CBC_SHA256",
    "ECDHE_RSA_AES_256_CBC_SHA384",
    "ECDHE_RSA_NULL_SHA256",
    "ECDHE_RSA_RC4_128_SHA256",
    "FIPS_WITH_3DES_EDE_CBC_SHA",
    "FIPS_WITH_DES_CBC_SHA",
    "NULL_MD5",
    "NULL_SHA",
    "RC2_MD5_EXPORT",
    "RC4_56_SHA_EXPORT1024",
    "RC4_MD5_EXPORT",
    "RC4_MD5_US",
    "RC4_SHA_US",
    "TLS_AES_128_CCM_8_SHA256",
    "TLS_AES_128_CCM_SHA256",
    "TLS_RSA_EXPORT_WITH_RC2_40_MD5",
    "TLS_RSA_EXPORT_WITH_RC4_40_MD5",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_DES_CBC_SHA",
    "TLS_RSA_WITH_NULL_MD5",
    "TLS_RSA_WITH_NULL_NULL",
    "TLS_RSA_WITH_NULL_SHA",
    "TLS_RSA_WITH_NULL_SHA256",
    "TLS_RSA_WITH_RC4_128_MD5",
    "TLS_RSA_WITH_RC4_128_SHA256",
    "TRIPLE_DES_SHA_US",
];

/// A supported value of `SSLCIPH`: one cipher suite, or an alias for several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CipherSpec {
    name: &'static str,
    suite_prefix: &'static str,
}

/// Why a name is not a usable CipherSpec.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CipherSpecError {
    /// IBM MQ has it; FerryMQ never negotiates it.
    #[error(
        "CipherSpec {0} is not supported; use ANY_TLS12_OR_HIGHER, ANY_TLS13_OR_HIGHER or an ECDHE CipherSpec with GCM"
    )]
    Unsupported(&'static str),
    /// Neither product knows the name.
    #[error("{0:?} is not a CipherSpec; use a name such as ANY_TLS12_OR_HIGHER")]
    Unknown(String),
}

impl CipherSpec {
    /// Looks up a CipherSpec by IBM's name or by the name of its one cipher suite, ignoring case.
    ///
    /// # Errors
    /// [`CipherSpecError`]. A blank name is unknown: the caller decides what a blank `SSLCIPH` means.
    pub fn parse(text: &str) -> Result<Self, CipherSpecError> {
        let is = |name: &str| name.eq_ignore_ascii_case(text.trim());
        let supported = SUPPORTED
            .iter()
            .find(|(name, suite)| is(name) || (!name.starts_with("ANY") && is(suite)));
        if let Some(&(name, suite_prefix)) = supported {
            return Ok(Self { name, suite_prefix });
        }
        Err(match UNSUPPORTED.iter().find(|name| is(name)) {
            Some(name) => CipherSpecError::Unsupported(name),
            None => CipherSpecError::Unknown(text.to_owned()),
        })
    }

    /// The names of the supported CipherSpecs.
    pub fn names() -> impl Iterator<Item = &'static str> {
        SUPPORTED.iter().map(|(name, _)| *name)
    }

    /// Whether it allows a negotiated cipher suite, such as `TLS13_AES_256_GCM_SHA384`.
    #[must_use]
    pub fn allows(self, suite: &str) -> bool {
        suite.starts_with(self.suite_prefix)
    }
}

impl FromStr for CipherSpec {
    type Err = CipherSpecError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

impl fmt::Display for CipherSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
