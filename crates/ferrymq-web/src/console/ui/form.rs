//! Forms. They work without JavaScript; with it, an error appears in place and the input is kept.

use askama::Template;

use super::Html;

#[derive(Debug)]
struct Button {
    label: String,
    /// Sent as the parameter `action`, unless it is empty.
    action: &'static str,
    class: &'static str,
}

#[derive(Debug, Default, Template)]
#[template(path = "form.html")]
pub(crate) struct Form {
    method: &'static str,
    action: String,
    layout: &'static str,
    in_place: bool,
    question: Option<String>,
    hidden: Vec<(String, String)>,
    fields: Html,
    buttons: Vec<Button>,
    beside: Html,
}

impl Form {
    /// A filter bar, whose values become part of the URL.
    pub(crate) fn get(action: &str) -> Self {
        Self {
            method: "get",
            action: action.to_owned(),
            layout: "filter",
            ..Self::default()
        }
    }

    /// Pages use `Visit::form`, which adds the CSRF token.
    pub(crate) fn post(action: &str) -> Self {
        Self {
            method: "post",
            layout: "inline",
            in_place: true,
            ..Self::get(action)
        }
    }

    /// For a form whose response is a page rather than a redirect.
    pub(crate) fn navigating(self) -> Self {
        Self {
            in_place: false,
            ..self
        }
    }

    /// Asks before submitting.
    pub(crate) fn confirm(self, question: String) -> Self {
        Self {
            question: Some(question),
            ..self
        }
    }

    pub(crate) fn hidden<'a>(
        mut self,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        self.hidden.extend(
            pairs
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        self
    }

    pub(crate) fn field(mut self, field: impl Into<Html>) -> Self {
        if self.layout == "inline" {
            self.layout = "fields";
        }
        self.fields += field;
        self
    }

    /// Puts a table with checkboxes into the form; the buttons act on the selected rows.
    pub(crate) fn selecting(self, table: Html) -> Self {
        Self {
            layout: "selection",
            fields: table,
            ..self
        }
    }

    fn with_button(mut self, label: &str, action: &'static str, class: &'static str) -> Self {
        self.buttons.push(Button {
            label: label.to_owned(),
            action,
            class,
        });
        self
    }

    pub(crate) fn button(self, label: &str, action: &'static str) -> Self {
        self.with_button(label, action, "")
    }

    pub(crate) fn primary(self, label: &str, action: &'static str) -> Self {
        self.with_button(label, action, "primary")
    }

    pub(crate) fn danger(self, label: &str, action: &'static str) -> Self {
        self.with_button(label, action, "danger")
    }

    /// Adds a link or a note after the buttons.
    pub(crate) fn beside(self, beside: Html) -> Self {
        Self { beside, ..self }
    }
}

impl From<Form> for Html {
    fn from(form: Form) -> Self {
        Self::render(&form)
    }
}

#[derive(Debug)]
enum Control<'a> {
    Input {
        kind: &'static str,
        autocomplete: &'static str,
    },
    /// Values and their labels.
    Select(&'a [(&'a str, &'a str)]),
    Area {
        rows: u8,
    },
    /// Checked if the value is not empty.
    Checkbox,
}

#[derive(Debug, Template)]
#[template(path = "field.html")]
pub(crate) struct Field<'a> {
    name: &'a str,
    label: &'a str,
    value: &'a str,
    example: &'a str,
    error: &'a str,
    required: bool,
    control: Control<'a>,
}

impl<'a> Field<'a> {
    pub(crate) const fn new(name: &'a str, label: &'a str, value: &'a str) -> Self {
        Self {
            name,
            label,
            value,
            example: "",
            error: "",
            required: false,
            control: Control::Input {
                kind: "text",
                autocomplete: "off",
            },
        }
    }

    pub(crate) const fn checkbox(name: &'a str, label: &'a str, checked: bool) -> Self {
        Self {
            control: Control::Checkbox,
            ..Self::new(name, label, if checked { "yes" } else { "" })
        }
    }

    /// Sets the `type` and `autocomplete` attributes.
    pub(crate) const fn input(self, kind: &'static str, autocomplete: &'static str) -> Self {
        Self {
            control: Control::Input { kind, autocomplete },
            ..self
        }
    }

    pub(crate) const fn select(self, options: &'a [(&'a str, &'a str)]) -> Self {
        Self {
            control: Control::Select(options),
            ..self
        }
    }

    pub(crate) const fn area(self, rows: u8) -> Self {
        Self {
            control: Control::Area { rows },
            ..self
        }
    }

    pub(crate) const fn example(self, example: &'a str) -> Self {
        Self { example, ..self }
    }

    /// Says why the value was refused, unless `error` is empty. The first such field gets the focus.
    pub(crate) const fn error(self, error: &'a str) -> Self {
        Self { error, ..self }
    }

    pub(crate) const fn required(self) -> Self {
        Self {
            required: true,
            ..self
        }
    }
}

impl From<Field<'_>> for Html {
    fn from(field: Field<'_>) -> Self {
        Self::render(&field)
    }
}
