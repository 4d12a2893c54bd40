//! The fields of a form, generated from an attribute table, and the changes that the user made to them.

use std::collections::BTreeMap;

use ferrymq_mqsc::{Command, list_items};
use ferrymq_objects::{AttributeForm, AttributeProblem, AttributeSpec, flag_word};

use super::kind::Kind;
use super::labels::Label;
use crate::console::params::Params;
use crate::console::ui::{self, Field, Form, Html};
use crate::error::Result;
use crate::mqsc::Object;

/// Attribute values by keyword, as `DISPLAY` shows them.
#[derive(Debug, Clone, Default)]
pub(super) struct Values(BTreeMap<String, String>);

impl Values {
    pub(super) fn of(object: &Object) -> Self {
        let mut values = Self::default();
        for (keyword, value) in object.pairs() {
            values.set(keyword, value);
        }
        // `DISPLAY` shows the managed queue here, which is not part of the definition.
        if values.get("DESTCLAS") == "MANAGED" {
            values.set("DEST", "");
        }
        values
    }

    /// Empty if there is none.
    pub(super) fn get(&self, keyword: &str) -> &str {
        self.0.get(keyword).map_or("", String::as_str)
    }

    pub(super) fn set(&mut self, keyword: &str, value: &str) {
        self.0.insert(keyword.to_owned(), value.to_owned());
    }
}

#[derive(Debug)]
struct Input {
    spec: &'static AttributeSpec,
    label: Label,
    /// The value with which the form was first shown.
    before: String,
    value: String,
    /// What an empty field stands for.
    blank: String,
    error: String,
}

impl Input {
    fn new(spec: &'static AttributeSpec, label: Label, current: &str, default: &str) -> Self {
        let takes_blank = spec.form.read("").is_ok();
        let blank = if takes_blank { "" } else { default };
        let value = if current.is_empty() { blank } else { current };
        Self {
            spec,
            label,
            before: value.to_owned(),
            value: value.to_owned(),
            blank: blank.to_owned(),
            error: String::new(),
        }
    }

    /// The name of the hidden field that carries `before`.
    fn before_name(&self) -> String {
        format!("was.{}", self.spec.keyword)
    }

    fn fill(&mut self, params: &Params) {
        let sent = |name: &str| params.pairs().find(|pair| pair.0 == name).map(|it| it.1);
        let Some(value) = sent(self.spec.keyword) else {
            return;
        };
        if let Some(before) = sent(&self.before_name()) {
            before.clone_into(&mut self.before);
        }
        // Leading spaces are part of a text.
        let value = match self.spec.form {
            AttributeForm::Text { .. } => value.trim_end(),
            _ if value == self.before => value,
            _ => value.trim(),
        };
        self.value = if value.is_empty() {
            self.blank.as_str()
        } else {
            value
        }
        .to_owned();
        if self.is_changed()
            && let Some(allowed) = self.expected()
        {
            self.error = format!("Expected {allowed}.");
        }
    }

    fn is_changed(&self) -> bool {
        self.value != self.before
    }

    /// What the attribute takes, if it does not take the value.
    fn expected(&self) -> Option<String> {
        let read = match self.spec.form {
            AttributeForm::Flag if FLAG.contains(&self.value.as_str()) => return None,
            AttributeForm::Flag => return Some(FLAG.join(" or ")),
            form if form.takes_several() => {
                form.read_list(list_items(&self.value).iter().map(String::as_str))
            }
            form => form.read(&self.value),
        };
        read.err().map(|problem| match problem {
            AttributeProblem::Value { allowed, .. } => allowed,
            _ => self.spec.form.allowed(),
        })
    }

    fn add_to(&self, command: Command) -> Result<Command> {
        let keyword = self.spec.keyword;
        Ok(match self.spec.form {
            AttributeForm::Flag => command.request(&flag_word(keyword, self.value == "YES"))?,
            form if form.takes_several() => {
                command.set_list(keyword, list_items(&self.value).iter().map(String::as_str))
            }
            _ => command.set(keyword, &self.value),
        })
    }

