//! Contexts: ensembles by name, with what enters them, in `~/.config/oxkeeper/contexts.toml`.
//!
//! Only its owner may read the file, for it may hold a password.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_client::Access;
use oxkeeper_files::text;
use serde::{Deserialize, Serialize};

use crate::access::AccessArgs;
use crate::failure::Failure;
use crate::servers::{self, ServersArgs};

const AFTER_HELP: &str = "\
A context is used by --context NAME, by the variable OXKEEPER_CONTEXT, or, after `use`, by every command that names no
servers. They are kept in ~/.config/oxkeeper/contexts.toml, which only you can read.

Examples:
  oxkeeper context add prod --connect zk-0:2281,zk-1:2281 --ca ca.crt --auth-file ~/.zk-auth
  oxkeeper context use prod
  oxkeeper shell --context staging ls /";

/// Keep ensembles by name: servers, TLS, identity
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ContextArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Show all contexts; the one in use has a star
    List,
    /// Keep under this name what flags and variables say now
    Add {
        /// A word without : , /
        name: String,
        #[command(flatten)]
        servers: Box<ServersArgs>,
    },
    /// Ask these servers when a command names none; without a name, none
    Use {
        /// Its name
        name: Option<String>,
    },
    /// Forget a context
    Remove {
        /// Its name
        name: String,
    },
    /// Show a context, without its password
    Show {
        /// Its name [default: the one in use]
        name: Option<String>,
    },
}

/// Servers and what enters them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Context {
    /// Connect string.
    pub connect: String,
    /// scheme:proof
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<String>,
    /// File that holds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_file: Option<PathBuf>,
    /// TLS and SASL.
    #[serde(flatten)]
    pub access: AccessArgs,
}

impl Context {
    /// This; where it says nothing, the other.
    pub fn or(self, other: Context) -> Context {
        let has_auth = self.auth.is_some() || self.auth_file.is_some();
        let (auth, auth_file) = match has_auth {
            true => (self.auth, self.auth_file),
            false => (other.auth, other.auth_file),
        };
        Context { connect: self.connect, auth, auth_file, access: self.access.or(other.access) }
    }

    /// How the servers are entered.
    pub fn access(&self) -> Result<Access, Failure> {
        let access = self.access.access()?;
        let read = |file: &PathBuf| {
            let text = fs::read(file).and_then(|bytes| Ok(text::secret(&bytes)?));
            text.map_err(|error| Failure::usage(format!("{}: {error}", file.display())))
        };
        let auth = match (&self.auth, &self.auth_file) {
            (Some(auth), _) => auth.clone(),
            (None, Some(file)) => {
                let auth = read(file)?;
                if auth.trim() != auth {
                    eprintln!(
                        "warning: {}: the spaces around the text count as part of the identity",
                        file.display()
                    );
                }
                auth
            }
            (None, None) => return Ok(access),
        };
        let (scheme, proof) = auth.split_once(':').ok_or_else(|| {
            Failure::usage("the identity is not scheme:proof, for example digest:super:secret")
        })?;
        Ok(access.with_auth(scheme, proof))
    }
}

/// The whole file.
#[derive(Default, Serialize, Deserialize)]
struct Kept {
    /// The one in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    current: Option<String>,
    #[serde(default)]
    context: BTreeMap<String, Context>,
}

fn path() -> Option<PathBuf> {
    let folder = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")))?;
    Some(config.join("oxkeeper/contexts.toml"))
}

impl Kept {
    fn read() -> Result<Kept, Failure> {
        let Some(path) = path() else { return Ok(Kept::default()) };
        let about =
            |error: &dyn std::fmt::Display| Failure::new(format!("{}: {error}", path.display()));
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            // In a container the home may be another user's.
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied | NotADirectory) => {
                return Ok(Kept::default());
            }
            Err(error) => return Err(about(&error)),
        };
        let kept = Kept::parse(&bytes).map_err(|error| about(&error))?;
        let has_password = kept.context.values().any(|context| context.auth.is_some());
        let mode = fs::metadata(&path).map_err(|error| about(&error))?.permissions().mode();
        match has_password && mode & 0o077 != 0 {
            true => Err(about(&"it holds a password, and others can read it")
                .hint(format!("chmod 600 {}", path.display()))),
            false => Ok(kept),
        }
    }

    /// Parses the file. The error does not quote the line, which could hold a password.
    fn parse(bytes: &[u8]) -> Result<Kept, String> {
        let is_comment = |line: &str| line.trim_start().starts_with('#');
        let text = text::decode(bytes).and_then(|text| text.utf8_except(is_comment));
        let text = text.map_err(|error| error.to_string())?;
        toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start));
            match before {
                Some(before) => format!("line {}: {}", before.split('\n').count(), error.message()),
                None => error.message().to_owned(),
            }
        })
    }

    /// All or nothing, and nobody else's.
    fn write(&self) -> Result<(), Failure> {
        let path = path().ok_or_else(|| Failure::new("there is no home to keep contexts in"))?;
        let text = toml::to_string(self).map_err(|error| Failure::new(error.to_string()))?;
        replace(&path, &text).map_err(|error| Failure::new(format!("{}: {error}", path.display())))
    }

    fn named(&self, name: &str) -> Result<&Context, Failure> {
        self.context.get(name).ok_or_else(|| {
            Failure::usage(format!("there is no context '{name}'"))
                .hint("oxkeeper context list shows all, oxkeeper context add makes one")
        })
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    oxkeeper_files::replace(path, text.as_bytes(), oxkeeper_files::Access::OwnerOnly)
}

