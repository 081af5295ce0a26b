//! A client for the AdminServer: one HTTP GET for each command, answered by one JSON object.
//!
//! Source: `docs/spec/operations.md` 3.

use std::str::FromStr;
use std::time::SystemTime;
use std::{fmt, io};

use oxkeeper_client::{Access, HostPort, Target};
use oxkeeper_host::http::{Response, StatusCode};
use serde_json::{Map, Value};

/// The port at which Apache ZooKeeper's AdminServer listens by default.
pub const DEFAULT_PORT: u16 = 8080;
/// No answer is longer: all watches of a large ensemble fit.
const MAX_ANSWER: usize = 64 << 20;

/// The data of an answer, by name.
pub type Answer = Map<String, Value>;

/// Where an AdminServer answers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Admin {
    /// Its host and port.
    pub at: HostPort,
    /// Whether it speaks HTTPS.
    pub is_tls: bool,
    /// `admin.commandURL`
    pub path: String,
}

/// The location of AdminServers, as a user gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminAddress {
    /// At this port of every server's host.
    Port(u16),
    /// One AdminServer at this address.
    At(Admin),
}

/// The reason why an AdminServer gave no data.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// The connection failed.
    #[error(transparent)]
    Connection(#[from] io::Error),
    /// The HTTP exchange failed.
    #[error(transparent)]
    Http(#[from] oxkeeper_host::http::Error),
    /// The status was not 200.
    #[error("the AdminServer answered with HTTP status {0}")]
    Status(StatusCode),
    /// The body was not a JSON object.
    #[error("the answer is not a JSON object, so this is probably not an AdminServer")]
    NotJson,
    /// The server refused the command with this message.
    #[error("{0}")]
    Refused(String),
    /// Oxkeeper refused a parameter with this message.
    #[error("{0}")]
    BadParameter(String),
}

impl AdminError {
    /// Returns the error that `answer` carries, if any.
    pub(crate) fn of(answer: &Answer) -> Option<AdminError> {
        let text = answer.get("error")?.as_str()?.to_owned();
        let is_parameter =
            matches!(answer.get("error_code").and_then(Value::as_u64), Some(400 | 404));
        Some(if is_parameter { AdminError::BadParameter(text) } else { AdminError::Refused(text) })
    }
}

impl Admin {
    /// Returns the plaintext AdminServer at this host and port.
    pub fn new(host: &str, port: u16) -> Admin {
        let at = HostPort { host: host.to_owned(), port };
        Admin { at, is_tls: false, path: "/commands".to_owned() }
    }

    /// Asks for a command's data. The caller bounds the time.
    pub async fn get(&self, access: &Access, command: &str) -> Result<Answer, AdminError> {
        read_whole(self.send(access, command, None).await?).await
    }

    /// Like [`Admin::get`], but identifies the caller by a password, a certificate or its address.
    /// A refused identity is an [`AdminError::Status`].
    pub async fn get_authorized(
        &self,
        access: &Access,
        command: &str,
    ) -> Result<Answer, AdminError> {
        let other = if self.is_tls { &b"x509"[..] } else { b"ip" };
        let proof = self.password_proof(access).unwrap_or_else(|| other.to_vec());
        let response = self.send(access, command, Some(&proof)).await?;
        match response.status() {
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                Err(AdminError::Status(status))
            }
            _ => read_whole(response).await,
        }
    }

    /// Returns the `Authorization` header for the caller's digest credentials. A password that is
    /// meant for TLS connections is not sent to a plaintext AdminServer.
    pub(crate) fn password_proof(&self, access: &Access) -> Option<Vec<u8>> {
        digest_proof(access).filter(|_| self.is_tls || !access.is_tls())
    }

    /// Hands over what a command sends, as it comes, if the server knows who asks.
    pub async fn download(
        &self,
        access: &Access,
        command: &str,
        mut take: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), AdminError> {
        let proof = digest_proof(access).unwrap_or_else(|| b"ip".to_vec());
        let mut response = self.send(access, command, Some(&proof)).await?;
        if response.status() != StatusCode::OK {
            return read_whole(response).await.map(drop);
        }
        while let Some(piece) = response.chunk().await? {
            take(&piece)?;
        }
        Ok(())
    }

    /// The time that the server has, to the second.
    pub async fn date(&self) -> Option<SystemTime> {
        let response = self.send(&Access::default(), "ruok", None).await.ok()?;
        httpdate::parse_http_date(response.header("date")?).ok()
    }

    /// Sends a command. `proof` is the value of the `Authorization` header.
    async fn send(
        &self,
        access: &Access,
        command: &str,
        proof: Option<&[u8]>,
    ) -> Result<Response, AdminError> {
        let plaintext = Access::default();
        let access = if self.is_tls { access } else { &plaintext };
        let mut stream = Err(io::ErrorKind::NotFound.into());
        for target in Target::resolve(&self.at).await? {
            stream = access.connect(&target).await;
            if stream.is_ok() {
                break;
            }
        }
        let path = format!("{}/{command}", self.path);
        Ok(oxkeeper_host::http::get(stream?, &self.at.to_string(), &path, proof).await?)
    }
}

