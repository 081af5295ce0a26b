//! Reads text and forms from the console's HTML, as far as the tests need that.

/// A tag without its angle brackets, and the text up to the next tag.
fn tags(html: &str) -> impl Iterator<Item = (&str, &str)> {
    html.split('<').skip(1).map(|piece| piece.split_once('>').expect("each tag is closed"))
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    let (_, rest) = tag.split_once(&format!(" {name}=\""))?;
    Some(unescape(rest.split_once('"')?.0))
}

fn unescape(html: &str) -> String {
    let mut pieces = html.split('&');
    let mut text = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (entity, rest) = piece.split_once(';').expect("each & begins a reference");
        text.push(match entity {
            "amp" => '&',
            "lt" => '<',
            "gt" => '>',
            "quot" => '"',
            "nbsp" => '\u{a0}',
            _ => char::from_u32(entity.strip_prefix('#').unwrap().parse().unwrap()).unwrap(),
        });
        text.push_str(rest);
    }
    text
}

/// The text between the tags.
pub fn text(html: &str) -> String {
    tags(html).map(|(_, text)| unescape(text)).collect()
}

/// The fields that a browser would send.
#[derive(Clone, Debug, Default)]
pub struct Form {
    pub action: String,
    pub fields: Vec<(String, String)>,
}

impl Form {
    pub fn get(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|field| field.0 == name).map(|field| field.1.as_str())
    }

    pub fn set(self, name: &str, value: &str) -> Form {
        let mut form = self.without(name);
        form.fields.push((name.to_owned(), value.to_owned()));
        form
    }

    pub fn without(mut self, name: &str) -> Form {
        self.fields.retain(|field| field.0 != name);
        self
    }

    /// Encodes the fields. As in a browser, every line break becomes CRLF.
    pub fn body(&self) -> String {
        let crlf = |value| line_feeds(value).replace('\n', "\r\n");
        let pairs = self.fields.iter().map(|(name, value)| (name, crlf(value)));
        url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }
}

fn line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// The forms of a page. As in a browser, line breaks become LF, NUL is replaced, and a text area
/// loses its first line break.
pub fn forms(html: &str) -> Vec<Form> {
    let html = line_feeds(html).replace('\0', "\u{fffd}");
    let (mut forms, mut select) = (Vec::<Form>::new(), String::new());
    for (tag, text) in tags(&html) {
        let (name, value) = (attribute(tag, "name"), attribute(tag, "value"));
        let (name, value) = match (tag.split(' ').next().unwrap(), name) {
            ("form", _) => {
                forms.push(Form { action: attribute(tag, "action").unwrap(), fields: Vec::new() });
                continue;
            }
            ("input", _) if tag.contains("type=\"checkbox\"") && !tag.contains(" checked") => {
                continue;
            }
            ("input", Some(name)) => (name, value.unwrap_or_default()),
            ("textarea", Some(name)) => (name, unescape(text.strip_prefix('\n').unwrap_or(text))),
            ("select", Some(name)) => {
                select = name;
                continue;
            }
            ("option", _) if tag.contains(" selected") => (select.clone(), value.unwrap()),
            ("option", _) if forms.last().unwrap().get(&select).is_none() => {
                (select.clone(), value.unwrap())
            }
            _ => continue,
        };
        let form = forms.pop().unwrap();
        forms.push(form.set(&name, &value));
    }
    forms
}
