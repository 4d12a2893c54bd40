//! Users, and the explanation of access decisions.

use axum::response::Redirect;
use ferrymq_authority::Permission::{Administer, ReadSecurity};
use ferrymq_authority::Role;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::ReasonCode;

use super::links;
use super::page::Page;
use super::params::url;
use super::ui::{self, Field, Html, Table, Tone, cells};
use super::visit::Visit;
use crate::error::{Error, Result};

/// The parameter with which the removal of the last administrator's access is confirmed.
const CONFIRMED: &str = "confirmed";
const CONFIRMATION: &str = "Allow the last administrator to lose access";

pub(super) fn section(visit: &Visit, body: Html) -> Page {
    Page::new(
        "Security",
        visit.tabs(&links::security_tabs(visit), &["qmgr"]) + body,
    )
}

async fn all_users(visit: &Visit) -> Result<Vec<pb::User>> {
    Ok(visit.client().call(pb::ListUsersRequest {}).await?.users)
}

/// A user, and whether it is the only enabled one with the role `administrator`.
async fn user(visit: &Visit, name: &str) -> Result<(pb::User, bool)> {
    let users = all_users(visit).await?;
    let role = Role::Administrator.as_str();
    let administrators = users
        .iter()
        .filter(|user| !user.disabled && user.roles.iter().any(|held| held == role));
    let is_last = administrators.map(|user| user.name.as_str()).eq([name]);
    let user = users.into_iter().find(|user| user.name == name);
    let user = user.ok_or_else(|| Error::not_found(format!("there is no user {name}")))?;
    Ok((user, is_last))
}

/// The user that a form changes. Refuses an outdated form, and an unconfirmed one that leaves no administrator.
async fn user_to_change(visit: &Visit, name: &str, is_administrator: bool) -> Result<pb::User> {
    let (user, is_last) = user(visit, name).await?;
    let version = visit.params.number::<u64>("version")?;
    if version.is_some_and(|version| version != user.altered_ms) {
        return Err(Error::of(
            ReasonCode::CHANGED_MEANWHILE,
            format!(
                "user {name} was changed after you opened this form. Nothing was changed; reload the page to see the current values."
            ),
        ));
    }
    if is_last && !is_administrator && !visit.params.has(CONFIRMED) {
        return Err(Error::conflict(format!(
            "{name} is the last enabled user with the role administrator. Take that access away? \
             Then select \"{CONFIRMATION}\" and save again; reload the page if it lacks that box. Nothing was changed."
        )));
    }
    Ok(user)
}

/// The items of `all` that `others` lacks.
fn difference(all: &[String], others: &[String]) -> Vec<String> {
    let rest = all.iter().filter(|item| !others.contains(item));
    rest.cloned().collect()
}

pub(super) async fn users(visit: Visit) -> Result<Page> {
    let users = all_users(&visit).await?;
    let (shown, pager) = visit.paginate(&users)?;
    let rows = shown.iter().map(|user| {
        cells![
            ui::row(
                ui::tag("strong", "", &user.name)
                    + ui::badge(Tone::Bad, "disabled").only_if(user.disabled)
            ),
            ui::row(
                user.roles
                    .iter()
                    .map(|role| ui::badge(Tone::Info, role))
                    .collect::<Html>()
            ),
            user.groups.join(", "),
            if user.has_password { "Set" } else { "None" },
            ui::time(user.altered_ms),
            ui::button(&url("security/user", &[("name", &user.name)]), "Edit")
                .only_if(visit.is_administrator()),
        ]
    });
    let table = Table::new(
        "Users",
        ["User", "Roles", "Groups", "Password", "Changed", "Actions"],
        rows,
    )
    .prose(&["Groups"])
    .controls("Actions");
    let add = ui::button("/console/security/user", "Add user").only_if(visit.is_administrator());
    Ok(section(
        &visit,
        ui::card_with("Users of the cluster", pager + add, table),
    ))
}

pub(super) async fn edit_user(visit: Visit) -> Result<Page> {
    visit.session.user.require(Administer)?;
    let form = || visit.form(&visit.page, "");
    let password = |label| Field::new("password", label, "").input("password", "new-password");
    let (title, user, form, remove) = if let Some(name) = visit.params.get("name") {
        let (user, is_last) = user(&visit, name).await?;
        let version = user.altered_ms.to_string();
        let form = || form().hidden([("name", name), ("version", version.as_str())]);
        let remove = if is_last {
            let question = format!("Remove user {name}, the last administrator?");
            form().hidden([(CONFIRMED, "yes")]).confirm(question)
        } else {
            form().confirm(format!("Remove user {name}?"))
        };
        let edit = form()
            .field(password("New password").example("Unchanged"))
            .field(Field::checkbox("disabled", "Disabled", user.disabled))
            .field(Html::from(Field::checkbox(CONFIRMED, CONFIRMATION, false)).only_if(is_last));
        let edit = edit.primary("Save user", "update").beside(ui::note(
            "Saving ends this user's sessions and connections. Disabling refuses the password, tokens and certificates with this name.",
        ));
        (
            format!("User {name}"),
            user,
            edit,
            Some(remove.danger("Remove user", "remove")),
        )
    } else {
        let form = form()
            .field(Field::new("name", "Name", "").required())
            .field(password("Password").example("Empty: tokens only"));
        (
            "New user".to_owned(),
            pb::User::default(),
            form.primary("Save user", "add"),
            None,
        )
    };
    let roles = Role::ALL.iter().map(|role| role.as_str()).map(|role| {
        Html::from(Field::checkbox(
            role,
            role,
            user.roles.iter().any(|held| held == role),
        ))
    });
    let form = form
        .field(Field::new(
            "groups",
            "Groups, separated by commas",
            &user.groups.join(", "),
        ))
        .field(ui::tag("h3", "", "Roles"))
        .field(ui::tag("div", "row wide", roles.collect::<Html>()));
    Ok(Page::new(title, ui::card("Account", form))
        .under("/console/security", "Users")
        .action(remove))
}

