//! Refusals, retries and listings of buckets, against mocks on loopback.

use std::time::{Duration, Instant};

use super::*;

fn refusal(status: u16, code: &str) -> (u16, String) {
    (status, format!("<Error><Code>{code}</Code></Error>"))
}

fn s3(
    answer: impl FnMut(&str) -> (u16, String) + Send + 'static,
) -> (Remote, mpsc::Receiver<String>) {
    let (config, requests) = scripted("s3://b/zk", answer);
    (connect(&config, &KEYS).unwrap(), requests)
}

fn page(names: &[&str], token: &str) -> (u16, String) {
    let rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
    let entry = |name| format!("<Contents><Key>zk/m/{name}</Key>{rest}</Contents>");
    let entries: String = names.iter().map(entry).collect();
    let token = format!("<NextContinuationToken>{token}</NextContinuationToken>");
    (200, format!("<ListBucketResult>{entries}{token}</ListBucketResult>"))
}

#[test]
fn a_conflict_is_a_lost_race_only_if_the_object_exists() {
    let create = |status_of_head| {
        let (store, _) = s3(move |head| match head.starts_with("HEAD") {
            true => (status_of_head, String::new()),
            false => refusal(409, "InvalidBucketState"),
        });
        block_on(store.create_unchecked("a", vec![1]))
    };
    assert!(failure(create(404)).contains("409 (InvalidBucketState)"));
    assert_eq!(create(200), Err(StoreError::AlreadyExists("a".into())));
}

#[test]
fn a_put_outlasts_a_limit_of_one_update_each_second() {
    let mut first = None;
    let (store, _) = s3(move |_| {
        match first.get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(1) {
            true => refusal(429, "SlowDown"),
            false => (200, String::new()),
        }
    });
    block_on(store.put("manifest.json", vec![1])).unwrap();
}

#[test]
fn only_a_compatible_store_that_requires_checksums_gets_them() {
    for is_required in [false, true] {
        let (store, requests) =
            s3(move |head| match head.contains("x-amz-checksum-") == is_required {
                true => (200, String::new()),
                false => refusal(400, "InvalidRequest"),
            });
        (0..3).for_each(|_| block_on(store.put("a", vec![1])).unwrap());
        assert_eq!(requests.try_iter().count(), 3 + usize::from(is_required));
    }
}

#[test]
fn locks_and_kms_keys_are_named() {
    for (status, code, hint) in [
        (400, "KMS.DisabledException", "KMS key"),
        (400, "MissingContentMD5", "Object Lock"),
        (403, "RetentionPolicyNotMet", "has locked"),
        (409, "BlobImmutableDueToPolicy", "has locked"),
    ] {
        let text = failure(block_on(s3(move |_| refusal(status, code)).0.put("a", vec![1])));
        assert!(text.contains(code) && text.contains(hint), "{text}");
    }
}

#[test]
fn a_listing_begins_after_a_name_whether_or_not_the_store_can_do_that() {
    for (support, expected_requests) in [("honors", 1), ("ignores", 2), ("refuses", 3)] {
        let (store, requests) =
            s3(move |head| match (head.contains("start-after=zk%2Fm%2F2"), support) {
                (true, "honors") => page(&["3"], ""),
                (true, "refuses") => refusal(501, "NotImplemented"),
                _ if head.contains("continuation-token=next") => page(&["3"], ""),
                _ => page(&["1", "2"], "next"),
            });
        assert_eq!(block_on(store.list_after("m", "2")).unwrap(), ["3"]);
        let mut requests: Vec<_> = requests.try_iter().collect();
        requests.dedup();
        assert_eq!(requests.len(), expected_requests, "{requests:?}");
    }
    assert!(failure(block_on(s3(|_| page(&["1"], "same")).0.list("m"))).contains("same page"));
}

#[test]
fn the_time_limit_of_a_request_grows_with_its_size() {
    let slow = || {
        let answer = |_: &str| {
            std::thread::sleep(Duration::from_secs(24));
            (200, String::new())
        };
        s3(answer).0
    };
    let (large, small) = (slow().put("a", vec![0; 4 << 20]), slow().put("a", vec![0]));
    let (read, listed, deleted) =
        (slow().get("a"), slow().list(""), slow().delete(vec!["a".into()]));
    for result in
        [block_on(small), block_on(read).map(drop), block_on(listed).map(drop), block_on(deleted)]
    {
        let text = failure(result);
        assert!(text.contains("timed out after 20 s"), "{text}");
    }
    block_on(large).unwrap();
}
