//! Host names, proxies and kinds of credentials. A cloud's name is only read from a builder.

use object_store::aws::AmazonS3ConfigKey as S3Key;
use object_store::azure::AzureConfigKey as AzureKey;

use super::*;
use crate::cloud;

#[test]
fn amazon_gets_checksums_at_the_domain_of_its_region() {
    let value = |region, key| {
        let variables = KEYS.into_iter().chain([("AWS_REGION", region)]).collect();
        let builder = cloud::s3("b", &BackupStoreConfig::new("s3://b"), &variables, None);
        builder.unwrap().get_config_value(&key)
    };
    assert!(value("eu-west-1", S3Key::Checksum).is_some());
    assert_eq!(value("us-gov-west-1", S3Key::Endpoint), None);
    for (key, service) in [(S3Key::Endpoint, "s3"), (S3Key::StsEndpoint, "sts")] {
        let expected = format!("https://{service}.cn-north-1.amazonaws.com.cn");
        assert_eq!(value("cn-north-1", key), Some(expected));
    }
}

#[test]
fn azure_requests_stay_in_their_national_cloud() {
    let hosts = |pairs: &[(&str, &str)]| {
        let config = BackupStoreConfig::new("az://c");
        let all = Variables::load(Cloud::Azure, &config, &pairs.iter().copied().collect()).unwrap();
        let builder = cloud::azure("c", &config, &all, cloud::endpoint(&config, &all)).unwrap();
        [AzureKey::Endpoint, AzureKey::AuthorityHost]
            .map(|key| builder.get_config_value(&key).unwrap_or_default())
    };
    let china = (
        "AZURE_STORAGE_CONNECTION_STRING",
        "AccountName=n;AccountKey=aw==;EndpointSuffix=core.chinacloudapi.cn",
    );
    assert_eq!(
        hosts(&[china]),
        ["https://n.blob.core.chinacloudapi.cn", "https://login.chinacloudapi.cn"]
    );
    let own = "https://store.example.com";
    assert_eq!(hosts(&[china, ("AZURE_STORAGE_ENDPOINT", own)]), [own, ""]);
    let government = [
        ("AZURE_STORAGE_ACCOUNT_NAME", "n"),
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", "/token"),
        ("AZURE_AUTHORITY_HOST", "https://login.microsoftonline.us/"),
    ];
    assert_eq!(hosts(&government)[0], "https://n.blob.core.usgovcloudapi.net");
}

/// Opening sends no request.
#[test]
fn unusable_google_credentials_are_refused_by_name() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let variables = [("GOOGLE_APPLICATION_CREDENTIALS", file.path().to_str().unwrap())];
    for (json, expected) in [
        (r#"{"type": "external_account"}"#, "workload identity federation"),
        (r#"{"type": "service_account", "universe_domain": "example.com"}"#, "universe_domain"),
    ] {
        fs::write(file.path(), json).unwrap();
        let error = connect(&BackupStoreConfig::new("gs://b"), &variables).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_proxy_of_a_cloud_is_used_except_for_excluded_hosts() {
    let (config, _) = mock("s3://b", 200, "direct");
    let proxy = mock("s3://b", 200, "proxied").0.endpoint.unwrap();
    let open = |url, excludes| {
        connect(&config, &[KEYS[0], KEYS[1], ("AWS_PROXY_URL", url), ("NO_PROXY", excludes)])
    };
    assert_eq!(block_on(open(&proxy, "").unwrap().get("a")).unwrap(), b"proxied");
    assert_eq!(block_on(open(&proxy, "127.0.0.1").unwrap().get("a")).unwrap(), b"direct");
    let error = open("ftp://user:hunter2@127.0.0.1", "").unwrap_err().to_string();
    assert!(error.contains("AWS_PROXY_URL") && !error.contains("hunter2"), "{error}");
}
