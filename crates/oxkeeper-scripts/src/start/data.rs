//! What a data directory shows about its past, and the rule that follows from it: the data of an
//! ensemble member is not served alone on a configuration that Oxkeeper generated.
//!
//! A generated configuration has no members if a variable is missing or not understood. A server
//! that started on it would take writes that its ensemble never sees.
//! Source: `docs/spec/kubernetes.md` 4.5.

use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use oxkeeper_backup::restore::EPOCH_MARGIN;
use oxkeeper_common::bounded;
use oxkeeper_config::properties::Property;
use oxkeeper_config::read_my_id;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Epoch};
use oxkeeper_storage::ReadOnlyDisk;
use oxkeeper_storage::identity::ENSEMBLE;
use oxkeeper_storage::snapshot_reader::{read_snapshot, snapshot_files};

use super::variables::Variables;
use crate::control;

/// The variable that permits a former member to serve alone.
const ALLOW_STANDALONE: &str = "OXKEEPER_ALLOW_STANDALONE";

/// The files in `version-2` that only a member of an ensemble writes.
const EPOCH_FILES: [&str; 2] = ["currentEpoch", "acceptedEpoch"];

/// The beginnings of the names of the files in `version-2` that hold data.
const DATA_FILES: [&str; 4] = ["snapshot.", "log.", EPOCH_FILES[0], EPOCH_FILES[1]];

/// Does `dir` hold a snapshot, a transaction log or an epoch?
///
/// # Errors
///
/// Fails if this user may not look into the directory.
pub fn has_data(dir: &Path) -> io::Result<bool> {
    has_file(dir, &DATA_FILES)
}

/// Returns when a snapshot, a transaction log or an epoch in `dir` was last written. Returns `None`
/// if there is none, or if this user may not look into the directory.
pub fn last_write(dir: &Path) -> Option<SystemTime> {
    let is_data = |entry: &fs::DirEntry| {
        DATA_FILES.iter().any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
    };
    let files = fs::read_dir(dir.join("version-2")).ok()?.flatten().filter(is_data);
    files.filter_map(|entry| entry.metadata().ok()?.modified().ok()).max()
}

/// Does `version-2` in `dir` hold a file whose name has one of these prefixes?
pub fn has_file(dir: &Path, prefixes: &[&str]) -> io::Result<bool> {
    match fs::read_dir(dir.join("version-2")) {
        Ok(entries) => Ok(entries.flatten().any(|entry| {
            prefixes.iter().any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
        })),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(error),
        Err(_) => Ok(false),
    }
}

/// Returns the id in the file `myid` of `data_dir`, or `None` if there is no such file.
pub fn read_myid(data_dir: &Path) -> Result<Option<String>, String> {
    read_my_id(data_dir).map(|id| id.map(|id| id.to_string())).map_err(|error| error.to_string())
}

/// Checks a generated configuration against the past of its data directory. Returns a warning if
/// the variables permit what would otherwise be refused.
///
/// # Errors
///
/// Fails if the server would serve alone on a directory that belonged to an ensemble.
pub fn check_alone(entries: &[Property], variables: &Variables) -> Result<Option<String>, String> {
    let Some(data_dir) = control::value(entries, "dataDir").map(Path::new) else { return Ok(None) };
    let members = entries.iter().filter(|entry| entry.key.starts_with("server."));
    let (observers, voters): (Vec<_>, Vec<_>) =
        members.partition(|member| member.value.contains(":observer"));
    // A dynamic file holds the members that the ensemble itself has agreed on.
    if voters.len() > 1 || control::value(entries, "dynamicConfigFile").is_some() {
        return Ok(None);
    }
    let is_ensemble_of_one = control::value(entries, "standaloneEnabled")
        .is_some_and(|value| value.eq_ignore_ascii_case("false"));
    let evidence = match is_ensemble_of_one {
        true => other_voters(data_dir),
        false => {
            let log_dir = control::value(entries, "dataLogDir").map_or(data_dir, Path::new);
            let named =
                voters.iter().chain(&observers).map(|member| &member.key["server.".len()..]);
            let asked = ["ZOO_MY_ID", "ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID"];
            let own_ids: Vec<_> =
                named.chain(asked.iter().filter_map(|name| variables.get(name))).collect();
            epoch(data_dir, log_dir).or_else(|| foreign_id(data_dir, &own_ids, variables))
        }
    };
    let Some(evidence) = evidence else { return Ok(None) };
    let past = format!("{} belonged to a member of an ensemble ({evidence})", data_dir.display());
    match variables.is_on(ALLOW_STANDALONE) {
        true => Ok(Some(format!("{past}, and is served alone because {ALLOW_STANDALONE} is set"))),
        false => Err(format!(
            "{past}, but the generated configuration lists no other member. As a standalone \
             server it would accept writes that the ensemble never sees. List the members with \
             --servers, ZK_REPLICAS, ZOO_SERVERS or ZOOKEEPER_SERVERS. To shrink the ensemble to \
             this server on purpose, stop all other members permanently and set \
             {ALLOW_STANDALONE}=yes"
        )),
    }
}

