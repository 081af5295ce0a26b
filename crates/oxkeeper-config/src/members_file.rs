//! Reads the members file, in which the Kubernetes operator records that an ensemble exists.
//!
//! The file outlives all volumes, so it lets a pod without data tell a loss from a first start.
//! Source: `docs/spec/kubernetes.md` 8.7.

use std::path::PathBuf;
use std::{env, fs};

use serde::Deserialize;
use serde_json::Value;

/// The variable that names the file.
const PATH_VARIABLE: &str = "OXKEEPER_MEMBERS_FILE";
/// The variable with the id of a recorded ensemble that this pod may replace.
const REPLACES_VARIABLE: &str = "OXKEEPER_REPLACES_ENSEMBLE";
/// The version of the format. Adding a key does not change it.
const FORMAT: u64 = 1;
/// Maximum size of the file in bytes, which is also that of a ConfigMap.
const MAX_BYTES: u64 = 1 << 20;

/// The members file of this pod.
#[derive(Clone, Debug)]
pub struct MembersFile {
    path: PathBuf,
    replaces: Option<String>,
}

/// The contents of the members file, as far as they apply to this pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Recorded {
    /// The number of voters that a leader last reported.
    pub members: u8,
    /// The ensemble that forbids a new one. `None` if none has formed, or this pod may replace it.
    pub ensemble_id: Option<String>,
}

/// The members file cannot be used, so it is unknown whether an ensemble exists.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the members file cannot be read from {PATH_VARIABLE}={} ({cause})", path.display())]
pub struct Unreadable {
    path: PathBuf,
    cause: String,
}

impl MembersFile {
    /// Returns the file that `OXKEEPER_MEMBERS_FILE` names, if that variable is set.
    pub fn from_env() -> Option<MembersFile> {
        let path = env::var_os(PATH_VARIABLE).filter(|path| !path.is_empty())?;
        let replaces = env::var(REPLACES_VARIABLE).ok().filter(|id| !id.is_empty());
        Some(MembersFile { path: path.into(), replaces })
    }

    /// Reads the current contents, and ignores unknown keys.
    ///
    /// # Errors
    ///
    /// Fails if the file is missing, is malformed or has an unknown format.
    pub fn read(&self) -> Result<Recorded, Unreadable> {
        let mut recorded = self
            .parse()
            .map_err(|cause| Unreadable { path: self.path.clone(), cause: cause.to_string() })?;
        if recorded.ensemble_id == self.replaces {
            recorded.ensemble_id = None;
        }
        Ok(recorded)
    }

    fn parse(&self) -> Result<Recorded, Box<dyn std::error::Error>> {
        let metadata = fs::metadata(&self.path)?;
        if !metadata.is_file() || MAX_BYTES < metadata.len() {
            return Err("it is not a regular file of at most 1 MiB".into());
        }
        let json: Value = serde_json::from_str(&oxkeeper_common::text::read(&self.path)?)?;
        match json["format"].as_u64() {
            Some(FORMAT) => Ok(serde_json::from_value(json)?),
            Some(other) => {
                Err(format!("it has format {other}, and this release reads format {FORMAT}").into())
            }
            None => Err("it has no format number".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, replaces: Option<&str>) -> Result<Recorded, Unreadable> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, text).unwrap();
        MembersFile { path: file.path().into(), replaces: replaces.map(Into::into) }.read()
    }

    #[test]
    fn only_the_recorded_id_permits_a_replacement() {
        let text = r#"{"format": 1, "members": 5, "ensembleId": "aa", "unknown": []}"#;
        for (replaces, id) in [(None, Some("aa")), (Some("bb"), Some("aa")), (Some("aa"), None)] {
            let recorded = read(text, replaces).unwrap();
            assert_eq!((recorded.members, recorded.ensemble_id.as_deref()), (5, id));
        }
    }

    #[test]
    fn a_malformed_file_does_not_pass_for_a_first_start() {
        for text in [
            "",
            "[]",
            r#"{"members": 3}"#,
            r#"{"format": 2, "members": 3}"#,
            r#"{"format": 1, "members": 256}"#,
            r#"{"format": 1, "members": 3, "ensembleId": 7}"#,
        ] {
            assert!(read(text, None).is_err(), "{text}");
        }
    }
}
