//! The CSV output of `oxkeeper top`. A figure that is not known is an empty field.

use oxkeeper_admin::activity::Counts;

use super::View;

pub const HEADER: &str = "kind,name,address,requests,reads,writes,read_bytes,written_bytes\n";

impl View {
    /// Returns the rows of all tables as one table.
    pub(super) fn csv(&self) -> String {
        let only = |requests| Counts { requests, ..Counts::default() };
        let mut text = HEADER.to_owned();
        for (name, rate) in &self.operations {
            text += &line("operation", name, "", &only(*rate));
        }
        for (path, counts) in &self.paths {
            text += &line("path", path, "", counts);
        }
        for client in &self.clients {
            text += &line("client", &client.session, &client.from, &client.counts);
        }
        for host in &self.hosts {
            text += &line("host", &host.host, "", &host.counts);
        }
        for error in &self.errors {
            text += &line("error", &error.error, "", &only(error.requests));
        }
        for herd in &self.herds {
            let [path, from] = [&herd.path, &herd.from].map(|it| it.as_deref().unwrap_or_default());
            text += &line("herd", path, from, &only(herd.notifications));
        }
        text
    }
}

pub fn line(kind: &str, name: &str, address: &str, counts: &Counts<f64>) -> String {
    let field = |value: Option<f64>| value.map_or(String::new(), |value| format!("{value:.3}"));
    let Counts { requests, reads, writes, read_bytes, written_bytes } = *counts;
    let numbers = [Some(requests), reads, writes, read_bytes, written_bytes];
    format!("{kind},{},{},{}\n", text(name), text(address), numbers.map(field).join(","))
}

/// Returns a field that a spreadsheet takes for text, and never for a formula.
///
/// An apostrophe is put before a sign that would begin a formula. That is also done after a
/// semicolon, a tab or a line break, where a spreadsheet with another separator begins a new cell.
fn text(value: &str) -> String {
    let mut field = String::new();
    for part in value.split_inclusive([';', '\t', '\n', '\r']) {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        if start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) {
            field.push('\'');
        }
        field += part;
    }
    if field.starts_with(char::is_whitespace) {
        field.insert(0, '\'');
    }
    match field.contains([',', ';', '"', '\t', '\n', '\r']) {
        true => format!("\"{}\"", field.replace('"', "\"\"")),
        false => field,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_text_is_one_field_and_no_formula() {
        for (value, field) in [
            ("/a=b-c", "/a=b-c"),
            ("=1+1", "'=1+1"),
            (" @x", "' @x"),
            ("-1,2", "\"'-1,2\""),
            ("/a;+1", "\"/a;'+1\""),
            ("/a\"\n=1", "\"/a\"\"\n'=1\""),
        ] {
            assert_eq!(text(value), field);
        }
    }
}
