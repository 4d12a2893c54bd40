//! In-process access to the gRPC services for REST and the console, so that all three share one authorisation path.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ferrymq_authority::Role;
use ferrymq_metadata::Member;
use ferrymq_objects::{Authority, QueueManager};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_transport::PeerInfo;
use ferrymq_types::QueueManagerName;
use futures::future::BoxFuture;
use http::HeaderValue;
use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Channel;
use tower::{ServiceExt as _, service_fn};

use super::admission::{Denial, apply_rest_rules, check_address, check_enabled};
use super::certificate_user::CertificateProof;
use super::oidc::OidcClient;
use super::operator::failure_delay;
use super::principal::{Credentials, Mechanism, Principal};
use super::{Security, View, guard, refused, subject, users};
use crate::audit::{Action, Interface, Origin};

/// The header in which a node names the user of a messaging call that it forwards.
const FORWARDED_USER: &str = "ferrymq-forwarded-user";

/// The user of the node's own status sampling.
pub const MONITOR_USER: &str = "(monitor)";

/// The result of `BLOCKADDR` at one queue manager.
type AddressCheck = (QueueManagerName, Result<(), Denial>);

/// A user who has signed in to REST or the console.
#[derive(Debug, Clone)]
pub struct SignedIn {
    principal: Arc<Principal>,
    pub(super) origin: Origin,
    certificate: Option<Arc<CertificateProof>>,
}

#[derive(Serialize, Deserialize)]
struct ForwardedUser {
    name: String,
    groups: BTreeSet<String>,
    roles: Vec<String>,
    origin: Origin,
}

impl SignedIn {
    /// The user name.
    pub fn name(&self) -> &str {
        &self.principal.name
    }

    /// The user's roles.
    pub fn roles(&self) -> &BTreeSet<Role> {
        &self.principal.roles
    }

    /// As over gRPC, an account can only lock a certificate's user out.
    fn is_current(&self, security: &Security) -> bool {
        match &self.certificate {
            Some(certificate) => {
                certificate.is_current(&security.host)
                    && check_enabled(security, &self.principal).is_ok()
            }
            None => security.authenticator.is_current(&self.principal),
        }
    }

    pub(super) fn credentials(&self, security: &Security) -> Credentials {
        // The forwarding node has checked the account, and may have a newer one than this node. The monitor has none.
        let is_forwarded = self.principal.mechanism == Mechanism::Assigned;
        if is_forwarded || self.is_current(security) {
            Credentials::Valid(Arc::clone(&self.principal))
        } else {
            Credentials::invalid(
                self.name(),
                "the user has changed, or the token or certificate is no longer valid",
            )
        }
    }

    fn to_header(&self) -> Option<HeaderValue> {
        let user = ForwardedUser {
            name: self.principal.name.clone(),
            groups: self.principal.groups.clone(),
            roles: self.principal.role_names(),
            origin: self.origin,
        };
        STANDARD
            .encode(serde_json::to_vec(&user).ok()?)
            .try_into()
            .ok()
    }

    fn from_header(header: &HeaderValue) -> Option<Self> {
        let user: ForwardedUser = serde_json::from_slice(&STANDARD.decode(header).ok()?).ok()?;
        let principal = Principal {
            groups: user.groups,
            roles: user
                .roles
                .iter()
                .filter_map(|name| Role::parse(name))
                .collect(),
            ..Principal::new(&user.name, Mechanism::Assigned)
        };
        Some(Self {
            principal: Arc::new(principal),
            origin: user.origin,
            certificate: None,
        })
    }
}

/// Where queue managers run.
pub trait Placement: std::fmt::Debug + Send + Sync {
    /// The other node that runs a queue manager; `None` if this one does.
    fn elsewhere(&self, queue_manager: &str) -> Result<Option<Member>, Status>;

    /// A connection to the peer listener of another node.
    fn connect<'a>(&'a self, member: &'a Member) -> BoxFuture<'a, Result<Channel, Status>>;
}

/// Signs users in and calls the node's services on their behalf.
#[derive(Debug, Clone)]
pub struct Gateway {
    security: Arc<Security>,
    placement: Arc<dyn Placement>,
    routes: Routes,
}

