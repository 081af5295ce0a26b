//! A small HTTP client that keeps a cookie, and sends forms as a browser does.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::html::{self, Form};

/// How long a test waits for anything that should happen within seconds.
pub const LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Browser {
    pub address: SocketAddr,
    /// The console's base path.
    pub base: String,
    pub tls: Option<TlsConnector>,
    /// The headers of every request.
    pub headers: Vec<(String, String)>,
}

pub struct Response {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

/// Returns the address of `route` for a znode.
pub fn at(route: &str, path: &str) -> String {
    format!("{route}?path={}", encoded(path))
}

pub fn encoded(value: &str) -> String {
    url::form_urlencoded::byte_serialize(value.as_bytes()).collect()
}

impl Browser {
    /// Replaces a header.
    pub fn with(&self, name: &str, value: &str) -> Browser {
        let mut browser = self.without(name);
        browser.headers.push((name.to_owned(), value.to_owned()));
        browser
    }

    pub fn without(&self, name: &str) -> Browser {
        let mut browser = self.clone();
        browser.headers.retain(|header| header.0 != name);
        browser
    }

    /// Keeps the cookie that `response` sets.
    pub fn with_cookie(&self, response: &Response) -> Browser {
        self.with("Cookie", response.header("set-cookie").unwrap().split(';').next().unwrap())
    }

    /// Requests an address below the base path.
    pub async fn get(&self, page: &str) -> Response {
        self.send("GET", &format!("{}{page}", self.base), "").await
    }

    pub async fn submit(&self, form: &Form) -> Response {
        self.send("POST", &form.action, &form.body()).await
    }

    /// Loads `page`, and returns its form that has `field`.
    pub async fn form(&self, page: &str, field: &str) -> Form {
        self.get(page).await.expect(200).form(field)
    }

    /// Loads `page` until its text satisfies `is_ready`.
    pub async fn until(&self, page: &str, is_ready: impl Fn(&str) -> bool) -> Response {
        let begin = Instant::now();
        loop {
            let response = self.get(page).await;
            if is_ready(&response.text()) {
                return response;
            }
            assert!(begin.elapsed() < LIMIT, "{page} stays: {}", response.words());
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Enters ZooKeeper credentials on the page Account.
    pub async fn enter(&self, scheme: &str, user: &str, password: &str) -> Response {
        let form = self.form("account", "password").await.set("scheme", scheme);
        self.submit(&form.set("user", user).set("password", password)).await
    }

    pub async fn send(&self, method: &str, target: &str, body: &str) -> Response {
        let headers = self.headers.iter().filter(|it| method != "GET" || it.0 != "Origin");
        let headers: String = headers.map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request = format!(
            "{method} {target} HTTP/1.1\r\n{headers}Connection: close\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let stream = TcpStream::connect(self.address).await.unwrap();
        let mut bytes = match &self.tls {
            None => exchange(stream, &request).await,
            Some(tls) => {
                let stream = tls.connect("localhost".try_into().unwrap(), stream).await.unwrap();
                exchange(stream, &request).await
            }
        };
        let end = bytes.windows(4).position(|it| it == b"\r\n\r\n");
        let body = bytes.split_off(end.unwrap_or_else(|| panic!("no answer to {target}")) + 4);
        let head = String::from_utf8(bytes).unwrap();
        Response { status: head[9..12].parse().unwrap(), head, body }
    }
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    // The console may answer and close the connection before it has read the whole request.
    let exchange = async {
        let _ = stream.write_all(request.as_bytes()).await;
        let _ = stream.read_to_end(&mut bytes).await;
    };
    timeout(LIMIT, exchange).await.expect("the console answers in time");
    bytes
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub fn html(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// The text of a page, or the whole body of any other response.
    pub fn text(&self) -> String {
        match self.header("content-type").is_some_and(|it| it.starts_with("text/html")) {
            true => html::text(self.html()),
            false => String::from_utf8_lossy(&self.body).into_owned(),
        }
    }

    /// The start of the text in one line, for the message of a failed assertion.
    pub fn words(&self) -> String {
        Vec::from_iter(self.text().split_whitespace()).join(" ").chars().take(3000).collect()
    }

    /// The first form that has `field`.
    #[track_caller]
    pub fn form(&self, field: &str) -> Form {
        match html::forms(self.html()).into_iter().find(|form| form.get(field).is_some()) {
            Some(form) => form,
            None => panic!("no form has the field {field}: {}", self.words()),
        }
    }

    #[track_caller]
    pub fn expect(self, status: u16) -> Response {
        assert_eq!(self.status, status, "{}", self.words());
        self
    }

    #[track_caller]
    pub fn says(self, words: &str) -> Response {
        assert!(self.text().contains(words), "{words:?} is missing: {}", self.words());
        self
    }

    /// Asserts that `words` are nowhere in the response, not even in an attribute.
    #[track_caller]
    pub fn lacks(self, words: &str) -> Response {
        let is_there = String::from_utf8_lossy(&self.body).contains(words);
        assert!(!is_there && !self.head.contains(words), "{words:?} is shown: {}", self.words());
        self
    }
}
