//! Adding, changing and removing the cluster's users.

use std::sync::Arc;

use ferrymq_authority::Role;
use ferrymq_metadata::{UserAccount, Users};
use ferrymq_objects::ENTITY_LENGTH_MAX;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_types::{ReasonCode, mqrccf};

use super::Security;
use super::principal::LOCAL;
use super::{error, shorten};
use crate::ids;

/// Bytes of a user or group name. An authority record can name each of them.
pub(crate) const NAME_LENGTH_MAX: usize = ENTITY_LENGTH_MAX;
const PASSWORD_BYTES_MAX: usize = 1024;
const GROUPS_MAX: usize = 64;
const USERS_MAX: usize = 10_000;
/// Whether the user must exist beforehand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Add,
    Update,
    AddOrUpdate,
}

/// Applies a change to a user's account on all nodes.
pub async fn store(
    security: &Security,
    change: pb::UpdateUserRequest,
    mode: Mode,
) -> Result<pb::User, CallError> {
    validate(&change).map_err(|text| error(mqrccf::ATTR_VALUE_ERROR, text))?;
    let name = change.name.as_str();
    let hash = match change.password {
        Some(password) => Some(security.authenticator.hash(password).await?),
        None => None,
    };
    let users = current(security).await?;
    let before = users.get(name).map(Arc::as_ref);
    match (before, mode) {
        (Some(_), Mode::Add) => {
            return Err(error(
                mqrccf::OBJECT_ALREADY_EXISTS,
                format!("user '{name}' already exists"),
            ));
        }
        (None, Mode::Update) => return Err(not_found(name)),
        (None, _) if users.len() >= USERS_MAX => {
            return Err(error(
                ReasonCode::LIMIT_EXCEEDED,
                format!("the cluster has {USERS_MAX} users; remove one first"),
            ));
        }
        _ => {}
    }
    let mut account = before.cloned().unwrap_or_default();
    account.password_hash = hash.or(account.password_hash);
    account.disabled = change.disabled.unwrap_or(account.disabled);
    account.roles.extend(change.grant_roles);
    account
        .roles
        .retain(|role| !change.revoke_roles.contains(role));
    account.groups.extend(change.add_groups);
    account
        .groups
        .retain(|group| !change.remove_groups.contains(group));
    if account.groups.len() > GROUPS_MAX {
        return Err(error(
            ReasonCode::LIMIT_EXCEEDED,
            format!("user '{name}' would be in more than {GROUPS_MAX} groups"),
        ));
    }
    // A new revision ends the user's connections, so repeating a command must not make one.
    if before != Some(&account) {
        let random = ids::random().map_err(|failure| CallError::new(failure.reason, None, None))?;
        account.revision = u64::from_le_bytes(random);
        account.altered = security.host.clock().now();
        replace(security, name, before, Some(&account)).await?;
    }
    Ok(describe(name, &account))
}

pub async fn remove(security: &Security, name: &str) -> Result<(), CallError> {
    let users = current(security).await?;
    let before = users.get(name).ok_or_else(|| not_found(name))?;
    replace(security, name, Some(before), None).await
}

/// An account without its password hash.
pub fn describe(name: &str, account: &UserAccount) -> pb::User {
    pb::User {
        name: name.to_owned(),
        roles: account.roles.iter().cloned().collect(),
        groups: account.groups.iter().cloned().collect(),
        disabled: account.disabled,
        has_password: account.password_hash.is_some(),
        altered_ms: account.altered.as_millis(),
    }
}

/// The users with every change that was acknowledged before this call.
async fn current(security: &Security) -> Result<Arc<Users>, CallError> {
    let read = security.host.metadata().current().await;
    read.map_err(|cause| {
        error(
            ReasonCode::NO_QUORUM,
            format!("users cannot be changed now: {cause}"),
        )
    })?;
    Ok(security.host.metadata().users())
}

async fn replace(
    security: &Security,
    name: &str,
    before: Option<&UserAccount>,
    after: Option<&UserAccount>,
) -> Result<(), CallError> {
    match security
        .host
        .metadata()
        .replace_user(name, before.map(|account| account.revision), after)
        .await
    {
        Ok(true) => Ok(()),
        Ok(false) => Err(error(
            ReasonCode::CHANGED_MEANWHILE,
            format!("user '{name}' was changed by another command; check it and try again"),
        )),
        Err(cause) => Err(error(cause.reason(), cause.to_string())),
    }
}

fn not_found(name: &str) -> CallError {
    let name = shorten(name, NAME_LENGTH_MAX);
    error(
        ReasonCode::UNKNOWN_OBJECT_NAME,
        format!("there is no user '{name}'; see `ferrymq auth user list`"),
    )
}

/// Checks the name of an account or of a token's user. Both follow one rule, so that every token's user can be disabled.
pub(super) fn check_name(name: &str) -> Result<(), String> {
    if !is_name(name) {
        return Err(format!(
            "a user name has 1 to {NAME_LENGTH_MAX} bytes and no control characters"
        ));
    }
    if name == LOCAL {
        return Err(format!(
            "the user name '{LOCAL}' is reserved for loopback connections"
        ));
    }
    Ok(())
}

fn is_name(name: &str) -> bool {
    (1..=NAME_LENGTH_MAX).contains(&name.len()) && !name.contains(char::is_control)
}

fn validate(change: &pb::UpdateUserRequest) -> Result<(), String> {
    check_name(&change.name)?;
    // Basic credentials end the name at the first colon.
    if change.password.is_some() && change.name.contains(':') {
        return Err(
            "a user name with a colon cannot have a password; use --no-password for a token's user"
                .to_owned(),
        );
    }
    if change
        .password
        .as_ref()
        .is_some_and(|password| !(1..=PASSWORD_BYTES_MAX).contains(&password.len()))
    {
        return Err(format!("a password has 1 to {PASSWORD_BYTES_MAX} bytes"));
    }
    if !change.add_groups.iter().all(|group| is_name(group)) {
        return Err(format!(
            "a group name has 1 to {NAME_LENGTH_MAX} bytes and no control characters"
        ));
    }
    let mut roles = change.grant_roles.iter().chain(&change.revoke_roles);
    match roles.find(|role| Role::parse(role).is_none()) {
        Some(role) => Err(format!(
            "'{}' is not a role; use {}",
            shorten(role, NAME_LENGTH_MAX),
            Role::ALL.map(Role::as_str).join(", ")
        )),
        None => Ok(()),
    }
}
