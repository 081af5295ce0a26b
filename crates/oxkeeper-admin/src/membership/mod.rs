//! Shows and changes the members of an ensemble, and transfers its leadership.
//!
//! All of it goes through the client ports. The functions block, and must not be called inside an
//! asynchronous runtime. Source: `docs/spec/quorum-protocol.md` 15.

mod change;
mod joining;
mod plaintext;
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
pub use self::transfer::{Handover, hand_over};
pub use self::view::View;
use crate::Error;
use crate::ensemble::{Ensemble, Inspector, Server};
use crate::health::{self, Availability, Health};

/// How long a member may take to report its role.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A session with an ensemble, for reading and changing its members.
pub struct Membership {
    session: Session,
    inspector: Arc<Inspector>,
    timeout: Duration,
    progress: Box<dyn Fn(&str) + Send + Sync>,
}

impl Membership {
    /// Opens a session. `timeout` limits each wait for a change to take effect.
    pub fn connect(
        connect: ConnectString,
        access: Access,
        timeout: Duration,
    ) -> Result<Membership, Error> {
        let inspector = Inspector { connect, access, admins: Vec::new(), limit: QUERY_TIMEOUT };
        let inspector = Arc::new(inspector);
        let session = open(&inspector, inspector.connect.clone())?;
        Ok(Membership { session, inspector, timeout, progress: Box::new(|_| ()) })
    }

    /// Calls `report` whenever a change begins to wait for something, with a description such as
    /// "Waiting for server 4 to synchronize with the leader".
    pub fn with_progress(self, report: impl Fn(&str) + Send + Sync + 'static) -> Membership {
        Membership { progress: Box::new(report), ..self }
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
        let (data, _) = read.map_err(|error| {
            refused("cannot read the member list from /zookeeper/config", &error)
        })?;
        let config = EnsembleConfig::parse(&String::from_utf8_lossy(&data.unwrap_or_default()));
        let config = config
            .map_err(|error| Error::failed(format!("cannot parse /zookeeper/config: {error}")))?;
        if config.servers.is_empty() {
            return Err(Error::failed("this is a standalone server, not a member of an ensemble")
                .hint("`oxkeeper status` shows its state."));
        }
        Ok(config)
    }
}

/// Opens a session with one of the servers in `connect`.
fn open(inspector: &Arc<Inspector>, connect: ConnectString) -> Result<Session, Error> {
    let named = connect.servers.iter().cloned().map(Server::at).collect();
    let named = Ensemble { config: None, servers: named };
    let servers = connect.servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let settings = Settings {
        connect,
        session_timeout: Duration::from_secs(10),
        read_only: false,
        access: inspector.access.clone(),
        resume: None,
    };
    let session = Session::open(settings, Some(Duration::from_secs(30)), |_| ())?;
    let Err(error) = session.wait(session.client().ready()) else { return Ok(session) };
    // A failed handshake does not show whether the quorum, TLS or the network is the cause.
    let what = format!("cannot open a session with {servers}");
    let asked = session.block_on(inspector.introduce_all(&named));
    let health = Health::of(None, &asked);
    if health.availability == Availability::Serving {
        return Err(refused(&what, &error));
    }
    let lines = [vec![health.summary], health::reasons(&asked)].concat();
    Err(Error::failed(what).hint(lines.join("\n")))
}

/// Describes the failure of a request, with what the operator can do about it.
fn refused(what: &str, error: &ClientError) -> Error {
    let failure = Error::failed(format!("{what}: {error}"));
    failure.hint(match ErrorCode::from_code(error.code()) {
        Some(ErrorCode::NoAuth) => {
            "This needs permission on /zookeeper/config. By default only the super user may change \
             it: pass --auth digest:super:PASSWORD."
        }
        Some(ErrorCode::AuthFailed) => "Check the credentials in --auth or --jaas.",
        Some(ErrorCode::SessionClosedRequireAuth) => {
            "The servers accept only authenticated clients. Pass --jaas FILE or --auth."
        }
        Some(ErrorCode::ReconfigDisabled) => {
            "Dynamic reconfiguration is off: reconfigEnabled is false. Set reconfigEnabled=true in \
             zoo.cfg on every server, and restart them one at a time."
        }
        Some(ErrorCode::NewConfigNoQuorum) => {
            "Too few participants of the new member list are connected to the leader. Start the \
             missing ones and try again."
        }
        Some(ErrorCode::ReconfigInProgress | ErrorCode::BadVersion) => {
            "Another membership change is in progress or has just finished. Look at `oxkeeper \
             members` and try again."
        }
        Some(ErrorCode::BadArguments) => {
            "The leader's log gives the reason. Addresses must be unique, groups and weights \
             cannot be changed this way, and a single participant needs standaloneEnabled=false."
        }
        _ => "Run `oxkeeper status` to see the state of the servers.",
    })
}
