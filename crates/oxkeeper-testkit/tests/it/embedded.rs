//! An embedded server leaves nothing behind in its host process, even after a failed fsync.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};
use std::process::Command;

use oxkeeper_client::{ANY_VERSION, CreateMode};
use oxkeeper_server::FailureCause;
use oxkeeper_testkit::{Error, ReservedPort, TestEnsemble, TestServer};

use crate::{LIMIT, connect, create};

/// Runs `test` in a process in which no other test runs, and checks that it leaves no thread and no
/// descriptor behind. The test's runtime is dropped before the check.
fn leaves_nothing_behind(test: impl AsyncFnOnce()) {
    const ALONE: &str = "OXKEEPER_TEST_RUNS_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let name = std::thread::current().name().unwrap().to_owned();
        let mut command = Command::new(std::env::current_exe().unwrap());
        // Otherwise an empty server does not serve while its backup's store hangs.
        command.env("OXKEEPER_ALLOW_NEW_ENSEMBLE", "yes");
        let output = command.args(["--exact", &name]).env(ALONE, "1").output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success() && text.contains(" 1 passed"), "{text}");
        return;
    }
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // The first runtime of a process opens a socket pair that tokio keeps for ever.
    drop(runtime());
    let before = (threads(), descriptors());
    runtime().block_on(test());
    assert_eq!((threads(), descriptors()), before);
}

/// Returns the names of this process's threads.
fn threads() -> Vec<String> {
    /// The kernel sets this flag before a join returns, and removes the thread a moment later.
    const PF_EXITING: u64 = 4;
    let tasks = fs::read_dir("/proc/self/task").unwrap();
    let stats = tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("stat")).ok());
    let live = stats.filter_map(|stat| {
        let (id_and_name, fields) = stat.rsplit_once(") ")?;
        let flags: u64 = fields.split(' ').nth(6).unwrap().parse().unwrap();
        (flags & PF_EXITING == 0).then(|| id_and_name.split_once('(').unwrap().1.to_owned())
    });
    live.collect()
}

/// Returns what each descriptor of this process refers to, except the one that lists them.
fn descriptors() -> BTreeMap<RawFd, PathBuf> {
    let entries = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| {
        let entry = entry.ok()?;
        Some((entry.file_name().to_str()?.parse().ok()?, fs::read_link(entry.path()).ok()?))
    });
    entries.filter(|(_, target): &(RawFd, PathBuf)| !target.starts_with("/proc")).collect()
}

/// Makes each fsync of the open transaction log in `directory` fail. Its descriptors then refer to
/// `/dev/null`, which takes writes and refuses to sync them.
#[allow(unsafe_code)]
fn break_fsync(directory: &Path) {
    let prefix = directory.canonicalize().unwrap().join("version-2/log.");
    let mut logs = descriptors();
    logs.retain(|_, target| target.to_str().unwrap().starts_with(prefix.to_str().unwrap()));
    assert!(!logs.is_empty(), "the log is not open");
    let null = File::options().read(true).write(true).open("/dev/null").unwrap();
    for descriptor in logs.into_keys() {
        // SAFETY: both descriptors are open, and `descriptor` stays open for its owner.
        assert_eq!(unsafe { libc::dup2(null.as_raw_fd(), descriptor) }, descriptor);
    }
}

/// The log makes small batches durable with `O_DSYNC`, and calls fsync for those above 4 MiB. The
/// log file is allocated in advance, so that the fsync is the first call that fails.
const LARGE: usize = 4_400_000;
const LARGE_AND_DURABLE: [(&str, &str); 3] =
    [("forceSync", "yes"), ("jute.maxbuffer", "5000000"), ("preAllocSize", "65536")];

fn assert_failed_fsync(stopped: Result<(), Error>) {
    let Err(Error::Failed(failure)) = stopped else { panic!("no failure: {stopped:?}") };
    assert_eq!(failure.thread, "log");
    assert!(matches!(failure.cause, FailureCause::Storage(_)), "{failure}");
    assert!(failure.to_string().contains("sync"), "{failure}");
}

#[test]
fn three_servers_leave_no_thread_and_no_descriptor() {
    leaves_nothing_behind(async || {
        let settings = [("snapCount", "10"), ("autopurge.purgeInterval", "1")];
        let mut ensemble = TestEnsemble::start_with(3, &settings).unwrap();
        assert_eq!(threads().iter().filter(|name| *name == "log").count(), 3);
        // The clients are still connected when the servers stop.
        let mut clients = Vec::new();
        for server in ensemble.servers() {
            let client = connect(&server.connect_string()).await;
            for _ in 0..20 {
                create(&client, "/n-", CreateMode::EphemeralSequential).await.unwrap();
            }
            client.add_watch("/", true).await.unwrap();
            clients.push(client);
        }
        ensemble.restart(0).unwrap();
        (0..3).for_each(|index| ensemble.stop(index).unwrap());
        // Stopping has released everything, although the ensemble has not been dropped yet.
        assert!(threads().len() <= 2, "{:?}", threads());
        for server in ensemble.servers() {
            assert!(descriptors().values().all(|target| !target.starts_with(server.directory())));
        }
    });
}

