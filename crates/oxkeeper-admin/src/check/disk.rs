//! Directories and their disks.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use oxkeeper_config::ServerConfig;
use rustix::fs::{Access, access, statfs, statvfs};

use crate::{Finding, text};

/// Writes that are measured, and how long all of them may take.
const WRITES: usize = 200;
const WRITES_LIMIT: Duration = Duration::from_secs(2);
/// As the log writes a small transaction.
const BLOCK: usize = 4096;
/// ms that one write in a hundred may take. Above the second, elections and lost sessions have to be expected.
const SLOW_MS: f64 = 20.0;
const TOO_SLOW_MS: f64 = 200.0;
/// Bytes that should be free whatever the data: a log is made 64 MiB at a time.
const LEAST_FREE: u64 = 1 << 30;

/// Looks at both data directories, and measures the disk of the log.
pub fn check(config: &ServerConfig) -> Vec<Finding> {
    let mut found = look(config);
    let (data, log) = (existing(&config.data.data_dir), existing(&config.data.log_dir));
    let (Some(data), Some(log)) = (data, log) else { return found };
    found.push(match measure(&log) {
        Ok(times) => judge(&log, &times, is_same_disk(&data, &log)),
        Err(error) => Finding::warning(
            "fsync",
            format!("cannot be measured in {}: {error}", log.display()),
            "run this as the user that runs the server",
        ),
    });
    found
}

fn is_same_disk(data: &Path, log: &Path) -> bool {
    let disks = fs::metadata(data).ok().zip(fs::metadata(log).ok());
    disks.is_some_and(|(data, log)| data.dev() == log.dev())
}

/// Looks at both data directories, without writing anything.
pub fn look(config: &ServerConfig) -> Vec<Finding> {
    let (data, log) = (&config.data.data_dir, &config.data.log_dir);
    let mut found = vec![directory("dataDir", data, config.data.create)];
    if data != log {
        found.push(directory("dataLogDir", log, config.data.create));
    }
    let (Some(data), Some(log)) = (existing(data), existing(log)) else { return found };
    found.extend(owners(&config.data.snapshot_dir()));
    found.extend(medium("dataDir", &data));
    found.extend(space("dataDir", &data, &config.data.snapshot_dir()));
    if !is_same_disk(&data, &log) {
        found.extend(medium("dataLogDir", &log));
        found.extend(space("dataLogDir", &log, &config.data.snapshot_dir()));
    }
    found
}

/// The directory itself, or the nearest one above it that is there.
fn existing(dir: &Path) -> Option<PathBuf> {
    let from = if dir.is_absolute() { dir.to_owned() } else { Path::new(".").join(dir) };
    from.ancestors().find(|dir| dir.is_dir()).map(Path::to_owned)
}

