//! Authority records: their list, and a form with the authorities of each object type.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use ferrymq_authority::Permission;
use ferrymq_mqsc::Command;
use ferrymq_objects::{
    AUTHORITY_PROFILE_LENGTH_MAX, Authority, AuthorityObject, AuthorityProfile, ENTITY_LENGTH_MAX,
    Entity,
};

use super::editor::refused;
use super::list::{contains, search_text};
use super::subject::Membership;
use crate::console::page::Page;
use crate::console::params::url;
use crate::console::security;
use crate::console::ui::{self, Field, Form, Html, Tab, Table, Tone, cells, format, labelled};
use crate::console::visit::Visit;
use crate::error::{Error, Result};
use crate::mqsc::Object;

const LIST: &str = "security/authorities";
const PAGE: &str = "security/authority";

/// The parameters that identify a record, and their keywords in `DISPLAY AUTHREC`.
const IDENTITY: [(&str, &str); 4] = [
    ("type", "OBJTYPE"),
    ("profile", "PROFILE"),
    ("entity-type", "ENTTYPE"),
    ("entity", "ENTITY"),
];

pub(super) async fn all(visit: &Visit, qmgr: &str) -> Result<Vec<Object>> {
    let command = Command::starting("DISPLAY AUTHREC");
    visit.client().display(qmgr, command).await
}

pub(super) fn address(qmgr: &str, record: &Object) -> String {
    let identity = IDENTITY.map(|(name, keyword)| (name, record.get(keyword)));
    url(PAGE, &[&[("qmgr", qmgr)][..], &identity[..]].concat())
}

/// Such as "group Applications".
pub(super) fn entity(record: &Object) -> String {
    let is_group = record.get("ENTTYPE") == "GROUP";
    let noun = if is_group { "group" } else { "user" };
    format!("{noun} {}", record.get("ENTITY"))
}

pub(in crate::console) async fn list(visit: Visit) -> Result<Page> {
    let (qmgr, search) = (visit.qmgr(), search_text(&visit));
    let (mut records, enforcement) = tokio::try_join!(all(&visit, qmgr), enforcement(&visit))?;
    records.retain(|record| contains(record.pairs().map(|(_, value)| value), &search));
    let (shown, pager) = visit.paginate(&records)?;
    let rows = shown.iter().map(|record| {
        cells![
            ui::link(&address(qmgr, record), record.get("PROFILE")),
            record.get("OBJTYPE"),
            format::shorten(&entity(record), 120),
            record.get("AUTHLIST").replace(',', ", "),
        ]
    });
    let labels = ["Profile", "Object type", "User or group", "Authorities"];
    let table = Table::new("Authority records", labels, rows).prose(&labels);
    let table = if search.is_empty() {
        let advice = "A record says what a user or a group may do with some objects.";
        table.or_empty("No authority records", advice)
    } else {
        let clear = ui::link(&visit.url(LIST), "Clear the filter");
        table.or_empty("No authority record matches", clear)
    };
    let filter = visit
        .filter(&["qmgr"])
        .field(visit.field("search", "Contains"))
        .button("Filter", "");
    let create = ui::button(&visit.url(PAGE), "Create authority record");
    let count = format::plural(records.len() as u64, "authority record");
    let actions = pager + create.only_if(visit.is_administrator());
    let card = ui::card_with(&format!("{count} on {qmgr}"), actions, table);
    Ok(security::section(&visit, enforcement + filter + card).action(visit.qmgr_switch()))
}

/// A warning unless the queue manager enforces its records.
async fn enforcement(visit: &Visit) -> Result<Html> {
    let (qmgr, command) = (visit.qmgr(), Command::starting("DISPLAY QMGR AUTHREC"));
    let found = visit.client().display(qmgr, command).await?;
    let text = match found.first().map(|found| found.get("AUTHREC")) {
        Some("AUTO") => format!(
            "{qmgr} does not check authority yet. The first record turns the checks on: applications then have only the authorities that records give them."
        ),
        Some("DISABLED") => {
            format!("{qmgr} has AUTHREC(DISABLED), so these records have no effect.")
        }
        _ => return Ok(Html::default()),
    };
    Ok(ui::notice(Tone::Warn, text))
}

/// The record that a request is about. It need not exist.
struct Record<'a> {
    visit: &'a Visit,
    object: AuthorityObject,
    profile: Option<AuthorityProfile>,
    entity: Option<Entity>,
}

