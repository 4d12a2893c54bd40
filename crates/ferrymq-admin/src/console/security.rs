//! Users, and the explanation of access decisions.

use axum::response::Redirect;
use ferrymq_authority::Permission::{Administer, Display, ReadAudit, ReadSecurity};
use ferrymq_authority::Role;
use ferrymq_proto::admin_v1 as pb;

use super::params::url;
use super::ui::{self, Field, Html, Table, Tone, cells};
use super::{Page, Visit};
use crate::client::call;
use crate::error::{Error, Result};

/// The pages of the section that the user's roles allow, with their labels.
fn tabs(visit: &Visit) -> Vec<(&'static str, &'static str)> {
    let all = [
        ("security", "Users", ReadSecurity),
        ("security/authorities", "Authority records", Display),
        ("security/channel-rules", "CHLAUTH records", Display),
        ("security/explain", "Explain access", ReadSecurity),
        ("security/audit", "Audit log", ReadAudit),
    ];
    let allowed = all.into_iter().filter(|tab| visit.may(tab.2));
    allowed.map(|(page, label, _)| (page, label)).collect()
}

/// The page that the menu entry of `section` opens. Not every role may list users.
pub(super) fn entry<'a>(visit: &Visit, section: &'a str) -> &'a str {
    match tabs(visit).first() {
        Some((page, _)) if section == "security" => page,
        _ => section,
    }
}

pub(super) fn section(visit: &Visit, body: Html) -> Page {
    Page::new("Security", visit.tabs(&tabs(visit), &["qmgr"]) + body)
}

async fn all_users(visit: &Visit) -> Result<Vec<pb::User>> {
    Ok(
        call(visit.client().auth().list_users(pb::ListUsersRequest {}))
            .await?
            .users,
    )
}

async fn user(visit: &Visit, name: &str) -> Result<pb::User> {
    let user = all_users(visit)
        .await?
        .into_iter()
        .find(|user| user.name == name);
    user.ok_or_else(|| Error::not_found(format!("there is no user {name}")))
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
        let user = user(&visit, name).await?;
        let form = || form().hidden([("name", name)]);
        let edit = form()
            .field(password("New password").example("Unchanged"))
            .field(Field::checkbox("disabled", "Disabled", user.disabled));
        let edit = edit.primary("Save user", "update").beside(ui::note(
            "Saving ends this user's sessions and connections. Disabling refuses the password and tokens, but not a certificate with this name.",
        ));
        (
            format!("User {name}"),
            user,
            edit,
            Some(
                form()
                    .confirm(format!("Remove user {name}?"))
                    .danger("Remove user", "remove"),
            ),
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
    let (params, mut auth) = (&visit.params, visit.client().auth());
    let name = params.required("name")?.to_owned();
    let password = Some(params.raw("password").to_owned()).filter(|password| !password.is_empty());
    let (roles, revoke_roles): (Vec<_>, _) = Role::ALL
        .iter()
        .map(|role| role.as_str().to_owned())
        .partition(|role| params.has(role));
    let groups: Vec<_> = params.list("groups").map(str::to_owned).collect();
    let done = match params.text("action") {
        "add" => call(auth.add_user(pb::AddUserRequest {
            name,
            password,
            roles,
            groups,
        }))
        .await
        .map(|_| "added"),
        "update" => {
            let mut remove_groups = user(&visit, &name).await?.groups;
            remove_groups.retain(|group| !groups.contains(group));
            let request = pb::UpdateUserRequest {
                name,
                password,
                disabled: Some(params.has("disabled")),
                grant_roles: roles,
                revoke_roles,
                add_groups: groups,
                remove_groups,
            };
            call(auth.update_user(request)).await.map(|_| "updated")
        }
        "remove" => call(auth.remove_user(pb::RemoveUserRequest { name }))
            .await
            .map(|_| "removed"),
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
        object: text("queue"),
        authorities: visit
            .params
            .owned("authority")
            .filter(|_| visit.params.has("queue"))
            .into_iter()
            .collect(),
        ..Default::default()
    };
    let decision = call(visit.client().auth().explain_access(request)).await?;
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
    let verdict = if decision.allowed {
        ui::notice(
            Tone::Good,
            format!("Access is allowed, as user {}.", decision.effective_user),
        )
    } else {
        ui::notice(Tone::Bad, "Access is refused.")
    };
    Ok(verdict + ui::card("Decision", table))
}