fn directory(of: &'static str, dir: &Path, may_create: bool) -> Finding {
    let shown = dir.display();
    match fs::metadata(dir) {
        Ok(found) if !found.is_dir() => {
            Finding::problem(of, format!("{shown} is no directory"), "move that file away")
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => Finding::problem(
            of,
            format!("{shown}: {error}"),
            "check who owns it, and those above it",
        ),
        Err(_) if !may_create => Finding::problem(
            of,
            format!("{shown} is missing"),
            "create it, or remove datadir.autocreate=false",
        ),
        Err(_) => match existing(dir).filter(|above| is_writable(above)) {
            Some(_) => {
                Finding::ok(of, format!("{shown} is not there yet; the server will make it"))
            }
            None => {
                let what = format!("{shown} is missing, and this user cannot make it");
                Finding::problem(of, what, "create it for the user that runs the server")
            }
        },
        Ok(_) if !is_writable(dir) => {
            let what = format!("{shown} cannot be written by this user");
            Finding::problem(
                of,
                what,
                "give it to the user that runs the server, and run this as that user",
            )
        }
        Ok(_) => Finding::ok(of, format!("{shown} can be written")),
    }
}

fn is_writable(dir: &Path) -> bool {
    access(dir, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).is_ok()
}

/// Files of another user than their directory's, as a start by root leaves them.
fn owners(dir: &Path) -> Option<Finding> {
    let owner = fs::metadata(dir).ok()?.uid();
    let files = fs::read_dir(dir).ok()?.flatten();
    let strange = files.filter_map(|file| Some((file.metadata().ok()?.uid(), file.path())));
    let (uid, path) = strange.into_iter().find(|(uid, _)| *uid != owner)?;
    Some(Finding::problem(
        "dataDir",
        format!("{} belongs to user {uid}, its directory to user {owner}", path.display()),
        format!("if {owner} runs the server: chown -R {owner} {}", dir.display()),
    ))
}

/// What kind of file system it is, where that matters.
fn medium(of: &'static str, dir: &Path) -> Option<Finding> {
    const TMPFS: i64 = 0x0102_1994;
    const OVERLAY: i64 = 0x794c_7630;
    const NFS: i64 = 0x6969;
    let (what, remedy) = match statfs(dir).ok()?.f_type {
        TMPFS => {
            ("is in memory: all of it is lost when the machine stops", "name a directory on a disk")
        }
        OVERLAY => (
            "is in the container's own layer: it is lost with the container",
            "mount a volume there",
        ),
        NFS => (
            "is on a network file system: each write waits for the network, and some of these lie about fsync",
            "use a local disk or a block device",
        ),
        _ => return None,
    };
    Some(Finding::warning(of, format!("{} {what}", dir.display()), remedy))
}

/// Is there room for some more snapshots like the largest?
fn space(of: &'static str, dir: &Path, snapshots: &Path) -> Option<Finding> {
    let disk = statvfs(dir).ok()?;
    let (free, all) = (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize);
    let files = fs::read_dir(snapshots).into_iter().flatten().flatten();
    let files = files.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot."));
    let largest = files.filter_map(|file| Some(file.metadata().ok()?.len())).max().unwrap_or(0);
    let what = format!("{} of {} are free", text::bytes(free), text::bytes(all));
    let remedy = "let the server remove old files (autopurge.purgeInterval=1), or remove them now: `oxkeeper purge LOGDIR DATADIR -n 3`";
    Some(match free {
        free if free < (2 * largest).max(LEAST_FREE / 8) => Finding::problem(
            of,
            format!(
                "{what}: too little for the next snapshot and log. A server stops when its disk is full"
            ),
            remedy,
        ),
        free if free < (4 * largest).max(LEAST_FREE) => Finding::warning(of, what, remedy),
        _ => Finding::ok(of, what),
    })
}

/// Times of single writes with their sync, in ms, sorted. The file has no name, so that nothing of it can stay.
fn measure(dir: &Path) -> io::Result<Vec<f64>> {
    write(&mut tempfile::tempfile_in(dir)?)
}

fn write(file: &mut File) -> io::Result<Vec<f64>> {
    // As the server does, so that no write has to make the file longer.
    file.write_all(&vec![0; BLOCK * WRITES])?;
    file.sync_all()?;
    io::Seek::rewind(file)?;
    let (start, mut times) = (Instant::now(), Vec::new());
    while times.len() < WRITES && start.elapsed() < WRITES_LIMIT {
        let before = Instant::now();
        file.write_all(&[1; BLOCK])?;
        file.sync_data()?;
        times.push(before.elapsed().as_secs_f64() * 1000.0);
    }
    times.sort_by(f64::total_cmp);
    Ok(times)
}

fn judge(dir: &Path, times: &[f64], same_disk: bool) -> Finding {
    let at = |share: f64| times[((times.len() as f64 * share) as usize).min(times.len() - 1)];
    let (median, p99) = (at(0.5), at(0.99));
    let what = format!(
        "{} writes in {}: half take up to {median:.2} ms, one in a hundred {p99:.1} ms",
        times.len(),
        dir.display()
    );
    let remedy = match same_disk {
        true => "name a disk of its own in dataLogDir: each snapshot also holds up the log now",
        false => {
            "use a faster disk, with nothing else on it: every write of every client waits for it"
        }
    };
    match p99 {
        ms if TOO_SLOW_MS < ms => Finding::problem("fsync", what, remedy),
        ms if SLOW_MS < ms => Finding::warning("fsync", what, remedy),
        _ => Finding::ok("fsync", what),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn a_disk_is_judged_by_its_slow_writes() {
        let level = |slow| {
            let mut times = vec![1.0; 97];
            times.extend([slow; 3]);
            judge(Path::new("/log"), &times, false).level
        };
        assert_eq!([5.0, 50.0, 500.0].map(level), [Level::Ok, Level::Warning, Level::Problem]);
        assert_eq!(judge(Path::new("/log"), &[1.0], true).level, Level::Ok);
    }

    #[test]
    fn measuring_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!measure(dir.path()).unwrap().is_empty());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_directory_that_is_missing_is_made_by_the_server_if_it_may() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("a/b");
        assert_eq!(directory("dataDir", &missing, true).level, Level::Ok);
        assert_eq!(directory("dataDir", &missing, false).level, Level::Problem);
        fs::write(dir.path().join("a"), "").unwrap();
        assert_eq!(directory("dataDir", &dir.path().join("a"), true).level, Level::Problem);
    }
}
