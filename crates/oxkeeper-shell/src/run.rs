//! What the commands on znodes do. Source: `docs/spec/operations.md` 5.4 and 5.5.

mod acl;
mod quota;
mod reconfig;
mod subtree;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Error, ErrorCode, Reply, Stat, WatchKind,
};
use oxkeeper_common::bounded;
use oxkeeper_live_tree::link::is_lost;
use oxkeeper_live_tree::path::parent;
use oxkeeper_live_tree::walk::{Options, Walk};
use oxkeeper_proto::ensemble::EnsembleConfig;

use self::acl::empty_acl;
use crate::Dialect;
use crate::answer::{Answer, Presenter};
use crate::command::{Misuse, Parsed};
use crate::fail::{Done, Fail, unless};
use crate::format::check_path;

const CONFIG: &str = "/zookeeper/config";

/// A command with a session.
pub struct Run<'a> {
    /// Whom to ask.
    pub client: Client,
    /// The chroot of the client's connect string, or an empty string.
    pub chroot: &'a str,
    /// Whose rules hold.
    pub dialect: Dialect,
    /// How long a reply may take.
    pub limit: Option<Duration>,
    /// How long a command on many znodes waits for a lost connection to come back.
    pub patience: Option<Duration>,
    /// Who shows what was found.
    pub show: Arc<dyn Presenter>,
    /// The words of the command.
    pub p: &'a Parsed,
}

