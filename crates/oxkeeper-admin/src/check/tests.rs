use std::fs;

use super::*;

/// Findings of a configuration in a directory of its own; `DIR` stands for it.
fn found(config: &str, config_only: bool) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let shown = dir.path().display().to_string();
    let path = dir.path().join("zoo.cfg");
    fs::write(&path, config.replace("DIR", &shown)).unwrap();
    let (_, findings) = settings::check(&path, &[], config_only);
    findings.iter().map(|finding| finding.to_string().replace(&shown, "DIR")).collect()
}

const MEMBERS: &str = "server.1=zk-0:2888:3888\nserver.2=zk-1:2888:3888\nserver.3=zk-2:2888:3888\n";
const SOUND: &str =
    "dataDir=DIR/data\nclientPort=2181\nautopurge.purgeInterval=1\ninitLimit=10\nsyncLimit=5\n";

#[test]
fn a_file_for_another_machine_needs_no_myid() {
    let config = format!("{SOUND}{MEMBERS}");
    let expected = "ok       settings  DIR/zoo.cfg: member 1 of an ensemble of 3 (3 voting), clients at 0.0.0.0:2181";
    assert_eq!(found(&config, true), [expected]);
    let here = found(&config, false);
    assert!(here[1].starts_with("problem  settings  DIR/data/myid is missing\n"), "{here:?}");
}

#[test]
fn what_the_server_warns_of_is_shown_with_its_line() {
    let found = found(&format!("{SOUND}autopurge.purgeInteval=1\n"), true);
    assert!(
        found[1].contains("DIR/zoo.cfg line 6: unknown key autopurge.purgeInteval"),
        "{found:?}"
    );
}

#[test]
fn what_keeps_the_server_from_starting_is_a_problem() {
    for (config, expected) in [
        ("clientPort=2181\n", "dataDir is not set"),
        ("dataDir=DIR\nclientPort=x\n", "For input string: \"x\""),
        (
            "dataDir=DIR\nserver.1=zk-0:1:1\nserver.2=b:1:2\ninitLimit=1\nsyncLimit=1\n",
            "must be different",
        ),
    ] {
        let found = found(config, true);
        assert!(found[0].starts_with("problem") && found[0].contains(expected), "{found:?}");
    }
}

#[test]
fn what_is_seldom_meant_is_a_warning() {
    let found =
        found("dataDir=DIR\nclientPort=2181\nforceSync=no\njute.maxbuffer=0x4000000\n", true)
            .join("\n");
    for expected in
        ["forceSync=no", "autopurge.purgeInterval is not set", "jute.maxbuffer is 64 MiB"]
    {
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn members_with_the_same_address_are_a_problem() {
    let config = format!("{SOUND}{MEMBERS}").replace("zk-2", "zk-1");
    let found = found(&config, true).join("\n");
    assert!(found.contains("server.3 has the address zk-1:2888, which server.2"), "{found}");
}

#[test]
fn a_port_with_two_uses_is_a_problem() {
    let found = found(&format!("{SOUND}admin.serverPort=2181\n"), true);
    assert!(found[1].starts_with("problem") && found[1].contains("both 2181"), "{found:?}");
}

#[test]
fn values_in_the_wrong_unit_are_warnings() {
    let found = found(&format!("{SOUND}tickTime=2\njute.maxbuffer=4\n"), true).join("\n");
    assert!(found.contains("to 4 bytes") && found.contains("at most 40 ms"), "{found}");
}

#[test]
fn a_file_without_myid_is_checked_for_each_member() {
    let with_ports = |[a, b, c]: [u16; 3]| {
        let members = format!("server.1=a:1:2;{a}\nserver.2=b:1:2;{b}\nserver.3=c:1:2;{c}\n");
        found(&format!("{SOUND}{members}"), true)
    };
    let shared = with_ports([2181, 2181, 2118]);
    assert!(shared[1].contains("server 3 cannot use this file"), "{shared:?}");
    let own = with_ports([2180, 2181, 2182]);
    assert!(own.len() == 1 && own[0].contains("member 2 of"), "{own:?}");
    assert!(with_ports([2182; 3])[0].starts_with("problem"));
}

#[test]
fn a_backup_inside_the_data_directory_is_found_without_myid() {
    let found = found(&format!("{SOUND}{MEMBERS}oxkeeper.backup.url=DIR/data/version-2/b\n"), true);
    assert!(found[0].contains("the backup folder is inside"), "{found:?}");
}

#[test]
fn an_unreadable_myid_matters_only_on_the_servers_host() {
    let dir = tempfile::tempdir().unwrap();
    // Not even root can read a directory as a file.
    fs::create_dir_all(dir.path().join("data/myid")).unwrap();
    let config = format!("{SOUND}{MEMBERS}").replace("DIR", dir.path().to_str().unwrap());
    assert!(found(&config, true)[0].starts_with("ok"));
    assert!(found(&config, false)[0].starts_with("problem"));
}
