//! A server from its command line to its exit code.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_node::{
    LoadSettings, LoadedState, NodeSettings, Op, SnapshotSettings, Started, StoreSettings,
    load_state,
};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use oxkeeper_replica::{
    Audit, ClientPortSettings, EnsembleRules, NewSessions, ReplicaConfig, Service,
};
use oxkeeper_state::prepare::PrepareSettings;
use oxkeeper_state::{Options, OwnerRules};
use oxkeeper_storage::{LoadOptions, LogOptions, OnLostTail, RealDisk, StorageError};
use oxkeeper_zab::ObserverRules;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

use crate::auth::identities::Identities;
use crate::auth::peer_access::PeerAccess;
use crate::auth::security::{SecurityError, Transports};
use crate::base::clock::Clock;
use crate::base::mailbox::Mailbox;
use crate::client::audit::AuditLog;
use crate::client::listeners::ClientListeners;
use crate::client::port::{ClientPort, Limits};
use crate::config::{Invocation, Level, LoadError, QuorumConfig, ServerConfig, Warning};
use crate::driver::disk::{
    DiskSettings, DiskStats, DiskThread, Job, JobQueue, LoadTimer, NoteMembers,
};
use crate::driver::member_files::MemberFiles;
use crate::driver::task::{self, Driver, Event, ExitOnPanic, IoHandles};
use crate::driver::voters_file::VotersFile;
use crate::driver::writers::Writers;
use crate::monitor::http::{Http, HttpError};
use crate::monitor::view::Inspector;
use crate::net::listen::{self, BindError};
use crate::net::pacing;
use crate::process::logging::{self, LogFormat};
use crate::process::signals::{Dump, Signals};
use crate::process::termination;
use crate::quorum::election_links::{ElectionConfig, ElectionError, ElectionEvent, ElectionLinks};
use crate::quorum::peers::{PeerConfig, Peers};

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error(transparent)]
    Config(#[from] LoadError),
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    Election(#[from] ElectionError),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Security(#[from] SecurityError),
    #[error("cannot write the audit log (oxkeeper.audit.file): {0}")]
    Audit(std::io::Error),
    #[error("cannot start a thread or the runtime: {0}")]
    System(#[from] std::io::Error),
}

impl StartError {
    fn exit_code(&self) -> i32 {
        match self {
            StartError::Config(error) => error.exit_code(),
            StartError::Storage(error) => error.exit_code(),
            StartError::Election(error) => error.exit_code(),
            StartError::Http(error) => error.exit_code(),
            StartError::Security(_) => 2,
            StartError::Bind(_) | StartError::Audit(_) | StartError::System(_) => 1,
        }
    }
}

/// Pause after each 256 KiB of a periodic snapshot.
const SNAPSHOT_PACE: Duration = Duration::from_millis(2);

/// Runs `oxkeeper server` with these arguments until a signal ends it. Returns the exit code
/// (`docs/spec/operations.md` 9.1).
pub fn main(args: Vec<String>, format: LogFormat) -> i32 {
    // Before the threads for signals and log lines: with any other thread, it takes some ms.
    let descriptors = pacing::provide_descriptors();
    // What is read from here on may hang.
    let signals = Signals::take_over().map_err(StartError::from);
    let invocation = Invocation::parse(&args);
    logging::start(format, invocation.as_ref().ok());
    if let Err(error) = descriptors {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
    termination::watch_panics();
    let _guard = ExitOnPanic;
    let run = || run(&invocation?, &signals?, format);
    let code = run().unwrap_or_else(|error| failed(&error));
    termination::announce(code);
    logging::flush();
    code
}

/// Says why the server did not start, to everybody who may be listening.
fn failed(error: &StartError) -> i32 {
    let code = error.exit_code();
    termination::report(&error.to_string());
    let text = match code {
        2 => Some("Invalid config, exiting abnormally"),
        3 => Some("Unable to access datadir, exiting abnormally"),
        _ => None,
    };
    // Some say it themselves.
    let text = text.filter(|text| !error.to_string().contains(text));
    match text {
        Some(text) => tracing::error!("{text}: {error}"),
        None => tracing::error!("{error}"),
    }
    if !one_place_for_log_and_errors() {
        // For whoever typed the command and sends the log elsewhere.
        let said = text.map_or(String::new(), |text| format!("{text}\n"));
        let _ = writeln!(std::io::stderr(), "{said}{error}");
    }
    code
}

/// Do stdout and stderr end in the same terminal, file or pipe?
fn one_place_for_log_and_errors() -> bool {
    let place = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
    let of = |stream: &dyn std::os::fd::AsFd| rustix::fs::fstat(stream).map(place);
    matches!((of(&std::io::stdout()), of(&std::io::stderr())), (Ok(a), Ok(b)) if a == b)
}

fn run(invocation: &Invocation, signals: &Signals, format: LogFormat) -> Result<i32, StartError> {
    let (config, warnings) = ServerConfig::load(invocation)?;
    report(&config, &warnings);
    if let Some(path) = &config.security.krb5_conf {
        name_krb5_conf(path);
    }
    let runtime = Builder::new_multi_thread()
        .worker_threads(workers())
        .enable_all()
        .thread_name("net")
        .build()?;
    let audit = start_audit(&config, format)?;
    let result = run_on(&runtime, config, signals, audit.as_ref());
    if let Some(audit) = audit {
        if result.is_err() {
            audit.started(false);
        }
        audit.finish();
    }
    // Nothing that hangs on the runtime may keep the process.
    runtime.shutdown_background();
    result
}

/// Threads that serve connections: all processors but one, which the log and the kernel's network have enough
/// to do for.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() - 1).max(1))
}

fn start_audit(
    config: &ServerConfig,
    format: LogFormat,
) -> Result<Option<Arc<AuditLog>>, StartError> {
    let Some(audit) = &config.audit else { return Ok(None) };
    let started = AuditLog::start(audit, format, config.security.auth.clone());
    Ok(Some(Arc::new(started.map_err(StartError::Audit)?)))
}

fn run_on(
    runtime: &Runtime,
    config: ServerConfig,
    signals: &Signals,
    audit: Option<&Arc<AuditLog>>,
) -> Result<i32, StartError> {
    config.data.prepare()?;
    let disk = RealDisk::open(&config.data.data_dir, &config.data.log_dir, config.data.create)?;
    let transports = Transports::open(&config.security)?;
    let http = Http::start(&config, &transports)?;
    let _inside = runtime.enter();
    // Known before the data is read: a busy port needs no patience.
    let bind = |address: &Option<HostPort>, purpose| match address {
        Some(address) => listen::bind(address, config.client_backlog, purpose),
        None => Ok(Vec::new()),
    };
    let open = OpenPorts {
        clients: bind(&config.client, "client")?,
        secure_clients: bind(&config.secure_client, "secure client")?,
        transports,
    };
    let clock = Clock::start();
    let stats = Arc::new(DiskStats::default());
    let settings = store_settings(&config);
    let timer = LoadTimer::new(stats.clone());
    let loaded = load_state(&disk, &settings.load, &|milestone| timer.reached(milestone))?;
    give_back_free_memory();
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    tracing::info!(
        zxid = %loaded.history.last_zxid,
        znodes = loaded.state.tree.len(),
        replayed = loaded.replayed,
        "database loaded in {} ms",
        clock.mono_ms()
    );
    let made = Made { disk, stats, loaded, clock, audit: audit.cloned() };
    let server = Server::start(runtime, config, settings, (made, open), &http)?;
    server.accept(runtime);
    if let Some(audit) = audit {
        audit.started(true);
    }
    let code = signals.wait(server.dump());
    if let Some(audit) = audit {
        audit.stopping();
    }
    http.stopping();
    server.stop(runtime);
    Ok(code)
}

fn report(config: &ServerConfig, warnings: &[Warning]) {
    if let Some(quorum) = &config.quorum {
        logging::set_my_id(quorum.me);
    }
    if let Some(file) = &config.file {
        tracing::info!("Reading configuration from: {}", file.display());
    }
    for warning in warnings {
        match warning.level {
            Level::Info => tracing::info!("{}", warning.text),
            Level::Warn => tracing::warn!("{}", warning.text),
            Level::Error => tracing::error!("{}", warning.text),
        }
    }
    tracing::info!("tickTime set to {} ms", config.tick_ms);
    tracing::info!("minSessionTimeout set to {} ms", config.min_session_timeout_ms);
    tracing::info!("maxSessionTimeout set to {} ms", config.max_session_timeout_ms);
    if let Some(client) = &config.client {
        tracing::info!("clientPortAddress is {client}");
    }
    tracing::info!("autopurge.snapRetainCount set to {}", config.storage.purge_retain);
    match &config.quorum {
        Some(quorum) => tracing::info!("Starting quorum peer, myid={}", quorum.me),
        None => tracing::info!("Starting server"),
    }
}

/// Tells the Kerberos library where its settings are. It reads them from the environment alone, at each login.
#[allow(unsafe_code)]
fn name_krb5_conf(path: &str) {
    // SAFETY: of the threads that there are so early, those for signals and for the log, none calls a function of C
    // that reads the environment.
    unsafe { std::env::set_var("KRB5_CONFIG", path) }
}

/// What a load has needed and freed lies between znodes, where glibc keeps it. Other threads that allocate wait
/// meanwhile, so this is not for a server that serves.
#[allow(unsafe_code)]
fn give_back_free_memory() {
    // SAFETY: it has no preconditions, and touches no memory that is in use.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        libc::malloc_trim(0);
    }
}

/// A running server.
struct Server {
    port: Arc<ClientPort>,
    clients: Vec<Arc<ClientListeners>>,
    /// Handshakes are made as long as they are there.
    _doors: Transports,
    mailbox: Arc<Mailbox<Event>>,
    driver: tokio::task::JoinHandle<()>,
}

/// What a start has made so far.
struct Made {
    disk: RealDisk,
    stats: Arc<DiskStats>,
    loaded: LoadedState,
    clock: Clock,
    audit: Option<Arc<AuditLog>>,
}

/// Who may come in, and where; nobody is let in yet.
struct OpenPorts {
    clients: Vec<TcpListener>,
    secure_clients: Vec<TcpListener>,
    transports: Transports,
}

impl Server {
    fn start(
        runtime: &Runtime,
        config: ServerConfig,
        settings: StoreSettings,
        (made, open): (Made, OpenPorts),
        http: &Http,
    ) -> Result<Server, StartError> {
        let Made { disk, stats, loaded, clock, audit } = made;
        let state_settings = settings.load;
        let settings = node_settings(&config, settings, audit);
        let Started { shared, node, store, .. } =
            oxkeeper_node::start(disk, loaded, settings, clock.now())?;
        let mailbox = Arc::new(Mailbox::default());
        let election = match &config.quorum {
            Some(quorum) => {
                let access = open.transports.peers.clone();
                Some(start_election(quorum, access, runtime, &mailbox)?)
            }
            None => None,
        };
        let peers = config.quorum.as_ref().map(|quorum| {
            let access = open.transports.peers.clone();
            let config = peer_config(&config, quorum, access, &state_settings);
            Peers::new(config, runtime.handle().clone(), mailbox.clone())
        });
        let (settings, notes) = (disk_settings(&config), note_members(&config));
        let disk = DiskThread::start(store, settings, notes, mailbox.clone(), stats.clone())?;
        start_purge(disk.queue(), &config)?;
        let limits = Limits {
            per_address: config.clients.max_per_address,
            total: config.clients.max_total,
            sessionless_ms: config.clients.sessionless_timeout_ms,
            keepalive: config.clients.keepalive,
        };
        let me = config.quorum.as_ref().map(|quorum| quorum.me);
        let (address, secure_address) = (config.client.clone(), config.secure_client.clone());
        let backlog = config.client_backlog;
        let identities = Identities::new(&config.security, open.transports.client_trust.clone());
        let certificates = open.transports.followed.clone();
        let queue = disk.queue();
        let inspector =
            Inspector::new(config, mailbox.clone(), stats, clock, certificates, http.stats());
        let inspector = Arc::new(inspector);
        let words = inspector.clone();
        let port = ClientPort::new(shared, mailbox.clone(), clock, limits, (words, identities));
        let listeners = |acceptor, address, open| {
            let runtime = runtime.handle().clone();
            ClientListeners::new(runtime, (port.clone(), acceptor), backlog, address, open)
        };
        let plain = listeners(open.transports.clients.clone(), address, open.clients);
        let secure = open.transports.secure_clients.clone();
        let secure =
            secure.map(|acceptor| listeners(acceptor, secure_address, open.secure_clients));
        let writers = Writers::start(runtime.handle(), workers());
        let io = IoHandles { disk, election, peers, writers, clients: plain.clone(), me };
        let clients = std::iter::once(plain).chain(secure).collect();
        let driver =
            Driver { node, clock, io, calm: Arc::default(), ends_by: None, read_only: false };
        let events = mailbox.clone();
        let driver = runtime.spawn(task::run(driver, events));
        http.show(inspector, port.clone(), queue);
        Ok(Server { port, clients, _doors: open.transports, mailbox, driver })
    }

    /// Lets clients in.
    fn accept(&self, runtime: &Runtime) {
        runtime.spawn(self.port.clone().reap_idle());
        runtime.spawn(self.port.clone().rest());
        self.clients.iter().for_each(|listeners| listeners.accept());
    }

    /// What QUIT prints.
    fn dump(&self) -> Dump {
        let port = self.port.clone();
        Arc::new(move || {
            let state = port.shared.state.read();
            format!(
                "state: znodes {} zxid {} clients {} serving {}\n",
                state.tree.len(),
                state.last_zxid(),
                port.len(),
                port.shared.service() == Service::Full
            )
        })
    }

    /// Ends in this order: new clients are refused and readiness is gone; a leader lets another member lead;
    /// the peers' connections are closed; queued log writes are finished; clients are closed, their
    /// sessions stay. [`Signals`] bounds the time.
    fn stop(self, runtime: &Runtime) {
        self.port.shared.shut_down();
        self.clients.iter().for_each(|listeners| listeners.close());
        self.mailbox.push(Event::Stop);
        if runtime.block_on(self.driver).is_err() {
            tracing::error!("the replica task has panicked");
        }
        self.port.close_all();
    }
}

fn start_election(
    quorum: &QuorumConfig,
    access: PeerAccess,
    runtime: &Runtime,
    mailbox: &Arc<Mailbox<Event>>,
) -> Result<ElectionLinks, StartError> {
    let config = ElectionConfig {
        me: quorum.me,
        access,
        members: quorum.members.clone(),
        listen_on_all: quorum.listen_on_all,
        multi_address: quorum.multi_address,
        connect_timeout: Duration::from_millis(quorum.election_connect_ms),
        handshake_timeout: Duration::from_millis(quorum.election_handshake_ms),
        bind_retries: quorum.election_bind_retries,
        keepalive: quorum.election_keepalive,
    };
    let mailbox = mailbox.clone();
    let events = move |event| {
        use oxkeeper_zab::Input as Z;
        let input = match event {
            ElectionEvent::Notified { from, notification } => Z::Notified { from, notification },
            ElectionEvent::Link { peer, up } => Z::ElectionLink { peer, up },
        };
        mailbox.push(Event::input(oxkeeper_replica::Input::Zab(input)));
    };
    Ok(runtime.block_on(ElectionLinks::start(config, events))?)
}

fn node_settings(
    config: &ServerConfig,
    store: StoreSettings,
    audit: Option<Arc<AuditLog>>,
) -> NodeSettings {
    NodeSettings {
        store,
        clients: client_port_settings(config),
        replica: replica_config(config, audit),
        zab: config.quorum.as_ref().map(|quorum| zab_config(config, quorum)),
        watch_seed: crate::base::random::random(),
        random: Box::new(crate::base::random::random),
    }
}

fn zab_config(config: &ServerConfig, quorum: &QuorumConfig) -> oxkeeper_zab::Config {
    oxkeeper_zab::Config {
        me: quorum.me,
        members: quorum.members.clone(),
        tick_ms: config.tick_ms,
        init_limit: quorum.init_limit,
        sync_limit: quorum.sync_limit,
        commit_log_count: config.storage.commit_log_count,
        force_snapshot_sync: quorum.force_snapshot_sync,
        observers: ObserverRules {
            masters: quorum.observers.master_port.is_some(),
            in_memory: !quorum.observers.sync_enabled,
            seed: crate::base::random::random(),
            election_delay_ms: quorum.observers.election_delay_ms,
            reconnect_delay_ms: quorum.observers.reconnect_delay_ms,
        },
        fast_election: true,
        limits: oxkeeper_zab::Limits {
            queued_bytes: max_queued_bytes(config.max_record()),
            ..oxkeeper_zab::Limits::default()
        },
    }
}

/// Bytes of proposals that may wait in one queue. A few of the longest transactions must fit, or a
/// single request could end the leader's role.
fn max_queued_bytes(max_record: usize) -> usize {
    oxkeeper_zab::MAX_QUEUED_BYTES.max(max_record.saturating_mul(4))
}

fn replica_config(config: &ServerConfig, audit: Option<Arc<AuditLog>>) -> ReplicaConfig {
    let (rules, quorum) = (&config.rules, config.quorum.as_ref());
    ReplicaConfig {
        prepare: PrepareSettings {
            auth: config.security.auth.clone(),
            extended_types: rules.extended_types,
            enforce_quota: rules.enforce_quota,
            digests: config.storage.digests,
            multi_create2_as_create: false,
            nothing_to_reconfigure: rules.reconfig && config.quorum.is_none(),
            reap_never_used_ms: rules.container_never_used_ms,
            versions_skip_any: config.compat.versions_skip_any,
            max_txn_bytes: config.max_record(),
            close_session_lists_paths: rules.close_session_lists_paths,
        },
        reap_interval_ms: rules.container_check_ms,
        reap_per_minute: rules.container_max_per_minute,
        leader_serves: config.quorum.as_ref().is_none_or(|quorum| quorum.leader_serves),
        ensemble: EnsembleRules {
            new_sessions: new_sessions(config),
            read_only_mode: rules.read_only_mode,
            standalone_enabled: quorum.is_none_or(|quorum| quorum.standalone_enabled),
            multi_address: quorum.is_some_and(|quorum| quorum.multi_address),
        },
        audit: audit.map(|audit| audit as Arc<dyn Audit>),
    }
}

/// Who is to know the sessions that this server makes; a single server knows them all.
pub(crate) fn new_sessions(config: &ServerConfig) -> NewSessions {
    match (config.rules.local_sessions && config.quorum.is_some(), config.rules.upgraded_sessions) {
        (false, _) => NewSessions::Global,
        (true, false) => NewSessions::Local,
        (true, true) => NewSessions::LocalAtFirst,
    }
}

fn client_port_settings(config: &ServerConfig) -> ClientPortSettings {
    ClientPortSettings {
        // A standalone server is 0 to operators, but its session ids carry a 1.
        server: config.quorum.as_ref().map_or(1, |quorum| quorum.me),
        tick_ms: config.tick_ms,
        min_session_timeout_ms: config.min_session_timeout_ms,
        max_session_timeout_ms: config.max_session_timeout_ms,
        auth: config.security.auth.clone(),
        activity: config.activity,
        limits: config.clients.limits.clone(),
    }
}

fn disk_settings(config: &ServerConfig) -> DiskSettings {
    DiskSettings {
        slow_sync: Duration::from_millis(config.storage.fsync_warning_ms),
        snapshot_pace: SNAPSHOT_PACE,
    }
}

/// Of every tree that is built.
pub(crate) fn state_options(config: &ServerConfig) -> Options {
    let owners = OwnerRules {
        extended_types: config.rules.extended_types,
        emulate_353_ttl: config.rules.emulate_353_ttl,
    };
    Options { digests: config.storage.digests, owners }
}

fn store_settings(config: &ServerConfig) -> StoreSettings {
    let storage = &config.storage;
    let record_limit = config.max_record();
    let kib = |limit: Option<u64>| limit.and_then(|kib| i64::try_from(kib).ok()).unwrap_or(-1);
    StoreSettings {
        log: LogOptions {
            preallocate_kib: storage.preallocate_kib,
            force_sync: storage.force_sync,
            record_limit,
        },
        snap_count: i64::try_from(storage.snap_count).unwrap_or(i64::MAX),
        snap_size_kib: kib(storage.snap_size_limit_kib),
        log_size_kib: kib(storage.log_size_limit_kib),
        snapshot_size_factor: storage.snapshot_size_factor,
        snapshot: SnapshotSettings {
            compression: storage.compression,
            last_zxid_section: storage.last_zxid_section,
        },
        load: LoadSettings {
            options: LoadOptions {
                trust_empty: storage.trust_empty_snapshot,
                autocreate: config.data.create_database,
                record_limit,
                recent: storage.commit_log_count,
                on_lost_tail: on_lost_tail(config),
                skip_lone_checks: storage.skip_lone_checks,
            },
            seed: crate::base::random::random(),
            state: state_options(config),
        },
    }
}

/// A member of an ensemble copies what it has lost from the others, be it an observer of one voter; who
/// is alone cannot.
fn on_lost_tail(config: &ServerConfig) -> OnLostTail {
    let alone = |quorum: &QuorumConfig| is_alone(quorum.me, quorum.members.last_seen());
    if config.storage.accept_lost_tail {
        OnLostTail::Accept
    } else if config.quorum.as_ref().is_none_or(alone) {
        OnLostTail::Refuse
    } else {
        OnLostTail::Report
    }
}

fn is_alone(me: ServerId, ensemble: &EnsembleConfig) -> bool {
    ensemble.voters().all(|id| id == me)
}

fn peer_config(
    config: &ServerConfig,
    quorum: &QuorumConfig,
    access: PeerAccess,
    load: &LoadSettings,
) -> PeerConfig {
    let ticks = |ticks: u64| Duration::from_millis(ticks.saturating_mul(config.tick_ms));
    PeerConfig {
        me: quorum.me,
        ensemble: quorum.members.committed().clone(),
        listen_on_all: quorum.listen_on_all,
        access,
        observers: quorum.observers,
        max_len: config.max_record(),
        init_limit: ticks(quorum.init_limit),
        connect_limit: ticks(quorum.connect_limit),
        state_seed: load.seed,
        state_options: load.state,
    }
}

/// Keeps the files in step that tell of the members.
fn note_members(config: &ServerConfig) -> NoteMembers {
    let mut files = member_files(config);
    let mut voters = config
        .quorum
        .as_ref()
        .map(|quorum| VotersFile::new(&config.data.data_dir, quorum.members.voted.ids().clone()));
    Box::new(move |members| {
        voters.iter_mut().for_each(|file| file.changed(members));
        files.iter_mut().for_each(|files| files.changed(members));
    })
}

/// Keeps the configuration files in step with the members, if these can change.
fn member_files(config: &ServerConfig) -> Option<MemberFiles> {
    let (quorum, file) = (config.quorum.as_ref()?, config.file.as_ref()?);
    let version = (!quorum.members_in_file).then(|| quorum.members.committed().version);
    quorum.members.is_dynamic().then(|| MemberFiles::new(file, quorum.me, version))
}

/// Removes old files now and then, if asked to: at a moment of the log thread's choice, since nothing else
/// may change the directory meanwhile.
fn start_purge(queue: Arc<JobQueue>, config: &ServerConfig) -> Result<(), StartError> {
    let (retain, interval) = (config.storage.purge_retain, config.storage.purge_interval);
    if interval.is_zero() {
        tracing::info!("Purge task is not scheduled.");
        return Ok(());
    }
    std::thread::Builder::new().name("purge".to_owned()).spawn(move || {
        loop {
            queue.push(Job::Op(Op::Purge { retain }));
            std::thread::sleep(interval);
        }
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_single_voter_has_nobody_to_copy_from() {
        let parse = |text| EnsembleConfig::parse(text).unwrap();
        let observed = parse("server.1=a:1:2:participant\nserver.2=b:1:2:observer");
        assert!(is_alone(1, &observed) && !is_alone(2, &observed));
        let two = parse("server.1=a:1:2:participant\nserver.2=b:1:2:participant");
        assert!(!is_alone(1, &two) && !is_alone(2, &two));
    }
}
