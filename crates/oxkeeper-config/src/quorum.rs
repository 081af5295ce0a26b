//! The ensemble that this server belongs to, and how it treats the other members.
//!
//! Source: `docs/spec/operations.md` 1.5, 1.7, `docs/spec/quorum-protocol.md` 3.4.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, Role};
use oxkeeper_zab::{Failover, Membership, Voted};

use super::settings::Settings;
use super::{LoadError, ServerConfig, Warning, membership, parse_duration, properties};
use crate::voters::{self, VotersError};

/// An ensemble and this server's place in it.
#[derive(Clone, Debug)]
pub struct QuorumConfig {
    /// This server.
    pub me: ServerId,
    /// Its role.
    pub role: Role,
    /// Members, as the files have them; they can change with `reconfigEnabled`.
    pub members: Membership,
    /// Whether the members are listed in `zoo.cfg` itself, and not in a dynamic file.
    pub members_in_file: bool,
    /// `standaloneEnabled`: if true, an ensemble must have at least two voters.
    pub standalone_enabled: bool,
    /// Ticks a learner may take to connect and synchronize.
    pub init_limit: u64,
    /// `syncLimit`: the ticks of silence after which a peer counts as lost.
    pub sync_limit: u64,
    /// Ticks a learner may take to connect; `init_limit` if not set.
    pub connect_limit: u64,
    /// Bind quorum and election ports on all addresses.
    pub listen_on_all: bool,
    /// Announce all addresses of a server to peers.
    pub multi_address: bool,
    /// The leader accepts clients.
    pub leader_serves: bool,
    /// How observers reach the ensemble.
    pub observers: ObserverConfig,
    /// Always synchronize learners by SNAP.
    pub force_snapshot_sync: bool,
    /// Limit of one attempt to connect on the election port, in ms.
    pub election_connect_ms: u64,
    /// Limit of the election handshake, in ms.
    pub election_handshake_ms: u64,
    /// Attempts to open the election port; 0 = forever.
    pub election_bind_retries: u32,
    /// TCP keepalive on the election port.
    pub election_keepalive: bool,
    /// `oxkeeper.electionHoldTime` and `oxkeeper.leaderTimeout`.
    pub failover: Failover,
    /// `oxkeeper.testingonly.lastZxidCounter`, if it is set.
    pub last_zxid_counter: Option<u32>,
}

/// How observers reach the ensemble.
#[derive(Clone, Copy, Debug)]
pub struct ObserverConfig {
    /// `observerMasterPort`: the port on which followers serve observers. If it is set, observers
    /// connect to a follower.
    pub master_port: Option<u16>,
    /// `observerMaster.sizeLimit`: at least this many bytes may wait for a follower's observer.
    pub queue_limit: usize,
    /// `syncEnabled`: observers write a log and snapshots.
    pub sync_enabled: bool,
    /// `observer.reconnectDelayMs`.
    pub reconnect_delay_ms: u64,
    /// `observer.election.DelayMs`.
    pub election_delay_ms: u64,
}

/// Sets the ensemble in `config`, if there is one, and takes the client addresses from this
/// server's `server.N` line. With `assumed_id`, the files `myid` and `voters` are not read.
pub(super) fn read(
    settings: &Settings,
    entries: &[properties::Property],
    assumed_id: Option<ServerId>,
    config: &mut ServerConfig,
) -> Result<(), LoadError> {
    if let Some(setting) = settings.get("electionAlg")
        && settings.number::<i32>("electionAlg")? != 3
    {
        let message = "Invalid electionAlg value. Only 3 is supported";
        return Err(setting.wrong(message, "Remove electionAlg"));
    }
    let has_client_port = config.client.is_some();
    membership::peer_type(settings)?;
    let membership = membership::read(settings, entries, &config.data)?;
    let distributed = membership.is_distributed(settings)?;
    let me = match assumed_id {
        None => membership::read_my_id(&config.data.data_dir)?,
        assumed => assumed,
    };
    config.client = membership.client_address(me, config.client.take())?;
    config.secure_client = membership.secure_client_address(me).or(config.secure_client.take());
    if !has_client_port {
        config.client = config.client.take().filter(|at| !config.is_secure_client_address(at));
    }
    if !distributed {
        let text = "Either no config or no quorum defined in config, running in standalone mode";
        settings.warn(Warning { kind: crate::WarningKind::Standalone, ..Warning::warn(text) });
        return Ok(());
    }
    let limit = |key: &str, fallback: Option<u64>| match settings.number_or(key, 0i32)? {
        ticks @ 1.. => Ok(u64::from(ticks.unsigned_abs())),
        _ => fallback.ok_or_else(|| {
            let hint = format!(
                "An ensemble needs it. Set it to a positive number of ticks, for example {key}=10"
            );
            settings.about(key, &format!("{key} is not set"), &hint)
        }),
    };
    let init_limit = limit("initLimit", None)?;
    let sync_limit = limit("syncLimit", None)?;
    let me = own_id(settings, me, config, &membership.ensemble)?;
    let voted = voted(settings, config, &membership.ensemble, assumed_id.is_none())?;
    let handshake_ms = settings.integer::<i64>("quorumCnxnTimeoutMs");
    config.quorum = Some(QuorumConfig {
        me,
        role: membership.role(me, settings)?,
        members: members(settings, config, membership.ensemble, voted)?,
        members_in_file: settings.get("dynamicConfigFile").is_none(),
        standalone_enabled: settings.boolean("standaloneEnabled")?,
        init_limit,
        sync_limit,
        connect_limit: limit("connectToLearnerMasterLimit", Some(init_limit))?,
        listen_on_all: settings.boolean("quorumListenOnAllIPs")?,
        multi_address: settings.flag("multiAddress.enabled"),
        leader_serves: settings.unless_no("leaderServes"),
        observers: ObserverConfig {
            master_port: match settings.number::<i32>("observerMasterPort")? {
                1.. => settings.port("observerMasterPort")?,
                _ => None,
            },
            queue_limit: settings.integer("observerMaster.sizeLimit"),
            sync_enabled: settings
                .flag_or("observer.syncEnabled", settings.boolean("syncEnabled")?),
            reconnect_delay_ms: settings.long("observer.reconnectDelayMs"),
            election_delay_ms: settings.long("observer.election.DelayMs"),
        },
        force_snapshot_sync: settings.flag("forceSnapshotSync"),
        election_connect_ms: settings.decimal("cnxTimeout"),
        election_handshake_ms: match u64::try_from(handshake_ms) {
            Ok(ms) if ms > 0 => ms,
            _ => config.tick_ms.saturating_mul(sync_limit),
        },
        election_bind_retries: settings.integer("electionPortBindRetry"),
        election_keepalive: settings.flag("tcpKeepAlive"),
        failover: failover(settings),
        last_zxid_counter: Some(settings.decimal("oxkeeper.testingonly.lastZxidCounter"))
            .filter(|counter| *counter > 0),
    });
    Ok(())
}

