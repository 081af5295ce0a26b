//! The connect string: `host:port,host:port/chroot`, as every ZooKeeper client takes it.

use std::str::FromStr;

use oxkeeper_proto::ensemble::HostPort;
use thiserror::Error;

/// The port of a server that a connect string lists without one.
pub const DEFAULT_PORT: u16 = 2181;

/// A parsed connect string of the form `host:port,host:port/chroot`. Create it with [`str::parse`].
///
/// The ports and the chroot are optional. An IPv6 address needs brackets, as in `[::1]:2181`. Host
/// names are resolved on each attempt to connect, not when the string is parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectString {
    /// The servers of one ensemble. The list must not be empty.
    pub servers: Vec<HostPort>,
    /// The znode that the client sees as `/`, such as `/app`. It is empty if there is no chroot,
    /// and never ends with a slash. The client does not create this znode by itself.
    pub chroot: String,
}

/// Why a connect string cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConnectStringError {
    /// The connect string, which this variant holds, lists no server.
    #[error("the connect string '{0}' names no server")]
    NoServer(String),
    /// An entry is neither `host` nor `host:port`. An IPv6 address needs brackets: `[::1]:2181`.
    #[error("'{server}' in '{all}' is not host:port")]
    BadServer {
        /// The invalid entry.
        server: String,
        /// The whole connect string.
        all: String,
    },
}

impl FromStr for ConnectString {
    type Err = ConnectStringError;

    fn from_str(all: &str) -> Result<ConnectString, ConnectStringError> {
        let (named, chroot) = all.split_at(all.find('/').unwrap_or(all.len()));
        let entries = named.split(',').map(str::trim).filter(|server| !server.is_empty());
        let read = |entry: &str| {
            let (server, all) = (entry.to_owned(), all.to_owned());
            read(entry).ok_or(ConnectStringError::BadServer { server, all })
        };
        let servers: Vec<HostPort> = entries.map(read).collect::<Result<_, _>>()?;
        match servers.is_empty() {
            true => Err(ConnectStringError::NoServer(all.to_owned())),
            false => Ok(ConnectString { servers, chroot: chroot.trim_end_matches('/').to_owned() }),
        }
    }
}

fn read(entry: &str) -> Option<HostPort> {
    // A bare IPv6 address has several colons and no brackets: no port can be told apart in it.
    let host_end = entry.rfind(']').map_or(0, |at| at + 1);
    let (host, port) = match entry[host_end..].rfind(':').map(|at| at + host_end) {
        Some(colon) => (&entry[..colon], entry[colon + 1..].parse().ok()?),
        None => (entry, DEFAULT_PORT),
    };
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_ambiguous = bare.is_none() && host.contains(':');
    let host = bare.unwrap_or(host);
    (!host.is_empty() && !is_ambiguous).then(|| HostPort { host: host.to_owned(), port })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(text: &str) -> Vec<String> {
        text.parse::<ConnectString>().unwrap().servers.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_connect_string_gives_servers_and_chroot() {
        assert_eq!(
            servers("a:2181,b:2182, [::1]:5 ,c/app/"),
            ["a:2181", "b:2182", "[::1]:5", "c:2181"]
        );
        assert_eq!("a/app/".parse::<ConnectString>().unwrap().chroot, "/app");
        assert_eq!("a/".parse::<ConnectString>().unwrap().chroot, "");
        assert_eq!(servers("[::1]"), ["[::1]:2181"]);
    }

    #[test]
    fn hosts_may_have_underscores() {
        assert_eq!(
            servers("my_stack_zoo_1,_zoo:1,zoo_:2/app"),
            ["my_stack_zoo_1:2181", "_zoo:1", "zoo_:2"]
        );
    }

    #[test]
    fn a_bad_connect_string_is_named() {
        let error = |text: &str| text.parse::<ConnectString>().unwrap_err().to_string();
        assert_eq!(error("a:b"), "'a:b' in 'a:b' is not host:port");
        assert_eq!(error(","), "the connect string ',' names no server");
        assert_eq!(error("::1:2181"), "'::1:2181' in '::1:2181' is not host:port");
        assert_eq!(error(":1"), "':1' in ':1' is not host:port");
    }
}
