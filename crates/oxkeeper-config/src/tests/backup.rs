//! The settings `oxkeeper.backup.*`.

use std::time::Duration;

use super::*;

/// A public key whose private key was thrown away.
pub(super) const RECIPIENT: &str = "age12c3gcv06wkq8qpgsd063nz4lessmz6t2emlr6zwnesluqacf235qfthky8";

fn with(lines: &str) -> String {
    let lines = lines.lines().map(|line| format!("oxkeeper.backup.{line}\n"));
    format!("{MINIMAL}{}", lines.collect::<String>())
}

#[test]
fn a_url_turns_the_backup_on_with_the_documented_defaults() {
    assert_eq!(load(MINIMAL).0.backup, None);
    assert_eq!(load(&with("url=")).0.backup, None);
    let backup = load(&with("url=s3://bucket/zk")).0.backup.unwrap();
    assert_eq!(backup, BackupConfig::new(BackupStoreConfig::new("s3://bucket/zk")));
    let times =
        [backup.interval, backup.snapshot_interval, backup.retention, backup.verify_interval];
    assert_eq!(times.map(|time| time.as_secs()), [5, 6 * 3600, 7 * 86_400, 6 * 3600]);
    assert_eq!(backup.max_pending_bytes, 2 << 30);
    assert!(backup.store.conditional_put && !backup.store.instance_credentials);
}

#[test]
fn the_settings_can_be_flags_and_warn_without_a_url() {
    let flags = ["-Doxkeeper.backup.url=/b", "-Dzookeeper.oxkeeper.backup.interval=200ms"];
    let backup = Lab::new(MINIMAL, None).load(&flags).unwrap().0.backup.unwrap();
    assert_eq!((&*backup.store.url, backup.interval), ("/b", Duration::from_millis(200)));
    assert!(texts(&load(&with("retention=1d")).1).concat().contains("makes no backup"));
}

#[test]
fn nonsense_stops_the_start_without_showing_a_secret() {
    let mistyped = format!("ageRecipients={}", RECIPIENT.replace('q', "p").replace('z', "y"));
    for (line, expected) in [
        ("interval=0", "from 10ms to 1h"),
        ("interval=5", "not a duration"),
        ("snapshotInterval=0", "must not be 0"),
        ("retention=99999999999999999999w", "too long"),
        ("maxPendingSize=lots", "not a size"),
        ("conditionalPut=no", "neither true nor false"),
        ("url=backups", "absolute path"),
        ("url=file://backups", "three slashes"),
        ("url=s3://", "name of a bucket"),
        ("url=s3://b/../c", "in its path"),
        ("url=s3://ann:hunter2@b/zk", "user or password"),
        ("url=s3://ann:hunter2/x@b/zk", "user or password"),
        ("url=az://c/zk?sig=hunter2", "has a query"),
        ("url=https://store.invalid/b", "as the endpoint"),
        ("url=@/other/../version-2/backup", "belongs to the server"),
        ("endpoint=store.invalid:9000", "not an HTTP address"),
        ("endpoint=http://ann:hunter2@store.invalid", "user, password or query"),
        ("region=eu west", "not a name"),
        ("ageRecipients=AGE-SECRET-KEY-1hunter2", "is a private key"),
        ("ageRecipients=,", "not a valid public key"),
        (&mistyped, "not a valid public key"),
    ] {
        // `Lab` would replace the @ of a URL by the data directory.
        let line = line.replace("@b", "\\u0040b").replace("@s", "\\u0040s");
        let (error, code) = fails(&with(&format!("url=/b\n{line}")), None);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{line}: {error}");
        assert!(error.contains("zoo.cfg line 5: oxkeeper.backup.") && code == 2, "{error}");
    }
}

#[test]
fn an_observer_without_a_log_cannot_back_up() {
    let text = format!("{THREE}server.4=zk4:2888:3888:observer\noxkeeper.backup.url=/b\n");
    assert!(Lab::new(&text, Some("4")).load(&[]).is_ok());
    let in_memory = format!("{text}syncEnabled=false\n");
    assert_fails(&in_memory, Some("4"), 2, &["no transaction log"]);
    assert!(Lab::new(&in_memory, Some("1")).load(&[]).is_ok());
}

#[test]
fn commands_read_a_file_that_no_server_could_start_with() {
    let text = "dataDir=/missing\ndataLogDir=/logs\nclientPort=2182\ntickTime=x\n\
                server.1=a:1:2\nserver.2=b:1:2\noxkeeper.backup.retension=1d\n";
    let settings = BackupSettings::load(&Lab::new(text, None).file()).unwrap();
    assert_eq!(settings.backup.store.url, "");
    assert_eq!(settings.data.unwrap().log_dir, Path::new("/logs"));
    assert_eq!(settings.client.unwrap().port, 2182);
    assert!(texts(&settings.warnings)[0].contains("did you mean oxkeeper.backup.retention"));

    let member = Lab::new("dataDir=@\nserver.1=a:1:2;2001\nserver.2=b:1:2;2002\n", Some("2"));
    assert_eq!(BackupSettings::load(&member.file()).unwrap().client.unwrap().port, 2002);
}

#[test]
fn urls_durations_and_sizes_are_parsed() {
    let folder = BackupLocation::Folder("/my backups".into());
    assert_eq!(BackupLocation::parse("file:///my%20backups"), Ok(folder));
    let bucket =
        BackupLocation::Bucket { cloud: Cloud::Gcs, bucket: "b".into(), prefix: "x/y".into() };
    assert_eq!(BackupLocation::parse("gs://b/x/y/"), Ok(bucket));
    assert_eq!(check_endpoint("http://[::1]:9000/account"), Ok(()));
    assert_eq!(parse_duration("0"), Ok(Duration::ZERO));
    assert_eq!(parse_duration("2w"), Ok(Duration::from_secs(14 * 86_400)));
    assert!(["", "s", "-1s", "5", "1M"].iter().all(|text| parse_duration(text).is_err()));
    assert_eq!(
        ["7", "1KiB", "2Gi", "3 MB"].map(|it| parse_size(it).unwrap()),
        [7, 1024, 2 << 30, 3_000_000]
    );
    assert!(parse_size("99999999999TiB").is_err());
}
