//! Which servers a command asks: the same flags, variables and contexts for all commands.

use std::convert::Infallible;
use std::path::PathBuf;

use clap::Args;
use oxkeeper_client::{Access, ConnectString, ConnectStringError, HostPort, Target};
use oxkeeper_security::secret::Secret;

use crate::Failure;
use crate::access::AccessArgs;
use crate::context::{self, Context};

const DEFAULT: &str = "127.0.0.1:2181";

/// Servers, and how they are entered.
#[derive(Args, Clone, Debug, Default)]
pub struct ServersArgs {
    /// Servers of one ensemble, and a chroot if wanted: host:port,host:port/path
    /// [env: OXKEEPER_CONNECT] [default: those of the context in use, else 127.0.0.1:2181]
    #[arg(long, short, global = true, visible_alias = "server", value_name = "SERVERS")]
    connect: Option<String>,
    /// Servers by the name that `oxkeeper context` keeps for them [env: OXKEEPER_CONTEXT]
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// Who asks, as scheme:proof, for example digest:user:password
    #[arg(
        long,
        global = true,
        env = "OXKEEPER_AUTH",
        hide_env_values = true,
        value_name = "PROOF",
        value_parser = secret
    )]
    auth: Option<Secret>,
    /// File that holds such a proof, so that no list of processes shows it
    #[arg(
        long,
        global = true,
        env = "OXKEEPER_AUTH_FILE",
        hide_env_values = true,
        value_name = "FILE"
    )]
    auth_file: Option<PathBuf>,
    #[command(flatten)]
    access: AccessArgs,
}

fn secret(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text))
}

impl ServersArgs {
    /// The servers.
    pub fn connect(&self) -> Result<ConnectString, Failure> {
        parse(&self.chosen()?.1.connect)
    }

    /// Proves `auth` if the command line proves nothing.
    pub fn or_auth(mut self, auth: impl FnOnce() -> Option<String>) -> ServersArgs {
        if self.auth_file.is_none() {
            self.auth = self.auth.or_else(|| auth().map(Secret::new));
        }
        self
    }

    /// How they are entered: TLS, the SASL login, and the identity that is proven.
    pub fn access(&self) -> Result<Access, Failure> {
        self.chosen()?.1.access()
    }

    /// The same flags for another server. No context counts for it.
    pub fn at(&self, server: &HostPort) -> ServersArgs {
        ServersArgs { connect: Some(server.to_string()), context: None, ..self.clone() }
    }

    /// The same flags for the servers that a word means: the name of a context, else a connect string.
    pub fn meaning(&self, word: &str) -> ServersArgs {
        let (connect, context) = match context::find(word) {
            Ok(_) => (None, Some(word.to_owned())),
            Err(_) => (Some(word.to_owned()), None),
        };
        ServersArgs { connect, context, ..self.clone() }
    }

    /// The servers by name, if they have one, and what enters them.
    pub fn chosen(&self) -> Result<(Option<String>, Context), Failure> {
        Ok(self.named()?.unwrap_or_else(|| (None, self.own(DEFAULT.to_owned()))))
    }

    /// The same as flags, variables and the context in use say, in this order; `None` if nothing does. What enters the
    /// servers of a context is never shown to others.
    pub fn named(&self) -> Result<Option<(Option<String>, Context)>, Failure> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let (connect, name) = match (self.connect.clone(), self.context.clone()) {
            (Some(_), Some(_)) => {
                return Err(Failure::usage("--connect and --context both name servers: use one"));
            }
            (None, None) => (variable("OXKEEPER_CONNECT"), variable("OXKEEPER_CONTEXT")),
            flags => flags,
        };
        let kept = match (connect, name) {
            (Some(connect), _) => return Ok(Some((None, self.own(connect)))),
            (None, Some(name)) => Some((context::find(&name)?, name)),
            (None, None) => context::current()?,
        };
        Ok(kept.map(|(kept, name)| (Some(name), self.own(kept.connect.clone()).or(kept))))
    }

    fn own(&self, connect: String) -> Context {
        Context {
            connect,
            auth: self.auth.as_ref().map(|auth| auth.reveal().to_owned()),
            auth_file: self.auth_file.clone(),
            access: self.access.clone(),
        }
    }

    /// Is TLS wanted, and nothing said of keys?
    pub fn names_no_keys(&self) -> bool {
        self.access.names_no_keys()
    }
}

/// Reads `host:port,host:port/chroot`.
pub fn parse(connect: &str) -> Result<ConnectString, Failure> {
    connect.parse().map_err(|error: ConnectStringError| {
        Failure::usage(error.to_string()).hint(match error {
            ConnectStringError::NoServer(_) => {
                "write it as host:port,host:port, for example 127.0.0.1:2181"
            }
            ConnectStringError::BadServer { .. } => {
                "write it as host:port,host:port; an IPv6 address needs brackets: [::1]:2181"
            }
        })
    })
}

/// Resolves every server; a name may stand for several addresses, of which the first is taken.
pub async fn resolve(servers: &[HostPort]) -> Result<Vec<Target>, Failure> {
    let mut targets = Vec::new();
    for server in servers {
        let found = Target::resolve(server).await;
        let found =
            found.map_err(|error| Failure::new(format!("cannot resolve '{server}': {error}")))?;
        targets.extend(found.into_iter().next());
    }
    Ok(targets)
}
