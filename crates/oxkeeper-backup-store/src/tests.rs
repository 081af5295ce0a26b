//! Folders, keys, credentials and error messages. Every cloud client here has a loopback endpoint.

#![allow(deprecated, reason = "X25519 keys must keep working")]

mod buckets;
mod clouds;
mod folders;

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::mpsc;

use age::secrecy::ExposeSecret;
use oxkeeper_backup::{Store, StoreError};
use oxkeeper_config::{BackupStoreConfig, Cloud};
use pollster::block_on;

use crate::credentials::Variables;
use crate::{OpenError, Remote, is_backup_folder, open, open_or_create};

const KEYS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "the-id"), ("AWS_SECRET_ACCESS_KEY", "hunter2")];

fn in_folder(path: &Path) -> BackupStoreConfig {
    BackupStoreConfig::new(path.to_str().unwrap())
}

/// Answers every request with `status` and `body`, and reports the first line of each.
fn mock(url: &str, status: u16, body: &'static str) -> (BackupStoreConfig, mpsc::Receiver<String>) {
    scripted(url, move |_| (status, body.to_owned()))
}

/// Like [`mock`], but `answer` chooses the status and the body from the head of each request.
fn scripted(
    url: &str,
    mut answer: impl FnMut(&str) -> (u16, String) + Send + 'static,
) -> (BackupStoreConfig, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = Some(format!("http://{}", listener.local_addr().unwrap()));
    let (report, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = (&mut stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length =
                head.iter().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            let _ = stream.read_exact(&mut vec![0; length.unwrap_or(0)]);
            let _ = report.send(head.first().cloned().unwrap_or_default());
            let (status, body) = answer(&head.join("\n"));
            let head = format!(
                "HTTP/1.1 {status} X\r\nETag: 1\r\nConnection: close\r\nContent-Length: {}",
                body.len()
            );
            let _ = write!(stream.get_mut(), "{head}\r\n\r\n{body}");
        }
    });
    (BackupStoreConfig { endpoint, ..BackupStoreConfig::new(url) }, requests)
}

fn connect(config: &BackupStoreConfig, variables: &[(&str, &str)]) -> Result<Remote, OpenError> {
    Remote::new(config, false, &variables.iter().copied().collect())
}

fn failure<T: std::fmt::Debug>(result: Result<T, StoreError>) -> String {
    let Err(StoreError::Failed(text) | StoreError::Unavailable(text)) = result else {
        panic!("not a failure: {result:?}")
    };
    assert!(!text.contains("hunter2") && !text.contains('\n'), "{text}");
    text
}

#[test]
fn a_folder_is_private_and_is_created_only_for_uploads() {
    let parent = tempfile::tempdir().unwrap();
    let top = parent.path().join("a/backup");
    assert!(open(&in_folder(&top)).unwrap_err().to_string().contains("does not exist"));
    assert!(!top.exists());
    let store = open_or_create(&in_folder(&top)).unwrap();
    assert!(!is_backup_folder(&top));

    let name = "timeline-1/objects/a";
    block_on(store.create(name, vec![1])).unwrap();
    assert_eq!(block_on(store.create(name, vec![2])), Err(StoreError::AlreadyExists(name.into())));
    assert_eq!(block_on(store.get(name)), Ok(vec![1]));
    assert_eq!(block_on(store.list("")).unwrap().folders, ["timeline-1"]);
    assert_eq!(block_on(store.list("timeline-1/objects")).unwrap().objects, ["a"]);
    assert!(is_backup_folder(&top));
    for folder in [top.clone(), top.join("timeline-1")] {
        assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }
    assert!(failure(block_on(store.get("../secret"))).contains("not a valid object name"));

    block_on(store.delete(vec!["timeline-1/none".into(), name.into()])).unwrap();
    assert_eq!(block_on(store.get(name)), Err(StoreError::NotFound(name.into())));
    // This fails unless the empty subfolders are gone.
    fs::remove_dir(&top).unwrap();
    assert!(failure(block_on(store.list(""))).contains("does not exist"));
    assert!(failure(block_on(store.get(name))).contains("does not exist"));
    assert!(failure(block_on(store.put(name, vec![]))).contains("does not exist"));
}