impl Run<'_> {
    /// Shows a result.
    pub fn show(&self, answer: Answer<'_>) -> Done {
        self.show.show(self.p, answer)
    }

    /// The same command with other servers.
    pub fn on<'b>(&'b self, client: Client, chroot: &'b str) -> Run<'b> {
        Run { client, chroot, show: self.show.clone(), ..*self }
    }

    /// Waits for an answer that is about this path.
    pub async fn wait<T>(&self, path: &str, reply: Reply<T>) -> Result<T, Fail> {
        let answer = match self.limit {
            Some(limit) => reply.within(limit).await,
            None => reply.await,
        };
        answer.map_err(|error| Fail::Refused(error, path.to_owned()))
    }

    /// Whom to ask about a path, once that has been checked.
    pub fn client_for(&self, path: &str) -> Result<&Client, Fail> {
        check_path(path)?;
        Ok(&self.client)
    }

    fn version(&self) -> Result<i32, Fail> {
        let Some(value) = self.p.value("v") else { return Ok(ANY_VERSION) };
        value.parse().map_err(|_| {
            Fail::Text(format!("-v argument must be an int value: {value}")).reworded(
                format!("invalid version '{value}'"),
                "-v takes a whole number. `stat` shows the versions of a znode.",
            )
        })
    }

    async fn data_of(&self, path: &str, watch: bool) -> Result<(Option<Vec<u8>>, Stat), Fail> {
        self.wait(path, self.client_for(path)?.get_data(path, watch)).await
    }

    async fn children_of(&self, path: &str, watch: bool) -> Result<(Vec<String>, Stat), Fail> {
        let reply = self.client_for(path)?.get_children2(path, watch);
        let (mut children, stat) = self.wait(path, reply).await?;
        children.sort_unstable();
        Ok((children, stat))
    }

    /// The stat; `None` if there is no such znode.
    async fn stat_of(&self, path: &str, watch: bool) -> Result<Option<Stat>, Fail> {
        self.wait(path, self.client_for(path)?.exists(path, watch)).await
    }

    async fn write_data(&self, path: &str, data: &[u8], version: i32) -> Result<Stat, Fail> {
        self.wait(path, self.client_for(path)?.set_data(path, Some(data), version)).await
    }

    async fn remove(&self, path: &str, version: i32) -> Done {
        self.wait(path, self.client_for(path)?.delete(path, version)).await
    }

    pub async fn get(&self) -> Done {
        let path = self.p.path();
        let (data, stat) = self.data_of(path, self.p.has("w")).await?;
        self.show(Answer::Data { path, data, stat })
    }

    pub async fn set(&self) -> Done {
        let (path, version) = (self.p.path(), self.version()?);
        let data = self.data(&self.p.args[1])?;
        let stat = self.write_data(path, &data, version).await?;
        self.show(Answer::Changed { path, stat })
    }

    /// Returns the bytes that a data argument stands for: its text, decoded base64 with `-b`, or in
    /// the plain shell the contents of a file or of standard input.
    fn data<'b>(&self, word: &'b str) -> Result<Cow<'b, [u8]>, Fail> {
        if self.p.has("b") {
            let hint = "Without -b, the argument is stored as text.";
            return Ok(decode(word).map_err(|what| Fail::advice(what, hint))?.into());
        }
        let Some(name) = word.strip_prefix('@').filter(|_| self.dialect == Dialect::Plain) else {
            return Ok(word.as_bytes().into());
        };
        if name.starts_with('@') {
            return Ok(name.as_bytes().into());
        }
        let data = match name {
            "-" => bounded::read_from(std::io::stdin().lock(), bounded::DATA),
            name => bounded::read_up_to(name, bounded::DATA),
        };
        data.map(Into::into).map_err(|error| match error.kind() {
            std::io::ErrorKind::FileTooLarge => Fail::advice(
                format!("{name} is larger than {} MiB", bounded::DATA >> 20),
                "Split the data. By default, a znode holds at most 1 MB (jute.maxbuffer).",
            ),
            _ => Fail::advice(
                format!("cannot read {name}: {error}"),
                format!("{word} names a file. To store text that begins with @, write @{word}."),
            ),
        })
    }

    pub async fn ls(&self) -> Done {
        let path = self.p.path();
        if self.p.has("R") {
            return self.list_recursively().await;
        }
        let (names, stat) = match self.children_of(path, self.p.has("w")).await {
            // The guard refuses a list that does not fit into the server's memory.
            Err(fail @ Fail::Refused(Error::Refused(ErrorCode::BadArguments), _))
                if !self.p.has("w") =>
            {
                let options = Options { levels: 1, ..Options::PATHS };
                let znode = Walk::new(&self.link(), path, options).next().await?.ok_or(fail)?;
                (znode.names().to_vec(), znode.stat.unwrap_or_default())
            }
            listed => listed?,
        };
        self.show(Answer::Children { path, names, stat })
    }

    /// Returns the stat of a znode, or fails if the znode does not exist.
    pub async fn existing(&self, path: &str, watch: bool) -> Result<Stat, Fail> {
        let no_node = || Fail::Refused(Error::Refused(ErrorCode::NoNode), path.to_owned());
        self.stat_of(path, watch).await?.ok_or_else(no_node)
    }

    pub async fn stat(&self) -> Done {
        let path = self.p.path();
        self.show(Answer::Stat { path, stat: self.existing(path, self.p.has("w")).await? })
    }

    pub async fn create(&self) -> Done {
        let p = self.p;
        let (path, mode) = (p.path(), create_mode(p)?);
        let acl = match p.args.get(2) {
            Some(acl) => self.acl(acl)?,
            None => Acl::open_unsafe(),
        };
        // The number of a sequential znode is part of its name.
        match p.has("s") {
            true => check_path(&format!("{path}1")).map_err(|fail| match fail {
                Fail::BadPath { reason, .. } => Fail::BadPath { path: path.to_owned(), reason },
                fail => fail,
            })?,
            false => check_path(path)?,
        }
        if acl.is_empty() {
            return Err(empty_acl());
        }
        let data = p.args.get(1).map(|data| self.data(data)).transpose()?;
        let create = || self.client.create(path, data.as_deref(), &acl, mode);
        let mut created = self.wait(path, create()).await;
        if p.has("p") && matches!(&created, Err(fail) if fail.is(ErrorCode::NoNode)) {
            self.make_parents(path).await?;
            created = self.wait(path, create()).await;
        }
        match created {
            Ok(path) => {
                if p.args.len() > 2 {
                    self.note_inherited(&path, &acl).await;
                }
                self.show(Answer::Created { path })
            }
            Err(fail) if fail.is(ErrorCode::NoNode) => Err(Fail::NoParent(path.to_owned())),
            Err(Fail::Refused(lost @ Error::ConnectionLoss(_), path))
                if p.has("c") || p.has("t") =>
            {
                let what = format!("{lost} ({path})");
                let hint = "Check whether the znode was created. ClickHouse Keeper closes the \
                            connection if container or TTL znodes are turned off there.";
                Err(Fail::Refused(lost, path).reworded(what, hint))
            }
            Err(fail) => Err(fail),
        }
    }

    /// Makes what is missing above a znode, with the open ACL as `create` does.
    pub async fn make_parents(&self, path: &str) -> Done {
        let mut missing = vec![parent(path)];
        while let Some(path) = missing.last().copied() {
            let reply = self.client.create(path, None, &Acl::open_unsafe(), CreateMode::Persistent);
            match self.wait(path, reply).await {
                Err(fail) if fail.is(ErrorCode::NoNode) && path != "/" => {
                    missing.push(parent(path));
                }
                done => {
                    unless(ErrorCode::NodeExists, done)?;
                    missing.pop();
                }
            }
        }
        Ok(())
    }

    pub async fn delete(&self) -> Done {
        self.remove(self.p.path(), self.version()?).await
    }

    pub async fn add_auth(&self) -> Done {
        let proof = self.p.args.get(1).map_or("", String::as_str);
        let answer = self.wait("", self.client.add_auth(self.p.path(), proof)).await;
        match answer {
            // The reference does not wait for an answer; without a connection there will be none.
            Err(Fail::Refused(Error::ConnectionLoss(_), _)) => answer,
            _ if self.dialect == Dialect::ZkCli => Ok(()),
            answer => answer,
        }
    }

    pub async fn who_am_i(&self) -> Done {
        let mut ids = self.wait("", self.client.who_am_i()).await?;
        ids.sort_unstable_by_key(|id| format!("{}: {}", id.scheme, id.id));
        self.show(Answer::Identities(ids))
    }

    pub async fn config(&self) -> Done {
        // The configuration is above every chroot.
        let (data, stat) = self.wait(CONFIG, self.client.get_config(self.p.has("w"))).await?;
        let text = String::from_utf8_lossy(&data.unwrap_or_default()).into_owned();
        let short = match text.is_empty() {
            true => None,
            false => Some(connect_string(&text)?),
        };
        self.show(Answer::Members { text, short, stat })
    }

    pub async fn sync(&self) -> Done {
        let path = self.p.path();
        self.wait(path, self.client_for(path)?.sync(path)).await?;
        self.show(Answer::Synced)
    }

    pub async fn add_watch(&self) -> Done {
        let (path, recursive) = (self.p.path(), self.is_recursive()?);
        self.wait(path, self.client_for(path)?.add_watch(path, recursive)).await
    }

    /// The mode of a watch that stays.
    pub fn is_recursive(&self) -> Result<bool, Fail> {
        match self.p.value("m").unwrap_or("PERSISTENT_RECURSIVE").to_ascii_uppercase().as_str() {
            "PERSISTENT" => Ok(false),
            "PERSISTENT_RECURSIVE" => Ok(true),
            other => Err(Fail::Misuse(self.p.spec, Misuse::TooFew(0)).reworded(
                format!("unknown watch mode '{other}'"),
                "Use -m PERSISTENT or -m PERSISTENT_RECURSIVE.",
            )),
        }
    }

    pub async fn remove_watches(&self) -> Done {
        let path = self.p.path();
        let kind = match () {
            () if self.p.has("c") => Some(WatchKind::Children),
            () if self.p.has("d") => Some(WatchKind::Data),
            () if self.p.has("p") => Some(WatchKind::Persistent),
            () if self.p.has("r") => Some(WatchKind::Recursive),
            () => None,
        };
        let client = self.client_for(path)?;
        let before = client.watches(path, kind);
        if before.is_empty() {
            return Err(Fail::Refused(Error::Refused(ErrorCode::NoWatcher), path.to_owned()));
        }
        match self.wait(path, client.remove_watches(path, kind)).await {
            Err(Fail::Refused(error, _)) if is_lost(&error) && self.p.has("l") => {
                client.forget_watches(path, kind);
            }
            done => done?,
        }
        before.into_iter().try_for_each(|kind| self.show(Answer::WatchRemoved { kind, path }))
    }

    pub async fn ephemerals(&self) -> Done {
        let path = self.p.path();
        let mut found = self.wait(path, self.client_for(path)?.get_ephemerals(path)).await?;
        found.sort_unstable();
        self.show(Answer::Ephemerals(found))
    }

    pub async fn count(&self) -> Done {
        let path = self.p.path();
        let reply = self.client_for(path)?.get_all_children_number(path);
        self.show(Answer::Count(self.wait(path, reply).await?))
    }
}

