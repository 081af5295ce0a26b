//! Owners, lost mounts, blocked calls and temporary files of folder stores.

use std::fs::{File, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime};

use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use rustix::io::Errno;

use super::*;
use crate::folder::threads::{FILE_THREADS, Threads};
use crate::folder::{create, repeat};

fn put(top: &Path, name: &str) {
    block_on(open_or_create(&in_folder(top)).unwrap().create(name, vec![1])).unwrap();
}

#[test]
fn a_folder_answers_like_the_local_store_of_object_store() {
    let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let store = open(&in_folder(ours.path())).unwrap();
    let other = LocalFileSystem::new_with_prefix(&theirs).unwrap().with_automatic_cleanup(true);
    for step in 0..400_u32 {
        let draw = BuildHasherDefault::<DefaultHasher>::new().hash_one(step).to_le_bytes();
        let folder = ["", "t/", "t/m/", "u/o/1/"][usize::from(draw[0] % 4)];
        let name = format!("{folder}{}.json", draw[1] % 2);
        let (path, bytes) = (name.as_str().into(), draw[..usize::from(draw[2] % 8)].to_vec());
        let write = |mode: PutMode| {
            block_on(other.put_opts(&path, bytes.clone().into(), mode.into())).is_ok()
        };
        match draw[3] % 4 {
            0 => assert_eq!(
                block_on(store.put(&name, bytes.clone())).is_ok(),
                write(PutMode::Overwrite)
            ),
            1 => assert_eq!(
                block_on(store.create(&name, bytes.clone())).is_ok(),
                write(PutMode::Create)
            ),
            _ => {
                block_on(store.delete(vec![name.clone()])).unwrap();
                let _ = block_on(other.delete(&path));
            }
        }
        assert_eq!(block_on(store.get(&name)).ok(), fs::read(theirs.path().join(&name)).ok());
        for folder in ["", folder, &name] {
            let mut found = block_on(store.list(folder)).unwrap();
            let expected = block_on(other.list_with_delimiter(Some(&folder.into()))).unwrap();
            let mut objects: Vec<_> =
                expected.objects.iter().filter_map(|it| it.location.filename()).collect();
            let folders: Vec<_> =
                expected.common_prefixes.iter().filter_map(|it| it.filename()).collect();
            found.objects.sort();
            objects.sort_unstable();
            assert_eq!(found.objects, objects);
            assert_eq!(found.folders, folders);
        }
    }
}

#[test]
fn one_of_several_writers_creates_an_object_in_new_folders() {
    let top = tempfile::tempdir().unwrap();
    let store = open(&in_folder(top.path())).unwrap();
    for timeline in 0..30 {
        let name = format!("timeline-{timeline}/objects/0/a");
        let results = [0, 1, 2, 3].map(|writer| store.create(&name, vec![writer])).map(block_on);
        let winner = usize::from(block_on(store.get(&name)).unwrap()[0]);
        let mut expected = vec![Err(StoreError::AlreadyExists(name)); 4];
        expected[winner] = Ok(());
        assert_eq!(expected, results);
    }
}

#[test]
fn root_gives_new_entries_to_the_owner_of_the_store() {
    let [home, shared, outside] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    if chown(&home, Some(1234), Some(5678)).is_err() {
        eprintln!("skipped: needs root");
        return;
    }
    let access =
        |path: &Path| path.metadata().map(|it| (it.uid(), it.gid(), it.mode() & 0o777)).unwrap();
    let top = home.path().join("zk");
    put(&top, "timeline-1/objects/0/a");
    let file = top.join("timeline-1/objects/0/a");
    assert_eq!(access(&file), (1234, 5678, 0o600));
    file.ancestors().skip(1).take(4).for_each(|it| assert_eq!(access(it), (1234, 5678, 0o700)));

    // Nothing that a link leads to is given away.
    symlink(&outside, top.join("timeline-1/link")).unwrap();
    put(&top, "timeline-1/link/a");
    let target = outside.path().join("a");
    symlink(&target, top.join("timeline-1/b")).unwrap();
    block_on(open(&in_folder(&top)).unwrap().put("timeline-1/b", vec![2])).unwrap();
    assert_eq!((access(outside.path()).0, access(&target).0), (0, 0));
    assert_eq!(fs::read(target).unwrap(), [1]);

    let top = shared.path();
    chown(top, None, Some(5678)).unwrap();
    fs::set_permissions(top, Permissions::from_mode(0o2775)).unwrap();
    put(top, "timeline-1/a");
    assert_eq!(access(&top.join("timeline-1/a")), (0, 5678, 0o660));
    chown(top.join("timeline-1"), Some(1234), None).unwrap();
    put(top, "timeline-2/a");
    assert_eq!(access(&top.join("timeline-2")), (1234, 5678, 0o700));
}