/// The context of this name.
pub fn find(name: &str) -> Result<Context, Failure> {
    Kept::read()?.named(name).cloned()
}

/// The one in use.
pub fn current() -> Result<Option<(Context, String)>, Failure> {
    let kept = Kept::read()?;
    let Some(name) = &kept.current else { return Ok(None) };
    Ok(Some((kept.named(name)?.clone(), name.clone())))
}

/// Finds servers for the shell, which takes what is no name for a connect string.
pub fn book(name: &str) -> Option<Result<(String, Access), String>> {
    let context = Kept::read().ok()?.context.remove(name)?;
    let access = context.access().map_err(|failure| failure.what);
    Some(access.map(|access| (context.connect, access)))
}

/// Runs `oxkeeper context`.
pub fn run(args: ContextArgs) -> Result<(), Failure> {
    let mut kept = Kept::read()?;
    match args.command {
        Command::List => {
            let width = kept.context.keys().map(|name| name.chars().count()).max().unwrap_or(0);
            for (name, context) in &kept.context {
                let star = if kept.current.as_ref() == Some(name) { '*' } else { ' ' };
                println!("{star} {name:width$}  {}", context.connect);
            }
            return Ok(());
        }
        Command::Show { name } => {
            let name = name.or(kept.current.clone());
            let name = name.ok_or_else(|| Failure::usage("no context is in use: name one"))?;
            let mut context = kept.named(&name)?.clone();
            if let Some(auth) = &mut context.auth {
                auth.truncate(auth.find(':').unwrap_or(0));
                auth.push_str(":…");
            }
            print!("{}", toml::to_string(&context).unwrap_or_default());
            return Ok(());
        }
        Command::Add { name, servers } => {
            if name.is_empty() || name.contains([':', ',', '/']) {
                return Err(Failure::usage(format!(
                    "'{name}' could be a server: use a plain word"
                )));
            }
            let (_, context) = servers.chosen()?;
            servers::parse(&context.connect)?;
            context.access()?;
            kept.context.insert(name, context.absolute());
        }
        Command::Use { name } => {
            name.as_ref().map(|name| kept.named(name)).transpose()?;
            kept.current = name;
        }
        Command::Remove { name } => {
            kept.named(&name)?;
            kept.context.remove(&name);
            kept.current.take_if(|current| *current == name);
        }
    }
    kept.write()
}

impl Context {
    /// Files are found from every folder.
    fn absolute(mut self) -> Context {
        let files = self.access.files().into_iter().chain([&mut self.auth_file]);
        for file in files.flatten() {
            if let Ok(whole) = std::path::absolute(&*file) {
                *file = whole;
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_fills_what_the_command_line_leaves_open() {
        let with = |connect: &str, auth: Option<&str>| Context {
            connect: connect.to_owned(),
            auth: auth.map(str::to_owned),
            ..Context::default()
        };
        let kept = with("a:1", Some("digest:kept"));
        assert_eq!(with("b:1", None).or(kept.clone()).auth.as_deref(), Some("digest:kept"));
        assert_eq!(with("b:1", Some("digest:x")).or(kept).auth.as_deref(), Some("digest:x"));
    }

    #[test]
    fn the_file_is_its_owners_and_says_what_was_kept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/contexts.toml");
        let context = Context {
            connect: "a:1".to_owned(),
            auth: Some("digest:bob:secret".to_owned()),
            ..Context::default()
        };
        let kept =
            Kept { current: Some("x".to_owned()), context: [("x".to_owned(), context)].into() };
        replace(&path, &toml::to_string(&kept).unwrap()).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let read: Kept = toml::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        assert_eq!(read.context["x"].connect, "a:1");
        assert_eq!(read.current, kept.current);
    }

    #[test]
    fn contexts_are_read_as_editors_save_them() {
        let text = "\u{feff}current = \"a\"\r\n\r\n[context.a]\r\nconnect = \"zk:1\"\r\n";
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [utf16, [text.as_bytes(), b"# gr\xf6\xdfe \x93x\x94\r\n"].concat()] {
            let kept = Kept::parse(&bytes).unwrap();
            assert_eq!(kept.current.as_deref(), Some("a"));
            assert_eq!(kept.context["a"].connect, "zk:1");
        }
        let error = Kept::parse(b"\ncurrent = \"gr\xf6\xdfe\"").err().unwrap();
        assert!(error.starts_with("line 2 is not valid UTF-8"), "{error}");
        assert!(Kept::parse(b"\n\ncurrent = a").err().unwrap().starts_with("line 3: "));
    }
}
