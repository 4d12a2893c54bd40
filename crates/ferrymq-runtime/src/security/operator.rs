//! Authorisation of administrative calls: by role, or else by the authority records of the queues that a call uses.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_authority::{Permission, Role};
use ferrymq_engine::REMOVED_QUEUE;
use ferrymq_objects::{ConnectionAuthentication, CredentialCheck, QueueManager};
use ferrymq_proto::status::CallError;
use ferrymq_transport::PeerInfo;
use tonic::Request;

use super::Security;
use super::admission::{Check, Denial, check_address, check_enabled};
use super::client::{Arrival, admit_operator};
use super::operations::{Operation, Records, Target};
use super::principal::{Credentials, LOCAL, Mechanism, Principal};
use super::{Call, View, refused, subject, targets};
use crate::audit::{Action, Actor, Interface, Origin};
use crate::authorities::is_dead_letter_queue;

/// Establishes who makes an administrative call: the user of its credentials, else its certificate, else the local administrator.
/// Credentials are checked whatever `CONNAUTH` says.
pub fn identify<T>(
    security: &Security,
    request: &Request<T>,
) -> Result<(Arc<Principal>, Actor), CallError> {
    let call = Call::of(request)?;
    let actor = |name: &str| security.actor(name, call.origin);
    let peer = request.extensions().get::<PeerInfo>();
    let own = peer.map(|peer| (peer, Principal::of_peer(peer, &security.certificate_roles)));
    if let Some((peer, own)) = &own {
        check_enabled(security, own)
            .map_err(|denial| denial.report(&actor(&subject(peer)), Action::SIGN_IN))?;
    }
    match &call.credentials {
        Credentials::Valid(principal) => {
            return Ok((Arc::clone(principal), actor(&principal.name)));
        }
        Credentials::Invalid { user, cause } => {
            call.delay_response(failure_delay(security));
            let denial = Denial::invalid_credentials(user, cause);
            return Err(denial.report(&actor(user), Action::SIGN_IN));
        }
        Credentials::Absent => {}
    }
    let (peer, principal) = own.ok_or_else(refused)?;
    if principal.mechanism == Mechanism::Local {
        let actor = actor(&principal.name);
        check_local(security).map_err(|denial| denial.report(&actor, Action::SIGN_IN))?;
        return Ok((Arc::new(principal), actor));
    }
    let actor = actor(&subject(peer));
    if !principal.roles.is_empty() {
        actor.signed_in(principal.mechanism.as_str());
    }
    Ok((Arc::new(principal), actor))
}

/// Whether the caller's credentials or certificate carry any role. Records nothing.
pub fn has_role<T>(security: &Security, request: &Request<T>) -> bool {
    let peer = request
        .extensions()
        .get::<PeerInfo>()
        .filter(|peer| peer.tls);
    Call::of(request).is_ok_and(|call| match &call.credentials {
        Credentials::Valid(principal) => !principal.roles.is_empty(),
        Credentials::Invalid { .. } => false,
        Credentials::Absent => peer.is_some_and(|peer| {
            let own = Principal::of_peer(peer, &security.certificate_roles);
            !own.roles.is_empty() && check_enabled(security, &own).is_ok()
        }),
    })
}

/// Checks that the caller's roles or authority records allow an operation, and records it in the audit log. The service must keep
/// the call within the view.
pub fn authorize_operation<T>(
    security: &Arc<Security>,
    request: &Request<T>,
    mut operation: Operation,
) -> Result<(Actor, View), CallError> {
    let (call, (principal, actor)) = (Call::of(request)?, identify(security, request)?);
    let objects = resolve(security, &mut operation);
    let has_credentials = matches!(call.credentials, Credentials::Valid(_));
    let by_role = check_roles(security, &principal, &operation, objects.as_deref());
    let mut checked = match (by_role, &operation.records, &objects) {
        (Err(lacks_role), Some(records), Some(objects)) => {
            let user = admit_operator(security, objects, Arrival::of(request)?, &principal);
            user.and_then(|user| View::of(security, objects, &user))
                .and_then(|view| check_records(view, records, &operation))
                .map_err(|denial| match denial.check {
                    Check::Role | Check::ChannelNamed => {
                        let cause = format!("{}, and {}", lacks_role.cause, denial.cause);
                        Denial::new(Check::Role, cause)
                    }
                    _ => denial,
                })
        }
        (by_role, ..) => by_role.map(|()| View::default()),
    };
    // `admin_peers` and the local administrator are exempt, so that a wrong record can be removed.
    if let Some(objects) =
        objects.filter(|_| has_credentials || !principal.may(Permission::Administer))
    {
        checked = check_address(&objects, call.origin.address.ip()).and(checked);
    }
    let view = checked.map_err(|denial| denial.report(&actor, operation.to_action()))?;

    if !operation.changes_user
        && let Some(peer) = request.extensions().get::<PeerInfo>()
    {
        let security = Arc::clone(security);
        call.keep(peer.require(move || {
            if has_credentials {
                return security.authenticator.check_account(&principal);
            }
            check_enabled(&security, &principal).map_err(|denial| denial.cause)
        }));
    }
    if operation.is_audited {
        actor.allowed(operation.to_action());
        call.audit_failure(actor.clone(), operation);
    }
    Ok((actor, view))
}

