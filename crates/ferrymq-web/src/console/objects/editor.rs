//! The page of one object: its form, the preview of a change, and the commands that result.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use ferrymq_authority::Permission;
use ferrymq_mqsc::Command;
use ferrymq_types::{ReasonCode, mqrccf};

use super::effects::Effects;
use super::fields::Inputs;
use super::kind::Family;
use super::status;
use super::subject::Subject;
use crate::console::page::Page;
use crate::console::params::{queue_url, url};
use crate::console::queue;
use crate::console::ui::{self, Field, Html, Tab, Table, Tone, cells, format};
use crate::console::visit::Visit;
use crate::error::{Error, Result};

/// The parameter with which a preview is confirmed: the number of messages that it said would be deleted.
const PREVIEWED: &str = "previewed";

const NAME_IS_TAKEN: [ReasonCode; 5] = [
    mqrccf::OBJECT_ALREADY_EXISTS,
    mqrccf::OBJECT_WRONG_TYPE,
    mqrccf::CHANNEL_ALREADY_EXISTS,
    mqrccf::WRONG_CHANNEL_TYPE,
    mqrccf::CHLAUTH_ALREADY_EXISTS,
];

pub(in crate::console) async fn show(visit: Visit) -> Result<Page> {
    let is_new = !visit.params.has(Family::of(&visit).name_parameter());
    if is_new {
        visit.session.user.require(Permission::Administer)?;
    }
    let subject = Subject::read(&visit, is_new).await?;
    Editor::new(subject).page().await
}

pub(in crate::console) async fn save(visit: Visit) -> Result<Response> {
    visit.session.user.require(Permission::Administer)?;
    let action = visit.params.text("action");
    if !["define", "alter", "delete", "cancel"].contains(&action) {
        return Err(visit.unknown_action());
    }
    let mut editor = Editor::new(Subject::read(&visit, action == "define").await?);
    if action == "cancel" {
        editor.inputs.fill(&visit.params);
        return Ok(editor.page().await?.into_response());
    }
    let result = if action == "delete" {
        Box::pin(editor.delete()).await
    } else {
        Box::pin(editor.change()).await
    };
    match result {
        Ok(response) => Ok(response),
        Err(error) => {
            editor.place(error);
            Ok(editor.page().await?.into_response())
        }
    }
}

struct Editor<'a> {
    subject: Subject<'a>,
    inputs: Inputs,
    /// For the field in which the user types the name: of a new object, or to confirm a deletion.
    name_error: String,
    /// Shown above the form.
    error: Option<Error>,
}

impl<'a> Editor<'a> {
    fn new(subject: Subject<'a>) -> Self {
        Self {
            inputs: subject.inputs(),
            subject,
            name_error: String::new(),
            error: None,
        }
    }

    async fn change(&mut self) -> Result<Response> {
        self.check()?;
        let (subject, inputs) = (&self.subject, &self.inputs);
        let (visit, is_new) = (subject.visit, subject.current.is_none());
        let next = self.next();
        if !is_new && inputs.changes().next().is_none() {
            let notice = "No attribute was changed.".to_owned();
            return Ok(visit.done(notice, &next).await?.into_response());
        }
        let effects = Effects::of_change(subject, inputs).await?;
        if !effects.is_empty() && !visit.params.has(PREVIEWED) {
            return Ok(self.preview(effects, "alter").into_response());
        }
        let command = subject.identified(subject.kind.change(subject.name, is_new));
        // A CHLAUTH record can only be replaced as a whole.
        let replaces = !is_new && subject.kind.family == Family::ChannelRule;
        self.execute(inputs.add_to(command, replaces)?, &next).await
    }

    /// Takes the submitted values, and marks every field that is not valid by itself.
    fn check(&mut self) -> Result<()> {
        let (subject, inputs) = (&self.subject, &mut self.inputs);
        inputs.fill(&subject.visit.params);
        if subject.current.is_none()
            && let Err(error) = ferrymq_mqsc::parse(subject.kind.change(subject.name, true).text())
        {
            self.name_error = format!("Not a valid name: {}.", error.message);
        }
        if inputs.changed("DESTCLAS").is_some() || inputs.changed("DEST").is_some() {
            match (inputs.value("DESTCLAS"), inputs.value("DEST").is_empty()) {
                ("MANAGED", false) => inputs.refuse("DEST", "Leave this empty for MANAGED."),
                ("PROVIDED", true) => inputs.refuse("DEST", "Name a queue, or choose MANAGED."),
                _ => false,
            };
        }
        if inputs.has_errors() || !self.name_error.is_empty() {
            return Err(refused(StatusCode::BAD_REQUEST));
        }
        Ok(())
    }

