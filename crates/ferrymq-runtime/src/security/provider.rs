//! HTTPS requests to the OpenID provider that `auth.jwt.issuer` names.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Semaphore;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body};

use crate::config::JwtConfig;
use crate::text::shorten;

const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// Anybody can begin a sign-in, and each request blocks a thread.
const REQUESTS_MAX: usize = 4;

/// Source: OpenID Connect Discovery 1.0, section 3. An issuer of tokens for services, such as Kubernetes, has only keys.
#[derive(Deserialize)]
pub(super) struct Discovery {
    issuer: String,
    pub(super) jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
}

#[derive(Debug)]
pub(super) struct Provider {
    issuer: String,
    agent: Agent,
    requests: Arc<Semaphore>,
}

impl Provider {
    pub(super) fn new(config: &JwtConfig) -> Result<Self, String> {
        let roots = match &config.ca {
            Some(path) => ferrymq_tls::load_certificates(path, None)
                .map_err(|error| format!("auth.jwt.ca: {error}"))?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        if roots.is_empty() {
            return Err(
                "this system has no CA certificates; name the provider's CA in auth.jwt.ca".into(),
            );
        }
        let roots = roots
            .iter()
            .map(|der| Certificate::from_der(der).to_owned());
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(ferrymq_tls::provider(None))
            .root_certs(RootCerts::from(roots));
        let agent = Agent::config_builder()
            .tls_config(tls.build())
            .https_only(true)
            .max_redirects(0)
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false)
            // Requests are rare, and one on a connection that the provider has closed would fail.
            .max_idle_connections(0);
        Ok(Self {
            issuer: config.issuer.clone(),
            agent: agent.build().new_agent(),
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
        })
    }

    pub(super) async fn discover(&self) -> Result<Discovery, String> {
        let base = self.issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let found = Discovery::deserialize(self.get(&url).await?)
            .map_err(|error| format!("{url}: {error}"))?;
        if found.issuer != self.issuer {
            let other = shorten(&found.issuer, 200);
            return Err(format!(
                "the provider calls itself {other:?}; set auth.jwt.issuer to exactly that"
            ));
        }
        Ok(found)
    }

    pub(super) async fn get(&self, url: &str) -> Result<Value, String> {
        let request = self.agent.get(url);
        self.send(url, move || request.call()).await
    }

    pub(super) async fn post(
        &self,
        url: &str,
        authorization: &str,
        form: Vec<(&'static str, String)>,
    ) -> Result<Value, String> {
        let request = self.agent.post(url).header("authorization", authorization);
        self.send(url, move || request.send_form(form)).await
    }

    async fn send(
        &self,
        url: &str,
        call: impl FnOnce() -> Result<http::Response<Body>, ureq::Error> + Send + 'static,
    ) -> Result<Value, String> {
        let failed = |cause: &dyn std::fmt::Display| format!("{url}: {cause}");
        let turn = tokio::time::timeout(TIMEOUT, Arc::clone(&self.requests).acquire_owned()).await;
        let turn = turn.map_err(|_| failed(&"too many requests are waiting for it"))?;
        let answer = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let (head, body) = call()?.into_parts();
            let body = body.into_with_config().limit(RESPONSE_BYTES_MAX);
            Ok::<_, ureq::Error>((head.status, body.read_to_vec()?))
        });
        let answer = answer.await.map_err(|error| failed(&error))?;
        let (status, body) = answer.map_err(|error| failed(&error))?;
        if !status.is_success() {
            let text = shorten(&String::from_utf8_lossy(&body), 200);
            return Err(failed(&format!("{status}: {}", text.escape_debug())));
        }
        serde_json::from_slice(&body).map_err(|error| failed(&format!("invalid JSON: {error}")))
    }
}
