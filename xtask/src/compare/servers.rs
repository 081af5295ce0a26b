//! Servers of both kinds as child processes on loopback; a dropped one is killed.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::bench::Bench;
use super::probe;
use super::testbed::{Link, Volume, VolumeArgs};
use super::tls::Certificates;
use crate::tools::{Failure, Outcome, oxkeeper, root, target_dir};
use crate::{earlier, install};

/// Ports that the servers listen on.
const PORTS: std::ops::Range<u16> = 23000..24000;
const START_LIMIT: Duration = Duration::from_secs(600);

/// What is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// Apache ZooKeeper 3.10.0
    Apache,
    /// The release build of this workspace
    Oxkeeper,
    /// What answers at once and does nothing: the limit that sockets and the load set, rows of loads alone
    Bare,
    /// etcd 3.7, row mixes alone; takes Go
    Etcd,
    /// The release build of an earlier commit
    #[value(skip)]
    Earlier,
    /// The ClickHouse Keeper that chDB embeds, in the row keeper alone
    #[value(skip)]
    Keeper,
}

impl Kind {
    /// Its name in the table.
    pub fn title(self) -> &'static str {
        match self {
            Kind::Apache => "Apache 3.10.0",
            Kind::Oxkeeper => "Oxkeeper",
            Kind::Bare => "No-op server",
            Kind::Etcd => "etcd 3.7",
            Kind::Earlier => "Oxkeeper before",
            Kind::Keeper => "Keeper 26.12",
        }
    }

    /// Is it a kind of server that has a zoo.cfg?
    pub fn has_servers(self) -> bool {
        !matches!(self, Kind::Bare | Kind::Etcd | Kind::Keeper)
    }

    fn command(self, config: &Path, heap_mib: u64) -> Command {
        match self {
            Kind::Apache => {
                let jars = install::apache_jars();
                let logging = root().join("compat/apache");
                let mut command = Command::new("java");
                command.arg(format!("-Xmx{heap_mib}m")).arg("-cp");
                command.arg(format!("{}:{}/*", logging.display(), jars.display()));
                command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
                command
            }
            Kind::Bare | Kind::Etcd | Kind::Keeper => unreachable!("{self:?} has no zoo.cfg"),
            Kind::Oxkeeper | Kind::Earlier => {
                let now = self == Kind::Oxkeeper;
                let mut command = Command::new(if now { oxkeeper() } else { earlier::baseline() });
                command.arg("server").arg(config);
                command
            }
        }
    }
}

/// One server, running or not.
pub struct Server {
    kind: Kind,
    directory: PathBuf,
    config: String,
    /// Port for clients, in the open.
    pub port: u16,
    /// The same over TLS.
    secure_port: Option<u16>,
    /// Of a JVM.
    pub heap_mib: u64,
    child: Option<Child>,
    /// The slow volume that holds its data, if any.
    pub volume: Option<Volume>,
    /// The delayed link through which the other members reach it, if any.
    link: Option<Link>,
}

impl Server {
    /// Starts the process; does not wait for it to serve.
    pub fn start(&mut self) -> Outcome {
        self.link.as_mut().map(Link::open).transpose()?;
        let log =
            File::options().create(true).append(true).open(self.directory.join("server.log"))?;
        let mut command;
        if self.kind == Kind::Keeper {
            command = Command::new(install::python());
            command.arg("-P").arg(root().join("compat/keeper/real.py")).arg("data");
            command.args(self.config.lines()).stdin(Stdio::piped()).stdout(Stdio::piped());
        } else {
            let config = self.directory.join("zoo.cfg");
            fs::write(&config, &self.config)?;
            command = self.kind.command(&config, self.heap_mib);
            command.stdin(Stdio::null()).stdout(log.try_clone()?);
        }
        command.stderr(log).current_dir(&self.directory);
        let child =
            command.spawn().map_err(|error| format!("cannot start {:?}: {error}", command))?;
        self.child = Some(child);
        Ok(())
    }