    fn field(&self) -> Html {
        let field = Field::new(self.spec.keyword, &self.label.text, &self.value).error(&self.error);
        let words: &[&str] = match self.spec.form {
            AttributeForm::Words(words) => words,
            AttributeForm::Flag => &FLAG,
            AttributeForm::ConnectionName => return field.example("host(1414)").into(),
            _ => return field.example(&self.blank).into(),
        };
        // Without a default object, the default is not known.
        let unknown = self.before.is_empty().then_some(("", "Default"));
        let words = words.iter().map(|word| (*word, *word));
        let options: Vec<_> = unknown.into_iter().chain(words).collect();
        field.select(&options).into()
    }
}

const FLAG: [&str; 2] = ["YES", "NO"];

/// The attributes that a form offers.
#[derive(Debug)]
pub(super) struct Inputs(Vec<Input>);

impl Inputs {
    /// An attribute without effect is offered only where it is set, so that it can be cleared.
    pub(super) fn new(kind: Kind, current: &Values, defaults: &Values, omitted: &[&str]) -> Self {
        let offered = kind.attributes().into_iter().filter(|spec| {
            let is_constant =
                matches!(spec.form, AttributeForm::Words([_])) || spec.keyword == "HARDENBO";
            spec.settable && !is_constant && !omitted.contains(&spec.keyword)
        });
        let inputs = offered.filter_map(|spec| {
            let keyword = spec.keyword;
            let (current, default) = (current.get(keyword), defaults.get(keyword));
            let label = match kind.no_effect(keyword) {
                None => Label::of(spec),
                Some(_) if current == default => return None,
                Some(no_effect) => Label::without_effect(keyword, no_effect.why),
            };
            Some(Input::new(spec, label, current, default))
        });
        let mut inputs: Vec<_> = inputs.collect();
        inputs.sort_by(|a, b| a.label.cmp(&b.label));
        Self(inputs)
    }

    /// Takes the submitted values and checks them. A field that was not sent keeps its value.
    pub(super) fn fill(&mut self, params: &Params) {
        for input in &mut self.0 {
            input.fill(params);
        }
    }

    pub(super) fn value(&self, keyword: &str) -> &str {
        let found = self.0.iter().find(|input| input.spec.keyword == keyword);
        found.map_or("", |input| &input.value)
    }

    /// The label, the former value and the new value of each changed attribute.
    pub(super) fn changes(&self) -> impl Iterator<Item = [&str; 3]> {
        let changed = self.0.iter().filter(|input| input.is_changed());
        changed.map(|it| [&it.label.text, &it.before, &it.value].map(String::as_str))
    }

    /// The new value, if the user changed the attribute.
    pub(super) fn changed(&self, keyword: &str) -> Option<&str> {
        let found = self.0.iter().find(|input| input.spec.keyword == keyword)?;
        found.is_changed().then_some(found.value.as_str())
    }

    /// Shows an error at a field. Returns whether the form has that field.
    pub(super) fn refuse(&mut self, keyword: &str, error: &str) -> bool {
        let found = self.0.iter_mut().find(|it| it.spec.keyword == keyword);
        found
            .map(|input| error.clone_into(&mut input.error))
            .is_some()
    }

    pub(super) fn has_errors(&self) -> bool {
        self.0.iter().any(|input| !input.error.is_empty())
    }

    /// Adds the changed attributes to a command, or all of them to one that `replaces` the object.
    pub(super) fn add_to(&self, command: Command, replaces: bool) -> Result<Command> {
        self.0
            .iter()
            .filter(|input| replaces || input.is_changed())
            .try_fold(command, |command, input| input.add_to(command))
    }

    pub(super) fn render(&self, mut form: Form) -> Form {
        let mut section = "";
        for input in &self.0 {
            if input.label.section != section {
                section = input.label.section;
                form = form.field(ui::tag("h3", "", section));
            }
            form = form
                .hidden([(input.before_name().as_str(), input.before.as_str())])
                .field(input.field());
        }
        form
    }
}