impl<'a> Record<'a> {
    fn new(visit: &'a Visit) -> Result<Self> {
        let params = &visit.params;
        let word = params.get("type").unwrap_or("QUEUE");
        let object = AuthorityObject::from_type_word(word)
            .ok_or_else(|| Error::invalid(format!("{word:?} is not an object type")))?;
        Ok(Self {
            visit,
            object,
            profile: AuthorityProfile::new(object, params.text("profile")),
            entity: Entity::new(params.text("entity-type"), params.text("entity")),
        })
    }

    /// A command about it; `None` if the profile or the entity is not valid.
    fn command(&self, words: &'static str) -> Option<Command> {
        let (profile, entity) = (self.profile.as_ref()?, self.entity.as_ref()?);
        let command = Command::starting(words)
            .set("PROFILE", profile.as_str())
            .set("OBJTYPE", self.object.type_word());
        Some(command.set(entity.type_word(), entity.name()))
    }

    async fn find(&self) -> Result<Option<Object>> {
        let Some(command) = self.command("DISPLAY AUTHREC MATCH(EXACT)") else {
            return Ok(None);
        };
        let client = self.visit.client();
        Ok(client.display(self.visit.qmgr(), command).await?.pop())
    }

    async fn existing(&self) -> Result<Object> {
        let qmgr = self.visit.qmgr();
        let missing = || Error::not_found(format!("{qmgr} has no such authority record"));
        self.find().await?.ok_or_else(missing)
    }

    /// A checkbox for each authority that applies to the object type or is held.
    fn checkboxes(&self, held: &BTreeSet<&str>) -> Html {
        let applying = self.object.authorities("ALL").unwrap_or_default();
        let applying = applying.into_iter().chain([Authority::Create]);
        let offered: BTreeSet<_> = applying.map(Authority::type_word).collect();
        let boxes = Authority::words()
            .filter(|word| offered.contains(word) || held.contains(word))
            .map(|word| Html::from(Field::checkbox(word, word, held.contains(word))));
        ui::tag("h3", "", "Authorities")
            + ui::tag("div", "row wide", boxes.collect::<Html>())
            + ui::tag(
                "p",
                "note wide",
                "A record without authorities overrides less specific profiles, and so denies access.",
            )
    }

    fn form(&self) -> Form {
        let form = self.visit.form(PAGE, self.visit.qmgr());
        form.hidden([("type", self.object.type_word())])
    }

    async fn frame(&self, title: String, body: Html) -> Result<Page> {
        let (visit, qmgr) = (self.visit, self.visit.qmgr());
        let (membership, enforcement) =
            tokio::try_join!(Membership::read(visit), enforcement(visit))?;
        let scope = membership.notice(qmgr, true);
        let body = enforcement + scope.only_if(visit.is_administrator()) + body;
        let list = format!("Authority records of {qmgr}");
        Ok(Page::new(title, body).under(&visit.url(LIST), &list))
    }

    /// The form for a new record, with the errors of its profile and its entity.
    async fn new_page(&self, [of_profile, of_entity]: [&str; 2]) -> Result<Page> {
        let visit = self.visit;
        let create =
            Membership::read(visit)
                .await?
                .create_label("authority record", visit.qmgr(), true);
        let types = AuthorityObject::ALL.map(|object| Tab {
            label: object.type_word(),
            href: url(
                PAGE,
                &[("qmgr", visit.qmgr()), ("type", object.type_word())],
            ),
            current: object == self.object,
        });
        let profile = visit.field("profile", "Profile").example("ORDERS.**");
        let profile = Html::from(profile.required().error(of_profile));
        let entities = [("GROUP", "Group"), ("PRINCIPAL", "User")];
        let entity = visit.field("entity", "Group or user name").required();
        let form = (self.form().navigating())
            .field(profile.only_if(self.object != AuthorityObject::QueueManager))
            .field(visit.field("entity-type", "Applies to").select(&entities))
            .field(entity.error(of_entity))
            .field(self.checkboxes(&ticked(visit)))
            .primary(&create, "define");
        let is_refused = !of_profile.is_empty() || !of_entity.is_empty();
        let error = is_refused.then(|| refused(StatusCode::BAD_REQUEST));
        let body = Html::from(error.as_ref().map(ui::error_notice))
            + ui::row(ui::switch("Object type", types.into()))
            + ui::card("Settings", form);
        let page = self.frame("New authority record".to_owned(), body).await?;
        let status = error.map_or(StatusCode::OK, |error| error.status);
        Ok(page.action(visit.qmgr_switch()).status(status))
    }

