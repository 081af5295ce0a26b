//! Rewrites the configuration files that list the members, whenever the membership changes.
//!
//! With `reconfigEnabled` the members move out of zoo.cfg, which then points to
//! `zoo.cfg.dynamic.<version>`. There is one such file for each committed configuration, and
//! `zoo.cfg.dynamic.next` holds a proposed one. Apache ZooKeeper can start from these files. If one
//! cannot be written, the server logs an error and continues, and learns the members from the other
//! servers at its next start.
//!
//! The log thread writes the files in the order of its queue, so a proposed membership is on disk
//! before it is acknowledged.
//! Source: `docs/spec/storage-formats.md` 10.2, `docs/spec/operations.md` 1.9.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_common::bounded;
use oxkeeper_common::files::Access;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use oxkeeper_zab::Membership;

use self::static_file::Rewrite;

mod java_map;
mod static_file;

/// Writes the files.
#[derive(Debug)]
pub struct MemberFiles {
    /// zoo.cfg, as it was given.
    config: PathBuf,
    me: ServerId,
    /// Version of the configuration that zoo.cfg points to; its file is left as it is.
    written: Option<i64>,
    /// See [`MemberFiles::with_secure_client`].
    secure_client: Option<HostPort>,
}

fn told(result: Written) {
    if let Err((path, error)) = result {
        tracing::error!(
            "Cannot write {}: {error}. The new membership is in effect, but is not saved. Make the \
             directory writable. Otherwise this server will restart with the members in zoo.cfg, \
             and must learn the current ones from the other servers",
            path.display()
        );
    }
}

/// The path that cannot be written, and why.
pub(crate) type Written = Result<(), (PathBuf, io::Error)>;

impl MemberFiles {
    /// Creates the writer for the zoo.cfg at `config`. `version` is that of the dynamic file to
    /// which zoo.cfg points. With `None`, zoo.cfg still lists the members itself, and is backed up
    /// first.
    pub fn new(config: &Path, me: ServerId, version: Option<i64>) -> MemberFiles {
        let files =
            MemberFiles { config: config.to_owned(), me, written: version, secure_client: None };
        if version.is_none() {
            told(files.back_up());
        }
        files
    }

    /// Moves the TLS address of this server's `server.N` line (`;;PORT`) into zoo.cfg at the first
    /// rewrite. The dynamic file omits it, because Apache ZooKeeper 3.8 and 3.9 cannot parse it.
    pub fn with_secure_client(self, secure_client: Option<HostPort>) -> MemberFiles {
        MemberFiles { secure_client, ..self }
    }

    /// Writes a committed or proposed membership. A failure is only logged.
    pub fn changed(&mut self, members: &Membership) {
        told(self.write(members));
    }

    /// `<zoo.cfg><suffix>`
    fn beside(&self, suffix: &str) -> PathBuf {
        let mut path = self.config.clone().into_os_string();
        path.push(suffix);
        path.into()
    }

    fn back_up(&self) -> Written {
        let failed = |error| (self.config.clone(), error);
        let text = bounded::read(&self.config).map_err(failed)?;
        // zoo.cfg may hold passwords.
        let original = fs::metadata(&self.config).map_err(failed)?;
        replace_with(self.beside(".bak"), &text, Access::Like(&original))
    }

    fn write(&mut self, members: &Membership) -> Written {
        let committed = members.committed();
        if committed.version != 0 && self.written != Some(committed.version) {
            let dynamic = self.beside(&format!(".dynamic.{:x}", committed.version));
            replace(dynamic.clone(), dynamic_text(committed, false).as_bytes())?;
            self.point_to(&dynamic, committed)?;
            self.written = Some(committed.version);
            self.secure_client = None;
        }
        let next = self.beside(".dynamic.next");
        match members.proposed() {
            Some(proposed) => replace(next, dynamic_text(proposed, true).as_bytes()),
            None => match remove(&next) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err((next, error)),
                _ => Ok(()),
            },
        }
    }

    /// Takes the members out of zoo.cfg, and names the file that has them.
    fn point_to(&self, dynamic: &Path, members: &EnsembleConfig) -> Written {
        let failed = |error| (self.config.clone(), error);
        let old = bounded::read(&self.config).map_err(failed)?;
        let dynamic = absolute(dynamic).map_err(|error| (dynamic.to_owned(), error))?;
        let own = members.servers.get(&self.me);
        let rewrite = Rewrite {
            dynamic: &dynamic.display().to_string(),
            has_client: own.is_some_and(|spec| spec.client.is_some()),
            secure_client: self.secure_client.as_ref(),
        };
        let text = rewrite.apply(&old).map_err(|error| failed(io::Error::other(error)))?;
        replace(self.config.clone(), &text)
    }
}