#[test]
fn the_threads_of_a_backup_end_also_while_its_store_hangs() {
    leaves_nothing_behind(async || {
        let files = tempfile::tempdir().unwrap();
        let credentials = files.path().join("credentials");
        fs::write(&credentials, "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key\n").unwrap();
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", silent.local_addr().unwrap());
        let mut server = TestServer::start_with(&[
            ("oxkeeper.backup.url", "s3://bucket"),
            ("oxkeeper.backup.endpoint", &endpoint),
            ("oxkeeper.backup.credentialsFile", credentials.to_str().unwrap()),
        ])
        .unwrap();
        let _request = silent.accept().unwrap();
        assert!(threads().iter().any(|name| name == "backup"), "{:?}", threads());
        server.stop().unwrap();
        assert!(threads().iter().all(|name| !name.starts_with("backup")), "{:?}", threads());

        let folder = files.path().join("backup");
        std::fs::create_dir(&folder).unwrap();
        let settings = [("oxkeeper.backup.url", folder.to_str().unwrap())];
        let mut server = TestServer::start_with(&settings).unwrap();
        create(&connect(&server.connect_string()).await, "/a", CreateMode::Persistent)
            .await
            .unwrap();
        server.stop().unwrap();
    });
}

#[test]
fn the_threads_for_http_tls_and_audit_end_also_after_a_failed_start() {
    leaves_nothing_behind(async || {
        let files = tempfile::tempdir().unwrap();
        let audit = files.path().join("audit.log");
        let keys = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../oxkeeper-security/tests/vectors/stores/pkcs8.pem");
        let (admin, secure) = (ReservedPort::new().unwrap(), ReservedPort::new().unwrap());
        let ports = [&admin, &secure].map(|port| port.port().to_string());
        let settings = [
            ("admin.serverPort", ports[0].as_str()),
            ("secureClientPort", ports[1].as_str()),
            ("ssl.keyStore.location", keys.to_str().unwrap()),
            ("ssl.clientAuth", "none"),
            ("audit.enable", "true"),
            ("oxkeeper.audit.file", audit.to_str().unwrap()),
        ];
        let mut server = TestServer::start_with(&settings).unwrap();
        let client = connect(&server.connect_string()).await;
        create(&client, "/audited", CreateMode::Persistent).await.unwrap();
        let _silent = TcpStream::connect(secure.address()).unwrap();
        let mut http = TcpStream::connect(admin.address()).unwrap();
        http.set_read_timeout(Some(LIMIT)).unwrap();
        http.write_all(b"GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        http.read_exact(&mut [0; 8]).unwrap();
        for name in ["http", "tls", "audit"] {
            assert!(threads().iter().any(|thread| thread == name), "{name}: {:?}", threads());
        }
        server.stop().unwrap();
        assert!(fs::read_to_string(&audit).unwrap().contains("znode=/audited"));

        let _occupied = TcpListener::bind(server.address()).unwrap();
        assert!(matches!(server.restart(), Err(Error::Start(_))));
    });
}

#[test]
fn a_write_whose_fsync_fails_is_never_acknowledged() {
    leaves_nothing_behind(async || {
        let mut server = TestServer::start_with(&LARGE_AND_DURABLE).unwrap();
        let client = connect(&server.connect_string()).await;
        create(&client, "/a", CreateMode::Persistent).await.unwrap();

        break_fsync(server.directory());
        let lost = client.set_data("/a", Some(&vec![1; LARGE]), ANY_VERSION);
        let queued_after_it = client.set_data("/a", Some(b"small"), ANY_VERSION);
        for reply in [lost.await, queued_after_it.await] {
            assert!(matches!(reply, Err(oxkeeper_client::Error::ConnectionLoss(_))), "{reply:?}");
        }
        assert!(!server.is_running());
        assert_failed_fsync(server.stop());

        // The host process lives on, and can start the server again.
        server.restart().unwrap();
        let client = connect(&server.connect_string()).await;
        assert_eq!(client.exists("/a", false).await.unwrap().unwrap().version, 0);
    });
}

#[test]
fn a_follower_whose_fsync_fails_does_not_complete_a_quorum() {
    leaves_nothing_behind(async || {
        let mut ensemble = TestEnsemble::start_with(3, &LARGE_AND_DURABLE).unwrap();
        let leader = ensemble.leader().unwrap();
        let (follower, stopped) = ((leader + 1) % 3, (leader + 2) % 3);
        ensemble.stop(stopped).unwrap();
        let client = connect(&ensemble.servers()[leader].connect_string()).await;
        create(&client, "/a", CreateMode::Persistent).await.unwrap();

        break_fsync(ensemble.servers()[follower].directory());
        // The leader drops its client when it has lost its last follower.
        let reply = client.set_data("/a", Some(&vec![1; LARGE]), ANY_VERSION).await;
        assert!(matches!(reply, Err(oxkeeper_client::Error::ConnectionLoss(_))), "{reply:?}");
        assert_failed_fsync(ensemble.stop(follower));
    });
}
