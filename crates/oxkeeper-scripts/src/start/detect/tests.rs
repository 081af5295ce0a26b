use std::fs;

use super::*;

type Pairs<'a> = &'a [(&'a str, &'a str)];

const OFFICIAL_DATA: (&str, &str) = ("/data/version-2/snapshot.0", "");
const BITNAMI_DATA: (&str, &str) = ("/bitnami/zookeeper/data/version-2/log.1", "");
const OWN_DATA: (&str, &str) = ("/var/lib/zookeeper/data/version-2/snapshot.0", "");

const OFFICIAL: (&str, &str) = ("ZOO_MY_ID", "1");
const BITNAMI: (&str, &str) = ("ALLOW_EMPTY_PASSWORD", "yes");
const CONFLUENT: (&str, &str) = ("ZOOKEEPER_CLIENT_PORT", "2181");
const SHARED: (&str, &str) = ("ZOO_TICK_TIME", "2000");

/// Returns a container of the production image with these variables, files and mounts.
fn container(variables: Pairs, files: Pairs, mounts: &[&str]) -> (tempfile::TempDir, Container) {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    for (path, text) in files {
        let path = dir.path().join(path.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        // All files are equally old, unless a test writes one again.
        fs::File::open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    let mounts = mounts.iter().map(|place| format!("36 35 98:0 / {place} rw - ext4 /dev/sda rw\n"));
    let (variables, root) = (Variables::of(variables), dir.path().into());
    (dir, Container { variables, root, mounts: mounts.collect() })
}

fn kind(variables: Pairs, files: Pairs, mounts: &[&str]) -> Kind {
    container(variables, files, mounts).1.kind().unwrap()
}

#[test]
fn data_decides_whatever_the_variables_say() {
    let all =
        [OFFICIAL, BITNAMI, CONFLUENT, SHARED, ("ZK_REPLICAS", "3"), ("ZOO_ENABLE_AUTH", "yes")];
    for variables in all.chunks(1).chain([&all[..], &[]]) {
        assert_eq!(
            kind(variables, &[OFFICIAL_DATA], &[OWN_VOLUME]),
            Kind::Official,
            "{variables:?}"
        );
        assert_eq!(kind(variables, &[BITNAMI_DATA], &["/data"]), Kind::Bitnami, "{variables:?}");
    }
    assert_eq!(kind(&[BITNAMI, OFFICIAL], &[OWN_DATA], &[]), Kind::Pod);
    assert_eq!(kind(&[], &[OWN_DATA], &[]), Kind::Pod);
    assert_eq!(kind(&[BITNAMI, CONFLUENT], &[OWN_DATA], &[]), Kind::Confluent);
    assert_eq!(kind(&[BITNAMI], &[("/datalog/version-2/log.1", "")], &[]), Kind::Official);
}

#[test]
fn the_image_for_compose_is_not_misled_by_its_own_volumes_or_by_a_copied_variable() {
    let volumes = ["/data", "/datalog", confluent::DATA_DIR, confluent::DATA_LOG_DIR];
    for (variables, expected) in [
        (&[][..], Kind::Official),
        (&[BITNAMI, OFFICIAL], Kind::Official),
        (&[BITNAMI, SHARED], Kind::Bitnami),
        (&[CONFLUENT], Kind::Confluent),
    ] {
        assert_eq!(kind(variables, &[(COMPOSE_SCRIPT, "")], &volumes), expected, "{variables:?}");
    }
    let moved = [("ZOO_DATA_DIR", "/bitnami/zookeeper/data"), SHARED];
    assert_eq!(kind(&moved, &[(COMPOSE_SCRIPT, "")], &["/data", "/bitnami"]), Kind::Official);
}

#[test]
fn variables_can_move_the_data_of_an_image() {
    let moved = [("/mnt/version-2/snapshot.0", "")];
    assert_eq!(kind(&[BITNAMI, ("ZOO_DATA_DIR", "/mnt")], &moved, &[]), Kind::Official);
    assert_eq!(
        kind(&[BITNAMI, ("ZOO_CFG_EXTRA", "a=1 dataDir=/mnt")], &moved, &[]),
        Kind::Official
    );
    assert_eq!(kind(&[OFFICIAL, ("ZK_DATA_DIR", "/mnt")], &moved, &[]), Kind::Pod);
    let into_data = [BITNAMI, ("ZOO_CFG_dataDir", "/data")];
    assert_eq!(kind(&into_data, &[OFFICIAL_DATA], &[]), Kind::Bitnami);
}

#[test]
fn two_places_with_data_stop_the_start() {
    for (other, name) in
        [(BITNAMI_DATA, "/bitnami/zookeeper/data,"), (OWN_DATA, "/var/lib/zookeeper/data,")]
    {
        let error = container(&[OFFICIAL], &[OFFICIAL_DATA, other], &[]).1.kind().unwrap_err();
        assert!(error.contains(" /data,") && error.contains(name), "{error}");
    }
    let no_data = ("/bitnami/zookeeper/data/version-2/.oxkeeper.lock", "");
    assert_eq!(kind(&[BITNAMI], &[OFFICIAL_DATA, no_data], &[]), Kind::Official);
}

#[test]
fn of_two_places_with_data_the_one_that_variables_and_the_last_write_agree_on_is_used() {
    let (official, bitnami, own) = (OFFICIAL_DATA.0, BITNAMI_DATA.0, OWN_DATA.0);
    let after_write = |variables: Pairs, files: Pairs, written: &str| {
        let (_dir, container) = container(variables, files, &[]);
        fs::write(container.at(written), "").unwrap();
        let kind = container.kind().ok()?;
        let warnings = container.warnings(kind).unwrap();
        assert!(warnings.iter().any(|text| text.contains("also contains")), "{warnings:?}");
        Some(kind)
    };
    let both = [OFFICIAL_DATA, BITNAMI_DATA];
    assert_eq!(after_write(&[BITNAMI, SHARED], &both, bitnami), Some(Kind::Bitnami));
    assert_eq!(after_write(&[OFFICIAL, SHARED], &both, official), Some(Kind::Official));
    assert_eq!(
        after_write(&[("ZK_REPLICAS", "3")], &[OFFICIAL_DATA, OWN_DATA], own),
        Some(Kind::Pod)
    );
    let with_log = [OFFICIAL_DATA, BITNAMI_DATA, ("/datalog/version-2/log.1", "")];
    assert_eq!(after_write(&[OFFICIAL], &with_log, with_log[2].0), Some(Kind::Official));

    assert_eq!(after_write(&[BITNAMI], &both, official), None, "the variables name older data");
    assert_eq!(after_write(&[BITNAMI, SHARED], &both, official), None);
    assert_eq!(after_write(&[BITNAMI, OFFICIAL], &both, bitnami), None, "both images are named");
    assert_eq!(after_write(&[], &both, bitnami), None, "no image is named");
    let configured = [OFFICIAL_DATA, BITNAMI_DATA, ("/conf/zoo.cfg", "dataDir=/data\n")];
    assert_eq!(after_write(&[BITNAMI], &configured, bitnami), None);
}

#[test]
fn a_configuration_that_the_user_wrote_decides() {
    let both = |config| [config, OFFICIAL_DATA, BITNAMI_DATA];
    assert_eq!(kind(&[OFFICIAL], &both((OWN_CONFIG, "dataDir=/d\n")), &[]), Kind::Own);
    let mounted = ("/conf/zoo.cfg", "dataDir=/data\n");
    assert_eq!(kind(&[SHARED], &both(mounted), &[]), Kind::Official);
    assert_eq!(kind(&[BITNAMI], &[mounted], &[]), Kind::Official);
    assert_eq!(kind(&[BITNAMI], &[mounted, BITNAMI_DATA], &[]), Kind::Bitnami, "it was a leftover");
    assert_eq!(kind(&[], &[(confluent::CONFIG, "dataDir=/d\n")], &[]), Kind::Confluent);
    let generated = files::zoo_cfg(&options::tests::options(&[], &[]), None, None);
    assert_eq!(kind(&[], &[(OWN_CONFIG, &generated)], &[]), Kind::Pod);
}

#[test]
fn without_data_members_and_protection_count_first_and_then_volumes() {
    assert_eq!(kind(&[], &[], &[]), Kind::Official);
    assert_eq!(kind(&[], &[], &["/data", "/datalog", "/var/lib/zookeeper-old"]), Kind::Official);
    assert_eq!(kind(&[], &[], &["/data", "/var/lib/zookeeper/data"]), Kind::Pod);
    assert_eq!(kind(&[], &[("/bitnami/zookeeper/data/myid", "1")], &[]), Kind::Bitnami);
    assert_eq!(kind(&[OFFICIAL], &[], &[OWN_VOLUME]), Kind::Official);
    assert_eq!(kind(&[SHARED], &[], &["/data"]), Kind::Official);
    assert_eq!(kind(&[SHARED], &[], &["/data", "/bitnami"]), Kind::Bitnami);
    assert_eq!(kind(&[SHARED, BITNAMI], &[], &[]), Kind::Bitnami);
    assert_eq!(kind(&[CONFLUENT], &[], &[]), Kind::Confluent);
    assert_eq!(kind(&[("ZK_REPLICAS", "3"), BITNAMI], &[], &[]), Kind::Pod);
    let official = ("ZOO_SERVERS", "server.1=a:2888:3888;2181 server.2=b:2888:3888;2181");
    assert_eq!(kind(&[official, BITNAMI, CONFLUENT], &[], &[OWN_VOLUME]), Kind::Official);
    assert_eq!(
        kind(&[("ZOO_SERVERS", "a:2888:3888,b:2888:3888"), OFFICIAL], &[], &[]),
        Kind::Bitnami
    );
    assert_eq!(kind(&[("ZOOKEEPER_SERVERS", "a:1:2;b:1:2"), BITNAMI], &[], &[]), Kind::Confluent);
    assert_eq!(kind(&[("ZOO_TLS_CLIENT_ENABLE", "true"), OFFICIAL], &[], &[]), Kind::Bitnami);
}

#[test]
fn outside_the_production_image_the_directories_of_other_images_are_not_used() {
    let (dir, container) = container(&[("ZOO_DATA_DIR", "/home"), BITNAMI], &[], &[]);
    fs::remove_dir(dir.path().join("conf")).unwrap();
    assert_eq!(container.kind(), Ok(Kind::Pod));
}

#[test]
fn variables_of_another_image_are_named() {
    let (_dir, container) = container(&[OFFICIAL, SHARED, BITNAMI, CONFLUENT], &[], &[]);
    let warnings = container.warnings(Kind::Official).unwrap();
    assert!(
        warnings[0].contains(": ALLOW_EMPTY_PASSWORD, ZOOKEEPER_CLIENT_PORT. "),
        "{warnings:?}"
    );
}

#[test]
fn snapshots_of_confluents_image_without_its_log_volume_stop_the_start() {
    let warnings =
        |files, mounts| container(&[CONFLUENT], files, mounts).1.warnings(Kind::Confluent);
    let error = warnings(&[OWN_DATA], &[confluent::DATA_DIR]).unwrap_err();
    assert!(error.contains("/var/lib/zookeeper/log is not a volume"), "{error}");
    assert_eq!(warnings(&[OWN_DATA], &[OWN_VOLUME]), Ok(Vec::new()));
    assert_eq!(warnings(&[], &["/"]).unwrap().len(), 1);
}

#[test]
fn confluents_entry_point_counts_more_than_variables_and_less_than_data() {
    let called = |files| container(&[BITNAMI], files, &[]).1.kind_called_as(Kind::Confluent);
    assert_eq!(called(&[]), Ok(Kind::Confluent));
    assert_eq!(called(&[OWN_DATA]), Ok(Kind::Confluent));
    assert_eq!(called(&[BITNAMI_DATA]), Ok(Kind::Bitnami));
}

#[test]
fn transaction_logs_inside_the_data_directory_of_a_pod_are_found() {
    let nested = |files| container(&[], files, &[]).1.nested_log_dir();
    let logs = ("/var/lib/zookeeper/data/log/version-2/log.1", "");
    let files = [OWN_DATA, logs];
    assert_eq!(nested(&files), Some("/var/lib/zookeeper/data/log".into()));
    assert_eq!(nested(&[OWN_DATA]), None);
}

#[test]
fn confluents_variables_win_over_signs_of_a_pod_that_shares_its_directories() {
    let myid = ("/var/lib/zookeeper/data/myid", "1");
    let generated = files::zoo_cfg(&options::tests::options(&[], &[]), None, None);
    let left_behind = [OWN_DATA, myid, (OWN_CONFIG, &generated)];
    assert_eq!(kind(&[CONFLUENT], &left_behind, &[]), Kind::Confluent);
    // Confluent's chart sets both lists.
    let chart = [CONFLUENT, ("ZOOKEEPER_SERVERS", "a:1:2;b:1:2;c:1:2"), ("ZK_REPLICAS", "3")];
    assert_eq!(kind(&chart, &[OWN_DATA, myid], &[confluent::DATA_DIR]), Kind::Confluent);
}