fn digest_proof(access: &Access) -> Option<Vec<u8>> {
    let auth = access.auths().iter().find(|auth| auth.scheme == "digest")?;
    Some([b"digest ", &auth.proof[..]].concat())
}

async fn read_whole(mut response: Response) -> Result<Answer, AdminError> {
    let body = response.body(MAX_ANSWER).await?;
    read(response.status(), &body)
}

fn read(status: StatusCode, body: &[u8]) -> Result<Answer, AdminError> {
    match serde_json::from_slice(body) {
        Ok(Value::Object(answer)) => match AdminError::of(&answer) {
            Some(error) => Err(error),
            _ if status != StatusCode::OK => Err(AdminError::Status(status)),
            _ => Ok(answer),
        },
        _ if status != StatusCode::OK => Err(AdminError::Status(status)),
        _ => Err(AdminError::NotJson),
    }
}

impl fmt::Display for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.at, self.path)
    }
}

impl fmt::Display for AdminAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AdminAddress::Port(port) => port.fmt(f),
            AdminAddress::At(admin) => admin.fmt(f),
        }
    }
}

/// `8080`, `host:8080`, `https://host:8080/commands`.
impl FromStr for AdminAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<AdminAddress, String> {
        if let Ok(port) = text.parse() {
            return Ok(AdminAddress::Port(port));
        }
        let (is_tls, rest) = match text.split_once("://") {
            Some(("http", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some((scheme, _)) => {
                return Err(format!("the scheme must be http or https, not '{scheme}'"));
            }
            None => (false, text),
        };
        let (server, path) = rest.split_once('/').unwrap_or((rest, ""));
        let connect: oxkeeper_client::ConnectString = server
            .parse()
            .map_err(|_| "expected a port, HOST:PORT or a URL, such as http://zk1:8080")?;
        let [at] = &connect.servers[..] else {
            return Err("expected the address of one AdminServer".to_owned());
        };
        let mut at = at.clone();
        if !server.ends_with(&format!(":{}", at.port)) {
            at.port = DEFAULT_PORT;
        }
        let path = match path.trim_end_matches('/') {
            "" => "/commands".to_owned(),
            path => format!("/{path}"),
        };
        Ok(AdminAddress::At(Admin { at, is_tls, path }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_servers_are_named_by_port_or_address() {
        let place = |text: &str| match text.parse() {
            Ok(AdminAddress::Port(port)) => port.to_string(),
            Ok(AdminAddress::At(admin)) => admin.to_string(),
            Err(error) => error,
        };
        assert_eq!(place("8081"), "8081");
        assert_eq!(place("zk-1"), "http://zk-1:8080/commands");
        assert_eq!(place("https://zk-1:8443"), "https://zk-1:8443/commands");
        assert_eq!(place("http://[::1]:80/zk/"), "http://[::1]:80/zk");
        assert_eq!(place("ftp://zk-1"), "the scheme must be http or https, not 'ftp'");
    }

    #[test]
    fn the_code_of_an_error_counts_and_not_its_wording() {
        for (body, expected) in [
            (r#"{"error":"No such znode","error_code":404}"#, true),
            (r#"{"error":"A free thread does not exist","error_code":503}"#, false),
            (r#"{"error":"The znode /a does not exist"}"#, false),
        ] {
            let error = read(StatusCode::OK, body.as_bytes()).unwrap_err();
            assert_eq!(matches!(error, AdminError::BadParameter(_)), expected, "{body}");
        }
    }

    #[test]
    fn an_answer_is_data_or_an_error_in_its_own_words() {
        let ok = StatusCode::OK;
        let refused = br#"{"command":"x","error":"Unknown command: x"}"#;
        assert_eq!(read(ok, refused).unwrap_err().to_string(), "Unknown command: x");
        assert!(matches!(read(ok, b"<html>"), Err(AdminError::NotJson)));
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        assert!(matches!(read(status, b"<html>"), Err(AdminError::Status(_))));
        assert_eq!(read(ok, br#"{"uptime":5,"error":null}"#).unwrap()["uptime"], 5);
    }
}
