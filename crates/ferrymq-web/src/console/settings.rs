//! The forms of rules and policies, described by a table of their MQSC attributes.

use ferrymq_authority::Permission;
use ferrymq_mqsc::Command;

use super::page::Page;
use super::ui::{self, Field, Form};
use super::visit::Visit;
use crate::error::Result;
use crate::mqsc::Object;

#[derive(Debug, Clone, Copy)]
pub(super) enum Setting {
    Heading(&'static str),
    /// Keyword, label and placeholder.
    Text(&'static str, &'static str, &'static str),
    /// Keyword, label, and each value with its label.
    Choice(
        &'static str,
        &'static str,
        &'static [(&'static str, &'static str)],
    ),
}

impl Setting {
    pub(super) const fn keyword(self) -> Option<&'static str> {
        match self {
            Self::Heading(_) => None,
            Self::Text(keyword, ..) | Self::Choice(keyword, ..) => Some(keyword),
        }
    }
}

/// The object named by the parameter `name`; `None` if the form is for a new one.
pub(super) async fn existing(visit: &Visit, noun: &'static str) -> Result<Option<Object>> {
    match visit.params.get("name") {
        Some(name) if visit.params.text("action") != "define" => {
            Ok(Some(visit.client().object(visit.qmgr(), noun, name).await?))
        }
        _ => visit
            .session
            .user
            .require(Permission::Administer)
            .map(|()| None),
    }
}

/// The page that defines the `object` or, if it exists, saves it with `action` or deletes it. `name` asks for a new one's name.
pub(super) fn editor(
    visit: &Visit,
    (noun, action): (&str, &'static str),
    name: Field<'_>,
    note: &str,
    settings: &[Setting],
    object: Option<&Object>,
) -> Page {
    let form = || visit.form(&visit.page, visit.qmgr());
    let (lower, given) = (noun.to_lowercase(), visit.params.text("name"));
    let named = || form().hidden([("name", given)]);
    let (title, form) = match object {
        Some(_) => (
            format!("{noun} {given}"),
            named().primary("Preview", action),
        ),
        None => (
            format!("New {lower}"),
            form()
                .hidden(
                    visit
                        .params
                        .only(&[super::change_preview::SERVICED])
                        .pairs(),
                )
                .field(name.required())
                .primary("Preview", "define"),
        ),
    };
    let delete = named().danger(&format!("Delete {lower}"), "delete");
    // Others may read the settings, so their form has no button.
    let form = if visit.is_administrator() {
        form
    } else {
        named()
    };
    let body = ui::card(
        "Settings",
        ui::note(note) + fields(visit, form, settings, object),
    );
    let may_delete = object.is_some() && visit.is_administrator();
    Page::new(title, body).action(may_delete.then_some(delete))
}

/// Adds the fields to a form. It carries the object's version, so that saving does not overwrite somebody else's change.
fn fields(visit: &Visit, mut form: Form, settings: &[Setting], object: Option<&Object>) -> Form {
    // The link back from a preview has what the user entered, and the version that it was based on.
    let is_draft = visit.params.get("action").is_some_and(|it| it != "delete");
    if let Some(object) = object {
        let version = visit.params.owned("version");
        let version = version.unwrap_or_else(|| object.version().to_string());
        form = form.hidden([("version", version.as_str())]);
    }
    let value = |keyword: &'static str| match object {
        Some(object) if !is_draft => object.get(keyword),
        _ => visit.params.raw(keyword),
    };
    settings.iter().fold(form, |form, setting| match *setting {
        Setting::Heading(text) => form.field(ui::tag("h3", "", text)),
        Setting::Text(keyword, label, example) => form.field(
            Field::new(keyword, &format!("{label} ({keyword})"), value(keyword)).example(example),
        ),
        Setting::Choice(keyword, label, options) => form.field(
            Field::new(keyword, &format!("{label} ({keyword})"), value(keyword)).select(options),
        ),
    })
}

/// Adds the submitted values that differ from `current` to a command.
pub(super) fn apply(
    visit: &Visit,
    command: Command,
    settings: &[Setting],
    current: &Object,
) -> Command {
    let changed = settings
        .iter()
        .filter_map(|setting| setting.keyword())
        // A value with leading spaces that comes back as it was shown has not changed.
        .filter(|keyword| {
            ![visit.params.raw(keyword), visit.params.text(keyword)].contains(&current.get(keyword))
        });
    changed.fold(command, |command, keyword| {
        command.set(keyword, visit.params.text(keyword))
    })
}
