//! Reads the default realm from a `krb5.conf` and the files that it includes.
//!
//! The rules are those of Java's `sun.security.krb5.Config`: section names ignore case, values may
//! be quoted, the first value wins, and a comment needs a line of its own.

use std::path::{Path, PathBuf};
use std::{fs, io};

use oxkeeper_common::{bounded, text};

/// The result of reading a `krb5.conf`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// The realm that the `auth_to_local` rule `DEFAULT` applies to.
    pub default_realm: Option<String>,
    /// Files that could not be read, and lines that Java reads differently, for the log.
    pub warnings: Vec<String>,
}

impl Profile {
    /// Reads `files` in order, with everything that they include.
    pub fn read(files: impl IntoIterator<Item = PathBuf>) -> Profile {
        let mut reader = Reader::default();
        files.into_iter().for_each(|file| reader.file(&file));
        reader.profile
    }
}

/// Returns the `default_realm` in the text of one `krb5.conf`, without following includes.
pub fn default_realm(krb5_conf: &str) -> Option<&str> {
    directives(krb5_conf).find_map(|directive| match directive {
        Directive::DefaultRealm(realm) => Some(realm),
        _ => None,
    })
}

enum Directive<'a> {
    DefaultRealm(&'a str),
    Include(&'a str),
    IncludeDirectory(&'a str),
}

/// The lines of `text` that decide the default realm, in order.
fn directives(text: &str) -> impl Iterator<Item = Directive<'_>> {
    let (mut in_defaults, mut depth) = (false, 0_u32);
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
    lines.filter_map(move |line| {
        match line.split_once([' ', '\t']) {
            Some(("include", path)) => return Some(Directive::Include(path.trim())),
            Some(("includedir", path)) => return Some(Directive::IncludeDirectory(path.trim())),
            _ => {}
        }
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            (in_defaults, depth) = (name.trim().eq_ignore_ascii_case("libdefaults"), 0);
        } else if line.starts_with('}') {
            depth = depth.saturating_sub(1);
        } else if line.starts_with('{') {
            depth += 1;
        } else if let Some((key, value)) = line.split_once('=') {
            let value = value.trim();
            if value == "{" {
                depth += 1;
            } else if in_defaults && depth == 0 && key.trim() == "default_realm" {
                let unquoted = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
                let value = unquoted('"').or_else(|| unquoted('\'')).unwrap_or(value);
                return Some(Directive::DefaultRealm(value.trim()));
            }
        }
        None
    })
}

#[derive(Default)]
struct Reader {
    profile: Profile,
    /// Canonical paths of the files read so far. Each is read once, which ends include cycles.
    seen: Vec<PathBuf>,
}

impl Reader {
    fn file(&mut self, path: &Path) {
        if let Err(error) = self.try_file(path) {
            self.warn(path, &format!("cannot read the Kerberos configuration: {error}"));
        }
    }

    fn try_file(&mut self, path: &Path) -> io::Result<()> {
        let canonical = path.canonicalize()?;
        if self.seen.contains(&canonical) {
            return Ok(());
        }
        self.seen.push(canonical);
        let bytes = bounded::read(path)?;
        if text::is_utf16(&bytes) || bytes.starts_with(text::MARK) {
            let problem = "the file has a byte-order mark or is UTF-16, which the Kerberos library \
                           and Java misread. Save it as UTF-8 without a byte-order mark";
            self.warn(path, problem);
        }
        for directive in directives(&text::decode(&bytes, |_| true)?) {
            match directive {
                Directive::Include(file) => self.file(Path::new(file)),
                Directive::IncludeDirectory(directory) => self.directory(Path::new(directory)),
                Directive::DefaultRealm(realm) => self.realm(path, realm),
            }
        }
        Ok(())
    }

    fn directory(&mut self, path: &Path) {
        let entries = match fs::read_dir(path) {
            Ok(entries) => entries,
            Err(error) => {
                return self.warn(path, &format!("cannot list the included directory: {error}"));
            }
        };
        // Backup files of editors and package managers are left out.
        let is_included = |name: &str| {
            name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'))
                || name.ends_with(".conf") && !name.starts_with('.')
        };
        let entries = entries.flatten();
        let entries = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_included));
        let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
        files.sort();
        files.iter().filter(|file| !file.is_dir()).for_each(|file| self.file(file));
    }

    fn realm(&mut self, path: &Path, realm: &str) {
        if self.profile.default_realm.is_some() {
            return;
        }
        if realm.contains(['#', ';']) {
            let problem = format!(
                "the default realm is read as {realm:?}, as in Java. Put a comment on a line of \
                 its own"
            );
            self.warn(path, &problem);
        }
        self.profile.default_realm = Some(realm.to_owned());
    }

    fn warn(&mut self, path: &Path, problem: &str) {
        self.profile.warnings.push(format!("{}: {problem}", path.display()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_realm_is_written_in_any_form_that_java_reads() {
        for text in [
            "[libdefaults]\ndefault_realm=A.ORG",
            "[libdefaults]\r\n\tdefault_realm = \"A.ORG\"\r\n",
            "[ LibDefaults ]\n default_realm = 'A.ORG'\n default_realm = B.ORG",
            "[libdefaults]\n#default_realm = B.ORG\n; x = {\n default_realm = A.ORG",
            "[libdefaults]\n app = {\n default_realm = B.ORG\n }\n default_realm = A.ORG",
            "[libdefaults]\n app =\n {\n default_realm = B.ORG\n }\n default_realm = A.ORG",
            "[libdefaults]\n[realms]\n default_realm = B.ORG\n[libdefaults]\n default_realm = A.ORG",
        ] {
            assert_eq!(default_realm(text), Some("A.ORG"), "{text}");
        }
    }

    #[test]
    fn includes_are_followed_in_order_and_once() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let realm = |name| format!("[libdefaults]\n default_realm = {name}\n");
        fs::create_dir_all(at("d/0")).unwrap();
        for (name, text) in [
            ("main", format!("include {}\n{}", at("second").display(), realm("MAIN"))),
            ("second", format!("includedir {}\n", at("d").display())),
            ("d/.hidden.conf", realm("HIDDEN")),
            ("d/a.conf.bak", realm("BACKUP")),
            ("d/b", format!("include {}\n", at("main").display())),
            ("d/c.conf", realm("FIRST")),
            ("d/d.conf", realm("SECOND")),
        ] {
            fs::write(at(name), text).unwrap();
        }
        let expected = Profile { default_realm: Some("FIRST".to_owned()), warnings: vec![] };
        assert_eq!(Profile::read([at("main")]), expected);
    }

    #[test]
    fn what_java_reads_differently_is_reported() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, realm, warning) in [
            ("\u{feff}[libdefaults]\ndefault_realm = A", "A", "byte-order mark"),
            ("[libdefaults]\ndefault_realm = A # main", "A # main", "line of its own"),
            ("include /nowhere/x\n[libdefaults]\ndefault_realm = A", "A", "/nowhere/x: cannot"),
        ] {
            fs::write(&file, text).unwrap();
            let profile = Profile::read([file.path().to_owned()]);
            assert_eq!(profile.default_realm.as_deref(), Some(realm));
            assert!(profile.warnings.concat().contains(warning), "{profile:?}");
        }
    }
}
