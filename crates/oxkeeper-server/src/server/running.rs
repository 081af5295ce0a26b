//! Starts the parts of a server in order, connects them, and shuts them down in order.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use oxkeeper_backup_store::{Service, check_features};
use oxkeeper_node::{LoadSettings, LoadedState, Started, StoreSettings, load_at_start};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_replica::lineage::has_client_znodes;
use oxkeeper_replica::{Audit, Input, Shared};
use oxkeeper_storage::RealDisk;
use tokio::net::TcpListener;

use super::resources::Resources;
use super::{Addresses, StartError};
use crate::auth::identities::Identities;
use crate::auth::security::Transports;
use crate::base::clock::Clock;
use crate::base::mailbox::Mailbox;
use crate::client::listeners::ClientListeners;
use crate::client::parked::Pool;
use crate::client::port::ClientPort;
use crate::config::{LoadError, Outgoing, ServerConfig};
use crate::driver::backup::{self, Hold};
use crate::driver::buffers::Memory;
use crate::driver::disk::{DiskEvents, DiskStats, DiskThread, LoadTimer, Saver};
use crate::driver::founding::{BackupCheck, Founding, connect_to_earlier_members};
use crate::driver::task::{Driver, Event, IoHandles, ReplicaTask};
use crate::driver::voters_file::VotersFile;
use crate::driver::writers::Writers;
use crate::driver::{memory, settings};
use crate::monitor::evidence::{self, runs::Runs};
use crate::monitor::http::{Http, HttpAddresses};
use crate::monitor::view::Inspector;
use crate::net::listen::{self, BindError, IpStack, Purpose};
use crate::quorum::election_links::{ElectionEvent, ElectionLinks};
use crate::quorum::heartbeats::Heartbeats;
use crate::quorum::peers::Peers;

/// A server that has started. Dropping it closes its clients and peers without the orderly steps of
/// [`Running::shut_down`], which is what a failed server needs.
pub struct Running {
    pub(super) addresses: Addresses,
    pub(super) inspector: Arc<Inspector>,
    /// The client connections, and through them the state.
    pub port: Arc<ClientPort>,
    listeners: Vec<Arc<ClientListeners>>,
    http: Http,
    /// Declared before the replica, so that it ends while the replica still answers it.
    pub(super) backup: Option<Service>,
    replica: ReplicaTask,
    /// Empty while the data directory is damaged.
    runs: Arc<OnceLock<Runs>>,
    /// Answers `oxkeeper save`.
    pub saver: Saver,
    /// Owns the threads for TLS handshakes.
    pub(super) transports: Transports,
}

/// A server whose ports are open and whose data is loaded. It accepts no client yet.
struct Prepared {
    disk: RealDisk,
    stats: Arc<DiskStats>,
    loaded: LoadedState,
    clock: Clock,
    transports: Transports,
    http: Http,
    http_addresses: HttpAddresses,
    plain: Vec<TcpListener>,
    secure: Vec<TcpListener>,
}

impl Running {
    /// Opens the ports, loads the data, and begins to accept clients. It calls `after_load` and
    /// `before_clients` in between. It blocks, so the calling thread must not run async tasks.
    pub fn start(
        resources: &Resources,
        mut config: ServerConfig,
        outgoing: &Outgoing,
        after_load: fn(),
        before_clients: impl FnOnce(&Running),
    ) -> Result<Running, StartError> {
        let _inside = resources.runtime().enter();
        let memory = Memory::measure(&config);
        let store = settings::store_settings(&config, memory.buffers);
        let started = Prepared::new(resources, &mut config, outgoing, &store, after_load)
            .and_then(|prepared| prepared.connect(resources, config, store, memory));
        if let Ok(running) = &started {
            before_clients(running);
            running.accept();
        }
        if let Some(audit) = &resources.audit {
            audit.started(started.is_ok());
        }
        started
    }

