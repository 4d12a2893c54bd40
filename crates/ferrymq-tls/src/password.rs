//! The password of an encrypted private key or a PKCS#12 file.

use std::fmt;
use std::path::Path;

use crate::error::TlsError;
use crate::files;

/// The password of an encrypted PKCS#8 key or a PKCS#12 file. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyPassword(String);

impl KeyPassword {
    /// Wraps a password.
    #[must_use]
    pub fn new(password: impl Into<String>) -> Self {
        Self(password.into())
    }

    /// Reads the first line of a UTF-8 file, as OpenSSL's `-passin file:` does.
    ///
    /// # Errors
    /// [`TlsError::Read`], or [`TlsError::Content`] for another encoding.
    pub fn from_file(path: &Path) -> Result<Self, TlsError> {
        let text = String::from_utf8(files::read(path)?).map_err(|_| {
            TlsError::content(
                path,
                "the password is not UTF-8 text; save the file as UTF-8",
            )
        })?;
        let line = text
            .trim_start_matches('\u{feff}')
            .split(['\r', '\n'])
            .next();
        Ok(Self::new(line.unwrap_or_default()))
    }

    pub(crate) fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for KeyPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyPassword(..)")
    }
}
