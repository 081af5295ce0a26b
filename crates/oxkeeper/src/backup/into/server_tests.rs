//! Tests of whole restores, from the backup of a real server into a real server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use oxkeeper_backup::{Catalog, Until};
use oxkeeper_cli_common::{Failure, Format};
use oxkeeper_client::{ANY_VERSION, Acl, Client, CreateMode, Operation, Settings, perms};
use oxkeeper_live_tree::restore::apply::Interrupt;
use oxkeeper_live_tree::restore::temporary;
use oxkeeper_proto::Zxid;
use oxkeeper_state::OwnerKind;
use oxkeeper_testkit::TestServer;
use pollster::FutureExt;
use signal_hook::consts::SIGTERM;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::report::Report;
use super::source::Source;
use super::{IntoArgs, Restore};
use crate::backup::store::{Backup, StoreArgs};

/// The digest of `super:test`.
const SUPER_DIGEST: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

/// The data and the ACL of each znode below `/p`.
type Contents = BTreeMap<String, (Option<Vec<u8>>, Vec<Acl>)>;

/// A server with a backup, and a session of the super user. The tests restore `/p`.
struct Site {
    client: Client,
    runtime: Runtime,
    server: TestServer,
    backup: Backup,
    /// The last point that was marked, and a catalog that reaches it.
    marked: Option<(Zxid, Catalog)>,
    /// The directories for the temporary file.
    directories: Vec<PathBuf>,
    _directories: [TempDir; 2],
}

impl Site {
    fn start(settings: &[(&str, &str)]) -> Site {
        let [store, scratch] = [(); 2].map(|()| TempDir::new().unwrap());
        let url = store.path().to_str().unwrap();
        let own = [
            ("oxkeeper.backup.url", url),
            ("oxkeeper.backup.interval", "200ms"),
            ("DigestAuthenticationProvider.superDigest", SUPER_DIGEST),
        ];
        let server = TestServer::start_with(&[&own, settings].concat()).unwrap();
        let runtime = Runtime::new().unwrap();
        let settings = Settings::new(&server.connect_string()).unwrap();
        let client = runtime.block_on(Client::connect(settings)).unwrap();
        client.add_auth("digest", "super:test").block_on().unwrap();
        let args = StoreArgs { store: Some(url.to_owned()), ..StoreArgs::default() };
        let (backup, directories) = (args.open().unwrap(), vec![scratch.path().to_owned()]);
        let _directories = [store, scratch];
        Site { client, runtime, server, backup, marked: None, directories, _directories }
    }

    fn create(&self, path: &str, data: &[u8]) {
        self.create_as(path, data, CreateMode::Persistent);
    }

    fn create_as(&self, path: &str, data: &[u8], mode: CreateMode) {
        self.client.create(path, Some(data), &Acl::open_unsafe(), mode).block_on().unwrap();
    }

    fn set(&self, path: &str, data: &[u8]) -> Zxid {
        Zxid(self.client.set_data(path, Some(data), ANY_VERSION).block_on().unwrap().mzxid)
    }

    fn set_acl(&self, path: &str, acl: &[Acl]) {
        self.client.set_acl(path, acl, ANY_VERSION).block_on().unwrap();
    }

    fn contents(&self) -> Contents {
        let (mut found, mut todo) = (Contents::new(), vec!["/p".to_owned()]);
        while let Some(path) = todo.pop() {
            let names = self.client.get_children(&path, false).block_on().unwrap();
            todo.extend(names.iter().map(|name| format!("{path}/{name}")));
            let data = self.client.get_data(&path, false).block_on().unwrap().0;
            let acl = self.client.get_acl(&path).block_on().unwrap().0;
            found.insert(path, (data, acl));
        }
        found
    }

    fn delete_all(&self) {
        for path in self.contents().keys().rev() {
            self.client.delete(path, ANY_VERSION).block_on().unwrap();
        }
    }

    /// Makes the present state the point to restore, and returns it.
    fn mark(&mut self) -> Contents {
        let (zxid, store) = (self.set("/", b"root"), &*self.backup.store);
        let catalog = wait_for(|| {
            let catalog = Catalog::read(store).ok()?;
            let is_reached = catalog.select(store, None, Until::Zxid(zxid)).is_ok();
            is_reached.then_some(catalog)
        });
        self.marked = Some((zxid, catalog));
        self.contents()
    }