    fn accept(&self) {
        tokio::spawn(self.port.clone().reap_idle());
        tokio::spawn(self.port.clone().shrink_buffers());
        tokio::spawn(evidence::gather(self.inspector.clone(), self.port.clone()));
        self.listeners.iter().for_each(|listeners| listeners.accept());
    }

    /// Stops serving, in this order: the backup uploads once more, readiness ends and new clients
    /// are refused, a leader transfers its leadership, the peers are closed, queued log writes are
    /// finished, and the clients are closed. Their sessions remain.
    pub fn shut_down(&mut self, resources: &Resources) {
        if let Some(audit) = &resources.audit {
            audit.stopping();
        }
        if let Some(backup) = &self.backup {
            backup.finish();
        }
        self.refuse_clients();
        resources.runtime().block_on(self.replica.stop());
        self.port.close_all();
        if let Some(runs) = self.runs.get().filter(|_| resources.lifecycle.failure().is_none()) {
            runs.end();
        }
    }

    fn refuse_clients(&self) {
        self.http.stopping();
        self.port.shared.shut_down();
        self.listeners.iter().for_each(|listeners| listeners.close());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.refuse_clients();
        self.port.close_all();
    }
}

impl Prepared {
    fn new(
        resources: &Resources,
        config: &mut ServerConfig,
        outgoing: &Outgoing,
        store: &StoreSettings,
        after_load: fn(),
    ) -> Result<Prepared, StartError> {
        if let Some(backup) = &config.backup {
            check_features(&backup.store)
                .map_err(|error| LoadError::Security(error.to_string()))?;
        }
        if config.quorum.is_none() {
            crate::config::voters::check_standalone(&config.data.data_dir)?;
        }
        config.data.prepare()?;
        let disk = RealDisk::open(&config.data.data_dir, &config.data.log_dir, config.data.create)?;
        let transports = Transports::open(&config.security, outgoing)?;
        let (http, http_addresses) = Http::start(config, &transports, &resources.lifecycle)?;
        // The ports come before the data, so that a busy port is reported without a long wait.
        let (stack, backlog) = (IpStack::of(config), config.client_backlog);
        let plain = bind(&mut config.client, stack, backlog, Purpose::Client)?;
        let secure = bind(&mut config.secure_client, stack, backlog, Purpose::SecureClient)?;
        let clock = Clock::start();
        let stats = Arc::new(DiskStats::default());
        let timer = LoadTimer::new(stats.clone());
        let loaded = load_at_start(&disk, store, &|milestone| timer.reached(milestone))?;
        after_load();
        for warning in &loaded.warnings {
            tracing::warn!("{warning}");
        }
        match &loaded.damage {
            Some(damage) => tracing::error!(
                "The data files are damaged: {}. This member does not vote or serve, and leaves \
                 its files as they are. Once the other members have a leader, it sets the files \
                 aside and copies that leader's data. See \"A member has damaged files\" in the \
                 manual",
                damage.description
            ),
            None => tracing::info!(
                zxid = %loaded.history.last_zxid,
                znodes = loaded.state.tree.len(),
                replayed = loaded.replayed,
                "The database loaded in {} ms",
                clock.mono_ms()
            ),
        }
        Ok(Prepared { disk, stats, loaded, clock, transports, http, http_addresses, plain, secure })
    }

