//! The files of a local ensemble: one directory per server, with its zoo.cfg, myid, data and log.
//!
//! ```text
//! oxkeeper-data/
//!   lock                 held while an ensemble runs here
//!   server1/zoo.cfg      written once, then only read
//!   server1/myid
//!   server1/version-2/   the server's data
//!   server1/oxkeeper.log its output
//!   server1/stop, start  what another terminal asks for; gone once it is done
//!   certificates/        of an ensemble with TLS: authority, server, client
//! ```

use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::certificates::Certificates;

/// Servers if nothing else is asked for.
pub const DEFAULT_SERVERS: usize = 3;
/// First client port if nothing else is asked for.
pub const DEFAULT_BASE_PORT: u16 = 2181;
/// From a server's client port to its quorum port: 2181 to 2888.
const QUORUM_OFFSET: u16 = 707;
/// From a server's client port to its election port: 2181 to 3888.
const ELECTION_OFFSET: u16 = 1707;
/// From a server's client port to its AdminServer's: 2181 to 8080.
const ADMIN_OFFSET: u16 = 5899;
/// From a server's client port to its metrics: 2181 to 7000.
const METRICS_OFFSET: u16 = 4819;
/// More have no use on one machine, and their ports would run into each other.
pub const MAX_SERVERS: usize = 99;

/// One server of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id, from 1.
    pub id: usize,
    /// Its directory.
    pub dir: PathBuf,
    /// Port for clients.
    pub client_port: u16,
    /// Does everybody speak TLS to it?
    pub tls: bool,
    /// Quorum and election port; a server that is alone has none.
    pub peer_ports: Option<(u16, u16)>,
    /// Port of its AdminServer, if it has one.
    pub admin_port: Option<u16>,
    /// Port of its metrics for Prometheus, if it has one.
    pub metrics_port: Option<u16>,
}

/// What another terminal can ask for, of one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// To go down, and stay down.
    Stop,
    /// To come back.
    Start,
}

impl Member {
    fn planned(dir: &Path, id: usize, servers: usize, base_port: u16, tls: bool) -> Member {
        let client_port = base_port + (id as u16 - 1);
        let peer_ports =
            (servers > 1).then_some((client_port + QUORUM_OFFSET, client_port + ELECTION_OFFSET));
        let dir = dir.join(format!("server{id}"));
        Member { id, dir, client_port, tls, peer_ports, admin_port: None, metrics_port: None }
    }

    /// The file whose being there asks whoever runs the ensemble for `what`.
    pub fn request(&self, what: Request) -> PathBuf {
        self.dir.join(match what {
            Request::Stop => "stop",
            Request::Start => "start",
        })
    }

    /// Its configuration file.
    pub fn config(&self) -> PathBuf {
        self.dir.join("zoo.cfg")
    }

    /// Its output.
    pub fn log(&self) -> PathBuf {
        self.dir.join("oxkeeper.log")
    }

    /// Its address for clients.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    /// Every port it listens on, with what it is for.
    pub fn ports(&self) -> Vec<(u16, &'static str)> {
        let mut ports = vec![(self.client_port, "client port")];
        if let Some((quorum, election)) = self.peer_ports {
            ports.push((quorum, "quorum port"));
            ports.push((election, "election port"));
        }
        ports.extend(self.admin_port.map(|port| (port, "admin port")));
        ports.extend(self.metrics_port.map(|port| (port, "metrics port")));
        ports
    }
}

