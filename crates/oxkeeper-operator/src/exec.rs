//! Runs a command in a server's pod, where the files and the logins already are.

use std::time::Duration;

use hyper::StatusCode;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, AttachParams};
use kube::client::UpgradeConnectionError::ProtocolSwitch;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, timeout, timeout_at};

use crate::error::{Error, Result};
use crate::objects::{Objects, REQUEST_LIMIT};

/// The number of bytes that are kept of each output stream.
pub const MAX_OUTPUT: u64 = 1 << 20;
/// The number of bytes from the end of the error output that a message quotes.
const MAX_QUOTED: usize = 800;

/// Runs `command`, and returns its standard output. After `limit`, the command is left running.
pub async fn exec(
    objects: &Objects,
    pod: &str,
    container: &str,
    command: &[&str],
    limit: Duration,
) -> Result<String> {
    let deadline = Instant::now() + limit;
    let what = format!("run `{}` in {pod}", command.join(" "));
    let unanswered = |cause: &str| Error::Unanswered { what: what.clone(), cause: cause.into() };
    let pods: Api<Pod> = Api::namespaced(objects.client.clone(), &objects.namespace);
    let params = AttachParams::default().container(container);
    let mut process = match timeout(REQUEST_LIMIT, pods.exec(pod, command.to_vec(), &params)).await
    {
        Ok(Ok(process)) => process,
        Ok(Err(kube::Error::UpgradeConnection(ProtocolSwitch(StatusCode::FORBIDDEN)))) => {
            return Err(Error::ExecForbidden);
        }
        Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
            return Err(Error::ExecForbidden);
        }
        Ok(Err(error)) => return Err(Error::kube(&what, error)),
        Err(_) => return Err(unanswered("the pod's node does not answer")),
    };
    let (stdout, stderr, status) = (process.stdout(), process.stderr(), process.take_status());
    let ended = async { tokio::join!(read(stdout), read(stderr), async { status?.await }) };
    let (stdout, stderr, status) = (timeout_at(deadline, ended).await)
        .map_err(|_| unanswered("it did not end in time, and may still succeed"))?;
    let status = status.ok_or_else(|| unanswered("the connection was lost"))?;
    if status.status.as_deref() == Some("Success") {
        return Ok(stdout);
    }
    let causes = status.details.and_then(|details| details.causes).unwrap_or_default();
    let exit = causes.into_iter().find(|cause| cause.reason.as_deref() == Some("ExitCode"));
    let code = (exit.and_then(|cause| cause.message?.parse().ok()))
        .ok_or_else(|| unanswered(&status.message.unwrap_or_default()))?;
    let output = quote(if stderr.trim().is_empty() { &stdout } else { &stderr });
    let error_code = error_code(&stdout);
    Err(Error::Command {
        command: command.join(" "),
        pod: pod.to_owned(),
        code,
        output,
        error_code,
    })
}

/// Returns the first JSON object of a command's output, or null if there is none.
pub fn json_in(output: &str) -> Value {
    // The log of a pod also has the warnings from standard error.
    let json = output.lines().skip_while(|line| !line.starts_with('{')).collect::<String>();
    let first = serde_json::Deserializer::from_str(&json).into_iter().next();
    first.and_then(Result::ok).unwrap_or_default()
}

/// Returns the code by which the JSON output of a failed command names the cause.
pub fn error_code(output: &str) -> Option<String> {
    json_in(output)["error_code"].as_str().map(str::to_owned)
}

/// Reads a stream to its end. If that fails, the command's status is missing too.
async fn read(stream: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(mut stream) = stream {
        let _ = (&mut stream).take(MAX_OUTPUT).read_to_end(&mut bytes).await;
        let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the error and its hint from a command's output, on one line.
pub fn quote(output: &str) -> String {
    let error = output.split_once("error: ").map_or(output, |(_, error)| error);
    let end = &error[error.floor_char_boundary(error.len().saturating_sub(MAX_QUOTED))..];
    let lines = end.split(char::is_control).map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| format!("{}.", line.trim_end_matches('.'))).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotation_has_the_error_and_its_hint_and_is_bounded() {
        assert_eq!(quote("Waiting.\nerror: no quorum\n  Start it.\n"), "no quorum. Start it.");
        assert!(quote(&"€".repeat(MAX_QUOTED)).len() <= MAX_QUOTED + 4);
    }
}