    /// Builds the node and connects it to its peers, its disk, its clients and the monitoring.
    fn connect(
        self,
        resources: &Resources,
        config: ServerConfig,
        store: StoreSettings,
        memory: Memory,
    ) -> Result<Running, StartError> {
        let Prepared {
            disk,
            stats,
            loaded,
            clock,
            transports,
            http,
            http_addresses,
            plain,
            secure,
        } = self;
        let (runtime, lifecycle) = (resources.runtime().handle(), &resources.lifecycle);
        let addresses = Addresses {
            client: listen::local_addresses(&plain),
            secure_client: listen::local_addresses(&secure),
            admin: http_addresses.admin,
            metrics: http_addresses.metrics,
        };

        let runs = Arc::new(OnceLock::new());
        let on_open = {
            let (disk, backup, runs) = (disk.clone(), config.backup.clone(), runs.clone());
            let data_dir = config.data.data_dir.clone();
            let members = config.quorum.as_ref().map(|quorum| quorum.members.clone());
            Box::new(move || {
                members.iter().for_each(|members| VotersFile::repair(&data_dir, members));
                Hold::prepare(&disk, backup.as_ref());
                runs.get_or_init(|| Runs::begin(&data_dir, clock.now().wall_ms));
            })
        };
        let load = store.load;
        let audit = resources.audit.clone().map(|audit| audit as Arc<dyn Audit>);
        let mut node_settings = settings::node_settings(&config, memory.buffers, store, audit);
        let damaged_file = loaded.damage.as_ref().map(|damage| damage.file.clone());
        let has_data = Zxid::ZERO < loaded.history.last_zxid
            || has_client_znodes(&loaded.state)
            || damaged_file.is_some();
        let backup_check = BackupCheck::of(&config).filter(|_| !has_data);
        let founding = Founding::of_pod(&config, backup_check.clone());
        match &mut node_settings.zab {
            Some(zab) => zab.members.may_found = founding.is_none() && backup_check.is_none(),
            None => node_settings.replica.awaits_founding = backup_check.is_some(),
        }
        let Started { shared, node, store, .. } =
            oxkeeper_node::start(disk.clone(), loaded, node_settings, clock.now())?;
        shared.rate_limits.configure(config.rate_limits.clone());
        let mailbox = Arc::new(Mailbox::default());
        if let Some(check) = backup_check.clone() {
            runtime.spawn(check.run(mailbox.clone(), founding.is_none()));
        }
        let meter = memory.meter.clone();
        // Loading the data may have taken minutes.
        meter.read_limits();
        let (election, peers) =
            join_ensemble(resources, &config, &transports, &load, &mailbox, &memory, founding)?
                .unzip();
        let directory = disk;
        let disk = DiskThread::start(
            store,
            settings::disk_settings(&config),
            (settings::note_members(&config), on_open),
            mailbox.clone(),
            stats.clone(),
            DiskEvents::new(node.replica().events().clone(), clock),
            lifecycle.clone(),
        )?;
        if let Some(failure) = lifecycle.failure() {
            return Err(failure.clone().into());
        }

        let backup = backup::start(&config, &directory, (mailbox.clone(), disk.queue()), clock)?;
        let inspector = Arc::new(
            Inspector::new(
                config,
                mailbox.clone(),
                stats,
                clock,
                transports.followed.clone(),
                http.stats(),
                lifecycle.clone(),
            )
            .with_backup(backup.as_ref().map(Service::monitor))
            .with_backup_check(backup_check)
            .with_damaged_file(damaged_file)
            .with_memory(meter.clone())
            .with_restarts(runs.get().map(Runs::restarts).unwrap_or_default())
            .with_sources(node.replica(), election.as_ref().map(ElectionLinks::checks)),
        );
        let config = inspector.config();
        let identities = Identities::new(&config.security, transports.client_trust.clone());
        let (limits, commands) = (config.clients.clone(), inspector.clone());
        let max_parked = memory.buffers.parked();
        let parked = Pool::new(max_parked);
        if let Some(sample) = meter.sample() {
            mailbox.push(Event::input(Input::Memory(sample)));
            let parked = parked.clone();
            let resize = move |shared: &Shared| parked.set_limit(shared.guard.fit(max_parked));
            tokio::spawn(memory::measure(meter.clone(), shared.clone(), mailbox.clone(), resize));
        }
        let events = node.replica().events().clone();
        let port = ClientPort::new(
            shared,
            mailbox.clone(),
            clock,
            limits,
            parked,
            events,
            (commands, identities),
        );
        let listeners = |acceptor, address: &Option<HostPort>, sockets| {
            let (runtime, backlog) = (runtime.clone(), config.client_backlog);
            ClientListeners::new(
                runtime,
                (port.clone(), acceptor),
                IpStack::of(config),
                backlog,
                address.clone(),
                sockets,
            )
        };
        let plain = listeners(transports.clients.clone(), &config.client, plain);
        let secure = (transports.secure_clients.clone())
            .map(|acceptor| listeners(acceptor, &config.secure_client, secure));
        let listeners = std::iter::once(plain.clone()).chain(secure).collect();

        let move_client_port = {
            let inspector = inspector.clone();
            move |address: HostPort| {
                if !inspector.config().is_secure_client_address(&address) {
                    plain.move_to(address);
                }
            }
        };
        let queue = disk.queue();
        let saver = disk.saver();
        let io = IoHandles {
            disk,
            election,
            peers,
            writers: Writers::start(runtime, resources.workers),
            move_client_port: Box::new(move_client_port),
            memory: meter,
            me: config.quorum.as_ref().map(|quorum| quorum.me),
        };
        let replica = ReplicaTask::spawn(Driver::new(node, clock, io), mailbox, lifecycle.clone());
        http.show(inspector.clone(), port.clone(), queue);
        Ok(Running {
            addresses,
            inspector,
            port,
            listeners,
            http,
            backup,
            replica,
            runs,
            saver,
            transports,
        })
    }
}

