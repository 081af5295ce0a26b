//! Builds the clients for S3, GCS and Azure.
//!
//! Each builder of `object_store` falls back to the instance metadata service when it finds no
//! credentials. The functions here return an error instead, unless `instanceCredentials` is true.

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::client::{DnsFuture, DnsResolver};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig};
use oxkeeper_config::{BackupStoreConfig, Cloud, check_endpoint, check_region};
use oxkeeper_proto::ensemble::HostPort;

use crate::credentials::{SERVICE_ACCOUNT_KEY, Variables};
use crate::{OpenError, explain};

/// Limit for resolving the store's name and connecting to it, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Limit for sending a request until its answer begins, and for each later read.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Limit for a whole request. An object has a few MiB.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of idle connections. A server reserves only a few file descriptors for them.
const MAX_IDLE_CONNECTIONS: usize = 4;

/// A builder that has its credentials, and lacks only the options of its HTTP client.
type Build = Box<dyn Fn(ClientOptions) -> object_store::Result<Box<dyn ObjectStore>>>;

/// Resolves names without the C library, because a static binary has no NSS.
#[derive(Debug)]
struct Resolver;

impl DnsResolver for Resolver {
    fn resolve(&self, host: &str) -> DnsFuture {
        let address = HostPort { host: host.to_owned(), port: 0 };
        Box::pin(async move {
            let found = oxkeeper_names::resolve(&address).await?;
            Ok(found.iter().map(|socket| socket.ip()).collect())
        })
    }
}

/// The address of the store, from the setting or else from a variable.
pub(crate) fn endpoint(config: &BackupStoreConfig, variables: &Variables) -> Option<String> {
    let names = [
        "AWS_ENDPOINT_URL_S3",
        "AWS_ENDPOINT_URL",
        "AWS_ENDPOINT",
        "GOOGLE_BASE_URL",
        "AZURE_STORAGE_ENDPOINT",
        "AZURE_ENDPOINT",
    ];
    let endpoint =
        config.endpoint.as_deref().or_else(|| names.iter().find_map(|it| variables.get(it)));
    endpoint.map(|endpoint| endpoint.trim_end_matches('/').to_owned())
}

/// Builds the client for a bucket. It sends no request.
pub(crate) fn open(
    (cloud, bucket): (Cloud, &str),
    config: &BackupStoreConfig,
    variables: &Variables,
    environment: &Variables,
) -> Result<Box<dyn ObjectStore>, OpenError> {
    let failed = |problem: &str| {
        OpenError::Unavailable(format!("cannot open the backup store {}: {problem}", config.url))
    };
    let endpoint = endpoint(config, variables);
    endpoint.as_deref().map(check_endpoint).transpose().map_err(|problem| failed(&problem))?;
    let build = match cloud {
        Cloud::S3 => s3(bucket, config, variables, endpoint.clone()),
        Cloud::Gcs => gcs(bucket, config, variables, endpoint.clone(), environment.get("HOME")),
        Cloud::Azure => azure(bucket, config, variables, endpoint.clone()),
    };
    let build = build.map_err(|problem| failed(&problem))?;
    let is_http = endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"));
    let mut options = ClientOptions::new()
        .with_allow_http(is_http)
        .with_dns_resolver(Arc::new(Resolver))
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_read_timeout(READ_TIMEOUT)
        .with_timeout(REQUEST_TIMEOUT)
        .with_pool_max_idle_per_host(MAX_IDLE_CONNECTIONS);
    if let Some(path) = &config.ca_file {
        options =
            certificates(path)?.into_iter().fold(options, ClientOptions::with_root_certificate);
    }
    // The system's certificates are tried first even for http, since a token service may need them.
    let built = build(options.clone()).or_else(|error| match is_http || config.ca_file.is_some() {
        true => build(options.with_no_system_certificates(true)),
        false => Err(error),
    });
    built.map_err(|error| {
        let cause = explain::root_cause(&error, &variables.secrets());
        let hint = match cause.to_lowercase().contains("certificate") {
            true => {
                "Install the system's CA certificates, or name a PEM file in --ca-file or \
                 oxkeeper.backup.caFile"
            }
            false => "Check the credentials",
        };
        failed(&format!("{cause}. {hint}"))
    })
}

fn certificates(path: &Path) -> Result<Vec<Certificate>, OpenError> {
    let found = Certificate::from_pem_bundle(crate::read_text("CA file", path)?.as_bytes());
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| {
        OpenError::Unavailable(format!(
            "the CA file {} has no valid certificate. Use a PEM file with BEGIN CERTIFICATE blocks",
            path.display()
        ))
    })
}

/// A few quick retries. The uploader repeats a failed round by itself.
fn retries() -> RetryConfig {
    let max_backoff = Duration::from_secs(1);
    RetryConfig {
        backoff: BackoffConfig { init_backoff: Duration::from_millis(100), max_backoff, base: 2.0 },
        max_retries: 2,
        retry_timeout: Duration::from_secs(4),
    }
}