    /// Waits for a snapshot of the present state. The server needs a short `snapshotInterval`.
    fn wait_for_snapshot(&self) {
        let zxid = self.set("/", b"");
        wait_for(|| {
            let catalog = Catalog::read(&*self.backup.store).ok()?;
            let newest = catalog.timelines.first()?.ranges.last()?.snapshots.last()?;
            (zxid <= newest.zxid).then_some(())
        });
    }

    /// The marked point. No long data fits into memory, as in a large restore.
    fn source(&self) -> Source<'_> {
        let (zxid, catalog) = self.marked.as_ref().unwrap();
        Source {
            backup: &self.backup,
            point: self.backup.select(catalog, Until::Zxid(*zxid)).unwrap(),
            restored: Vec::new(),
            ignore_mismatches: false,
            memory_bytes: 0,
            directories: self.directories.clone(),
        }
    }

    /// The flags for a restore into this server.
    fn args(&self) -> IntoArgs {
        let mut args = IntoArgs::default();
        (args.into, args.path) = (Some(self.server.connect_string()), Some("/p".to_owned()));
        args.yes = true;
        args
    }

    fn restore(&self, args: &IntoArgs) -> Result<(), Failure> {
        self.restore_with(args, &|| Interrupt(watch::channel(None).1))
    }

    fn restore_with(
        &self,
        args: &IntoArgs,
        catch_signals: &dyn Fn() -> Interrupt,
    ) -> Result<(), Failure> {
        Restore { args, source: self.source(), format: Format::Text, catch_signals }.run()
    }
}

fn wait_for<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    // The uploader has a low priority, so it is very slow on a busy machine.
    let deadline = Instant::now() + Duration::from_secs(180);
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        assert!(Instant::now() < deadline, "the backup has not caught up");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn read_only() -> Vec<Acl> {
    vec![Acl::new(perms::READ, "world", "anyone")]
}

#[test]
fn a_recreated_znode_is_overwritten_only_on_request() {
    let mut site = Site::start(&[]);
    for path in ["/p", "/p/job-0000000000", "/p/job-0000000000/result", "/p/job-0000000001"] {
        site.create(path, b"old");
    }
    let saved = site.mark();
    site.delete_all();
    site.create("/p", b"new");
    site.create("/p/job-0000000000", b"new");
    let mut expected = site.contents();
    expected.extend(saved.clone().split_off("/p/job-0000000001"));

    let mut args = site.args();
    site.restore(&args).unwrap();
    assert_eq!(site.contents(), expected);
    args.overwrite_recreated = true;
    site.restore(&args).unwrap();
    assert_eq!(site.contents(), saved);
}

#[test]
fn another_ensemble_is_matched_by_path_except_for_sequential_znodes() {
    let (mut site, other) = (Site::start(&[]), Site::start(&[]));
    site.create("/earlier", b"");
    for path in ["/p", "/p/config", "/p/job-0000000001"] {
        site.create(path, b"backup");
        other.create(path, b"other");
    }
    let mut expected = site.mark();
    expected.extend(other.contents().split_off("/p/job"));
    site.restore(&other.args()).unwrap();
    assert_eq!(other.contents(), expected);
}

#[test]
fn data_that_is_not_in_memory_comes_back_as_it_was_at_the_point() {
    let mut site = Site::start(&[("oxkeeper.backup.snapshotInterval", "1s")]);
    site.create("/p", &[1; 500]);
    site.create("/p2", &[2; 500]);
    for length in [0, 1, 20, 60, 61, 70_000] {
        site.create(&format!("/p/größe-{length}"), &vec![3; length]);
    }
    site.wait_for_snapshot();
    site.set("/p", &[4; 500]);
    let (acl, mode) = (&Acl::open_unsafe()[..], CreateMode::Persistent);
    let set = |data| Operation::SetData { path: "/p", data: Some(data), version: ANY_VERSION };
    let null = Operation::Create { path: "/p/null", data: None, acl, mode };
    site.client.multi(&[set(&[5; 500][..]), null, set(&[6; 500][..])]).block_on().unwrap();
    let saved = site.mark();

    site.set("/p", &[7; 500]);
    site.restore(&site.args()).unwrap();
    assert!(site.contents() == saved);
    site.delete_all();
    site.restore_with(&site.args(), &|| {
        assert_eq!(site.directories[0].read_dir().unwrap().count(), 0, "the file has a name");
        Interrupt(watch::channel(None).1)
    })
    .unwrap();
    assert!(site.contents() == saved);

    site.directories[0].push("missing");
    site.delete_all();
    site.restore(&site.args()).unwrap();
    assert!(site.contents() == saved, "a restore also works without a writable directory");
}