fn failover(settings: &Settings) -> Failover {
    /// A shorter timeout would be exceeded by ordinary scheduling delays.
    const MIN_LEADER_TIMEOUT_MS: u32 = 100;
    let mut leader_timeout_ms = milliseconds(settings, "oxkeeper.leaderTimeout");
    if (1..MIN_LEADER_TIMEOUT_MS).contains(&leader_timeout_ms) {
        settings.warn(Warning::warn(format!(
            "oxkeeper.leaderTimeout is {leader_timeout_ms} ms. Using the minimum of \
             {MIN_LEADER_TIMEOUT_MS} ms instead. For seconds, add the unit, as in 5s"
        )));
        leader_timeout_ms = MIN_LEADER_TIMEOUT_MS;
    }
    Failover {
        hold_ms: milliseconds(settings, "oxkeeper.electionHoldTime").into(),
        leader_timeout_ms,
    }
}

/// Reads a duration with a unit, or a plain number of milliseconds.
fn milliseconds(settings: &Settings, key: &str) -> u32 {
    let duration = settings.property(key).and_then(|setting| parse_duration(&setting.text).ok());
    let ms = duration.and_then(|duration| u32::try_from(duration.as_millis()).ok());
    ms.unwrap_or_else(|| settings.decimal(key))
}

/// Returns the current membership, together with any reconfig that was in progress when the server
/// last stopped.
fn members(
    settings: &Settings,
    config: &ServerConfig,
    ensemble: EnsembleConfig,
    voted: Voted,
) -> Result<Membership, LoadError> {
    let mut next = None;
    if config.rules.reconfig && settings.get("dynamicConfigFile").is_some() {
        next = membership::read_next(settings)?;
    }
    let mut members = match config.rules.reconfig {
        true => Membership::dynamic(ensemble, next),
        false => Membership::fixed(ensemble),
    };
    members.voted = voted;
    Ok(members)
}

/// Reads which servers are known to have had a vote. The vote of such a server no longer counts
/// once it has lost its data. The file `voters` is read only if `is_local`.
fn voted(
    settings: &Settings,
    config: &ServerConfig,
    ensemble: &EnsembleConfig,
    is_local: bool,
) -> Result<Voted, LoadError> {
    let path = voters::path(&config.data.data_dir).display().to_string();
    let ids = match is_local.then(|| voters::read(&config.data.data_dir)) {
        None => Default::default(),
        Some(Ok(ids)) => ids,
        Some(Err(VotersError::Damaged)) => {
            settings.warn(Warning::warn(format!(
                "{path} is damaged. The server assumes that all present voters have had a vote, \
                 and writes the file again"
            )));
            ensemble.voters().collect()
        }
        Some(Err(error)) => {
            return Err(LoadError::of_file(&path, error.to_string(), "Make the file readable"));
        }
    };
    let lenient = settings.rescue(
        "oxkeeper.acceptEmptyVoters",
        "the votes of members that have lost their data count, so writes that were stored only on \
         them and on absent servers will be lost",
    );
    Ok(Voted::new(ids, lenient))
}

/// This server's id, which must be a member's.
fn own_id(
    settings: &Settings,
    me: Option<ServerId>,
    config: &ServerConfig,
    ensemble: &EnsembleConfig,
) -> Result<ServerId, LoadError> {
    let path = config.data.data_dir.join("myid").display().to_string();
    let me = me.ok_or_else(|| LoadError::MissingMyId { path: path.clone() })?;
    if ensemble.servers.contains_key(&me) {
        return Ok(me);
    }
    let members: Vec<_> = ensemble.servers.keys().map(ServerId::to_string).collect();
    Err(LoadError::NotAMember {
        me,
        file: settings.file.clone(),
        members: members.join(", "),
        myid: path,
    })
}
