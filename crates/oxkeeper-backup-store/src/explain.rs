//! Turns a failed request into one line with a cause and a hint.
//!
//! The errors of `object_store` quote the request's URL and the whole answer, and either may hold a
//! signature or a token. Only the status and the error code are taken from a store's answer, and
//! the stated reason from a token service's.

use std::error::Error;
use std::io::{self, ErrorKind};

use oxkeeper_common::escape;

/// The text before the HTTP status in the errors of `object_store`, whose type is private.
const BEFORE_STATUS: &str = "Server returned non-2xx status code: ";
/// Maximum length of a cause, in characters.
const MAX_CAUSE: usize = 300;

/// What a store has answered to a failed request.
pub(crate) struct Answer {
    pub status: u16,
    /// The error code of S3, GCS or Azure, such as `NoSuchBucket`.
    code: Option<String>,
    /// Whether the answer mentions a key management service. S3 reports a missing permission for
    /// a key with the same code as any other.
    pub is_about_kms: bool,
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |error| Error::source(*error));
    chain.last().unwrap_or(error).to_string()
}

impl Answer {
    /// Returns `None` if the request had no answer.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Answer> {
        let text = error.to_string();
        let (_, rest) = text.split_once(BEFORE_STATUS)?;
        let code = rest.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
        let is_word =
            |it: &&str| it.len() <= 64 && it.chars().all(|c| c.is_ascii_alphanumeric() || c == '.');
        let code = code.map(|(code, _)| code).filter(is_word).map(str::to_owned);
        let marks = ["<Code>KMS", "<Code>KeyVault", "perform: kms:", "KMS key"];
        let is_about_kms = marks.iter().any(|mark| rest.contains(mark));
        Some(Answer { status: rest.get(..3)?.parse().ok()?, code, is_about_kms })
    }

    /// Returns the error code, which is empty if the answer has none.
    pub fn code(&self) -> &str {
        self.code.as_deref().unwrap_or_default()
    }

    /// Whether a rate limit or a concurrent request was in the way, so that waiting may help.
    pub fn is_busy(&self) -> bool {
        matches!(
            (self.status, self.code()),
            (429, _) | (409, "ConditionalRequestConflict" | "OperationAborted")
        )
    }

    /// Whether the store is overloaded or failing, so that the answer says nothing about the object.
    pub fn is_transient(&self) -> bool {
        matches!(self.status, 408 | 429 | 500 | 502..) || self.code() == "RequestTimeout"
    }

    /// Whether the store refuses the credentials themselves, for example because they have expired.
    pub fn rejects_credentials(&self) -> bool {
        matches!(
            (self.status, self.code()),
            (401 | 407, _)
                | (_, "ExpiredToken" | "InvalidToken" | "InvalidAccessKeyId")
                | (_, "SignatureDoesNotMatch" | "RequestTimeTooSkewed" | "AuthenticationFailed")
        )
    }

    pub fn is_missing_bucket(&self) -> bool {
        matches!(self.code.as_deref(), Some("NoSuchBucket" | "ContainerNotFound"))
    }

    fn hint(&self, is_conditional: bool) -> &'static str {
        match (self.status, self.code()) {
            _ if self.is_about_kms => {
                "Check that the bucket's KMS key is enabled, and that the credentials may use it"
            }
            (_, "RetentionPolicyNotMet" | "ObjectUnderActiveHold" | "ObjectLocked")
            | (_, "BlobImmutableDueToPolicy" | "BlobImmutableDueToLegalHold") => {
                "The bucket has locked the object; set oxkeeper.backup.retention to 0, or to a \
                 longer time than the lock"
            }
            (_, "InvalidObjectState" | "BlobArchived") => {
                "The object is archived; bring it back, and exempt the backup from that lifecycle rule"
            }
            (400, "InvalidRequest" | "MissingContentMD5") => {
                "Check the endpoint and the region. With Object Lock, the store must accept \
                 SHA-256 checksums"
            }
            (407, _) => "Check the user and the password in the URL of the proxy",
            (409, _) => "Check whether the bucket is locked, or is being changed or deleted",
            (429, _) => "The store limits the rate of requests; lengthen oxkeeper.backup.interval",
            (_, "RequestTimeTooSkewed") => "Correct the clock of this host",
            (301, _) | (_, "AuthorizationHeaderMalformed") => "Set the region of the bucket",
            (_, "ExpiredToken") => "The credentials have expired; renew them",
            (401 | 403, _) | (_, "InvalidAccessKeyId" | "InvalidToken") => {
                "Check the credentials, and that they may list, read, write and delete objects there"
            }
            (404, _) => "The bucket does not exist; create it, or correct the URL or the endpoint",
            (501, _) | (_, "NotImplemented") if is_conditional => {
                "The store has no conditional put; set oxkeeper.backup.conditionalPut=false or \
                 pass --conditional-put=false"
            }
            (507, _) | (_, "QuotaExceeded") => {
                "The store is full; free space or shorten the retention"
            }
            (500.., _) => "Check the health of the store",
            _ => "Check the endpoint and the region",
        }
    }
}

