//! Commands on whole subtrees that only the plain shell has.

pub mod copy;
pub mod diff;
pub mod export;
mod file;
pub mod import;
pub mod look;
mod other;
pub mod prune;
pub mod watch;

use crate::answer::Presenter;
use crate::format::data_value;
use crate::run::Run;

/// Tells the user what an early stop means, if it is dropped by an error or by Ctrl-C.
pub struct Unfinished<'a> {
    show: &'a dyn Presenter,
    note: Option<String>,
}

impl<'a> Unfinished<'a> {
    pub fn new(run: &'a Run<'_>, note: String) -> Unfinished<'a> {
        Unfinished { show: run.show.as_ref(), note: Some(note) }
    }

    pub fn finish(mut self) {
        self.note = None;
    }
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some(note) = &self.note {
            self.show.note(note);
        }
    }
}

/// Tells the user how many ephemeral znodes `export`, `import` or `cp` has skipped, if any.
fn note_ephemerals(show: &dyn Presenter, count: usize) {
    if count > 0 {
        let (znodes, verb) = if count == 1 { ("znode", "was") } else { ("znodes", "were") };
        show.note(&format!(
            "{count} ephemeral {znodes} {verb} left out, because such znodes belong to a session"
        ));
    }
}

/// Data in a few words.
fn short(data: Option<&[u8]>) -> String {
    /// Characters that are shown.
    const SHOWN: usize = 60;
    let (kind, value) = data_value(data);
    let Some(text) = value.as_str() else { return "null".to_owned() };
    let shown: String = text.chars().take(SHOWN).collect();
    let more = if shown.len() < text.len() { "…" } else { "" };
    let size = data.unwrap_or_default().len();
    match (kind, more) {
        ("data", "") => format!("{text:?}"),
        ("data", _) => format!("{shown:?}… ({size} bytes)"),
        _ => format!("base64 {shown}{more} ({size} bytes)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_shown_in_a_few_words() {
        assert_eq!(short(None), "null");
        assert_eq!(short(Some(b"a\n\x1b")), r#""a\n\u{1b}""#);
        assert_eq!(short(Some(&[255, 0])), "base64 /wA= (2 bytes)");
        assert!(short(Some(&[b'x'; 500])).ends_with("x\"… (500 bytes)"));
    }
}