/// The members in `dir`: those that are there, or new ones as asked for.
///
/// What is there wins; if the command line says otherwise, that is an error that explains.
pub fn members(
    dir: &Path,
    servers: Option<usize>,
    base_port: Option<u16>,
    tls: bool,
) -> Result<Vec<Member>, Failure> {
    let existing = existing(dir)?;
    if existing.is_empty() {
        let servers = servers.unwrap_or(DEFAULT_SERVERS);
        let base_port = base_port.unwrap_or(DEFAULT_BASE_PORT);
        let top = u32::from(base_port) + u32::from(ELECTION_OFFSET) + servers as u32;
        if top > 65536 {
            let most = 65536 - u32::from(ELECTION_OFFSET) - servers as u32;
            return Err(Failure::usage(format!(
                "--base-port {base_port} is too high, because the election ports begin \
                 {ELECTION_OFFSET} above it"
            ))
            .hint(format!("Use at most {most} for {servers} servers.")));
        }
        let planned = |id| Member::planned(dir, id, servers, base_port, tls);
        return Ok((1..=servers).map(planned).collect());
    }
    if tls && !existing[0].tls {
        let what = format!("{} holds an ensemble without TLS", dir.display());
        return Err(Failure::usage(what).hint(
            "Choose a new --dir for the ensemble with TLS. To convert this one instead, edit its \
             zoo.cfg files as in \"Enabling TLS on a running ensemble\" in the manual.",
        ));
    }
    let first = existing[0].client_port;
    let different = servers.is_some_and(|servers| servers != existing.len())
        || base_port.is_some_and(|base_port| base_port != first);
    if different {
        return Err(Failure::usage(format!(
            "{} holds an ensemble of {} servers with client ports from {first}, which \
             does not match --servers or --base-port",
            dir.display(),
            existing.len()
        ))
        .hint(format!(
            "To start it as it is:  oxkeeper ensemble --dir {0}\n\
             To create another one: choose a new --dir\n\
             To discard its data:   remove {0}, then start again",
            dir.display()
        )));
    }
    Ok(existing)
}

/// Gives every member an AdminServer and metrics, as asked for; [`write()`] keeps it.
pub fn open_ports(members: &mut [Member], admin: bool, metrics: bool) -> Result<(), Failure> {
    for member in members {
        for (wanted, offset, port) in [
            (admin, ADMIN_OFFSET, &mut member.admin_port),
            (metrics, METRICS_OFFSET, &mut member.metrics_port),
        ] {
            if wanted && port.is_none() {
                *port = Some(member.client_port.checked_add(offset).ok_or_else(|| {
                    Failure::usage(format!(
                        "client port {} is too high for --admin and --metrics, whose ports are \
                         {ADMIN_OFFSET} and {METRICS_OFFSET} above it",
                        member.client_port
                    ))
                    .hint("Choose a lower --base-port and a new --dir.")
                })?);
            }
        }
    }
    Ok(())
}

/// The members that earlier starts have left in `dir`.
pub fn existing(dir: &Path) -> Result<Vec<Member>, Failure> {
    let mut members = Vec::new();
    for id in 1..=MAX_SERVERS {
        let server_dir = dir.join(format!("server{id}"));
        if !server_dir.join("zoo.cfg").exists() {
            break;
        }
        members.push(read_member(id, server_dir)?);
    }
    let wanted = members.first().map_or(0, |(_, listed)| (*listed).max(1));
    if members.len() < wanted {
        // An earlier start was interrupted while it wrote the files, or somebody removed some.
        return Err(Failure::new(format!(
            "{} is incomplete: its configuration names {wanted} servers, but only {} exist",
            dir.display(),
            members.len()
        ))
        .hint(format!(
            "Restore the missing server directory, or remove {} to start over.",
            dir.display()
        )));
    }
    Ok(members.into_iter().map(|(member, _)| member).collect())
}

/// Reads what matters here of a server's zoo.cfg: the member, and how many servers the file names.
fn read_member(id: usize, dir: PathBuf) -> Result<(Member, usize), Failure> {
    let path = dir.join("zoo.cfg");
    let bad = |what: String| {
        Failure::new(format!("{}: {what}", path.display()))
            .hint("Correct the file, or remove the ensemble's directory to start over.")
    };
    let text = bounded::read_to_string(&path)
        .map_err(|error| bad(format!("cannot read the file: {error}")))?;
    let mut config = EnsembleConfig::default();
    let (mut client_port, mut secure_port) = (None, None);
    let (mut admin_port, mut metrics_port, mut admin) = (None, None, false);
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        let Some((key, value)) = line.split_once('=') else { continue };
        let (key, value) = (key.trim(), value.trim());
        let at = |what: String| bad(format!("line {}: {what}", number + 1));
        if key.starts_with("server.") {
            config.set(key, value, true).map_err(|error| at(error.to_string()))?;
            continue;
        }
        let known = match key {
            "clientPort" => &mut client_port,
            "secureClientPort" => &mut secure_port,
            "admin.serverPort" => &mut admin_port,
            "metricsProvider.httpPort" => &mut metrics_port,
            "admin.enableServer" => {
                admin = value == "true";
                continue;
            }
            _ => continue,
        };
        *known = Some(value.parse().map_err(|_| at(format!("{key} '{value}' is not a port")))?);
    }
    let admin_port = admin_port.filter(|_| admin);
    let tls = client_port.is_none();
    let client_port = client_port
        .or(secure_port)
        .ok_or_else(|| bad("neither clientPort nor secureClientPort is set".to_owned()))?;
    let spec = config.servers.get(&(id as i64)).and_then(|spec| spec.addresses.first());
    let peer_ports = spec.map(|address| (address.quorum_port, address.election_port));
    let member = Member { id, dir, client_port, tls, peer_ports, admin_port, metrics_port };
    Ok((member, config.servers.len()))
}

