//! Sign-in by OpenID Connect: the authorisation code flow with PKCE.
//!
//! The browser holds a random secret for each attempt. The nonce and the code verifier derive from it, so the node stores nothing.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ferrymq_conversion::text_file::{self, Syntax};
use form_urlencoded::{Serializer, byte_serialize};
use ring::digest::{SHA256, digest};

use super::principal::Principal;
use super::provider::Provider;
use super::tokens::TokenVerifier;
use crate::config::OidcConfig;

pub(super) struct OidcClient {
    config: OidcConfig,
    /// The `Authorization` header with the client's secret.
    authorization: String,
    provider: Arc<Provider>,
    tokens: Arc<TokenVerifier>,
}

impl fmt::Debug for OidcClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl OidcClient {
    pub(super) fn load(
        config: OidcConfig,
        provider: Arc<Provider>,
        tokens: Arc<TokenVerifier>,
    ) -> Result<Self, String> {
        let path = &config.client_secret_file;
        let failed = |cause: &dyn fmt::Display| {
            format!("auth.oidc.client_secret_file: {}: {cause}", path.display())
        };
        let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
        let text = text_file::decode(&bytes, Syntax::Json).map_err(|error| failed(&error))?;
        let [secret] = Vec::from_iter(text.trim().lines())[..] else {
            return Err(failed(&"it must hold the secret alone, on one line"));
        };
        // Source: RFC 6749, section 2.3.1.
        let [id, secret] = [&config.client_id, secret]
            .map(|text| String::from_iter(byte_serialize(text.as_bytes())));
        Ok(Self {
            authorization: format!("Basic {}", STANDARD.encode(format!("{id}:{secret}"))),
            config,
            provider,
            tokens,
        })
    }

    /// The provider's page to which the browser goes.
    pub(super) async fn authorization_url(
        &self,
        state: &str,
        secret: &str,
    ) -> Result<String, String> {
        let endpoint = self.provider.discover().await?.authorization_endpoint;
        let endpoint = endpoint
            .filter(|url| url.starts_with("https://") && url.parse::<http::Uri>().is_ok())
            .ok_or("the provider has no authorization_endpoint with HTTPS")?;
        let scope = format!("openid {}", self.config.scopes.join(" "));
        let query = Serializer::new(String::new())
            .extend_pairs([
                ("response_type", "code"),
                ("client_id", &self.config.client_id),
                ("redirect_uri", &self.config.redirect_url),
                ("scope", scope.trim_end()),
                ("state", state),
                ("nonce", &nonce(secret)),
                ("code_challenge", &hash(&code_verifier(secret))),
                ("code_challenge_method", "S256"),
            ])
            .finish();
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok(format!("{endpoint}{separator}{query}"))
    }

    /// Exchanges the code for an ID token, and returns the user that it names.
    pub(super) async fn redeem(&self, code: &str, secret: &str) -> Result<Principal, String> {
        let endpoint = self.provider.discover().await?.token_endpoint;
        let endpoint = endpoint.ok_or("the provider has no token_endpoint")?;
        let form = vec![
            ("grant_type", "authorization_code".to_owned()),
            ("code", code.to_owned()),
            ("redirect_uri", self.config.redirect_url.clone()),
            ("code_verifier", code_verifier(secret)),
        ];
        let answer = self.provider.post(&endpoint, &self.authorization, form);
        let answer = answer.await?;
        let token = answer["id_token"].as_str();
        let token = token.ok_or("the provider's answer has no ID token")?;
        // Only the provider can have sent this token, so the limit on fetches for strangers' tokens does not apply.
        if self.tokens.lacks_key_for(token) {
            self.tokens.fetch().await?;
        }
        let client_id = self.config.client_id.as_str();
        let claims = self.tokens.claims(token, client_id)?;
        if claims["nonce"] != nonce(secret) || claims.get("azp").is_some_and(|it| it != client_id) {
            return Err("the ID token belongs to another sign-in or client".to_owned());
        }
        // An ID token lasts for minutes. The session has the console's own limits.
        Ok(Principal {
            expires: None,
            ..self.tokens.principal(&claims)?
        })
    }

    /// Why the ID token gave its user no access.
    pub(super) fn no_role(&self) -> String {
        match self.tokens.roles_claim() {
            Some(claim) => format!(
                "the ID token names no FerryMQ role in the claim {claim}. Assign one at the provider, and have it put that claim into ID tokens. Without a role, the user or one of its groups needs CONNECT authority, and DSP for a queue"
            ),
            None => "the user has no role, and no DSP authority for a queue. Set auth.jwt.roles_claim or groups_claim".to_owned(),
        }
    }
}

fn nonce(secret: &str) -> String {
    hash(&format!("nonce {secret}"))
}

fn code_verifier(secret: &str) -> String {
    hash(&format!("verifier {secret}"))
}

fn hash(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}
