//! The Cargo features. `cargo xtask test api` also runs these tests without the default ones.

use std::process::Command;
use std::time::{Duration, Instant};

use oxkeeper_testkit::TestServer;

const URL: &str = "oxkeeper.backup.url";

/// Returns which of the optional libraries Cargo builds with these arguments.
fn optional_libraries(arguments: &str) -> Vec<&'static str> {
    let words = format!("tree --frozen --edges no-dev --prefix none {arguments}");
    let output = Command::new(env!("CARGO")).args(words.split(' ')).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    let is_built = |name: &&str| tree.contains(&format!("\n{name} v"));
    ["age", "object_store", "reqwest"].into_iter().filter(is_built).collect()
}

#[test]
fn cloud_stores_and_encryption_are_on_by_default() {
    for package in ["-p oxkeeper-testkit", "-p oxkeeper-server", "-p oxkeeper"] {
        assert_eq!(optional_libraries(package), ["age", "object_store", "reqwest"], "{package}");
    }
}

#[test]
fn each_feature_adds_only_its_own_libraries() {
    let with = |features| {
        optional_libraries(&format!(
            "-p oxkeeper-testkit --no-default-features --features={features}"
        ))
    };
    assert_eq!(with(""), [""; 0]);
    assert_eq!(with("encryption"), ["age"]);
    assert_eq!(with("cloud-stores"), ["object_store", "reqwest"]);
}

#[test]
fn a_backup_to_a_folder_needs_no_feature() {
    let folder = tempfile::tempdir().unwrap();
    let _server = TestServer::start_with(&[(URL, folder.path().to_str().unwrap())]).unwrap();
    let start = Instant::now();
    while !folder.path().join("timeline-1").exists() {
        assert!(start.elapsed() < crate::LIMIT, "the backup has not begun");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[cfg(not(feature = "cloud-stores"))]
#[test]
fn a_bucket_is_refused_without_the_feature() {
    let store = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", store.local_addr().unwrap());
    let settings = [(URL, "s3://bucket"), ("oxkeeper.backup.endpoint", &endpoint)];
    let error = TestServer::start_with(&settings).err().unwrap().to_string();
    assert!(error.contains(&format!("{URL} needs the Cargo feature `cloud-stores`")), "{error}");
}

#[cfg(not(feature = "encryption"))]
#[test]
fn keys_are_refused_without_the_feature_and_no_plaintext_is_written() {
    let recipient = "age12c3gcv06wkq8qpgsd063nz4lessmz6t2emlr6zwnesluqacf235qfthky8";
    let identity = tempfile::NamedTempFile::new().unwrap();
    for (key, value) in [
        ("oxkeeper.backup.ageRecipients", recipient),
        ("oxkeeper.backup.ageIdentityFile", identity.path().to_str().unwrap()),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let settings = [(URL, folder.path().to_str().unwrap()), (key, value)];
        let error = TestServer::start_with(&settings).err().unwrap().to_string();
        assert!(error.contains(&format!("{key} needs the Cargo feature `encryption`")), "{error}");
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }
}
