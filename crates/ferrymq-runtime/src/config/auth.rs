//! `[auth]`: roles for certificates, token verification, password checks and the audit log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ferrymq_authority::{PeerPattern, Role};
use serde::Deserialize;

use super::ByteSize;

/// `[auth]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AuthConfig {
    /// Certificates with the administrator role: `SSLPEER` patterns. On a plain-text loopback listener the node's own user has it.
    pub admin_peers: Vec<String>,
    /// Certificates with other roles: `SSLPEER` patterns by role name.
    pub role_peers: BTreeMap<String, Vec<String>>,
    /// Passwords and tokens that are verified at the same time, 1 to 64. Default: half the cores, at most 4.
    pub password_checks: usize,
    /// Disk space for the audit log; beyond it the oldest entries are deleted. At least `4MiB`. Default `256MiB`.
    pub audit_size: ByteSize,
    /// Token verification; without it, tokens are refused. A claim name that starts with `/` is a JSON pointer.
    pub jwt: Option<JwtConfig>,
    /// Sign-in to the console at the OpenID Connect provider that `[auth.jwt]` names.
    pub oidc: Option<OidcConfig>,
}

/// `[auth.jwt]`. Relative paths are resolved against the configuration file. A claim name that starts with `/` is a JSON pointer.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JwtConfig {
    /// The required value of `iss`. Without `keys` and `jwks`, the keys are fetched from this HTTPS address by OpenID Connect discovery.
    pub issuer: String,
    /// A required value of `aud`.
    pub audience: String,
    /// Public keys in PEM, one per file.
    #[serde(default)]
    pub keys: Vec<PathBuf>,
    /// A JSON Web Key Set file.
    pub jwks: Option<PathBuf>,
    /// The CA certificates of the provider's HTTPS server. Default: those of the system.
    pub ca: Option<PathBuf>,
    /// The claim with the user name. Default `sub`.
    pub user_claim: Option<String>,
    /// The claim with the user's groups. Default: none.
    pub groups_claim: Option<String>,
    /// The claim with the user's roles. Default: none.
    pub roles_claim: Option<String>,
}

/// `[auth.oidc]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OidcConfig {
    /// The console's client id at the provider.
    pub client_id: String,
    /// A file with the client's secret.
    pub client_secret_file: PathBuf,
    /// The console's address as browsers use it, ending in `/console/oidc-callback`.
    pub redirect_url: String,
    /// Scopes to request besides `openid`, such as `groups`. Default: none.
    #[serde(default)]
    pub scopes: Vec<String>,
}

impl JwtConfig {
    pub(crate) const fn has_key_files(&self) -> bool {
        !self.keys.is_empty() || self.jwks.is_some()
    }
}

impl Default for AuthConfig {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            admin_peers: Vec::new(),
            role_peers: BTreeMap::new(),
            password_checks: (cores / 2).clamp(1, 4),
            audit_size: ByteSize(256 << 20),
            jwt: None,
            oidc: None,
        }
    }
}

impl AuthConfig {
    pub(super) fn resolve_paths(&mut self, base: &Path) {
        if let Some(jwt) = &mut self.jwt {
            for file in jwt.keys.iter_mut().chain(&mut jwt.jwks).chain(&mut jwt.ca) {
                *file = base.join(&*file);
            }
        }
        if let Some(oidc) = &mut self.oidc {
            oidc.client_secret_file = base.join(&oidc.client_secret_file);
        }
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        if !(1..=64).contains(&self.password_checks) {
            return Err("auth.password_checks must be between 1 and 64".into());
        }
        if self.audit_size.0 < 4 << 20 {
            return Err("auth.audit_size must be at least 4MiB".into());
        }
        let needs_provider =
            self.oidc.is_some() || self.jwt.as_ref().is_some_and(|jwt| !jwt.has_key_files());
        let issuer = self.jwt.as_ref().map_or("", |jwt| &jwt.issuer);
        if needs_provider && !issuer.starts_with("https://") {
            return Err("auth.jwt.issuer must be the provider's https:// address. Only a node without [auth.oidc] can do with `keys` or `jwks` alone".into());
        }
        if let Some(OidcConfig {
            redirect_url: url, ..
        }) = &self.oidc
            && !(url.contains("://") && url.ends_with("/console/oidc-callback"))
        {
            return Err("auth.oidc.redirect_url must be like https://mq.example.com:9443/console/oidc-callback".into());
        }
        self.certificate_roles().map(drop)
    }

    /// `admin_peers` and `role_peers` together.
    pub(crate) fn certificate_roles(&self) -> Result<Vec<(PeerPattern, Role)>, String> {
        let mut lists = vec![("auth.admin_peers", Role::Administrator, &self.admin_peers)];
        for (name, patterns) in &self.role_peers {
            let role = Role::parse(name).filter(|role| *role != Role::Administrator);
            let role = role.ok_or_else(|| {
                format!("auth.role_peers: {name:?} is not one of read-only, dlq-operator and auditor; list administrators in auth.admin_peers")
            })?;
            lists.push(("auth.role_peers", role, patterns));
        }
        let mut roles = Vec::new();
        for (key, role, patterns) in lists {
            for text in patterns {
                let pattern = PeerPattern::parse(text)
                    .map_err(|error| format!("{key}: {text:?}: {error}"))?;
                roles.push((pattern, role));
            }
        }
        Ok(roles)
    }
}