/// The variables that a builder knows, as its keys.
fn known<K: FromStr>(variables: &Variables) -> Result<Vec<(K, &str)>, String> {
    let mut known = Vec::new();
    for (name, value) in variables.iter() {
        let Ok(key) = name.to_ascii_lowercase().parse() else { continue };
        // The clients panic on a value that cannot be part of an HTTP header.
        if name != SERVICE_ACCOUNT_KEY && value.contains(|c: char| c.is_control() || !c.is_ascii())
        {
            return Err(format!(
                "{name} contains a character that is not printable ASCII. Correct it"
            ));
        }
        known.push((key, value));
    }
    Ok(known)
}

fn no_credentials(config: &BackupStoreConfig, names: &str) -> String {
    match &config.credentials_file {
        Some(file) => format!("{} has no credentials for it. Put {names} there", file.display()),
        None => format!(
            "there are no credentials. Set {names}, or name a file with them in \
             --credentials-file or oxkeeper.backup.credentialsFile. To use the identity of this \
             cloud instance, use --instance-credentials or oxkeeper.backup.instanceCredentials=true"
        ),
    }
}

fn s3(
    bucket: &str,
    config: &BackupStoreConfig,
    variables: &Variables,
    endpoint: Option<String>,
) -> Result<Build, String> {
    use AmazonS3ConfigKey as Key;
    let mut builder = AmazonS3Builder::new();
    for (key, value) in known(variables)? {
        if !matches!(key, Key::ConditionalPut | Key::S3Endpoint) {
            builder = builder.with_config(key, value);
        }
    }
    let has = |keys: &[Key]| keys.iter().all(|key| builder.get_config_value(key).is_some());
    let has_credentials = has(&[Key::AccessKeyId, Key::SecretAccessKey])
        || has(&[Key::WebIdentityTokenFile, Key::RoleArn])
        || has(&[Key::ContainerCredentialsRelativeUri])
        || has(&[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile]);
    if !has_credentials && !config.instance_credentials {
        return Err(no_credentials(config, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
    }
    if let Some(region) = config.region.clone().or_else(|| builder.get_config_value(&Key::Region)) {
        check_region(&region)?;
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    // Every S3-compatible store can delete single objects, but not all have bulk delete.
    let builder = builder
        .with_bucket_name(bucket)
        .with_config(Key::DisableBulkDelete, "true")
        .with_retry(retries());
    Ok(Box::new(move |options| Ok(Box::new(builder.clone().with_client_options(options).build()?))))
}

fn gcs(
    bucket: &str,
    config: &BackupStoreConfig,
    variables: &Variables,
    endpoint: Option<String>,
    home: Option<&str>,
) -> Result<Build, String> {
    use GoogleConfigKey as Key;
    let mut builder = GoogleCloudStorageBuilder::new();
    let mut has_credentials = false;
    for (key, value) in known(variables)? {
        has_credentials |= matches!(
            key,
            Key::ServiceAccount
                | Key::ServiceAccountKey
                | Key::ApplicationCredentials
                | Key::BearerToken
        );
        builder = builder.with_config(key, value);
    }
    let of_gcloud = home
        .map(|home| format!("{home}/.config/gcloud/application_default_credentials.json"))
        .filter(|path| config.credentials_file.is_none() && Path::new(path).exists());
    match of_gcloud {
        _ if has_credentials => {}
        Some(path) => builder = builder.with_application_credentials(path),
        None if config.instance_credentials => {}
        None => {
            let names = "GOOGLE_APPLICATION_CREDENTIALS or a service account key in JSON";
            return Err(no_credentials(config, names));
        }
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_base_url(&endpoint);
    }
    let builder = builder.with_bucket_name(bucket).with_retry(retries());
    Ok(Box::new(move |options| Ok(Box::new(builder.clone().with_client_options(options).build()?))))
}

fn azure(
    container: &str,
    config: &BackupStoreConfig,
    variables: &Variables,
    endpoint: Option<String>,
) -> Result<Build, String> {
    use AzureConfigKey as Key;
    let mut builder = MicrosoftAzureBuilder::new();
    for (key, value) in known(variables)? {
        // The emulator mode would ignore the endpoint.
        if key != Key::UseEmulator {
            builder = builder.with_config(key, value);
        }
    }
    let has = |keys: &[Key]| keys.iter().all(|key| builder.get_config_value(key).is_some());
    let kinds: [(&[Key], &str); 5] = [
        (&[Key::Token], "bearer_token"),
        (&[Key::AccessKey], "access_key"),
        (&[Key::SasKey], "sas_token"),
        (&[Key::ClientId, Key::AuthorityId, Key::FederatedTokenFile], "workload_identity"),
        (&[Key::ClientId, Key::AuthorityId, Key::ClientSecret], "client_secret"),
    ];
    let kind = kinds.into_iter().find(|(keys, _)| has(keys)).map(|(_, kind)| kind);
    let kind =
        kind.or(config.instance_credentials.then_some("managed_identity")).ok_or_else(|| {
            no_credentials(config, "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY")
        })?;
    if !has(&[Key::AccountName]) {
        return Err("the storage account is not named. Set AZURE_STORAGE_ACCOUNT_NAME in the \
             environment or in the credentials file"
            .to_owned());
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    let builder =
        builder.with_container_name(container).with_credential_type(kind).with_retry(retries());
    Ok(Box::new(move |options| Ok(Box::new(builder.clone().with_client_options(options).build()?))))
}