    /// kill -9, and waits until the process is gone.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only for a process that is already gone.
            let _ = child.kill();
            // The other members must be refused from now on, as they would be without the link.
            self.link.iter_mut().for_each(Link::close);
            let _ = child.wait();
        }
    }

    /// Asks for a clean shutdown, and waits until the process has exited.
    pub fn stop(&mut self) -> Outcome {
        if let Some(child) = &mut self.child {
            // Keeper stops when its input ends, and `wait` closes that.
            if self.kind != Kind::Keeper {
                Command::new("kill").arg(child.id().to_string()).status()?;
            }
            child.wait()?;
        }
        self.child = None;
        Ok(())
    }

    /// Changes a line of zoo.cfg, or a coordination setting of Keeper, from the next start on.
    pub fn set(&mut self, key: &str, value: &str) {
        self.config.push_str(&format!("{key}={value}\n"));
    }

    /// Lets a standalone server take snapshots whenever asked, from the next start on; returns at which port.
    pub fn with_admin_server(&mut self) -> Outcome<u16> {
        let port = free_ports(1)?[0];
        self.set("admin.enableServer", "true");
        self.set("admin.serverAddress", "127.0.0.1");
        self.set("admin.serverPort", &port.to_string());
        self.set("admin.idleTimeout", &probe::SNAPSHOT_LIMIT.as_millis().to_string());
        self.set("admin.snapshot.enabled", "true");
        self.set("admin.rateLimiterIntervalInMS", "0");
        Ok(port)
    }

    /// The data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Where snapshots and logs are.
    pub fn version_2(&self) -> PathBuf {
        self.data().join("version-2")
    }

    /// `host:port` for clients.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.secure_port.unwrap_or(self.port))
    }

    /// Waits until it serves; returns how long that took.
    pub fn wait_serving(&mut self) -> Outcome<Duration> {
        let start = Instant::now();
        if self.kind == Kind::Keeper {
            return self.read_keeper_port().map(|()| start.elapsed());
        }
        while probe::mode(self.port).is_none() {
            let ended = match &mut self.child {
                Some(child) => child.try_wait()?,
                None => return Err(Failure::from("the server was not started")),
            };
            if let Some(status) = ended {
                return Err(self.failure(&format!("ended before it served, {status}")));
            }
            if start.elapsed() > START_LIMIT {
                return Err(self.failure("does not serve"));
            }
            thread::sleep(Duration::from_millis(2));
        }
        Ok(start.elapsed())
    }

    /// Keeper chooses a port at each start, and prints it once it serves.
    fn read_keeper_port(&mut self) -> Outcome {
        if let Some(output) = self.child.as_mut().and_then(|child| child.stdout.take()) {
            let mut line = String::new();
            BufReader::new(output).read_line(&mut line)?;
            self.port = line.trim().parse().map_err(|_| self.failure("ended before it served"))?;
        }
        Ok(())
    }

    fn failure(&self, what: &str) -> Failure {
        let log = self.directory.join("server.log");
        Failure(format!(
            "{} on port {} {what}; see {}",
            self.kind.title(),
            self.port,
            log.display()
        ))
    }

    /// User and system time that the process has used.
    pub fn cpu_time(&self) -> Outcome<Duration> {
        let stat = fs::read_to_string(self.proc_file("stat")?)?;
        // The name in brackets may contain blanks; utime and stime are fields 14 and 15, in ticks of 10 ms.
        let fields =
            stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
        let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
        Ok(Duration::from_millis(ticks * 10))
    }

    /// Resident memory in MiB.
    pub fn resident_mib(&self) -> Outcome<f64> {
        self.status_mib("VmRSS:")
    }

    /// The most of it since [`Server::reset_peak`].
    pub fn peak_mib(&self) -> Outcome<f64> {
        self.status_mib("VmHWM:")
    }

    /// Forgets the most; returns what is resident now.
    pub fn reset_peak(&self) -> Outcome<f64> {
        fs::write(self.proc_file("clear_refs")?, "5")?;
        self.resident_mib()
    }

    fn status_mib(&self, name: &str) -> Outcome<f64> {
        let status = fs::read_to_string(self.proc_file("status")?)?;
        let line = status.lines().find(|line| line.starts_with(name)).unwrap_or_default();
        let kib = line.split_whitespace().nth(1).and_then(|word| word.parse::<f64>().ok());
        kib.map(|kib| kib / 1024.0).ok_or_else(|| self.failure(&format!("shows no {name}")))
    }

    fn proc_file(&self, name: &str) -> Outcome<PathBuf> {
        let child = self.child.as_ref().ok_or_else(|| self.failure("is not running"))?;
        Ok(PathBuf::from(format!("/proc/{}/{name}", child.id())))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The ports of one member.
struct Ports {
    client: u16,
    /// The quorum port and the election port on which it listens.
    own: [u16; 2],
    /// The two ports to which the other members connect.
    for_peers: [u16; 2],
}

impl Ports {
    /// Assigns three free ports, or five if the member is behind a link.
    fn new(free: &[u16]) -> Ports {
        let for_peers = [free[free.len() - 2], free[free.len() - 1]];
        Ports { client: free[0], own: [free[1], free[2]], for_peers }
    }
}

/// One server, or three that know each other.
pub struct Ensemble {
    /// In the order of their ids, which start at 1.
    pub servers: Vec<Server>,
    certificates: Option<Certificates>,
}

impl Ensemble {
    /// Lays out `count` servers with empty data, not started.
    pub fn new(kind: Kind, count: usize) -> Outcome<Ensemble> {
        Ensemble::named(&count.to_string(), kind, count)
    }

    /// The same in a directory of this name, so that they can run beside as many others of their kind.
    pub fn named(name: &str, kind: Kind, count: usize) -> Outcome<Ensemble> {
        Ensemble::laid_out(name, kind, count, None)
    }

    /// Lays out three servers, each with a slow volume of its own and behind a delayed link.
    pub fn on_volumes(kind: Kind, volumes: &VolumeArgs) -> Outcome<Ensemble> {
        Ensemble::laid_out("volume", kind, 3, Some(volumes))
    }

    /// Lays out one server, on a slow volume or on this machine's disk.
    pub fn standalone(kind: Kind, volumes: Option<&VolumeArgs>) -> Outcome<Ensemble> {
        Ensemble::laid_out("standalone", kind, 1, volumes)
    }

    fn laid_out(
        name: &str,
        kind: Kind,
        count: usize,
        volumes: Option<&VolumeArgs>,
    ) -> Outcome<Ensemble> {
        let ports = free_ports(if volumes.is_some() { 5 } else { 3 } * count)?;
        let members: Vec<_> = ports.chunks(ports.len() / count).map(Ports::new).collect();
        let lines = |own_id: usize| -> String {
            let line = |(id, ports): (usize, &Ports)| {
                let [quorum, election] = if id == own_id { ports.own } else { ports.for_peers };
                format!("server.{id}=127.0.0.1:{quorum}:{election};127.0.0.1:{}\n", ports.client)
            };
            (1..).zip(&members).map(line).collect()
        };
        let base = target_dir().join("compare").join(format!("{kind:?}-{name}").to_lowercase());
        let mut servers = Vec::new();
        for (id, &Ports { client, own, for_peers }) in (1..).zip(&members) {
            let directory = base.join(format!("{id}"));
            let data = directory.join("data");
            if data.exists() {
                fs::remove_dir_all(&data)?;
            }
            fs::create_dir_all(&data)?;
            let volume = volumes.map(|volumes| Volume::mount(&data, volumes, id)).transpose()?;
            fs::write(data.join("myid"), format!("{id}"))?;
            let mut config = common_config(&data);
            if kind == Kind::Keeper {
                config.clear();
            } else if count == 1 {
                config.push_str(&format!("clientPort={client}\nclientPortAddress=127.0.0.1\n"));
            } else {
                config.push_str(&lines(id));
            }
            servers.push(Server {
                kind,
                directory,
                config,
                port: client,
                secure_port: None,
                heap_mib: 1000,
                child: None,
                volume,
                link: volumes
                    .filter(|_| 1 < count)
                    .map(|volumes| Link::new(for_peers, own, volumes)),
            });
        }
        // What earlier servers have left to be written, or freed, must not be these servers' wait.
        Command::new("sync").arg("-f").arg(&base).status()?;
        Ok(Ensemble { servers, certificates: None })
    }

    /// The same with TLS for clients and between servers, if there are certificates.
    pub fn over_tls(mut self, certificates: Option<&Certificates>) -> Outcome<Ensemble> {
        let Some(certificates) = certificates else { return Ok(self) };
        let ports = free_ports(self.servers.len())?;
        for (server, port) in self.servers.iter_mut().zip(ports) {
            server.config.push_str(&certificates.settings(server.kind, port));
            server.secure_port = Some(port);
        }
        self.certificates = Some(certificates.clone());
        Ok(self)
    }

    /// A load on these servers, as [`Bench::new`] has it; on all of them, or on one.
    pub fn bench(&self, connect: &str, workload: &str) -> Bench {
        let bench = Bench::new(connect, workload);
        match &self.certificates {
            Some(certificates) => {
                certificates.flags().iter().fold(bench, |bench, flag| bench.flag(flag))
            }
            None => bench,
        }
    }

    /// Starts all servers, and returns the ensemble when they all serve.
    pub fn start(mut self) -> Outcome<Ensemble> {
        self.servers.iter_mut().try_for_each(Server::start)?;
        self.wait_serving()?;
        Ok(self)
    }

    /// Waits until all serve.
    pub fn wait_serving(&mut self) -> Outcome {
        for server in &mut self.servers {
            server.wait_serving()?;
        }
        Ok(())
    }

    /// The index of the leader.
    pub fn leader(&self) -> Outcome<usize> {
        let leads = |server: &Server| {
            matches!(probe::mode(server.port).as_deref(), Some("leader" | "standalone"))
        };
        self.servers.iter().position(leads).ok_or_else(|| Failure::from("no server leads"))
    }

    /// The connect string for clients.
    pub fn connect(&self) -> String {
        self.servers.iter().map(Server::address).collect::<Vec<_>>().join(",")
    }

    /// User and system time that all of them have used.
    pub fn cpu_time(&self) -> Outcome<Duration> {
        self.servers.iter().map(Server::cpu_time).sum()
    }
}

/// The same for both kinds: a usual production file, with the limit per client address lifted.
fn common_config(data: &Path) -> String {
    format!(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\nmaxClientCnxns=0\nadmin.enableServer=false\n\
         4lw.commands.whitelist=*\ndataDir={}\n",
        data.display()
    )
}

/// Returns ports that nobody listens on. Each call continues after the ports of the previous one,
/// because a running follower of Apache ZooKeeper does not listen on its quorum port.
fn free_ports(count: usize) -> Outcome<Vec<u16>> {
    static TRIED: AtomicUsize = AtomicUsize::new(0);
    let next = |_| PORTS.end - 1 - (TRIED.fetch_add(1, Relaxed) % PORTS.len()) as u16;
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let ports: Vec<u16> = PORTS.map(next).filter(is_free).take(count).collect();
    if ports.len() < count {
        return Err(Failure(format!("fewer than {count} free ports in {PORTS:?}")));
    }
    Ok(ports)
}