/// Opens a client port if it is configured. Port 0 is replaced by the port that the system chose.
fn bind(
    address: &mut Option<HostPort>,
    stack: IpStack,
    backlog: i32,
    purpose: Purpose,
) -> Result<Vec<TcpListener>, BindError> {
    let Some(address) = address else { return Ok(Vec::new()) };
    let listeners = listen::bind(address, stack, backlog, purpose)?;
    address.port =
        listen::local_addresses(&listeners).first().map_or(address.port, SocketAddr::port);
    Ok(listeners)
}

/// Opens the election port and prepares the quorum connections. A standalone server has neither.
fn join_ensemble(
    resources: &Resources,
    config: &ServerConfig,
    transports: &Transports,
    load: &LoadSettings,
    mailbox: &Arc<Mailbox<Event>>,
    memory: &Memory,
    founding: Option<Arc<Founding>>,
) -> Result<Option<(ElectionLinks, Peers)>, StartError> {
    let Some(quorum) = &config.quorum else { return Ok(None) };
    let runtime = resources.runtime();
    let (for_election, for_peers) = (mailbox.clone(), mailbox.clone());
    if let Some(founding) = &founding {
        runtime.spawn(founding.clone().run(mailbox.clone()));
    }
    if quorum.members.is_dynamic() {
        runtime.spawn(connect_to_earlier_members(quorum.me, mailbox.clone()));
    }
    let election_events = move |event: ElectionEvent| {
        use oxkeeper_zab::Input as Zab;
        if let Some(founding) = &founding {
            founding.note(&event);
        }
        let input = match event {
            ElectionEvent::Notified { from, notification } => Zab::Notified { from, notification },
            ElectionEvent::Link { peer, up } => Zab::ElectionLink { peer, up },
        };
        for_election.push(Event::input(Input::Zab(input)));
    };
    let election_config = settings::election_config(config, quorum, transports.peers.clone());
    let election = runtime.block_on(ElectionLinks::start(election_config, election_events))?;
    let heartbeats = Heartbeats::start(quorum.failover.leader_timeout_ms, &resources.lifecycle)?;
    let for_trees = for_peers.clone();
    let peers = Peers::new(
        settings::peer_config(
            config,
            quorum,
            transports.peers.clone(),
            load,
            heartbeats,
            memory.clone(),
        ),
        runtime.handle().clone(),
        election.log(),
        Arc::new(move |role, event| for_peers.push(Event::port(role, event))),
        Arc::new(move |sender| for_trees.push(Event::AfterStep(sender))),
    );
    Ok(Some((election, peers)))
}