impl Gateway {
    /// `routes` are the guarded services of the client listener.
    pub fn new(security: Arc<Security>, placement: Arc<dyn Placement>, routes: Routes) -> Self {
        Self {
            security,
            placement,
            routes: routes.prepare(),
        }
    }

    /// Refuses an address that every queue manager blocks. If only some do, they refuse their own calls.
    ///
    /// # Errors
    /// 2035.
    pub fn check_address(&self, from: SocketAddr, interface: Interface) -> Result<(), Status> {
        let checks = self.address_checks(from);
        let is_admitted = checks.iter().any(|(_, checked)| checked.is_ok());
        self.refuse_first(
            if is_admitted { Vec::new() } else { checks },
            from,
            interface,
        )
    }

    /// Refuses an address that any queue manager blocks. Sessions and cached status span all of them.
    ///
    /// # Errors
    /// 2035.
    pub fn check_address_for_cluster(
        &self,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<(), Status> {
        self.refuse_first(self.address_checks(from), from, interface)
    }

    /// The queue manager for a request that names none.
    ///
    /// # Errors
    /// Why the request needs a name, with the choices.
    pub fn default_queue_manager(&self) -> Result<String, String> {
        let host = &self.security.host;
        let name = host.resolve_name("").ok_or_else(|| host.name_needed())?;
        Ok(name.to_string())
    }

    /// Whether the role `dlq-operator` covers the messages of this queue, by this node's definitions.
    #[must_use]
    pub fn is_dead_letter_queue(&self, queue_manager: &str, queue: &str) -> bool {
        let objects = self.security.objects_named(queue_manager);
        objects.is_some_and(|objects| crate::authorities::is_dead_letter_queue(&objects, queue))
    }

    /// What authority records allow the user at a queue manager, whatever the roles; `None` if it does not admit the user.
    pub fn view(&self, user: &SignedIn, queue_manager: &str) -> Option<View> {
        let objects = self.security.objects_named(queue_manager)?;
        self.view_at(&objects, &user.principal, user.origin.address)
    }

    fn view_at(
        &self,
        objects: &Arc<QueueManager>,
        user: &Arc<Principal>,
        from: SocketAddr,
    ) -> Option<View> {
        let user = apply_rest_rules(objects, from.ip(), user).ok()?.user;
        View::of(&self.security, objects, &user).ok()
    }

    /// Whether a record gives the user this authority for any queue.
    pub fn has_any(&self, user: &SignedIn, authority: Authority) -> bool {
        self.grants_any(&user.principal, user.origin.address, authority)
    }

    fn grants_any(&self, user: &Arc<Principal>, from: SocketAddr, authority: Authority) -> bool {
        let definitions = self.security.host.metadata().definitions();
        let all = definitions.queue_managers.values();
        let mut views = all.filter_map(|objects| self.view_at(objects, user, from));
        views.any(|view| view.require_any(authority).is_ok())
    }

    fn address_checks(&self, from: SocketAddr) -> Vec<AddressCheck> {
        let definitions = self.security.host.metadata().definitions();
        let all = definitions.queue_managers.iter();
        all.map(|(name, objects)| (name.clone(), check_address(objects, from.ip())))
            .collect()
    }

    fn refuse_first(
        &self,
        checks: Vec<AddressCheck>,
        address: SocketAddr,
        interface: Interface,
    ) -> Result<(), Status> {
        checks.into_iter().try_for_each(|(name, checked)| {
            checked.map_err(|denial| {
                let actor = self.security.actor("", Origin { address, interface });
                let action = Action::on("sign-in", name.as_str(), "");
                denial.report(&actor, action).to_status()
            })
        })
    }

    /// Verifies the value of an `Authorization` header.
    ///
    /// # Errors
    /// 2035 after the failure delay, or 2537 at once if too many checks are pending.
    pub async fn sign_in(
        &self,
        authorization: &str,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<SignedIn, Status> {
        let verified = self
            .security
            .authenticator
            .authenticate(authorization, from)
            .await;
        let credentials = verified.map_err(|error| error.to_status())?;
        let signed_in = self.accept(credentials, Origin::new(from, interface));
        if signed_in.is_err() {
            tokio::time::sleep(failure_delay(&self.security)).await;
        }
        signed_in
    }

    /// Whether `[auth.oidc]` is set.
    #[must_use]
    pub fn has_provider(&self) -> bool {
        self.provider().is_ok()
    }

    fn provider(&self) -> Result<&OidcClient, String> {
        let oidc = self.security.authenticator.oidc.as_ref();
        oidc.ok_or_else(|| "[auth.oidc] is not configured".to_owned())
    }

    /// The provider's page that begins a sign-in. `state` comes back with the code, and `secret` must be known to the browser alone.
    ///
    /// # Errors
    /// Why the provider cannot be used.
    pub async fn provider_url(&self, state: &str, secret: &str) -> Result<String, String> {
        self.provider()?.authorization_url(state, secret).await
    }

    /// Ends a sign-in at the provider.
    ///
    /// # Errors
    /// The cause, after the failure delay. It can concern only the user who has signed in there, so the caller may see it.
    pub async fn sign_in_with_code(
        &self,
        code: &str,
        secret: &str,
        from: SocketAddr,
    ) -> Result<SignedIn, String> {
        let oidc = self.provider()?;
        let credentials = match oidc.redeem(code, secret).await {
            Ok(user) => match self.security.authenticator.apply_account(Arc::new(user)) {
                Credentials::Valid(user)
                    if user.roles.is_empty()
                        && !self.grants_any(&user, from, Authority::Display) =>
                {
                    Credentials::invalid(&user.name, oidc.no_role())
                }
                other => other,
            },
            Err(cause) => Credentials::invalid("", cause),
        };
        let cause = match &credentials {
            Credentials::Invalid { cause, .. } => cause.clone(),
            Credentials::Valid(_) | Credentials::Absent => String::new(),
        };
        let signed_in = self.accept(credentials, Origin::new(from, Interface::Console));
        if signed_in.is_err() {
            tokio::time::sleep(failure_delay(&self.security)).await;
        }
        signed_in.map_err(|_| cause)
    }

    /// Signs an existing user in without a password. The caller must have established the identity itself.
    ///
    /// # Errors
    /// 2035 if the user is unknown or disabled.
    pub fn sign_in_trusted(
        &self,
        user: &str,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<SignedIn, Status> {
        let credentials = self.security.authenticator.assume(user);
        self.accept(credentials, Origin::new(from, interface))
    }

    /// Signs in the user that the connection's client certificate names, with the roles of `[auth]`.
    ///
    /// # Errors
    /// 2035 if there is no certificate, if its user is disabled, or if it has neither a role nor a user name from a CA that is trusted for applications.
    pub fn sign_in_with_certificate(
        &self,
        peer: &PeerInfo,
        interface: Interface,
    ) -> Result<SignedIn, Status> {
        let mut principal = Principal::of_peer(peer, &self.security.certificate_roles);
        if principal.name.is_empty() && !principal.roles.is_empty() {
            principal.name = subject(peer);
        }
        let certificate = CertificateProof::new(peer);
        if principal.mechanism != Mechanism::Certificate
            || principal.name.is_empty()
            || !certificate.is_current(&self.security.host)
        {
            return Err(refused().to_status());
        }
        let origin = Origin::new(peer.address, interface);
        let actor = self.security.actor(&subject(peer), origin);
        check_enabled(&self.security, &principal)
            .map_err(|denial| denial.report(&actor, Action::SIGN_IN).to_status())?;
        actor.signed_in(principal.mechanism.as_str());
        Ok(SignedIn {
            principal: Arc::new(principal),
            origin,
            certificate: Some(Arc::new(certificate)),
        })
    }

    /// Applies `SYSTEM.REST` before a call is forwarded, because the other node does not learn that the user has only a certificate.
    fn admit_certificate(&self, user: &SignedIn, queue_manager: &str) -> Result<(), Status> {
        let name = QueueManagerName::new(queue_manager).ok();
        let objects = name.and_then(|name| self.security.objects(&name));
        let objects = objects.ok_or_else(|| refused().to_status())?;
        let admitted = apply_rest_rules(&objects, user.origin.address.ip(), &user.principal);
        admitted.map(drop).map_err(|denial| {
            let action = Action::on("connect", queue_manager, "");
            let actor = self.security.actor(user.name(), user.origin);
            denial.report(&actor, action).to_status()
        })
    }

    fn accept(&self, credentials: Credentials, origin: Origin) -> Result<SignedIn, Status> {
        let actor = self
            .security
            .actor(credentials.user().unwrap_or_default(), origin);
        match credentials {
            Credentials::Valid(principal) => {
                actor.signed_in(principal.mechanism.as_str());
                Ok(SignedIn {
                    principal,
                    origin,
                    certificate: None,
                })
            }
            Credentials::Invalid { user, cause } => {
                let denial = Denial::invalid_credentials(&user, &cause);
                Err(denial.report(&actor, Action::SIGN_IN).to_status())
            }
            Credentials::Absent => Err(refused().to_status()),
        }
    }

    /// Creates or updates `user` as an enabled administrator. Without a password, an existing one is kept.
    ///
    /// # Errors
    /// 4005 for an invalid name or password; 9001 without a quorum.
    pub async fn ensure_administrator(
        &self,
        user: &str,
        password: Option<&str>,
    ) -> Result<(), Status> {
        let change = pb::UpdateUserRequest {
            name: user.to_owned(),
            password: password.map(str::to_owned),
            disabled: Some(false),
            grant_roles: vec![Role::Administrator.as_str().to_owned()],
            ..pb::UpdateUserRequest::default()
        };
        let stored = Box::pin(users::store(
            &self.security,
            change,
            users::Mode::AddOrUpdate,
        ))
        .await;
        stored.map(drop).map_err(|error| error.to_status())
    }

    /// False once the user's account has changed, or the token or certificate is no longer valid.
    pub fn is_current(&self, user: &SignedIn) -> bool {
        user.is_current(&self.security)
    }

    /// A transport for the generated gRPC clients. Administrative calls reach the queue managers of all nodes.
    pub fn services(&self, user: &SignedIn) -> Routes {
        let (routes, user) = (self.routes.clone(), user.clone());
        let service = service_fn(move |mut request: Request| {
            request.extensions_mut().insert(user.clone());
            routes.clone().oneshot(request)
        });
        axum::Router::new().fallback_service(service).into()
    }

    /// As [`Gateway::services`], for the node's own status sampling. It can neither change anything nor read message bodies.
    pub fn monitor(&self) -> Routes {
        let principal = Principal {
            roles: [Role::Auditor].into(),
            ..Principal::new(MONITOR_USER, Mechanism::Assigned)
        };
        let origin = Origin::new(([0; 4], 0).into(), Interface::Console);
        self.services(&SignedIn {
            principal: Arc::new(principal),
            origin,
            certificate: None,
        })
    }

    /// A transport for the messaging client of a queue manager on any node.
    ///
    /// # Errors
    /// 2058 for an unknown queue manager, 2059 if its node is unreachable, 2035 if the user is not current.
    pub async fn messaging(&self, user: &SignedIn, queue_manager: &str) -> Result<Routes, Status> {
        let Some(member) = self.placement.elsewhere(queue_manager)? else {
            return Ok(self.services(user));
        };
        if user.certificate.is_some() {
            self.admit_certificate(user, queue_manager)?;
        }
        let header = user
            .to_header()
            .filter(|_| self.is_current(user))
            .ok_or_else(|| refused().to_status())?;
        let channel = self.placement.connect(&member).await?;
        let service = service_fn(move |mut request: Request| {
            request.headers_mut().insert(FORWARDED_USER, header.clone());
            let response = channel.clone().oneshot(request.map(tonic::body::Body::new));
            async move {
                Ok::<Response, !>(match response.await {
                    Ok(response) => response.map(Body::new),
                    Err(error) => Status::from_error(error.into()).into_http(),
                })
            }
        });
        Ok(axum::Router::new().fallback_service(service).into())
    }
}

/// Serves `routes` on the peer listener, for the users of another node's [`Gateway`].
pub fn accept_forwarded(security: &Arc<Security>, routes: Routes) -> Routes {
    let layer = from_fn_with_state(Arc::clone(security), serve_forwarded);
    guard(security, routes)
        .into_axum_router()
        .route_layer(layer)
        .into()
}

async fn serve_forwarded(
    State(security): State<Arc<Security>>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_node = security.host.network().is_a_node(
        &security.host.metadata().nodes(),
        request.extensions().get::<PeerInfo>(),
    );
    let header = request.headers().get(FORWARDED_USER).filter(|_| is_node);
    let Some(user) = header.and_then(SignedIn::from_header) else {
        return refused().to_status().into_http();
    };
    request.extensions_mut().insert(user);
    next.run(request).await
}