/// Writes the files of members that have none yet, and into those that are there the ports that
/// were asked for since. The configuration comes last: where it is, the rest is too.
/// `certificates` are those of an ensemble with TLS.
pub fn write(members: &[Member], certificates: Option<&Certificates>) -> Result<(), Failure> {
    for member in members {
        let put = |path: PathBuf, text: String| {
            fs::write(&path, text)
                .map_err(|error| Failure::new(format!("cannot write {}: {error}", path.display())))
        };
        if member.config().exists() {
            let text = oxkeeper_common::text::read(member.config()).map_err(|error| {
                Failure::new(format!("cannot read {}: {error}", member.config().display()))
            })?;
            let with_ports = with_ports(&text, member);
            if with_ports != text {
                put(member.config(), with_ports)?;
            }
            continue;
        }
        fs::create_dir_all(&member.dir).map_err(|error| {
            Failure::new(format!("cannot create {}: {error}", member.dir.display()))
        })?;
        let dir = fs::canonicalize(&member.dir).map_err(|error| {
            Failure::new(format!("cannot resolve {}: {error}", member.dir.display()))
        })?;
        put(member.dir.join("myid"), format!("{}\n", member.id))?;
        let mut text = config_text(member, &dir, members);
        if let Some(certificates) = certificates {
            text.push_str(&certificates.settings());
        }
        put(member.config(), with_ports(&text, member))?;
    }
    Ok(())
}

/// A configuration with the lines for the member's AdminServer and metrics.
fn with_ports(text: &str, member: &Member) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let mut set = |key: &str, value: String| {
        let line = format!("{key}={value}");
        match lines.iter_mut().find(|line| line.split('=').next().unwrap_or("").trim() == key) {
            Some(old) => *old = line,
            None => lines.push(line),
        }
    };
    if let Some(port) = member.admin_port {
        set("admin.enableServer", "true".to_owned());
        set("admin.serverAddress", "127.0.0.1".to_owned());
        set("admin.serverPort", port.to_string());
    }
    if let Some(port) = member.metrics_port {
        let class = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
        set("metricsProvider.className", class.to_owned());
        set("metricsProvider.httpHost", "127.0.0.1".to_owned());
        set("metricsProvider.httpPort", port.to_string());
    }
    lines.join("\n") + "\n"
}

fn config_text(member: &Member, data_dir: &Path, members: &[Member]) -> String {
    let client_port = if member.tls { "secureClientPort" } else { "clientPort" };
    let mut text = format!(
        "# Written by `oxkeeper ensemble`. You can edit this file: later starts keep your changes.\n\
         tickTime=2000\n\
         initLimit=10\n\
         syncLimit=5\n\
         dataDir={}\n\
         {client_port}={}\n\
         {client_port}Address=127.0.0.1\n\
         maxClientCnxns=0\n\
         admin.enableServer=false\n\
         4lw.commands.whitelist=*\n\
         extendedTypesEnabled=true\n",
        value_of(data_dir),
        member.client_port
    );
    for other in members {
        if let Some((quorum, election)) = other.peer_ports {
            // Whoever asks one of them finds the others. A port with TLS has no place in the line.
            let client = match other.tls {
                true => String::new(),
                false => format!(";127.0.0.1:{}", other.client_port),
            };
            text.push_str(&format!("server.{}=127.0.0.1:{quorum}:{election}{client}\n", other.id));
        }
    }
    text
}

/// A path as zoo.cfg has it: in the Java properties form, in which a backslash escapes.
pub fn value_of(path: &Path) -> String {
    oxkeeper_config::properties::escape(&path.to_string_lossy())
}