/// Returns the text of a dynamic file: one line for each server, group and weight, sorted as text,
/// without a final newline.
fn dynamic_text(config: &EnsembleConfig, with_version: bool) -> String {
    let text = config.to_string();
    let kept = |line: &&str| with_version || !line.starts_with("version=");
    let mut lines: Vec<&str> = text.lines().filter(kept).collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// Resolves the directory of `path` but not the file itself, whose name carries the version.
fn absolute(path: &Path) -> io::Result<PathBuf> {
    let directory = path.parent().filter(|parent| *parent != Path::new(""));
    let directory = fs::canonicalize(directory.unwrap_or(Path::new(".")))?;
    Ok(directory.join(path.file_name().unwrap_or_default()))
}

/// Removes the regular file that `path` leads to. A symbolic link stays for the next write.
fn remove(path: &Path) -> io::Result<()> {
    oxkeeper_common::files::regular_target(path)?.map_or(Ok(()), fs::remove_file)
}

/// Replaces a file atomically and durably, keeping its mode, its owner and any link to it.
pub(crate) fn replace(path: PathBuf, text: &[u8]) -> Written {
    replace_with(path, text, Access::Keep(0o666))
}

fn replace_with(path: PathBuf, text: &[u8], access: Access<'_>) -> Written {
    oxkeeper_common::files::replace(&path, text, access).map_err(|error| (path, error))
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;
    use crate::config::{IMAGE_CONFIG_HEADER, properties};

    /// The input of a rewrite that was recorded from Apache ZooKeeper 3.9.5. `compat/membership`
    /// compares whole runs.
    const OLD: &str = "tickTime=500\ninitLimit=10\nsyncLimit=5\ndataDir=/zk/s1/data\n\
                       reconfigEnabled=true\nstandaloneEnabled=false\n\
                       server.1=127.0.0.1:22881:23881:participant;127.0.0.1:22811\n\
                       server.2=127.0.0.1:22882:23882:participant;127.0.0.1:22812\n\
                       server.3=127.0.0.1:22883:23883:participant;127.0.0.1:22813\n";
    const NEW: &str = "standaloneEnabled=false\ndataDir=/zk/s1/data\ntickTime=500\ninitLimit=10\n\
                       syncLimit=5\nreconfigEnabled=true\n\
                       dynamicConfigFile=/zk/s1/zoo.cfg.dynamic.100000023\n";

    fn config(voters: &[ServerId], version: i64) -> EnsembleConfig {
        let lines: String =
            voters.iter().map(|id| format!("server.{id}=h{id}:1:2:participant;3\n")).collect();
        EnsembleConfig::parse(&format!("{lines}version={version:x}")).unwrap()
    }

    #[test]
    fn the_static_file_is_written_as_apache_writes_it() {
        let dynamic = "/zk/s1/zoo.cfg.dynamic.100000023";
        let rewrite = Rewrite { dynamic, has_client: true, secure_client: None };
        assert_eq!(rewrite.apply(OLD.as_bytes()).unwrap(), NEW.as_bytes());
        let generated = format!("{IMAGE_CONFIG_HEADER}\n{OLD}");
        assert_eq!(rewrite.apply(generated.as_bytes()).unwrap(), NEW.as_bytes());
    }

    #[test]
    fn configuration_files_that_are_symbolic_links_stay_links() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name| directory.path().join(name);
        fs::write(at("static"), "tickTime=500\nserver.1=h1:1:2\n").unwrap();
        symlink("static", at("zoo.cfg")).unwrap();
        symlink("members", at("zoo.cfg.dynamic.100000000")).unwrap();
        let mut files = MemberFiles::new(&at("zoo.cfg"), 1, None);
        files.changed(&Membership::dynamic(config(&[1, 2], 0x1_0000_0000), None));
        assert!(at("zoo.cfg").is_symlink() && at("zoo.cfg.dynamic.100000000").is_symlink());
        assert!(fs::read_to_string(at("static")).unwrap().ends_with("cfg.dynamic.100000000\n"));
        assert!(fs::read_to_string(at("members")).unwrap().contains("server.2="));
    }

    #[test]
    fn who_could_not_read_the_settings_still_cannot() {
        let directory = tempfile::tempdir().unwrap();
        let cfg = directory.path().join("zoo.cfg");
        fs::write(&cfg, "ssl.keyStore.password=x\nserver.1=h1:1:2\n").unwrap();
        fs::set_permissions(&cfg, Permissions::from_mode(0o600)).unwrap();
        let mut files = MemberFiles::new(&cfg, 1, None);
        files.changed(&Membership::dynamic(config(&[1, 2], 0x1_0000_0000), None));
        for name in ["zoo.cfg", "zoo.cfg.bak"] {
            let mode = fs::metadata(directory.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
    }

    #[test]
    fn files_follow_the_members() {
        let directory = tempfile::tempdir().unwrap();
        let cfg = directory.path().join("zoo.cfg");
        fs::write(&cfg, "clientPort=2181\ndataDir=/d\nserver.1=h1:1:2\n").unwrap();
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).ok();
        let mut files = MemberFiles::new(&cfg, 1, None);
        files.changed(&Membership::dynamic(config(&[1], 0), Some(config(&[1, 2], 0x1_0000_0000))));
        assert_eq!(read("zoo.cfg.bak").unwrap(), "clientPort=2181\ndataDir=/d\nserver.1=h1:1:2\n");
        assert_eq!(
            read("zoo.cfg").unwrap(),
            read("zoo.cfg.bak").unwrap(),
            "nothing is in force yet"
        );
        assert!(read("zoo.cfg.dynamic.next").unwrap().ends_with("\nversion=100000000"));

        let mut files = MemberFiles::new(&cfg, 1, Some(0));
        files.changed(&Membership::dynamic(config(&[1, 2], 0x1_0000_0000), None));
        assert!(read("zoo.cfg.dynamic.next").is_none());
        let lines = "server.1=h1:1:2:participant;0.0.0.0:3\nserver.2=h2:1:2:participant;0.0.0.0:3";
        assert_eq!(read("zoo.cfg.dynamic.100000000").unwrap(), lines);
        let text = read("zoo.cfg").unwrap();
        assert!(text.starts_with("dataDir=/d\ndynamicConfigFile=/"), "{text}");
        assert!(text.ends_with("/zoo.cfg.dynamic.100000000\n"), "{text}");

        let by_hand = format!("{lines}\n");
        fs::write(directory.path().join("zoo.cfg.dynamic.100000000"), &by_hand).unwrap();
        let mut files = MemberFiles::new(&cfg, 1, Some(0x1_0000_0000));
        files.changed(&Membership::dynamic(config(&[1, 2], 0x1_0000_0000), None));
        assert_eq!(read("zoo.cfg.dynamic.100000000").unwrap(), by_hand, "nothing has changed");
    }

    #[test]
    fn rewriting_zoo_cfg_changes_no_value() {
        let kept = "dataDir=/größe\r\nssl.keyStore.password=a\\\\b\\u20ac\r\ntickTime=500\r\n";
        let text = format!("\u{feff}{kept}server.1=h1:1:2\r\n");
        let values = |bytes: &[u8]| -> std::collections::BTreeMap<_, _> {
            let entries = properties::parse_file(bytes).unwrap();
            entries.into_iter().map(|entry| (entry.key, entry.value)).collect()
        };
        for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
            let directory = tempfile::Builder::new().prefix("größe").tempdir().unwrap();
            let cfg = directory.path().join("zoo.cfg");
            fs::write(&cfg, bytes).unwrap();
            let mut files = MemberFiles::new(&cfg, 1, None);
            for version in [1, 2] {
                files.changed(&Membership::dynamic(config(&[1, 2], version), None));
                let mut rewritten = values(&fs::read(&cfg).unwrap());
                assert!(Path::new(&rewritten.remove("dynamicConfigFile").unwrap()).is_file());
                assert_eq!(rewritten, values(kept.as_bytes()));
            }
        }
    }
}