    async fn delete(&mut self) -> Result<Response> {
        let subject = &self.subject;
        let (visit, family) = (subject.visit, subject.kind.family);
        if let Err(error) = visit.check_typed(subject.name.trim()) {
            self.name_error = "This is not the name.".to_owned();
            return Err(error);
        }
        let effects = Effects::of_deletion(subject).await?;
        // A queue's preview promises a number. A subscription goes on receiving, and its preview says so.
        let is_confirmed = (visit.params.number::<u64>(PREVIEWED)?)
            .is_some_and(|previewed| family != Family::Queue || effects.lost <= previewed);
        if !effects.is_empty() && !is_confirmed {
            return Ok(self.preview(effects, "delete").into_response());
        }
        let mut command = subject.identified(subject.kind.delete(subject.name));
        if family == Family::Queue && effects.lost > 0 {
            command = command.flag("PURGE");
        }
        self.execute(command, &visit.url(family.list())).await
    }

    async fn execute(&self, command: Command, next: &str) -> Result<Response> {
        let redirect = self.subject.visit.execute(command, next).await?;
        Ok(redirect.into_response())
    }

    /// The page that follows a definition or a change.
    fn next(&self) -> String {
        let Subject {
            visit, kind, name, ..
        } = self.subject;
        match kind.family {
            Family::Queue if kind.word == "QLOCAL" => {
                queue_url("queues/status", visit.qmgr(), name)
            }
            Family::ChannelRule => visit.url(kind.family.list()),
            family => {
                let name = (family.name_parameter(), name);
                let pairs = [("qmgr", visit.qmgr()), name, ("type", kind.word)];
                url(family.page(), &pairs)
            }
        }
    }

    /// Shows the queue manager's refusal at the field that it is about, or else above the form.
    fn place(&mut self, error: Error) {
        let is_taken = error.reason.is_some_and(|it| NAME_IS_TAKEN.contains(&it));
        let is_placed = if is_taken && self.subject.current.is_none() {
            error.text.clone_into(&mut self.name_error);
            true
        } else {
            keyword_of(&error).is_some_and(|keyword| self.inputs.refuse(&keyword, &error.text))
        };
        self.error = Some(if is_placed {
            refused(error.status)
        } else {
            error
        });
    }

    fn preview(&self, effects: Effects, action: &'static str) -> Page {
        let subject = &self.subject;
        let (visit, family) = (subject.visit, subject.kind.family);
        let verb = if action == "delete" {
            "Delete"
        } else {
            "Change"
        };
        let label = match effects.lost {
            0 => format!("{verb} {}", family.label()),
            lost => format!(
                "{verb} {} and erase {}",
                family.label(),
                format::plural(lost, "message")
            ),
        };
        let submitted = visit.params.without(&["qmgr", "action"]);
        let form = visit.form(family.page(), visit.qmgr()).navigating();
        let form = form.hidden(submitted.with(PREVIEWED, effects.lost).pairs());
        let form = if action == "delete" || effects.lost > 0 {
            form.danger(&label, action)
        } else {
            form.primary(&label, action)
        };
        let back = self.address();
        let rows: Vec<_> = (self.inputs.changes())
            .map(|[label, before, after]| cells![label, ui::mono(before), ui::mono(after)])
            .collect();
        let labels = ["Attribute", "Now", "New value"];
        let changes = (!rows.is_empty()).then(|| {
            ui::card(
                "Changes",
                Table::new("Changes", labels, rows).prose(&labels),
            )
        });
        let stale = "The queue has received more messages since your preview.";
        let body = ui::notice(Tone::Warn, stale).only_if(visit.params.has(PREVIEWED))
            + subject.scope(&self.inputs)
            + changes
            + ui::card(
                "Preview",
                ui::note("Nothing has changed yet.")
                    + effects.notices
                    + match action {
                        "delete" => form.beside(ui::button(&back, "Cancel")),
                        _ => form.button("Cancel", "cancel"),
                    },
            );
        let name = format::shorten(subject.name, 80);
        Page::new(format!("{verb} {} {name}", family.label()), body).under(&back, &name)
    }

    /// The object's own page.
    fn address(&self) -> String {
        let Subject { visit, kind, .. } = self.subject;
        match &self.subject.current {
            Some(current) => kind.family.address(visit.qmgr(), current),
            None => visit.url(kind.family.list()),
        }
    }