/// Holds the directory for one running ensemble; let go with the process.
pub struct DirLock {
    _file: File,
}

/// Creates `dir` if need be and takes its lock.
///
/// A directory that somebody uses for something else is left alone.
pub fn lock(dir: &Path) -> Result<DirLock, Failure> {
    fs::create_dir_all(dir)
        .map_err(|error| Failure::new(format!("cannot create {}: {error}", dir.display())))?;
    let entries = fs::read_dir(dir)
        .map_err(|error| Failure::new(format!("cannot read {}: {error}", dir.display())))?;
    let names: Vec<_> = entries.flatten().map(|entry| entry.file_name()).collect();
    if !names.is_empty() && !names.iter().any(|name| name == "lock" || name == "server1") {
        let what = format!("{} is not empty, and holds no ensemble", dir.display());
        return Err(
            Failure::usage(what).hint("Choose a --dir that is empty or does not exist yet.")
        );
    }
    let path = dir.join("lock");
    let open = File::options().create(true).truncate(false).read(true).write(true).open(&path);
    let cannot = |error| Failure::new(format!("cannot lock {}: {error}", path.display()));
    let mut file = open.map_err(cannot)?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            // Only for the message.
            let pid = bounded::read_to_string(&path).unwrap_or_default();
            let pid = pid.trim();
            return Err(Failure::new(format!(
                "{} is in use by another `oxkeeper ensemble` (pid {pid})",
                dir.display()
            ))
            .hint(format!(
                "To stop it: kill {pid}\n\
                 To run a second ensemble, add: --dir other --base-port 12181"
            )));
        }
        Err(TryLockError::Error(error)) => return Err(cannot(error)),
    }
    file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())).map_err(cannot)?;
    Ok(DirLock { _file: file })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_ensemble_has_the_usual_ports() {
        let dir = tempfile::tempdir().unwrap();
        let members = members(dir.path(), None, None, false).unwrap();
        let ports: Vec<_> = members.iter().map(Member::ports).collect();
        let port = |client| {
            vec![
                (client, "client port"),
                (client + 707, "quorum port"),
                (client + 1707, "election port"),
            ]
        };
        assert_eq!(ports, [port(2181), port(2182), port(2183)]);
    }

    #[test]
    fn the_written_configuration_is_what_the_next_start_finds() {
        let dir = tempfile::tempdir().unwrap();
        let new = members(dir.path(), Some(2), Some(7000), false).unwrap();
        write(&new, None).unwrap();
        let text = fs::read_to_string(dir.path().join("server2/zoo.cfg")).unwrap();
        let data_dir = fs::canonicalize(dir.path().join("server2")).unwrap();
        assert_eq!(
            text,
            format!(
                "\
# Written by `oxkeeper ensemble`. You can edit this file: later starts keep your changes.
tickTime=2000
initLimit=10
syncLimit=5
dataDir={}
clientPort=7001
clientPortAddress=127.0.0.1
maxClientCnxns=0
admin.enableServer=false
4lw.commands.whitelist=*
extendedTypesEnabled=true
server.1=127.0.0.1:7707:8707;127.0.0.1:7000
server.2=127.0.0.1:7708:8708;127.0.0.1:7001
",
                data_dir.display()
            )
        );
        assert_eq!(fs::read_to_string(dir.path().join("server2/myid")).unwrap(), "2\n");
        assert_eq!(members(dir.path(), None, None, false).unwrap(), new);
        assert_eq!(members(dir.path(), Some(2), Some(7000), false).unwrap(), new);
    }

    #[test]
    fn an_ensemble_with_tls_has_no_port_without_it_and_keeps_its_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let new = members(dir.path(), Some(3), Some(7000), true).unwrap();
        let certificates = Certificates::keep(dir.path()).unwrap();
        write(&new, Some(&certificates)).unwrap();
        let text = fs::read_to_string(dir.path().join("server1/zoo.cfg")).unwrap();
        assert!(text.contains("\nsecureClientPort=7000\nsecureClientPortAddress=127.0.0.1\n"));
        assert!(text.contains("\nsslQuorum=true\n") && !text.contains("\nclientPort"), "{text}");
        let key = || fs::read(dir.path().join("certificates/localhost.pem")).unwrap();
        let before = key();
        Certificates::keep(dir.path()).unwrap();
        assert_eq!(key(), before);
        assert_eq!(members(dir.path(), None, None, false).unwrap(), new);
        let plain = tempfile::tempdir().unwrap();
        write(&members(plain.path(), Some(1), None, false).unwrap(), None).unwrap();
        let text = members(plain.path(), None, None, true).unwrap_err().to_string();
        assert!(text.contains("holds an ensemble without TLS"), "{text}");
    }

    #[test]
    fn an_existing_ensemble_of_another_shape_is_explained() {
        let dir = tempfile::tempdir().unwrap();
        write(&members(dir.path(), Some(3), Some(7000), false).unwrap(), None).unwrap();
        let failure = members(dir.path(), Some(5), None, false).unwrap_err();
        let shown = dir.path().display();
        assert_eq!(
            failure.to_string(),
            format!(
                "error: {shown} holds an ensemble of 3 servers with client ports from 7000, which \
                 does not match --servers or --base-port\n  \
                 To start it as it is:  oxkeeper ensemble --dir {shown}\n  \
                 To create another one: choose a new --dir\n  \
                 To discard its data:   remove {shown}, then start again"
            )
        );
        assert!(members(dir.path(), None, Some(7001), false).is_err());
    }

    #[test]
    fn ports_asked_for_later_are_written_into_the_configuration_that_is_there() {
        let dir = tempfile::tempdir().unwrap();
        let find = || members(dir.path(), Some(1), Some(7000), false).unwrap();
        write(&find(), None).unwrap();
        let file = dir.path().join("server1/zoo.cfg");
        let own = fs::read_to_string(&file).unwrap() + "snapCount=7\n";
        fs::write(&file, &own).unwrap();
        let mut found = find();
        write(&found, None).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), own);
        open_ports(&mut found, true, true).unwrap();
        write(&found, None).unwrap();
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains("snapCount=7\n"), "{text}");
        assert_eq!(text.matches("admin.enableServer").count(), 1, "{text}");
        assert_eq!((find()[0].admin_port, find()[0].metrics_port), (Some(12899), Some(11819)));
        let mut high = members(&dir.path().join("x"), Some(1), Some(60000), false).unwrap();
        assert!(open_ports(&mut high, true, false).is_err());
    }

    #[test]
    fn a_directory_of_something_else_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.tex"), "").unwrap();
        let text = lock(dir.path()).err().unwrap().to_string();
        assert!(text.contains("is not empty, and holds no ensemble"), "{text}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_damaged_configuration_names_file_and_line() {
        let dir = tempfile::tempdir().unwrap();
        write(&members(dir.path(), Some(1), Some(7000), false).unwrap(), None).unwrap();
        let path = dir.path().join("server1/zoo.cfg");
        fs::write(&path, "dataDir=x\nclientPort=abc\n").unwrap();
        let text = members(dir.path(), None, None, false).unwrap_err().to_string();
        let expected =
            format!("error: {}: line 2: clientPort 'abc' is not a port\n", path.display());
        assert!(text.starts_with(&expected), "{text}");
    }

    #[test]
    fn a_missing_server_directory_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        write(&members(dir.path(), Some(3), None, false).unwrap(), None).unwrap();
        fs::remove_dir_all(dir.path().join("server3")).unwrap();
        let text = members(dir.path(), None, None, false).unwrap_err().to_string();
        assert!(
            text.contains("is incomplete: its configuration names 3 servers, but only 2"),
            "{text}"
        );
    }

    #[test]
    fn a_directory_is_used_by_one_ensemble_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let held = lock(dir.path()).unwrap();
        let text = lock(dir.path()).err().unwrap().to_string();
        let pid = std::process::id();
        assert!(text.contains(&format!("another `oxkeeper ensemble` (pid {pid})")), "{text}");
        drop(held);
        assert!(lock(dir.path()).is_ok());
    }

    #[test]
    fn a_port_that_leaves_no_room_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let text = members(dir.path(), Some(3), Some(64000), false).unwrap_err().to_string();
        assert!(text.ends_with("Use at most 63826 for 3 servers."), "{text}");
        assert!(members(dir.path(), Some(3), Some(63826), false).is_ok());
    }
}