/// Reads base64; the padding may be left out.
fn decode(text: &str) -> Result<Vec<u8>, String> {
    BASE64_STANDARD_NO_PAD.decode(text.trim_end_matches('=')).map_err(|error| match error {
        base64::DecodeError::InvalidByte(_, byte) => {
            format!("the data is not base64: unexpected '{}'", char::from(byte))
        }
        error => format!("the data is not base64: {error}"),
    })
}

fn create_mode(p: &Parsed) -> Result<CreateMode, Fail> {
    let (sequential, ephemeral, container) = (p.has("s"), p.has("e"), p.has("c"));
    if container && (sequential || ephemeral) {
        let original = "-c cannot be combined with -s or -e. Containers cannot be ephemeral or \
                        sequential.";
        return Err(Fail::from(original).reworded(
            "a container cannot be ephemeral or sequential",
            "-c cannot be combined with -s or -e.",
        ));
    }
    let ttl: Option<i64> = match p.value("t").map(str::parse) {
        None => None,
        Some(Ok(ttl)) => Some(ttl),
        Some(Err(_)) => {
            return Err(Fail::from("-t argument must be a long value").reworded(
                format!("invalid TTL '{}'", p.value("t").unwrap_or_default()),
                "-t takes a whole number of milliseconds, such as -t 60000.",
            ));
        }
    };
    if ttl.is_some() && ephemeral {
        return Err(Fail::advice("TTLs cannot be used with Ephemeral znodes", "Remove -t or -e."));
    }
    if ttl.is_some() && container {
        return Err(Fail::advice("TTLs cannot be used with Container znodes", "Remove -t or -c."));
    }
    Ok(match (ttl, container, ephemeral, sequential) {
        (Some(ttl), _, _, false) => CreateMode::Ttl(ttl),
        (Some(ttl), _, _, true) => CreateMode::TtlSequential(ttl),
        (_, true, ..) => CreateMode::Container,
        (_, _, true, false) => CreateMode::Ephemeral,
        (_, _, true, true) => CreateMode::EphemeralSequential,
        (_, _, false, false) => CreateMode::Persistent,
        (_, _, false, true) => CreateMode::PersistentSequential,
    })
}

/// Version and client addresses of a configuration text.
fn connect_string(members: &str) -> Result<(i64, String), Fail> {
    let config = EnsembleConfig::parse(members).map_err(|error| error.to_string())?;
    let clients = config.servers.values().filter_map(|server| server.client.as_ref());
    Ok((config.version, clients.map(ToString::to_string).collect::<Vec<_>>().join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_read_with_and_without_padding() {
        assert_eq!(decode("Zm8=").unwrap(), b"fo");
        assert_eq!(decode("Zm8").unwrap(), b"fo");
        assert_eq!(decode("!!!").unwrap_err(), "the data is not base64: unexpected '!'");
    }

    #[test]
    fn a_configuration_becomes_a_connect_string() {
        let members = "server.1=a:2888:3888:participant;0.0.0.0:2181\n\
                       server.2=b:2888:3888:participant;b:2182\nversion=100000000";
        let expected = (0x1_0000_0000, "0.0.0.0:2181,b:2182".to_owned());
        assert_eq!(connect_string(members).unwrap(), expected);
    }
}