#[test]
fn a_store_can_be_used_and_dropped_inside_another_runtime() {
    let top = tempfile::tempdir().unwrap();
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
        let store = open(&in_folder(top.path())).unwrap();
        store.put("a", vec![1]).await.unwrap();
        // More than a task's cooperative budget.
        (0..300).for_each(|_| assert_eq!(block_on(store.get("a")), Ok(vec![1])));
    });
}

#[test]
fn any_recipient_can_decrypt_and_no_other_key() {
    let top = tempfile::tempdir().unwrap();
    let with = |private: Option<&str>, recipients: &[&String]| {
        let file = top.path().join("key");
        fs::write(&file, format!("\u{feff}# created: today\r\n{}\r\n", private.unwrap_or("")))
            .unwrap();
        let age_recipients = recipients.iter().copied().cloned().collect();
        let age_identity_file = private.map(|_| file);
        open(&BackupStoreConfig { age_recipients, age_identity_file, ..in_folder(top.path()) })
    };
    let classic = [(); 3].map(|()| age::x25519::Identity::generate());
    let classic =
        classic.map(|it| (it.to_string().expose_secret().to_owned(), it.to_public().to_string()));
    let hybrid = [(); 3].map(|()| age::pq::Identity::generate());
    let hybrid =
        hybrid.map(|it| (it.to_string().expose_secret().to_owned(), it.to_public().to_string()));
    for [one, two, other] in [&classic, &hybrid] {
        let writer = with(None, &[&one.1, &two.1]).unwrap();
        let sealed = writer.encrypt(b"znodes").unwrap().unwrap();
        assert!(sealed.starts_with(b"age-encryption.org/v1\n"));
        assert!(failure(writer.decrypt("a", &sealed)).contains("--age-identity"));
        for (private, _) in [one, two] {
            let reader = with(Some(private), &[]).unwrap();
            assert_eq!(reader.decrypt("a", &sealed).unwrap(), b"znodes");
            assert!(
                failure(reader.decrypt("a", &sealed[..sealed.len() - 1])).contains("not an intact")
            );
        }
        let stranger = with(Some(&other.0), &[]).unwrap();
        assert!(failure(stranger.decrypt("a", &sealed)).contains("wrong key"));
        let own = stranger.encrypt(b"own").unwrap().unwrap();
        assert_eq!(stranger.decrypt("a", &own).unwrap(), b"own");
    }
    assert!(matches!(with(None, &[&classic[0].1, &hybrid[0].1]), Err(OpenError::Invalid(_))));
    assert!(with(None, &[]).unwrap().encrypt(b"plain").is_none());
    let error = with(Some("AGE-SECRET-KEY-1HUNTER2"), &[]).unwrap_err().to_string();
    assert!(error.contains("line 2") && !error.contains("HUNTER2"), "{error}");
}

#[test]
fn a_credentials_file_replaces_the_credentials_of_the_environment() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let load = |cloud, text: &str, profile| {
        fs::write(file.path(), text).unwrap();
        let credentials_file = Some(file.path().to_owned());
        let config = BackupStoreConfig { credentials_file, ..BackupStoreConfig::new("") };
        let environment =
            [("AWS_SESSION_TOKEN", "old"), ("AWS_REGION", "r"), ("AWS_PROFILE", profile)];
        let all = Variables::load(cloud, &config, &environment.into_iter().collect());
        let lines =
            |all: Variables| all.iter().map(|(name, value)| format!("{name}={value};")).collect();
        all.map_or_else(|error| error.to_string(), lines)
    };
    let expected = "AWS_ACCESS_KEY_ID=a=b;AWS_REGION=r;";
    assert_eq!(load(Cloud::S3, "# keys\r\nexport AWS_ACCESS_KEY_ID=\"a=b\"\r\n", ""), expected);
    let shared = "[default]\naws_access_key_id = a=b\n[other]\naws_access_key_id = c\nregion = s\n";
    assert_eq!(load(Cloud::S3, shared, ""), expected);
    assert_eq!(load(Cloud::S3, shared, "other"), "AWS_ACCESS_KEY_ID=c;AWS_REGION=s;");
    assert!(load(Cloud::S3, shared, "third").contains("has no profile \"third\""));
    let error = load(Cloud::S3, "hunter2\n", "");
    assert!(error.contains("line 1") && !error.contains("hunter2"), "{error}");
    assert!(
        load(Cloud::Gcs, "{\"private_key\": 1}", "").starts_with("GOOGLE_SERVICE_ACCOUNT_KEY={")
    );
    assert_eq!(
        load(Cloud::Azure, "AZURE_STORAGE_CONNECTION_STRING=AccountName=n;AccountKey=k==", ""),
        "AZURE_STORAGE_ACCOUNT_KEY=k==;AZURE_STORAGE_ACCOUNT_NAME=n;"
    );
}

