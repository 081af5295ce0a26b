//! Finds and decodes a JAAS file as Java does, and supplies the properties that every JVM has.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use oxkeeper_common::text;

/// Returns the file that `setting`, a value of `java.security.auth.login.config`, names.
///
/// The value is a path or a `file:` URL. It may begin with `=` and contain `${property}`, which
/// `property` supplies. A value that names an unset property is taken literally.
pub fn path(setting: &str, property: impl Fn(&str) -> Option<String>) -> PathBuf {
    let setting = setting.trim_start_matches('=');
    let setting = super::expand(setting, &property).unwrap_or_else(|| setting.to_owned());
    let Some(url) = setting.strip_prefix("file:") else { return setting.into() };
    let path = url.strip_prefix("//localhost/").or_else(|| url.strip_prefix("///"));
    let path = path.map_or(url.to_owned(), |path| format!("/{path}"));
    percent_decoded(&path).unwrap_or(path).into()
}

/// Returns `None` if an escape is malformed, or if the result is not UTF-8.
fn percent_decoded(text: &str) -> Option<String> {
    let decoded = percent_encoding::percent_decode_str(text).decode_utf8().ok()?;
    // Each valid escape shortens the text by two bytes.
    (decoded.len() + 2 * text.matches('%').count() == text.len()).then(|| decoded.into_owned())
}

/// Reads the text of a JAAS file for [`super::JaasFile::parse`]. Bytes that are not UTF-8 become
/// U+FFFD, which the parser accepts only in comments.
///
/// # Errors
///
/// Fails if the file cannot be read or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    text::read_lossy(path)
}

/// Returns the value that a JVM gives the system property `name` when no `-D` flag sets it.
pub fn standard_property(name: &str) -> Option<String> {
    match name {
        "user.name" => account_field(0).or_else(|| env::var("USER").ok()),
        "user.home" => account_field(5).or_else(|| env::var("HOME").ok()),
        "user.dir" => env::current_dir().ok()?.into_os_string().into_string().ok(),
        "java.home" => env::var("JAVA_HOME").ok(),
        "java.io.tmpdir" => Some("/tmp".to_owned()),
        "file.separator" => Some("/".to_owned()),
        "path.separator" => Some(":".to_owned()),
        "line.separator" => Some("\n".to_owned()),
        _ => None,
    }
}

/// Returns a field of this user's line in `/etc/passwd`, which Java prefers to the environment.
fn account_field(index: usize) -> Option<String> {
    let uid = fs::metadata("/proc/self").ok()?.uid().to_string();
    let accounts = text::read_lossy("/etc/passwd").ok()?;
    let own = accounts.lines().find(|line| line.split(':').nth(2) == Some(&uid))?;
    own.split(':').nth(index).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jaas::{JaasFile, Problem};

    #[test]
    fn the_file_is_named_by_a_path_or_a_url() {
        let property = |name: &str| (name == "conf").then(|| "/a b".to_owned());
        for setting in [
            "/a b/j",
            "=/a b/j",
            "${conf}${/}j",
            "file:/a b/j",
            "file:///a%20b/j",
            "=file://localhost/a%20b/j",
        ] {
            assert_eq!(path(setting, property).to_str(), Some("/a b/j"), "{setting}");
        }
        assert_eq!(path("/a%20b/${unset}", property).to_str(), Some("/a%20b/${unset}"));
    }

    #[test]
    fn the_file_is_read_as_editors_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let parse = |bytes: &[u8]| {
            fs::write(&file, bytes).unwrap();
            JaasFile::parse(&read(file.path()).unwrap(), |_| None).map_err(|error| error.problem)
        };
        let clean = "Server {\n a.B required\n user_bob=\"größe\";\n};\n";
        let expected = parse(clean.as_bytes());
        assert!(expected.as_ref().unwrap().section("Server").is_some());
        let saved = format!("\u{feff}{}", clean.replace('\n', "\r\n\r\n"));
        for bytes in [
            saved.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            [b"/* gr\xf6\xdfe */ // \x93\n", clean.as_bytes()].concat(),
            saved.into_bytes(),
        ] {
            assert_eq!(parse(&bytes), expected);
        }
        assert_eq!(parse(b"S { a.B required user_bob=\"\xf6\"; };"), Err(Problem::NotUtf8));
        for (text, c) in [("\u{a0}Server { };", '\u{a0}'), ("S { a.B required a=“b”; };", '“')]
        {
            assert!(parse(text.as_bytes()).is_ok(), "{text}");
            assert_eq!(JaasFile::find_typographic(text).unwrap().problem, Problem::Typographic(c));
        }
        assert_eq!(JaasFile::find_typographic("S { a.B required a=\"“b”\"; }; // “"), None);
        let two_words = "S { a.B required a=“b c”; };";
        assert_eq!(parse(two_words.as_bytes()), Err(Problem::Typographic('“')));
    }
}