/// The innermost error as one line, without the queries of URLs and without `secrets`.
pub(crate) fn root_cause(error: &(dyn Error + 'static), secrets: &[String]) -> String {
    one_line(innermost(error), secrets)
}

fn one_line(mut text: String, secrets: &[String]) -> String {
    // A value of a few characters is no real secret, and replacing it would garble the text.
    for secret in secrets.iter().filter(|secret| secret.len() >= 6) {
        text = text.replace(secret, "***");
    }
    // An answer of the store or a quoted value may follow.
    for start in ["error response", "invalid type", "invalid value"] {
        text.truncate(text.find(start).map_or(text.len(), |at| at + start.len()));
    }
    let words = text.split_whitespace().map(|word| word.split('?').next().unwrap_or(word));
    let line: String = words.collect::<Vec<_>>().join(" ").chars().take(MAX_CAUSE).collect();
    escape::field(line.trim_end_matches('.')).into_owned()
}

/// The cause of a failed request to an object store, and a hint.
pub(crate) fn of_bucket(
    error: &(dyn Error + 'static),
    is_conditional: bool,
    secrets: &[String],
) -> String {
    if let Some(answer) = Answer::of(error) {
        let code = answer.code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default();
        let hint = answer.hint(is_conditional);
        return format!("the answer was HTTP status {}{code}. {hint}", answer.status);
    }
    let cause = root_cause(error, secrets);
    let mentions = |word| cause.to_lowercase().contains(word);
    let hint = if mentions("certificate") {
        "Check the endpoint's host name, or name the store's CA in --ca-file or \
         oxkeeper.backup.caFile"
    } else if mentions("tunnel") || mentions("proxy") {
        "Check the proxy, and that it allows connections to the store"
    } else if mentions("redirect") {
        "Set the region of the bucket"
    } else if mentions("corrupt message") {
        "If the store has no TLS, write the endpoint with http://"
    } else {
        "Check the endpoint, and that the store is running and reachable"
    };
    format!("{cause}. {hint}")
}

/// The cause of a failure to obtain credentials, and a hint.
pub(crate) fn of_identity(error: &(dyn Error + 'static), secrets: &[String]) -> String {
    let text = error.to_string();
    let cause = match (Answer::of(error), text.split_once(BEFORE_STATUS)) {
        (Some(Answer { status, .. }), Some((_, rest))) => {
            let reason = one_line(stated_reason(rest), secrets);
            let reason = if reason.is_empty() { reason } else { format!(" ({reason})") };
            format!(
                "the token service has refused the cloud identity with HTTP status {status}{reason}"
            )
        }
        _ => root_cause(error, secrets),
    };
    format!(
        "no credentials could be obtained, so the store was not asked: {cause}. Check the identity \
         of this pod or machine, such as its service account, its role and their trust policy"
    )
}

/// Returns the reason in a token service's answer. `answer` is the status line, a colon and the body.
fn stated_reason(answer: &str) -> String {
    let body = answer.split_once(": ").map_or("", |(_, body)| body);
    let json: Option<serde_json::Value> =
        serde_json::Deserializer::from_str(body).into_iter().next().and_then(Result::ok);
    let element = |name: &str| {
        let (_, rest) = body.split_once(&format!("<{name}>"))?;
        Some(rest.split_once('<')?.0)
    };
    let reason = match &json {
        Some(json) if json.is_object() => {
            let keys = ["/error_description", "/error/message", "/message", "/error"];
            keys.iter().find_map(|key| json.pointer(key)?.as_str()).unwrap_or_default().to_owned()
        }
        _ if body.trim_start().starts_with('<') => {
            Vec::from_iter(["Code", "Message"].into_iter().filter_map(element)).join(": ")
        }
        _ => body.to_owned(),
    };
    // A service may quote the token that it has refused. A JWT begins with these letters.
    let words =
        reason.split_whitespace().map(|word| if word.contains("eyJ") { "***" } else { word });
    Vec::from_iter(words).join(" ")
}

/// The cause of a failed request to a folder, and a hint.
pub(crate) fn of_folder(error: &io::Error) -> String {
    match error.kind() {
        // Only this crate makes errors of this kind, and they have their own hints.
        ErrorKind::Other => error.to_string(),
        ErrorKind::StaleNetworkFileHandle => format!("{error}. Mount the file system again"),
        _ => format!("{error}. Check the folder's permissions and free space"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_service_is_quoted_without_secrets() {
        for (answer, reason) in [
            (
                r#"400 Bad Request: {"error":"x","error_description":"AADSTS70021: no match"}"#,
                "(AADSTS70021: no match)",
            ),
            (
                "403 Forbidden: <Error><Code>AccessDenied</Code><Message>No role</Message></Error>",
                "(AccessDenied: No role)",
            ),
            ("404 Not Found: eyJhbGc.x.y is not hunter22", "(*** is not ***)"),
            ("502 Bad Gateway: <html>a page</html>", "status 502. Check"),
        ] {
            let error = io::Error::other(format!("request failed: {BEFORE_STATUS}{answer}"));
            let text = of_identity(&error, &["hunter22".to_owned()]);
            assert!(text.contains(reason) && !text.contains("bucket"), "{text}");
        }
    }
}