    async fn page(&self) -> Result<Page> {
        let record = self.existing().await?;
        let (profile, list) = (record.get("PROFILE"), record.get("AUTHLIST"));
        let facts = ui::facts(labelled![
            ("Object type", record.get("OBJTYPE")),
            ("Applies to", entity(&record)),
            ("Authorities", list.replace(',', ", ")),
        ]);
        let version = record.version().to_string();
        let form = || {
            let identity = IDENTITY[1..].iter();
            (self.form())
                .hidden(identity.map(|(name, keyword)| (*name, record.get(keyword))))
                .hidden([("was", list), ("version", version.as_str())])
        };
        let held = list.split(',').filter(|word| *word != "NONE").collect();
        let edit = form().field(self.checkboxes(&held));
        let edit = ui::card("Settings", edit.primary("Save", "alter"));
        let question = format!(
            "Delete the record of {} for {profile}? Less specific profiles will then apply.",
            entity(&record)
        );
        let delete = form().confirm(question);
        let delete = Html::from(delete.danger("Delete authority record", "delete"));
        let is_administrator = self.visit.is_administrator();
        let body = ui::card("Summary", facts) + edit.only_if(is_administrator);
        let page = self.frame(profile.to_owned(), body).await?;
        Ok(page.action(delete.only_if(is_administrator)))
    }

    /// What is wrong with the profile and the entity of a new record.
    async fn problems(&self) -> Result<[String; 2]> {
        let of_profile = match self.profile {
            Some(_) => String::new(),
            None => format!(
                "Expected at most {AUTHORITY_PROFILE_LENGTH_MAX} characters of A-Z a-z 0-9 . / _ % and the wildcards ? * **, or @class. A queue profile may also have - and :, and 255 characters."
            ),
        };
        let of_entity = if self.entity.is_none() {
            format!("Expected 1 to {ENTITY_LENGTH_MAX} characters without control characters.")
        } else if self.find().await?.is_some() {
            "It already has a record for this profile. Open that record from the list.".to_owned()
        } else {
            String::new()
        };
        Ok([of_profile, of_entity])
    }
}

fn ticked(visit: &Visit) -> BTreeSet<&str> {
    let mut all = BTreeSet::new();
    for word in Authority::words() {
        if Authority::from_type_word(word).is_some() && visit.params.has(word) {
            all.insert(word);
        }
    }
    all
}

pub(in crate::console) async fn show(visit: Visit) -> Result<Page> {
    let record = Record::new(&visit)?;
    if visit.params.has("entity") {
        return record.page().await;
    }
    visit.session.user.require(Permission::Administer)?;
    record.new_page(["", ""]).await
}

pub(in crate::console) async fn save(visit: Visit) -> Result<Response> {
    visit.session.user.require(Permission::Administer)?;
    let record = Record::new(&visit)?;
    let action = visit.params.text("action");
    match action {
        "define" => {
            let [of_profile, of_entity] = record.problems().await?;
            if !of_profile.is_empty() || !of_entity.is_empty() {
                let page = record.new_page([&of_profile, &of_entity]).await?;
                return Ok(page.into_response());
            }
        }
        // `SET AUTHREC` would bring back a record that somebody has deleted.
        "alter" | "delete" => drop(record.existing().await?),
        _ => return Err(visit.unknown_action()),
    }
    let command = if action == "delete" {
        record.command("DELETE AUTHREC")
    } else {
        // Only the differences, so that somebody else's change of another authority stays.
        let before: BTreeSet<_> = visit.params.list("was").collect();
        let after = ticked(&visit);
        let added = after.difference(&before).copied().chain(["NONE"]);
        let removed = before.difference(&after).copied().chain(["NONE"]);
        (record.command("SET AUTHREC"))
            .map(|set| set.set_list("AUTHADD", added).set_list("AUTHRMV", removed))
    };
    let command = command.ok_or_else(|| Error::invalid("the record is not valid"))?;
    let redirect = visit.execute(command, &visit.url(LIST)).await?;
    Ok(redirect.into_response())
}