/// Describes the epoch file that shows membership, if there is one.
fn epoch(data_dir: &Path, log_dir: &Path) -> Option<String> {
    // A standalone server that was started as a member, but never met a leader, has epoch 0.
    let has_own_log = has_file(log_dir, &["log."]).unwrap_or(false);
    let shows_membership = |name: &&str| match bounded::read(data_dir.join("version-2").join(name))
    {
        Ok(epoch) => !(has_own_log && epoch.trim_ascii() == b"0"),
        Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
    };
    let name = EPOCH_FILES.into_iter().find(shows_membership)?;
    (!is_restored(data_dir)).then(|| format!("it has version-2/{name}"))
}

/// Did `oxkeeper backup restore` write the epoch files, and has no member run on them since?
///
/// An Oxkeeper member leaves the files `voters` and `ensemble`. A member of Apache ZooKeeper is
/// either in a later epoch than its newest snapshot, or that snapshot names the members.
fn is_restored(data_dir: &Path) -> bool {
    let files = data_dir.join("version-2");
    let [current, accepted] = EPOCH_FILES
        .map(|name| bounded::read_to_string(files.join(name)).ok()?.trim().parse::<Epoch>().ok());
    let newest_snapshot = || {
        let disk = ReadOnlyDisk::open(data_dir, data_dir).ok()?;
        Some(snapshot_files(&disk).ok()?.first()?.0.epoch())
    };
    current >= Some(EPOCH_MARGIN)
        && current == accepted
        && !data_dir.join("voters").exists()
        && !files.join(ENSEMBLE).exists()
        && current == newest_snapshot()
        && voters_in_snapshot(data_dir) == Some(0)
}

/// Describes the `myid` of a directory that was prepared for a member and has no data yet.
fn foreign_id(data_dir: &Path, own_ids: &[&str], variables: &Variables) -> Option<String> {
    let id = read_myid(data_dir).ok().flatten().filter(|_| !has_data(data_dir).unwrap_or(true))?;
    // Bitnami's chart gives a single server its id as `host:2888:3888::id`.
    let is_listed =
        variables.get("ZOO_SERVERS").is_some_and(|list| list.trim().ends_with(&format!("::{id}")));
    let is_foreign =
        id.parse::<i64>().is_ok_and(|id| id > 1) && !own_ids.contains(&&*id) && !is_listed;
    is_foreign.then(|| format!("its myid is {id}"))
}

/// Describes the other voters that the directory has a record of, if there are any.
fn other_voters(data_dir: &Path) -> Option<String> {
    // Apache ZooKeeper does not write this file, but its snapshots hold the members.
    let (record, voters) = match bounded::read_to_string(data_dir.join("voters")) {
        Ok(ids) => ("file voters", ids.lines().count()),
        Err(_) => ("newest snapshot", voters_in_snapshot(data_dir)?),
    };
    (voters > 1).then(|| format!("its {record} names {voters} servers"))
}

