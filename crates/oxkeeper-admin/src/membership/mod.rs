//! Shows and changes the members of an ensemble, and transfers its leadership.
//!
//! All of it goes through the client ports. The functions block, and must not be called inside an
//! asynchronous runtime. Source: `docs/spec/quorum-protocol.md` 15.

mod change;
mod session;
mod transfer;
mod view;

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Access, ConnectString, Error as ClientError, Settings};
use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::ensemble::EnsembleConfig;

pub use self::change::{Scaled, add, remove, scale};
use self::session::Session;
pub use self::transfer::{Transfer, transfer_leader};
pub use self::view::View;
pub(crate) use self::view::margin;
use crate::Error;
use crate::ensemble::{Inspector, Server};

/// How long a member may take to report its role.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// A session with an ensemble, for reading and changing its members.
pub struct Membership {
    session: Session,
    inspector: Arc<Inspector>,
    timeout: Duration,
}

impl Membership {
    /// Opens a session. `timeout` limits each wait for a change to take effect.
    pub fn connect(
        connect: ConnectString,
        access: Access,
        timeout: Duration,
    ) -> Result<Membership, Error> {
        let session = open(connect.clone(), &access)?;
        let inspector = Inspector { connect, access, admins: Vec::new(), limit: QUERY_TIMEOUT };
        Ok(Membership { session, inspector: Arc::new(inspector), timeout })
    }

    /// The members as the servers know them, and what each does now.
    pub fn look(&self) -> Result<View, Error> {
        Ok(self.view_of(self.config()?))
    }

    /// Asks the members of `config`, which need not be in force yet.
    fn view_of(&self, config: EnsembleConfig) -> View {
        self.session.block_on(View::of(&self.inspector, config))
    }

    /// Asks one member again, at the address that was found for it.
    fn ask_again(&self, member: &Server) -> Server {
        let member = Server { id: member.id, address: member.address.clone(), ..Server::default() };
        self.session.block_on(self.inspector.clone().introduce_member(member))
    }

    fn config(&self) -> Result<EnsembleConfig, Error> {
        let (client, session) = (self.session.client(), &self.session);
        // What the leader has, not what this server has heard of.
        let _ = session.wait(client.sync("/"));
        let read = session.wait(client.get_config(false));
        let (data, _) =
            read.map_err(|error| refused("the configuration cannot be read", &error))?;
        let config = EnsembleConfig::parse(&String::from_utf8_lossy(&data.unwrap_or_default()));
        let config =
            config.map_err(|error| Error::failed(format!("the configuration: {error}")))?;
        if config.servers.is_empty() {
            return Err(Error::failed("this is a single server, no member of an ensemble"));
        }
        Ok(config)
    }
}

/// A session with one of these servers.
fn open(connect: ConnectString, access: &Access) -> Result<Session, Error> {
    let servers = connect.servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let settings = Settings {
        connect,
        session_timeout: Duration::from_secs(10),
        read_only: false,
        access: access.clone(),
        resume: None,
    };
    let session = Session::open(settings, Some(Duration::from_secs(30)), |_| ())?;
    session
        .wait(session.client().ready())
        .map_err(|error| refused(&format!("{servers} cannot be asked"), &error))?;
    Ok(session)
}

/// Explains to the operator why a membership change was refused.
fn refused(what: &str, error: &ClientError) -> Error {
    let why = match error {
        ClientError::ConnectionLoss(why) => format!("no server answers: {why}"),
        other => other.to_string(),
    };
    let failure = Error::failed(format!("{what}: {why}"));
    match ErrorCode::from_code(error.code()) {
        Some(ErrorCode::NoAuth) => failure.hint(
            "changes need the right to write /zookeeper/config: --auth digest:super:PASSWORD, where the servers \
             have a super user",
        ),
        Some(ErrorCode::AuthFailed) => failure.hint("the servers do not know who --auth names"),
        Some(ErrorCode::ReconfigDisabled) => {
            failure.hint("write reconfigEnabled=true into each server's zoo.cfg, and restart them in turn")
        }
        Some(ErrorCode::NewConfigNoQuorum) => {
            failure.hint("too few of the members that there would be follow the leader now")
        }
        Some(ErrorCode::ReconfigInProgress) => failure.hint("try again once it is done"),
        _ => failure,
    }
}
