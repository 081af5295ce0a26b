//! Collects the variables that configure a cloud client, from a file and from the environment.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use oxkeeper_config::{BackupStoreConfig, Cloud};

use crate::OpenError;

/// Variables of the environment that still count when a credentials file is given. The others are
/// ignored then, so that two sets of credentials are never mixed.
const NOT_CREDENTIALS: [&str; 11] = [
    "REGION",
    "ENDPOINT",
    "BASE_URL",
    "ACCOUNT_NAME",
    "VIRTUAL_HOSTED",
    "ENCRYPTION",
    "_SSE_",
    "_PROXY_URL",
    "_PROXY_EXCLUDES",
    "CA_BUNDLE",
    "AUTHORITY_HOST",
];
/// Parts of the names of variables whose values are removed from messages.
const SECRETS: [&str; 5] = ["KEY", "SECRET", "TOKEN", "CONNECTION_STRING", "PROXY_URL"];
/// The variable that holds the JSON of a GCS service account.
pub(crate) const SERVICE_ACCOUNT_KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
/// The variable that holds the `EndpointSuffix` of an Azure connection string.
pub(crate) const ENDPOINT_SUFFIX: &str = "AZURE_STORAGE_ENDPOINT_SUFFIX";

/// Variables by their names in upper case. It has no `Debug`, because it holds secrets.
#[derive(Clone, Default)]
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// The variables of this process.
    pub fn of_process() -> Variables {
        let text = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        text.collect()
    }

    /// The variables for `cloud`, from the credentials file in `config` and from `environment`.
    pub fn load(
        cloud: Cloud,
        config: &BackupStoreConfig,
        environment: &Variables,
    ) -> Result<Variables, OpenError> {
        let shared = environment.get("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        let shared = shared.filter(|_| cloud == Cloud::S3 && !environment.has("AWS_ACCESS_KEY_ID"));
        let mut all = environment.clone();
        if let Some(path) = config.credentials_file.clone().or(shared) {
            all.0.retain(|name, _| NOT_CREDENTIALS.iter().any(|part| name.contains(part)));
            let profile = environment.get("AWS_PROFILE");
            all.0.extend(read_file(&path, profile)?.0);
        }
        let prefix = match cloud {
            Cloud::S3 => "AWS_",
            Cloud::Gcs => "GOOGLE_",
            Cloud::Azure => "AZURE_",
        };
        all.0.retain(|name, _| name.starts_with(prefix));
        if let Some(text) = all.0.remove("AZURE_STORAGE_CONNECTION_STRING") {
            all.0.extend(connection_string(&text).0);
        }
        // These are the names that the Azure CLI uses.
        for (alias, name) in [
            ("AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"),
            ("AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"),
        ] {
            if let Some(value) = all.0.remove(alias) {
                all.0.insert(name.to_owned(), value);
            }
        }
        Ok(all)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The values that no message may contain.
    pub fn secrets(&self) -> Vec<String> {
        let is_secret =
            |name: &str| !name.ends_with("_FILE") && SECRETS.iter().any(|part| name.contains(part));
        self.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value.into()).collect()
    }
}

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for Variables {
    /// Trims the values, because those of Kubernetes Secrets often end in a line break, and drops
    /// empty ones.
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Variables {
        let pairs = pairs.into_iter().map(|(name, value)| {
            (name.as_ref().trim().to_ascii_uppercase(), value.as_ref().trim().to_owned())
        });
        Variables(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }
}

/// Reads `NAME=value` lines, one profile of an AWS shared credentials file, or Google's JSON.
fn read_file(path: &Path, profile: Option<&str>) -> Result<Variables, OpenError> {
    let text = crate::read_text("credentials file", path)?;
    let wrong = |problem: String| {
        OpenError::Unavailable(format!("the credentials file {} {problem}", path.display()))
    };
    if text.trim_start().starts_with('{') {
        return Ok(Variables::from_iter([match text.contains("\"private_key\"") {
            true => (SERVICE_ACCOUNT_KEY, text),
            false => ("GOOGLE_APPLICATION_CREDENTIALS", path.display().to_string()),
        }]));
    }
    let mut sections: BTreeMap<&str, Vec<(String, &str)>> = BTreeMap::new();
    let mut section = "";
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            section = name.trim().trim_start_matches("profile ");
            continue;
        }
        let Some((name, value)) = line.trim_start_matches("export ").split_once('=') else {
            return Err(wrong(format!(
                "has no = in line {}. Write NAME=value lines, such as AWS_ACCESS_KEY_ID=..., or \
                 use an AWS shared credentials file or a GCS service account key",
                index + 1
            )));
        };
        let name = if name.trim() == "region" { "AWS_REGION" } else { name };
        sections.entry(section).or_default().push((name.to_owned(), unquoted(value.trim())));
    }
    let mut pairs = sections.remove("").unwrap_or_default();
    if !sections.is_empty() {
        let only = sections.keys().next().filter(|_| sections.len() == 1).copied();
        let name = profile.or(only).unwrap_or("default");
        pairs.extend(sections.remove(name).ok_or_else(|| {
            wrong(format!("has no profile {name:?}. Add it, or select another with AWS_PROFILE"))
        })?);
    }
    Ok(pairs.into_iter().collect())
}

fn unquoted(value: &str) -> &str {
    let inside = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(value)
}

/// Splits an Azure connection string into the variables that mean the same.
fn connection_string(text: &str) -> Variables {
    let variable = |(name, value)| match name {
        "AccountName" => Some(("AZURE_STORAGE_ACCOUNT_NAME", value)),
        "AccountKey" => Some(("AZURE_STORAGE_ACCOUNT_KEY", value)),
        "SharedAccessSignature" => Some(("AZURE_STORAGE_SAS_TOKEN", value)),
        "BlobEndpoint" => Some(("AZURE_STORAGE_ENDPOINT", value)),
        "EndpointSuffix" => Some((ENDPOINT_SUFFIX, value)),
        _ => None,
    };
    text.split(';').filter_map(|part| part.trim().split_once('=')).filter_map(variable).collect()
}