#[test]
fn nothing_is_written_to_another_file_system_at_the_same_path() {
    let home = tempfile::tempdir().unwrap();
    let device = |path: &Path| path.metadata().unwrap().dev();
    let other = tempfile::tempdir_in("/dev/shm").ok();
    let Some(other) = other.filter(|other| device(other.path()) != device(home.path())) else {
        eprintln!("skipped: needs a second file system");
        return;
    };
    let top = home.path().join("zk");
    let config = in_folder(&top);
    let store = open_or_create(&config).unwrap();
    fs::remove_dir(&top).unwrap();
    assert!(block_on(store.put("t/a", vec![])).is_err());
    assert!(!top.exists());

    symlink(&other, &top).unwrap();
    assert!(failure(block_on(store.put("t/a", vec![]))).contains("another file system"));
    assert!(failure(block_on(store.list(""))).contains("another file system"));
    assert_eq!(fs::read_dir(&other).unwrap().count(), 0);

    fs::remove_file(&top).unwrap();
    put(&top, "timeline-1/a");
    assert_eq!(block_on(store.get("timeline-1/a")), Ok(vec![1]));
}

#[test]
fn blocked_calls_time_out_and_hold_a_bounded_number_of_threads() {
    let top = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let threads = || Threads::with_timeout(top.path(), Duration::from_millis(20));
    let shared = Arc::new((parking_lot::Mutex::new(()), AtomicUsize::new(0)));
    let outage = shared.0.lock();
    for _ in 0..3 * FILE_THREADS {
        let shared = shared.clone();
        let call = threads().run(move |_| {
            shared.1.fetch_add(1, Ordering::Relaxed);
            drop(shared.0.lock());
        });
        assert!(runtime.block_on(call).unwrap_err().contains("timed out"));
    }
    let threads = threads();
    drop(outage);
    assert!((0..500).any(|_| runtime.block_on(threads.clone().run(|_| ())).is_ok()));
    drop(runtime);
    assert_eq!(shared.1.load(Ordering::Relaxed), FILE_THREADS);
}

#[test]
fn stale_handles_and_repeated_links_of_nfs_are_tolerated() {
    let mut answers = [Err(Errno::STALE.into()), Ok(7)].into_iter();
    assert_eq!(repeat(|| answers.next().unwrap()).unwrap(), 7);
    assert!(repeat::<()>(|| Err(Errno::STALE.into())).is_err());

    let top = tempfile::tempdir().unwrap();
    let parent = File::open(&top).unwrap();
    for (staged, wins) in [("a#1", true), ("a#1", true), ("a#2", false)] {
        fs::write(top.path().join(staged), "").unwrap();
        assert_eq!(create::link(&parent, staged, "a").is_ok(), wins);
    }
}

#[test]
fn a_writer_sweeps_only_old_temporary_files_of_the_backup() {
    let top = tempfile::tempdir().unwrap();
    let file = |name: &str, hours: u64| {
        let path = top.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let time = SystemTime::now() - Duration::from_secs(hours * 3600);
        File::create(&path).unwrap().set_modified(time).unwrap();
        path
    };
    let swept = [file("timeline-1/manifest.json#1", 2), file("timeline-1/objects/0/a#2", 2)];
    let kept = [
        file("timeline-1/a#1", 0),
        file("timeline-1/a", 2),
        file("notes#1", 2),
        file("other/a#1", 2),
    ];
    symlink(top.path().join("other"), top.path().join("timeline-1/link")).unwrap();
    let reader = open(&in_folder(top.path())).unwrap();
    assert_eq!(block_on(reader.list("timeline-1")).unwrap().objects, ["a"]);
    drop(reader);
    assert!(swept.iter().all(|path| path.exists()));

    let (writer, started) = (open(&in_folder(top.path())).unwrap(), Instant::now());
    block_on(writer.put("timeline-1/b", vec![])).unwrap();
    while swept.iter().any(|path| path.exists()) {
        assert!(started.elapsed() < Duration::from_secs(30), "nothing was swept");
        std::thread::sleep(Duration::from_millis(10));
    }
    drop(writer);
    assert!(kept.iter().all(|path| path.exists()));
}

#[test]
fn folders_and_buckets_accept_the_same_names() {
    for name in ["", "/", "//", "/a/b/", "//a", "a//b", "a//", ".", "a/../b", "..a", "a\n", "é %2F"]
    {
        let in_bucket = object_store::path::Path::parse(name).ok().map(String::from);
        assert_eq!(crate::request::object_path(name), in_bucket, "{name:?}");
    }
}

#[test]
fn a_missing_folder_is_not_taken_for_an_empty_backup() {
    let share = tempfile::tempdir().unwrap();
    let error = crate::newest_timeline(&in_folder(&share.path().join("zk"))).unwrap_err();
    assert!(error.contains("does not exist"), "{error}");
    assert_eq!(crate::newest_timeline(&in_folder(share.path())), Ok(None));
}
