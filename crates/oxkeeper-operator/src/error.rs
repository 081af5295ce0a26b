//! The errors of the operator. Their texts are whole sentences, because conditions show them.

use hyper::StatusCode;
use oxkeeper_cli_common::Failure;

/// The result of a step of the operator.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a step has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server has answered with an error.
    #[error("Cannot {what}: {}.", message.trim_end_matches('.'))]
    Api { what: String, code: u16, message: String },
    /// A request or a command has no known result, and may still take effect.
    #[error("Cannot {what}: {}.", cause.trim_end_matches('.'))]
    Unanswered { what: String, cause: String },
    /// The operator lacks the permission `pods/exec`.
    #[error(
        "The operator may not run commands in pods, which scaling and the tasks snapshot and \
         recover need. Set rbac.exec=true in its Helm release."
    )]
    ExecForbidden,
    /// A command in a pod has ended with an exit code other than 0. `error_code` is the key of
    /// that name in its JSON output.
    #[error("`{command}` failed in {pod} with exit code {code}: {output}")]
    Command { command: String, pod: String, code: i32, output: String, error_code: Option<String> },
    /// An observation is no longer a safe basis for a change.
    #[error("{0}")]
    Outdated(String),
    /// Any other failure. It has no delayed effect.
    #[error("{0}")]
    Other(String),
}

impl Error {
    /// Wraps an error of the Kubernetes client. `what` completes the sentence "Cannot …".
    pub fn kube(what: impl Into<String>, error: kube::Error) -> Error {
        let what = what.into();
        match error {
            kube::Error::Api(status) => {
                Error::Api { what, code: status.code, message: status.message }
            }
            other => Error::Unanswered { what, cause: other.to_string() },
        }
    }

    /// Whether the API server has answered with this status.
    pub fn is(&self, status: StatusCode) -> bool {
        matches!(self, Error::Api { code, .. } if *code == status.as_u16())
    }

    /// Whether the operator lacks the permission to read an object, as opposed to changing it.
    pub fn is_forbidden_read(&self) -> bool {
        self.is(StatusCode::FORBIDDEN)
            && matches!(self, Error::Api { what, .. } if what.starts_with("read "))
    }

    /// Whether the state has changed since it was read, so that a new attempt may succeed.
    pub fn is_stale(&self) -> bool {
        matches!(self, Error::Outdated(_))
            || self.is(StatusCode::CONFLICT)
            || self.is(StatusCode::NOT_FOUND)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(error.to_string())
    }
}