/// Opening sends no request, so these clients contact nothing even if the check were missing.
#[test]
fn missing_or_partial_credentials_are_an_error() {
    let partial = [
        ("AWS_ROLE_ARN", "role"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_CLIENT_ID", "client"),
    ];
    for url in ["s3://b", "gs://b", "az://b"] {
        let error = connect(&mock(url, 500, "").0, &partial).unwrap_err().to_string();
        assert!(
            error.contains("no credentials") && error.contains("instanceCredentials"),
            "{error}"
        );
    }
    let (config, _) = mock("s3://b", 500, "");
    let web = [partial[0], ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
    assert!(connect(&config, &web).is_ok());
    let broken = [KEYS[1], ("AWS_ACCESS_KEY_ID", "a\nb")];
    assert!(connect(&config, &broken).unwrap_err().to_string().contains("printable"));
}

#[test]
fn refusals_are_explained_without_the_answer() {
    let s3 = |status, body| connect(&mock("s3://b/zk", status, body).0, &KEYS).unwrap();
    let denied =
        s3(403, "<Error><Code>SignatureDoesNotMatch</Code>\n<Token>hunter2</Token></Error>");
    let text = failure(block_on(denied.list("")));
    assert!(text.contains("s3://b/zk at http://127.0.0.1:"), "{text}");
    assert!(text.contains("403 (SignatureDoesNotMatch). Check the credentials"), "{text}");
    let no_bucket = s3(404, "<Error><Code>NoSuchBucket</Code></Error>");
    assert!(failure(block_on(no_bucket.get("a"))).contains("bucket does not exist"));
    assert!(failure(block_on(no_bucket.list(""))).contains("bucket does not exist"));
    let proxy = s3(404, "");
    assert!(block_on(proxy.list("")).is_err());
    assert!(no_bucket.has_found_no_bucket() && !proxy.has_found_no_bucket());
    let no_key = s3(404, "<Error><Code>NoSuchKey</Code></Error>");
    assert_eq!(block_on(no_key.get("a")), Err(StoreError::NotFound("a".into())));
    assert!(failure(block_on(s3(501, "").create("a", vec![]))).contains("conditionalPut=false"));
    assert_eq!(
        block_on(s3(412, "").create("a", vec![])),
        Err(StoreError::AlreadyExists("a".into()))
    );
}

#[test]
fn each_cloud_uses_the_endpoint_and_no_error_shows_a_signature() {
    let variables = [
        KEYS[0],
        KEYS[1],
        ("GOOGLE_BEARER_TOKEN", "hunter2"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=hunter2"),
    ];
    for url in ["s3://b/zk", "gs://b/zk", "az://b/zk"] {
        let (config, requests) = mock(url, 403, "hunter2");
        assert!(failure(block_on(connect(&config, &variables).unwrap().get("a"))).contains("403"));
        let request = requests.recv().unwrap().replace("%2F", "/");
        assert!(request.starts_with("GET /b/zk/a"), "{request}");
    }
}

#[test]
fn an_object_that_exists_is_not_sent_to_a_store_that_might_overwrite_it() {
    let (config, requests) = mock("s3://b", 200, "");
    let created = block_on(connect(&config, &KEYS).unwrap().create("a", vec![1]));
    assert_eq!(created, Err(StoreError::AlreadyExists("a".into())));
    assert_eq!(requests.try_iter().collect::<Vec<_>>(), ["HEAD /b/a HTTP/1.1"]);
}

#[test]
fn s3_objects_are_deleted_without_bulk_requests() {
    let (config, requests) = mock("s3://b", 204, "");
    block_on(connect(&config, &KEYS).unwrap().delete(vec!["a".into(), "b".into()])).unwrap();
    let mut requests: Vec<_> = requests.try_iter().collect();
    requests.sort();
    assert_eq!(requests, ["DELETE /b/a HTTP/1.1", "DELETE /b/b HTTP/1.1"]);
}
