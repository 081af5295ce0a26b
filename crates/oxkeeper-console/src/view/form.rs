//! Forms. The template adds the CSRF token to every form that is sent with POST.

use super::{Text, Tone};

#[derive(Debug)]
pub struct Form {
    /// The route that receives the form.
    pub route: &'static str,
    pub is_post: bool,
    /// Whether the page's script submits the form as soon as it has loaded.
    pub is_automatic: bool,
    pub hidden: Vec<(&'static str, String)>,
    pub fields: Vec<Field>,
    pub button: Text,
    /// [`Tone::Bad`] marks a button that destroys data, and [`Tone::Good`] the main action.
    pub tone: Tone,
    /// The target of a link that leaves the form.
    pub cancel: Option<String>,
}

#[derive(Debug)]
pub struct Field {
    pub name: &'static str,
    pub label: Text,
    /// The exact value, which the browser sends back.
    pub value: String,
    pub hint: Option<Text>,
    pub input: Input,
}

#[derive(Debug)]
pub enum Input {
    /// One line, with its `type` and `autocomplete` attributes.
    Line(&'static str, &'static str),
    /// Several lines. With `true`, the script offers to fill the field from a file, as base64.
    Area(bool),
    Checkbox(bool),
    /// The values and labels of a selection.
    Choice(Vec<(String, Text)>),
}

impl Form {
    /// A form that only selects what a page shows. It is laid out in one line.
    pub fn get(route: &'static str, button: &str) -> Form {
        Form {
            route,
            is_post: false,
            is_automatic: false,
            hidden: Vec::new(),
            fields: Vec::new(),
            button: button.into(),
            tone: Tone::Neutral,
            cancel: None,
        }
    }

    pub fn post(route: &'static str, button: impl Into<Text>, tone: Tone) -> Form {
        Form { is_post: true, button: button.into(), tone, ..Form::get(route, "") }
    }

    pub fn hidden(mut self, name: &'static str, value: impl ToString) -> Form {
        self.hidden.push((name, value.to_string()));
        self
    }

    pub fn field(mut self, field: Field) -> Form {
        self.fields.push(field);
        self
    }

    pub fn cancel(self, href: String) -> Form {
        Form { cancel: Some(href), ..self }
    }
}

impl Field {
    fn new(name: &'static str, label: &str, value: &str, input: Input) -> Field {
        Field { name, label: label.into(), value: value.to_owned(), hint: None, input }
    }

    pub fn text(name: &'static str, label: &str, value: &str) -> Field {
        Field::new(name, label, value, Input::Line("text", "off"))
    }

    pub fn user(value: &str) -> Field {
        Field::new("user", "User", value, Input::Line("text", "username"))
    }

    pub fn password() -> Field {
        Field::new("password", "Password", "", Input::Line("password", "current-password"))
    }

    pub fn area(name: &'static str, label: &str, value: &str) -> Field {
        Field::new(name, label, value, Input::Area(false))
    }

    /// A text area for znode data, which can also be filled from a file.
    pub fn data(value: &str) -> Field {
        Field::new("data", "Data", value, Input::Area(true))
    }

    pub fn checkbox(name: &'static str, label: &str, is_checked: bool) -> Field {
        Field::new(name, label, "yes", Input::Checkbox(is_checked))
    }

    pub fn choice<V: ToString, L: Into<Text>>(
        name: &'static str,
        label: &str,
        value: &str,
        choices: impl IntoIterator<Item = (V, L)>,
    ) -> Field {
        let choices = choices.into_iter().map(|(value, label)| (value.to_string(), label.into()));
        Field::new(name, label, value, Input::Choice(choices.collect()))
    }

    pub fn hint(self, hint: impl Into<Text>) -> Field {
        Field { hint: Some(hint.into()), ..self }
    }
}
