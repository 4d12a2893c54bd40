//! Passwords and tokens for CONNAUTH.

use std::fmt;
use std::fs::File;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tonic::metadata::AsciiMetadataValue;

use ferrymq_conversion::text_file::{self, Syntax};

use crate::ConnectionError;

/// The longest secret, in bytes: it has to fit in the 16 KiB of a call's headers.
const SECRET_BYTES_MAX: u64 = 15 * 1024;

/// A user and password, or a JSON Web Token. A file is read again at each reconnect, so its secret can be rotated.
#[derive(Clone)]
pub struct Credentials {
    /// `None` for a token.
    user: Option<String>,
    secret: Secret,
}

#[derive(Clone)]
enum Secret {
    Text(String),
    File(PathBuf),
}

impl Credentials {
    /// A user and password.
    #[must_use]
    pub fn password(user: impl Into<String>, password: impl Into<String>) -> Self {
        Self {
            user: Some(user.into()),
            secret: Secret::Text(password.into()),
        }
    }

    /// A user whose password is in a file. Line ends after it are ignored.
    #[must_use]
    pub fn password_file(user: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        Self {
            user: Some(user.into()),
            secret: Secret::File(path.into()),
        }
    }

    /// A token.
    #[must_use]
    pub fn token(token: impl Into<String>) -> Self {
        Self {
            user: None,
            secret: Secret::Text(token.into()),
        }
    }

    /// A token in a file.
    #[must_use]
    pub fn token_file(path: impl Into<PathBuf>) -> Self {
        Self {
            user: None,
            secret: Secret::File(path.into()),
        }
    }

    /// Reads the secret now if its file is a pipe, which can be read only once.
    pub(crate) fn read_if_pipe(mut self) -> Result<Self, ConnectionError> {
        if matches!(&self.secret, Secret::File(path) if !path.is_file()) {
            self.secret = Secret::Text(self.secret()?);
        }
        Ok(self)
    }

    fn invalid(&self, cause: impl fmt::Display) -> ConnectionError {
        let kind = if self.user.is_some() {
            "password"
        } else {
            "token"
        };
        ConnectionError::Configuration(match &self.secret {
            Secret::Text(_) => format!("{kind}: {cause}"),
            Secret::File(path) => format!("{kind} file {}: {cause}", path.display()),
        })
    }

    fn secret(&self) -> Result<String, ConnectionError> {
        match &self.secret {
            Secret::Text(text) => Ok(text.clone()),
            Secret::File(path) => File::open(path)
                .and_then(|file| text_file::read(file, Syntax::Json, SECRET_BYTES_MAX))
                .map(|text| text.trim_end_matches('\n').to_owned())
                .map_err(|error| self.invalid(error)),
        }
    }

    /// The value of the `authorization` metadata.
    pub(crate) fn authorization(&self) -> Result<AsciiMetadataValue, ConnectionError> {
        let secret = self.secret()?;
        if secret.is_empty() || secret.contains('\n') || secret.len() as u64 > SECRET_BYTES_MAX {
            return Err(self.invalid(format!(
                "expected one line of 1 to {SECRET_BYTES_MAX} bytes"
            )));
        }
        let value = match &self.user {
            Some(user) if user.contains(':') => {
                // It may be `user:password`, so it is not quoted.
                return Err(ConnectionError::Configuration(
                    "the user name must not contain a colon; such a user signs in with a token"
                        .to_owned(),
                ));
            }
            Some(user) => format!("Basic {}", STANDARD.encode(format!("{user}:{secret}"))),
            None => format!("Bearer {}", secret.trim()),
        };
        let mut value = AsciiMetadataValue::try_from(value)
            .map_err(|_| self.invalid("it contains control characters"))?;
        value.set_sensitive(true);
        Ok(value)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field(
                "user",
                &self.user.as_ref().and_then(|user| user.split(':').next()),
            )
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_each_time_and_its_secret_is_never_printed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let password = Credentials::password_file("Aladdin", file.path());
        assert!(
            password
                .authorization()
                .unwrap_err()
                .to_string()
                .contains("one line")
        );
        std::fs::write(&file, "\u{feff}open sesame\r\n").unwrap();
        assert_eq!(
            password.authorization().unwrap(),
            "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="
        );
        let token = Credentials::token("a.b.c");
        let value = token.authorization().unwrap();
        assert_eq!(value, "Bearer a.b.c");
        assert!(!format!("{token:?} {value:?}").contains("a.b.c"));
        // Providers list a user's groups in the token.
        std::fs::write(&file, "a".repeat(15_000)).unwrap();
        assert!(Credentials::token_file(file.path()).authorization().is_ok());
    }
}
