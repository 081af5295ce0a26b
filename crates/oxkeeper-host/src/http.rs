//! One HTTP/1.1 GET over a connection that the caller has opened, with or without TLS.
//!
//! The server fetches certificate revocation lists with it, and the tools query AdminServers and
//! health endpoints. The caller resolves names, follows redirects and sets the timeout.
//!
//! A client such as reqwest opens its own connections. It would need more code than this file to
//! use our resolver, our TLS settings with their explained errors, and a limit on the body.

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
pub use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, HOST};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

/// The reason why there is no complete response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The path or a header has characters that HTTP does not allow.
    #[error("the HTTP request is invalid: {0}")]
    Request(#[from] hyper::http::Error),
    /// The connection failed, or the peer does not speak HTTP.
    #[error("the HTTP request failed: {0}")]
    Exchange(#[from] hyper::Error),
    /// The body is incomplete, or longer than the limit.
    #[error("the HTTP response is incomplete or too long: {0}")]
    Body(Box<dyn std::error::Error + Send + Sync>),
}

/// A response whose body has not been read yet. Dropping it closes the connection.
#[derive(Debug)]
pub struct Response {
    response: hyper::Response<Incoming>,
    /// The task that moves the bytes. It is aborted when this set is dropped.
    _connection: JoinSet<hyper::Result<()>>,
}

/// Requests `path` from `host`, and returns as soon as the status and the headers have arrived.
/// `authorization` is the value of the header of that name.
pub async fn get(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    host: &str,
    path: &str,
    authorization: Option<&[u8]>,
) -> Result<Response, Error> {
    let mut request = hyper::Request::get(path).header(HOST, host);
    if let Some(authorization) = authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    let request = request.body(Empty::<Bytes>::new())?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let mut task = JoinSet::new();
    task.spawn(connection);
    Ok(Response { response: sender.send_request(request).await?, _connection: task })
}

impl Response {
    /// Returns the status code.
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the value of a header, if it is present and ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Returns the next piece of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        while let Some(frame) = self.response.body_mut().frame().await {
            if let Ok(data) = frame?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// Reads the rest of the body, which may have at most `limit` bytes.
    pub async fn body(&mut self, limit: usize) -> Result<Bytes, Error> {
        let body = Limited::new(self.response.body_mut(), limit).collect().await;
        Ok(body.map_err(Error::Body)?.to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    /// Returns the request that was sent, and the result of answering it with `answer`.
    async fn exchange(answer: &str) -> (String, Result<Response, Error>) {
        let (client, mut server) = duplex(1024);
        let serve = async move {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(server.read_u8().await.unwrap());
            }
            server.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8(request).unwrap()
        };
        tokio::join!(serve, get(client, "zk:8080", "/a?b", Some(b"ip")))
    }

    #[tokio::test]
    async fn a_response_has_its_status_headers_and_body() {
        let (request, response) = exchange("HTTP/1.0 302 Found\r\nLocation: /c\r\n\r\nmoved").await;
        assert_eq!(request, "GET /a?b HTTP/1.1\r\nhost: zk:8080\r\nauthorization: ip\r\n\r\n");
        let mut response = response.unwrap();
        assert_eq!((response.status().as_u16(), response.header("location")), (302, Some("/c")));
        assert_eq!(response.body(5).await.unwrap(), "moved");
    }

    #[tokio::test]
    async fn a_body_that_is_cut_or_too_long_is_an_error() {
        for (length, limit) in [(9, 100), (5, 4)] {
            let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\nhello");
            let body = exchange(&answer).await.1.unwrap().body(limit).await;
            assert!(matches!(body, Err(Error::Body(_))), "{body:?}");
        }
        assert!(matches!(exchange("imok").await.1, Err(Error::Exchange(_))));
    }
}