    async fn page(&self) -> Result<Page> {
        let subject = &self.subject;
        let (visit, family) = (subject.visit, subject.kind.family);
        let is_administrator = visit.is_administrator();
        let mut body = Html::default();
        if let Some(error) = &self.error {
            let is_stale = error.reason == Some(ReasonCode::CHANGED_MEANWHILE);
            let reload = ui::button(&self.address(), "Show the current values");
            body += ui::error_notice(error) + ui::row(reload).only_if(is_stale);
        }
        body += subject.scope(&self.inputs).only_if(is_administrator);
        let list = format!("{} of {}", family.title(), visit.qmgr());
        let titled = |title, body| Page::new(title, body).under(&visit.url(family.list()), &list);
        let page = match &subject.current {
            None => titled(format!("New {}", family.label()), body + self.definition())
                .action(visit.qmgr_switch()),
            Some(current) => {
                body += Box::pin(status::card(subject, current)).await?;
                let is_alterable = is_administrator && !subject.is_of_application();
                body += is_alterable.then(|| self.settings());
                body += queue::attributes("All attributes", current);
                body += is_administrator.then(|| self.deletion());
                if subject.kind.word == "QLOCAL" {
                    queue::page(visit, subject.name, body)
                } else {
                    titled(format::shorten(subject.name, 120), body)
                        .action(status::actions(subject))
                }
            }
        };
        Ok(page.status(self.error.as_ref().map_or(StatusCode::OK, |it| it.status)))
    }

    fn definition(&self) -> Html {
        let Subject {
            visit, kind, name, ..
        } = self.subject;
        let family = kind.family;
        let types = family.kinds().map(|other| Tab {
            label: other.label,
            href: url(
                family.page(),
                &[("qmgr", visit.qmgr()), ("type", other.word)],
            ),
            current: other.word == kind.word,
        });
        let types = ui::switch("Type", types.collect()).only_if(!kind.label.is_empty());
        let (label, name) = match kind.word {
            "BLOCKADDR" => ("Channel profile", "*"),
            _ if family == Family::ChannelRule => ("Channel profile", name),
            _ => ("Name (case-sensitive)", name),
        };
        let name = Field::new(family.name_parameter(), label, name).required();
        let form = self.subject.form().field(name.error(&self.name_error));
        let create = self.subject.create_label(&self.inputs);
        let form = self.inputs.render(form).primary(&create, "define");
        ui::row(types) + ui::card("Settings", self.advice() + form)
    }

    fn settings(&self) -> Html {
        let form = self.inputs.render(self.subject.form());
        ui::card("Settings", self.advice() + form.primary("Save", "alter"))
    }

    fn advice(&self) -> Html {
        let kind = self.subject.kind;
        if kind.word == "BLOCKADDR" {
            let text =
                "Blocked addresses cannot use the console or REST either. Do not block your own.";
            return ui::notice(Tone::Warn, text);
        }
        ui::note("An empty number stands for its default.").only_if(kind.rule_type().is_none())
    }

    fn deletion(&self) -> Html {
        let Subject { kind, name, .. } = self.subject;
        let note = match kind.family {
            Family::Queue => {
                "An open queue cannot be deleted. If it holds messages or other objects name it, you see a preview first. Its authority records go with it."
            }
            Family::Channel => "A running or in-doubt channel cannot be deleted.",
            Family::Topic => "If subscriptions depend on it, you see a preview first.",
            Family::Subscription => {
                "A managed queue goes with its subscription. If it holds messages, you see a preview first."
            }
            Family::ChannelRule => {
                "Partners that it matches are then subject to the other records."
            }
        };
        let label = format!("Type {} to confirm", name.trim());
        let typed = Field::new("typed", &label, "").required();
        let form = self.subject.form().field(typed.error(&self.name_error));
        let delete = format!("Delete {}", kind.family.label());
        ui::card("Delete", ui::note(note) + form.danger(&delete, "delete"))
    }
}

/// The error above a form whose fields show the details.
pub(super) fn refused(status: StatusCode) -> Error {
    Error::new(status, "nothing was changed. Correct the marked fields.")
}

/// The attribute that a refusal is about. Only the fixed start of a report is read, because the rest can repeat the user's text.
fn keyword_of(error: &Error) -> Option<String> {
    let (id, text) = error.text.split_once(": ")?;
    let rest = match (id, error.reason?) {
        ("FMQ8037E", ReasonCode::TOPIC_STRING_ERROR) => "TOPICSTR",
        ("FMQ8037E", ReasonCode::UNKNOWN_OBJECT_NAME) => "TOPICOBJ",
        ("FMQ8037E", _) => text.rsplit_once(" is not valid: ")?.1,
        ("AMQ8692E", _) => "SSLPEER",
        _ => text.strip_prefix("Attribute ")?,
    };
    rest.split(' ').next().map(str::to_ascii_uppercase)
}