fn check_records(view: View, records: &Records, operation: &Operation) -> Result<View, Denial> {
    let mut checked = match *records {
        Records::Filter(authority) => view.require_any(authority),
        Records::Queue(wanted) => {
            (wanted.iter()).try_for_each(|authority| view.require(&operation.object, *authority))
        }
    };
    if let Some(Target::Queue {
        queue,
        queue_manager,
    }) = &operation.messages_to
    {
        checked = checked.and_then(|()| view.require_put(queue, queue_manager));
    }
    checked
        .map(|()| view)
        .map_err(|failure| Denial::new(Check::Role, failure.explanation.unwrap_or_default()))
}

/// Accepts an operation that another node has authorised for the user `asked_by`.
pub fn authorize_forwarded(
    security: &Security,
    peer: Option<&PeerInfo>,
    asked_by: Option<String>,
    operation: &Operation,
) -> Result<Actor, CallError> {
    let is_node = security
        .host
        .network()
        .is_a_node(&security.host.metadata().nodes(), peer);
    let peer = peer.ok_or_else(refused)?;
    let name = asked_by
        .filter(|_| is_node)
        .unwrap_or_else(|| subject(peer));
    let actor = security.actor(&name, Origin::new(peer.address, Interface::Node));
    if !is_node {
        let denial = Denial::new(
            Check::Role,
            "this port serves only the nodes of the cluster",
        );
        return Err(denial.report(&actor, operation.to_action()));
    }
    if operation.is_audited {
        actor.allowed(operation.to_action());
    }
    Ok(actor)
}

/// The longest `FAILDLAY` of the node's queue managers.
pub(super) fn failure_delay(security: &Security) -> Duration {
    let delays = (security.running)()
        .into_iter()
        .map(|objects| failure_delay_of(&objects));
    delays
        .max()
        .unwrap_or(ConnectionAuthentication::OFF.failure_delay)
}

pub(super) fn failure_delay_of(objects: &QueueManager) -> Duration {
    objects
        .connection_authentication()
        .unwrap_or(ConnectionAuthentication::OFF)
        .failure_delay
}

/// `CHCKLOCL` closes local administration once some administrator has a password. Before that, nobody could create one.
fn check_local(security: &Security) -> Result<(), Denial> {
    // A node without TLS is alone, so all queue managers are its own.
    let definitions = security.host.metadata().definitions();
    let mut settings = definitions
        .queue_managers
        .values()
        .filter_map(|objects| objects.connection_authentication().ok());
    let has_administrator = || {
        security.host.metadata().users().values().any(|user| {
            !user.disabled
                && user.password_hash.is_some()
                && user.roles.contains(Role::Administrator.as_str())
        })
    };
    if settings.any(|settings| settings.local >= CredentialCheck::Administrators)
        && has_administrator()
    {
        return Err(Denial::new(
            Check::CredentialsSent,
            "CHCKLOCL requires a user and password, or a token",
        ));
    }
    Ok(())
}

/// The definitions of the operation's queue manager. Fills in its name if the caller left it out.
fn resolve(security: &Security, operation: &mut Operation) -> Option<Arc<QueueManager>> {
    let name = security.host.resolve_name(&operation.queue_manager)?;
    operation.queue_manager = name.to_string();
    security.objects(&name)
}

fn check_roles(
    security: &Security,
    principal: &Principal,
    operation: &Operation,
    objects: Option<&QueueManager>,
) -> Result<(), Denial> {
    let require = |permission: Permission, what: &str| {
        if principal.may(permission) {
            return Ok(());
        }
        let roles = Role::ALL.into_iter().filter(|role| role.allows(permission));
        let roles: Vec<&str> = roles.map(Role::as_str).collect();
        let mut cause = format!("{what} needs the role {}", roles.join(" or "));
        if principal.name == LOCAL && principal.mechanism == Mechanism::Local {
            cause +=
                " (without TLS, only the node's own operating-system user is an administrator)";
        }
        Err(Denial::new(Check::Role, cause))
    };
    let Some(permission) = operation.permission else {
        return match principal.mechanism {
            Mechanism::Assigned => Err(Denial::new(
                Check::CredentialsSent,
                "send a certificate, a user and password, or a token",
            )),
            _ => Ok(()),
        };
    };
    require(permission, "this operation")?;
    let Some(target) = &operation.messages_to else {
        return Ok(());
    };
    let on_any_queue = if permission == Permission::ReadDeadLetters {
        Permission::ReadMessages
    } else {
        Permission::Administer
    };
    if principal.may(on_any_queue)
        || (*target == Target::Restored && operation.object == REMOVED_QUEUE)
    {
        return Ok(());
    }
    let may_put = |objects: &QueueManager| match target {
        Target::Queue {
            queue,
            queue_manager,
        } => {
            let (user, target) = (
                principal.to_user(),
                (queue.as_str(), queue_manager.as_str()),
            );
            targets::may_put(security, objects, &user, target, true)
        }
        Target::Implied | Target::Restored => true,
    };
    match objects.filter(|objects| is_dead_letter_queue(objects, &operation.object)) {
        None => require(on_any_queue, "a queue that is not a dead-letter queue"),
        Some(objects) if may_put(objects) => Ok(()),
        Some(_) => require(
            on_any_queue,
            "a topic, or a target queue without PUT authority",
        ),
    }
}
