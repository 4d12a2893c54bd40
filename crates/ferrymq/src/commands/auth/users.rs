//! `ferrymq auth user`, `auth role` and `auth whoami`.

use std::fs::File;

use ferrymq_client::admin_wire as pb;
use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_operations::{Call, Transport as _};
use serde_json::{Value, json};

use crate::cli::auth::{NewPassword, ROLES, RoleCommand, UserCommand};
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Invocation, Retry};
use crate::layout::{given, or_dash, table, time};

/// Room for the longest password in any encoding.
const PASSWORD_FILE_BYTES_MAX: u64 = 8192;

pub(super) async fn user(invocation: &mut Invocation, command: UserCommand) -> Result<(), Failure> {
    let change = match command {
        UserCommand::List => return list(invocation).await,
        UserCommand::Remove { name } => return remove(invocation, name).await,
        UserCommand::Add {
            name,
            password,
            no_password,
            roles,
            groups,
        } => {
            let password = if no_password {
                None
            } else {
                Some(read_password(password).await?)
            };
            let request = pb::AddUserRequest {
                name,
                password,
                roles,
                groups,
            };
            let added = call(invocation, request).await?;
            return report(invocation, "Added", &added.user.unwrap_or_default());
        }
        UserCommand::Passwd { name, password } => pb::UpdateUserRequest {
            password: Some(read_password(password).await?),
            ..unchanged(name)
        },
        UserCommand::Disable { name } => pb::UpdateUserRequest {
            disabled: Some(true),
            ..unchanged(name)
        },
        UserCommand::Enable { name } => pb::UpdateUserRequest {
            disabled: Some(false),
            ..unchanged(name)
        },
        UserCommand::Groups { name, add, remove } => pb::UpdateUserRequest {
            add_groups: add,
            remove_groups: remove,
            ..unchanged(name)
        },
    };
    update(invocation, change).await
}

pub(super) async fn role(invocation: &mut Invocation, command: RoleCommand) -> Result<(), Failure> {
    let change = match command {
        RoleCommand::List => return list_roles(invocation).await,
        RoleCommand::Grant(args) => pb::UpdateUserRequest {
            grant_roles: args.roles,
            ..unchanged(args.name)
        },
        RoleCommand::Revoke(args) => pb::UpdateUserRequest {
            revoke_roles: args.roles,
            ..unchanged(args.name)
        },
    };
    update(invocation, change).await
}

pub(super) async fn who_am_i(invocation: &mut Invocation) -> Result<(), Failure> {
    let me = call(invocation, pb::WhoAmIRequest {}).await?;
    let text = format!("{} ({}), roles: {}", me.name, me.mechanism, cell(&me.roles));
    invocation.output.answer(
        &text,
        &json!({ "name": me.name, "mechanism": me.mechanism, "roles": me.roles }),
    )
}

async fn call<C: Call>(invocation: &mut Invocation, request: C) -> Result<C::Response, Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let client = invocation.client_for_one(&connected);
    Ok(client.admin().call(request).await?)
}

fn unchanged(name: String) -> pb::UpdateUserRequest {
    pb::UpdateUserRequest {
        name,
        ..pb::UpdateUserRequest::default()
    }
}

async fn update(invocation: &mut Invocation, change: pb::UpdateUserRequest) -> Result<(), Failure> {
    let disabled = (change.disabled == Some(true)).then(|| change.name.clone());
    let updated = call(invocation, change).await?;
    if let Some(name) = disabled {
        invocation.output.remark(&format!(
            "warning: this refuses the password and tokens of {name}, and every certificate with CN={name}. An MCAUSER of that name still works: block it with SET CHLAUTH TYPE(BLOCKUSER)"
        ));
    }
    report(invocation, "Updated", &updated.user.unwrap_or_default())
}

async fn remove(invocation: &mut Invocation, name: String) -> Result<(), Failure> {
    let request = pb::RemoveUserRequest { name: name.clone() };
    call(invocation, request).await?;
    let text = format!("Removed user {name}.");
    invocation
        .output
        .answer(&text, &json!({ "name": name, "removed": true }))
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let users = call(invocation, pb::ListUsersRequest {}).await?.users;
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&users.iter().map(document).collect::<Vec<_>>());
    }
    let table = table!(&users, |user| {
        "USER" => user.name,
        "STATE" => state(user),
        "ROLES" => cell(&user.roles),
        "GROUPS" => cell(&user.groups),
    });
    table.print(output)
}

async fn list_roles(invocation: &mut Invocation) -> Result<(), Failure> {
    let users = call(invocation, pb::ListUsersRequest {}).await?.users;
    let holders = |role: &str| -> Vec<String> {
        users
            .iter()
            .filter(|user| user.roles.iter().any(|held| held == role))
            .map(|user| user.name.clone())
            .collect()
    };
    let output = &mut invocation.output;
    if output.is_text() {
        table!(ROLES, |role| { "ROLE" => role, "USERS" => cell(&holders(role)) }).print(output)
    } else {
        output.document(&ROLES.map(|role| json!({ "role": role, "users": holders(role) })))
    }
}

fn report(invocation: &mut Invocation, verb: &str, user: &pb::User) -> Result<(), Failure> {
    let (name, state) = (&user.name, state(user));
    let (roles, groups) = (cell(&user.roles), cell(&user.groups));
    let text = format!("{verb} user {name} ({state}; roles: {roles}; groups: {groups}).");
    invocation.output.answer(&text, &document(user))
}

fn document(user: &pb::User) -> Value {
    json!({
        "name": user.name,
        "roles": user.roles,
        "groups": user.groups,
        "disabled": user.disabled,
        "has_password": user.has_password,
        "altered": time(user.altered_ms),
    })
}

const fn state(user: &pb::User) -> &'static str {
    match (user.disabled, user.has_password) {
        (true, _) => "disabled",
        (false, true) => "enabled",
        (false, false) => "tokens only",
    }
}

fn cell(items: &[String]) -> String {
    or_dash(given(&items.join(",")))
}

/// From the file, from a prompt on a terminal, or from standard input.
async fn read_password(source: NewPassword) -> Result<String, Failure> {
    let read = tokio::task::spawn_blocking(move || match source.new_password_file {
        Some(path) => File::open(&path)
            .and_then(single_line)
            .map_err(|cause| format!("{}: {cause}", path.display())),
        None if input::is_terminal() => prompt().map_err(|cause| cause.to_string()),
        None => single_line(std::io::stdin())
            .map_err(|cause| format!("standard input: {cause}; or use --new-password-file")),
    });
    read.await
        .map_err(|cause| Failure::System(cause.to_string()))?
        .map_err(Failure::Usage)
}

fn single_line(source: impl std::io::Read) -> std::io::Result<String> {
    // As in JSON, no part of the file is a comment.
    let text = text_file::read(source, Syntax::Json, PASSWORD_FILE_BYTES_MAX)?;
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains(['\r', '\n']) {
        return Err(std::io::Error::other(
            "expected one line with the new password",
        ));
    }
    Ok(line.to_owned())
}

fn prompt() -> std::io::Result<String> {
    let password = rpassword::prompt_password("New password: ")?;
    if password != rpassword::prompt_password("Repeat the new password: ")? {
        return Err(std::io::Error::other(
            "the passwords differ; nothing was changed",
        ));
    }
    Ok(password)
}
