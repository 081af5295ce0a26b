//! Downloads certificate revocation lists (CRLs) from the distribution points of certificates.
//!
//! The lists that the server's own certificates name are fetched at the start. Any other list is
//! fetched when a trusted peer first names it, and that handshake waits a few seconds for it. All
//! lists are renewed in the background.
//! Source: RFC 5280, 4.2.1.13 and 5; `docs/spec/operations.md` 8.3.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::http::StatusCode;
use oxkeeper_common::bounded;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_security::tls::Tls;
use tokio::net::TcpStream;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;
use tokio::task::{JoinSet, block_in_place, spawn_blocking};
use tokio::time::{sleep, timeout};
use url::{Position, Url};

use super::follow::{Followed, now_s, tell_once};
use oxkeeper_names as names;

/// How often to look for new URLs of revocation lists.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The timeout for fetching one list, from the DNS lookup to the last byte.
const LIMIT: Duration = Duration::from_secs(30);
/// Maximum size of a list, in bytes. Those of public authorities have a few MiB.
const LONGEST: usize = 32 << 20;
/// Maximum time between two fetches of a list. It bounds how long a certificate is still accepted
/// after its authority has published the revocation.
const LONGEST_PAUSE_S: i64 = 300;
/// Minimum time between two fetches. It applies after a failure, and to a list that expires soon.
const SHORTEST_PAUSE_S: i64 = 10;
/// Maximum time until a list in a local file is read again. Java caches lists for as long.
const LONGEST_FILE_PAUSE_S: i64 = 30;
/// Maximum number of HTTP redirects for one list.
const MAX_REDIRECTS: usize = 5;

/// The reason why a list could not be fetched.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(
        "only http:// and local file: URLs are supported. Download the list, and name the file in \
         oxkeeper.ssl.crl.files"
    )]
    Scheme,
    #[error("the URL is invalid: {0}")]
    Url(#[from] url::ParseError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] oxkeeper_host::http::Error),
    #[error("the server answered with HTTP status {0}")]
    Status(StatusCode),
    #[error("the download did not finish within {} s", LIMIT.as_secs())]
    Slow,
}

/// Returns the task that keeps every needed list up to date. Handshakes wait for it from now on.
pub(super) fn keep_all<C: Send + Sync + 'static>(
    tls: Arc<Tls<C>>,
    seen: Arc<Followed>,
) -> impl Future<Output = ()> {
    let needed = Arc::new(Notify::new());
    let wake = needed.clone();
    tls.set_crl_waiter(Box::new(move |wait| {
        wake.notify_one();
        // Only this kind of runtime can move its other tasks to another thread during the wait.
        let flavor = Handle::try_current().map(|runtime| runtime.runtime_flavor());
        if matches!(flavor, Ok(RuntimeFlavor::MultiThread)) {
            block_in_place(wait);
        }
    }));
    async move {
        let mut places = BTreeSet::new();
        // Their tasks end with this one.
        let mut tasks = JoinSet::new();
        loop {
            for url in tls.crl_urls() {
                if places.insert(url.clone()) {
                    tasks.spawn(keep(tls.clone(), url, seen.clone()));
                }
            }
            // A reload of the certificates adds URLs without a notification.
            let _ = timeout(LOOK_EVERY, needed.notified()).await;
        }
    }
}

async fn keep<C: Send + Sync + 'static>(tls: Arc<Tls<C>>, url: String, seen: Arc<Followed>) {
    let mut told = None;
    loop {
        let was_silent = told.is_some();
        let pause_s = match renew(&tls, &url).await {
            Ok(ends_s) => {
                told = None;
                let longest_s = local_path(&url).map_or(LONGEST_PAUSE_S, |_| LONGEST_FILE_PAUSE_S);
                pause_s(ends_s, now_s()).min(longest_s)
            }
            Err(error) => {
                tls.crl_failed(&url);
                let of = seen.of;
                let what = format!(
                    "TLS for {of}: cannot fetch the certificate revocation list (CRL) from {url}. \
                     Certificates that name this URL are rejected while there is no valid list"
                );
                tell_once(&mut told, &what, &error);
                SHORTEST_PAUSE_S
            }
        };
        match (was_silent, told.is_some()) {
            (false, true) => seen.silent_places.fetch_add(1, Ordering::Relaxed),
            (true, false) => seen.silent_places.fetch_sub(1, Ordering::Relaxed),
            _ => 0,
        };
        sleep(Duration::from_secs(pause_s as u64)).await;
    }
}

/// Returns the seconds until a list is fetched again: half of its remaining validity, within
/// bounds.
fn pause_s(ends_s: Option<i64>, now_s: i64) -> i64 {
    let left_s = ends_s.map_or(i64::MAX, |ends_s| ends_s.saturating_sub(now_s));
    (left_s / 2).clamp(SHORTEST_PAUSE_S, LONGEST_PAUSE_S)
}

/// Fetches a list and installs it. Returns the Unix time at which it expires.
async fn renew<C: Send + Sync + 'static>(
    tls: &Arc<Tls<C>>,
    url: &str,
) -> Result<Option<i64>, Box<dyn std::error::Error + Send + Sync>> {
    let list = timeout(LIMIT, fetch(url)).await.unwrap_or(Err(FetchError::Slow))?;
    let (tls, url) = (tls.clone(), url.to_owned());
    // Parsing a long list would block the runtime.
    Ok(spawn_blocking(move || tls.take_crl(&url, list)).await??)
}

async fn fetch(url: &str) -> Result<Vec<u8>, FetchError> {
    if let Some(path) = local_path(url) {
        return Ok(spawn_blocking(move || read_file(&path)).await.map_err(io::Error::other)??);
    }
    get(url.parse()?, MAX_REDIRECTS).await
}

/// Returns the path of a URL such as `file:/a`, `file:///a` or `file://localhost/a`.
fn local_path(url: &str) -> Option<PathBuf> {
    Url::parse(url).ok().filter(|url| url.scheme() == "file")?.to_file_path().ok()
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a FIFO would block, and a device may never end.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    bounded::read_up_to(path, LONGEST as u64)
}

/// Downloads `url` over HTTP, following at most `redirects` redirects.
async fn get(url: Url, redirects: usize) -> Result<Vec<u8>, FetchError> {
    let ("http", Some(host)) = (url.scheme(), url.host_str()) else {
        return Err(FetchError::Scheme);
    };
    let host = host.trim_matches(['[', ']']).to_owned();
    let host = HostPort { host, port: url.port().unwrap_or(80) };
    let socket = TcpStream::connect(&*names::resolve(&host).await?).await?;
    let authority = &url[Position::BeforeHost..Position::AfterPort];
    let path = &url[Position::BeforePath..Position::AfterQuery];
    let mut response = oxkeeper_host::http::get(socket, authority, path, None).await?;
    if let Some(location) = response.header("location")
        && response.status().is_redirection()
        && redirects > 0
    {
        return Box::pin(get(url.join(location)?, redirects - 1)).await;
    }
    if response.status() != StatusCode::OK {
        return Err(FetchError::Status(response.status()));
    }
    Ok(response.body(LONGEST).await?.to_vec())
}

#[cfg(test)]
mod tests;