#[test]
fn a_wrong_digest_stops_the_restore() {
    let mut site = Site::start(&[]);
    site.create("/p", &[1; 500]);
    site.mark();
    site.set("/p", b"later");
    let (zxid, catalog) = site.marked.as_mut().unwrap();
    let recorded = catalog.timelines[0].ranges[0].recorded.as_mut().unwrap();
    (recorded.zxid, recorded.digest) = (*zxid, Some(1));
    let failure = site.restore(&site.args()).unwrap_err();
    assert!(failure.what.contains("recorded digest 1,"), "{failure}");
    assert_eq!(site.contents()["/p"].0.as_deref(), Some(&b"later"[..]));
}

#[test]
fn ttl_znodes_of_both_formats_are_restored_from_logs_and_snapshots() {
    for (is_old, interval) in [("false", "1h"), ("true", "1h"), ("true", "1s")] {
        let mut site = Site::start(&[
            ("extendedTypesEnabled", "true"),
            ("emulate353TTLNodes", is_old),
            ("oxkeeper.backup.snapshotInterval", interval),
        ]);
        site.create_as("/p", &[1; 500], CreateMode::Ttl(3_600_000));
        if interval == "1s" {
            site.wait_for_snapshot();
        }
        let saved = site.mark();
        site.delete_all();
        site.restore(&site.args()).unwrap();
        assert_eq!(site.mark(), saved);
        // Clients cannot see a TTL, but the backup of the restored znode has it.
        let mut report = Report { path: "/p".to_owned(), ..Report::default() };
        let (restored, _) = site.source().subtree("", &mut report).unwrap();
        assert_eq!(restored.saved[1].kind, OwnerKind::Ttl { ttl_ms: 3_600_000 });
    }
}

#[test]
fn a_signal_leaves_no_temporary_entry_and_a_second_run_completes_the_restore() {
    let mut site = Site::start(&[]);
    site.create("/p", b"");
    (0..30).for_each(|number| site.create(&format!("/p/{number}"), &vec![number; 300_000]));
    site.set_acl("/p", &read_only());
    let saved = site.mark();
    site.delete_all();

    let after_first_write = || {
        let ((signal, receiver), client) = (watch::channel(None), site.client.clone());
        let mut events = client.events();
        site.runtime.spawn(async move {
            while client.exists("/p", true).await.unwrap().is_none() {
                events.recv().await;
            }
            signal.send_replace(Some(SIGTERM));
        });
        Interrupt(receiver)
    };
    let failure = site.restore_with(&site.args(), &after_first_write).unwrap_err();
    assert_eq!((failure.code, &site.contents()["/p"].1), (143, &read_only()), "{failure}");
    site.restore(&site.args()).unwrap();
    assert!(site.contents() == saved);
}

#[test]
fn entries_of_a_killed_run_are_removed_from_znodes_that_otherwise_stay() {
    let mut site = Site::start(&[]);
    for path in ["/p", "/p/top", "/p/top/recreated"] {
        site.create(path, b"old");
    }
    site.mark();
    site.delete_all();
    let paths = ["/p", "/p/top", "/p/top/recreated", "/p/top/extra"];
    paths.iter().for_each(|path| site.create(path, b"new"));
    site.create_as("/p/top/lock", b"", CreateMode::Ephemeral);
    let (open, later) = (Acl::open_unsafe(), vec![Acl::new(perms::ALL, "digest", "bob:hash")]);
    paths.iter().for_each(|path| site.set_acl(path, &[&open[..], &later].concat()));
    let expected = site.contents();
    let own = vec![open[0].clone(), Acl::new(perms::ALL, "digest", "oxkeeper-restore:hash")];

    let mut args = site.args();
    args.path = Some("/p/top".to_owned());
    for left in [own, temporary::added_to(&open, true)] {
        paths.iter().for_each(|path| site.set_acl(path, &[&left[..], &later].concat()));
        site.restore(&args).unwrap();
        assert_eq!(site.contents(), expected);
    }
}