/// Counts the participants in `/zookeeper/config` of the newest snapshot that has this znode.
fn voters_in_snapshot(data_dir: &Path) -> Option<usize> {
    struct Voters(Option<usize>);
    impl SnapshotSink for Voters {
        fn session(&mut self, _: i64, _: i32) {}
        fn acl(&mut self, _: i64, _: Vec<Acl>) {}
        fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
            if node.path == "/zookeeper/config" {
                let members = String::from_utf8_lossy(node.data.unwrap_or_default());
                self.0 = Some(members.matches(":participant").count());
            }
            Ok(())
        }
    }
    let disk = ReadOnlyDisk::open(data_dir, data_dir).ok()?;
    snapshot_files(&disk).ok()?.iter().find_map(|(_, name)| {
        let mut voters = Voters(None);
        // Damage is reported when the server loads the data.
        read_snapshot(&disk, name, &mut voters, oxkeeper_data_files::MAX_RECORD_BYTES).ok()?;
        voters.0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "server.1=localhost:2888:3888;2181\n";
    const THREE: &str = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    const MEMBER: &[(&str, &str)] =
        &[("version-2/currentEpoch", "3"), ("version-2/log.300000001", ""), ("myid", "1\n")];

    fn check(
        files: &[(&str, &str)],
        more: &str,
        variables: &[(&str, &str)],
    ) -> Result<Option<String>, String> {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("version-2")).unwrap();
        files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
        let text = format!("dataDir={}\n{more}", dir.path().display());
        let entries = oxkeeper_config::properties::parse_file(text.as_bytes()).unwrap();
        check_alone(&entries, &Variables::of(variables))
    }

    #[test]
    fn the_data_of_a_member_is_served_alone_only_on_request() {
        for config in ["", ONE] {
            let error = check(MEMBER, config, &[]).unwrap_err();
            assert!(error.contains("currentEpoch") && error.contains(ALLOW_STANDALONE), "{error}");
            assert!(check(MEMBER, config, &[(ALLOW_STANDALONE, "no")]).is_err());
            assert!(check(MEMBER, config, &[(ALLOW_STANDALONE, "yes")]).unwrap().is_some());
        }
        assert_eq!(check(MEMBER, THREE, &[]), Ok(None));
        assert_eq!(check(MEMBER, "dynamicConfigFile=/d\n", &[]), Ok(None));
    }

    #[test]
    fn a_server_that_always_was_standalone_starts() {
        let own = [("version-2/snapshot.0", ""), ("version-2/log.1", ""), ("myid", "2\n")];
        assert_eq!(check(&[], "", &[]), Ok(None));
        assert_eq!(check(&own, ONE, &[]), Ok(None));
        let never_joined = [("version-2/currentEpoch", "0"), ("version-2/acceptedEpoch", "0")];
        assert_eq!(check(&[&own[..], &never_joined].concat(), "", &[]), Ok(None));
        assert!(check(&never_joined, "", &[]).is_err());
    }

    #[test]
    fn an_empty_directory_with_the_id_of_a_member_needs_a_variable_that_explains_the_id() {
        let prepared = [("myid", "\u{feff}\r\n2\r\n")];
        assert!(check(&prepared, "", &[]).unwrap_err().contains("its myid is 2"));
        assert_eq!(check(&prepared, ONE, &[("ZOO_MY_ID", "2")]), Ok(None));
        assert_eq!(check(&prepared, "", &[("ZOO_SERVERS", "zk:2888:3888::2 ")]), Ok(None));
        assert_eq!(check(&[("myid", "1")], "", &[]), Ok(None));
    }

    #[test]
    fn an_ensemble_of_one_starts_unless_it_had_other_voters() {
        let config = format!("{ONE}standaloneEnabled=false\n");
        assert_eq!(check(&[MEMBER, &[("voters", "1\n")]].concat(), &config, &[]), Ok(None));
        let error =
            check(&[MEMBER, &[("voters", "1\n2\n3\n")]].concat(), &config, &[]).unwrap_err();
        assert!(error.contains("names 3 servers"), "{error}");
    }

    #[test]
    fn the_other_voters_of_a_member_of_apache_zookeeper_are_found_in_its_snapshot() {
        let vectors =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../oxkeeper-storage/tests/vectors/storage");
        let evidence = other_voters(&vectors.join("ensemble-3.9.5-server1/data")).unwrap();
        assert!(evidence.starts_with("its newest snapshot names"), "{evidence}");
        assert_eq!(other_voters(&vectors.join("standalone-3.9.5-alltxns/data")), None);
    }
}
