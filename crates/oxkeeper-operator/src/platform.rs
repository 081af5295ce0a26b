//! Detects whether Kubernetes is OpenShift, whose default policy refuses pods with fixed ids.

use std::sync::OnceLock;

use kube::Client;

use crate::error::{Error, Result};

/// The API group of OpenShift's security context constraints.
const OPENSHIFT_SECURITY: &str = "security.openshift.io";

/// Whether the platform assigns user and group ids to pods. The API server is asked once.
pub async fn assigns_ids(client: &Client) -> Result<bool> {
    static ANSWER: OnceLock<bool> = OnceLock::new();
    if let Some(answer) = ANSWER.get() {
        return Ok(*answer);
    }
    let answer = match client.list_api_groups().await {
        Ok(list) => list.groups.iter().any(|group| group.name == OPENSHIFT_SECURITY),
        // OpenShift lets every user list the groups.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => false,
        Err(error) => return Err(Error::kube("list the API groups", error)),
    };
    Ok(*ANSWER.get_or_init(|| answer))
}