pub(super) async fn save_user(visit: Visit) -> Result<Redirect> {
    let (params, client) = (&visit.params, visit.client());
    let name = params.required("name")?.to_owned();
    let password = Some(params.raw("password").to_owned()).filter(|password| !password.is_empty());
    let roles = Role::ALL.iter().map(|role| role.as_str().to_owned());
    let roles: Vec<_> = roles.filter(|role| params.has(role)).collect();
    let groups: Vec<_> = params.list("groups").map(str::to_owned).collect();
    let done = match params.text("action") {
        "add" => client
            .call(pb::AddUserRequest {
                name,
                password,
                roles,
                groups,
            })
            .await
            .map(|_| "added"),
        "update" => {
            let disabled = params.has("disabled");
            let is_administrator = !disabled && params.has(Role::Administrator.as_str());
            let user = user_to_change(&visit, &name, is_administrator).await?;
            // Only the differences, so that a change that this node has not applied yet is not undone either.
            let request = pb::UpdateUserRequest {
                name,
                password,
                disabled: (disabled != user.disabled).then_some(disabled),
                grant_roles: difference(&roles, &user.roles),
                revoke_roles: difference(&user.roles, &roles),
                add_groups: difference(&groups, &user.groups),
                remove_groups: difference(&user.groups, &groups),
            };
            client.call(request).await.map(|_| "updated")
        }
        "remove" => {
            user_to_change(&visit, &name, false).await?;
            let request = pb::RemoveUserRequest { name };
            client.call(request).await.map(|_| "removed")
        }
        _ => Err(visit.unknown_action()),
    }?;
    visit
        .done(
            format!("User {} was {done}.", params.text("name")),
            "/console/security",
        )
        .await
}

pub(super) async fn explain(visit: Visit) -> Result<Page> {
    visit.session.user.require(ReadSecurity)?;
    let authorities = [
        ("PUT", "Put"),
        ("GET", "Get"),
        ("BROWSE", "Browse"),
        ("INQ", "Inquire"),
    ];
    let form = visit
        .filter(&["qmgr"])
        .field(visit.field("channel", "Channel").example("APP.SVRCONN"))
        .field(
            visit
                .field("subject", "Certificate subject")
                .example("CN=app,O=Example"),
        )
        .field(visit.field("issuer", "Certificate issuer"))
        .field(visit.field("address", "IP address").example("127.0.0.1"))
        .field(visit.field("user", "User"))
        .field(visit.field("groups", "Groups").example("Applications, pay"))
        .field(visit.field("queue", "Queue"))
        .field(
            visit
                .field("authority", "Access to the queue")
                .select(&authorities),
        )
        .primary("Explain", "");
    let result = if visit.params.has("channel") || visit.params.has("user") {
        decision(&visit)
            .await
            .unwrap_or_else(|error| ui::error_notice(&error))
    } else {
        ui::card(
            "Decision",
            ui::empty(
                "Why is a client allowed or refused?",
                "Enter at least a channel or a user to see each check, without connecting.",
            ),
        )
    };
    Ok(section(&visit, Html::from(form) + result).action(visit.qmgr_switch()))
}

async fn decision(visit: &Visit) -> Result<Html> {
    let text = |name| visit.params.text(name).to_owned();
    let request = pb::ExplainAccessRequest {
        queue_manager: visit.qmgr().to_owned(),
        channel: text("channel"),
        subject: text("subject"),
        issuer: text("issuer"),
        address: text("address"),
        user: text("user"),
        groups: (visit.params.text("groups").split(','))
            .map(|group| group.trim().to_owned())
            .filter(|group| !group.is_empty())
            .collect(),
        object: text("queue"),
        authorities: visit
            .params
            .owned("authority")
            .filter(|_| visit.params.has("queue"))
            .into_iter()
            .collect(),
        ..Default::default()
    };
    let decision = visit.client().call(request).await?;
    let rows = decision.steps.iter().map(|step| {
        cells![
            &step.check,
            if step.passed {
                ui::badge(Tone::Good, "passed")
            } else {
                ui::badge(Tone::Bad, "failed")
            },
            &step.detail,
            ui::mono(&step.remedy)
        ]
    });
    let table = Table::new(
        "Checks",
        ["Check", "Result", "Why", "Command that would allow it"],
        rows,
    )
    .prose(&["Why", "Command that would allow it"]);
    let user = &decision.effective_user;
    let has_channel = visit.params.has("channel");
    let verdict = match decision.allowed {
        true if has_channel => {
            ui::notice(Tone::Good, format!("Access is allowed, as user {user}."))
        }
        // Without a user, admission has failed, which no channel changes.
        false if has_channel || user.is_empty() => ui::notice(Tone::Bad, "Access is refused."),
        allowed => {
            let has = if allowed { "has" } else { "lacks" };
            let text = format!(
                "User {user} {has} the authority. Enter a channel to see whether the node admits the client, and as which user."
            );
            ui::notice(Tone::Info, text)
        }
    };
    let unchecked = decision.unchecked.iter();
    let unchecked: Html = unchecked
        .map(|it| ui::note(format!("Not checked: {it}.")))
        .collect();
    Ok(verdict + unchecked + ui::card("Decision", table))
}
