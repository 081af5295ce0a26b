//! Certificate revocation lists (CRLs): those in configured files, and those that the caller
//! fetches from the distribution points of certificates.
//!
//! As in Java, a fetched list counts only for certificates that name its URL, because an authority
//! may spread its certificates over several lists. Source: RFC 5280, 6.3.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use rustls::CertificateError;
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;

use super::TlsError;
use super::aws_lc::{self, Crl, X509};
use crate::certificate::Certificate;
use crate::pem;

/// A list counts from this long before it was issued until this long after it expires, as in Java.
const CLOCK_SKEW_S: i64 = 15 * 60;
/// Maximum number of distribution points, which bounds the memory and the tasks that they need.
const MAX_URLS: usize = 1000;
/// Maximum time that a handshake waits for the first download of its lists.
const MAX_WAIT: Duration = Duration::from_secs(4);
/// Maximum number of handshakes that wait for a list, because each of them occupies a thread.
const MAX_WAITING: usize = 64;

/// Called by a handshake that needs a list which has not been requested before. It must start the
/// downloads of [`super::Tls::crl_urls`]. It may then call its argument, which blocks until they end.
pub type CrlWaiter = Box<dyn Fn(&dyn Fn()) + Send + Sync>;

/// One parsed list.
pub(super) struct List {
    crl: Crl,
    /// The name of its issuer in DER.
    pub(super) issuer: Vec<u8>,
    this_update_s: i64,
    next_update_s: Option<i64>,
}

impl List {
    /// Parses one list in DER, or any number in PEM. `from` names the file or URL in errors.
    pub(super) fn parse_all(from: &str, content: &[u8]) -> Result<Vec<List>, TlsError> {
        let invalid = |problem: String| TlsError::Crl { from: from.to_owned(), problem };
        if content.starts_with(&[crate::der::SEQUENCE]) {
            return Ok(vec![List::parse(content).map_err(invalid)?]);
        }
        let blocks = pem::blocks(content).into_iter().filter(|block| block.label == "X509 CRL");
        let parse = |block: pem::Block| List::parse(&block.content.map_err(|e| e.to_string())?);
        let lists: Vec<_> = blocks.map(parse).collect::<Result<_, _>>().map_err(invalid)?;
        if lists.is_empty() { Err(invalid("it is neither DER nor PEM".into())) } else { Ok(lists) }
    }

    fn parse(der: &[u8]) -> Result<List, String> {
        let (_, list) = CertificateRevocationList::from_der(der).map_err(|e| e.to_string())?;
        Ok(List {
            crl: Crl::parse(der).ok_or("it is malformed")?,
            issuer: list.issuer().as_raw().to_vec(),
            this_update_s: list.last_update().timestamp(),
            next_update_s: list.next_update().map(|time| time.timestamp()),
        })
    }

    fn is_current(&self, now_s: i64) -> bool {
        self.this_update_s - CLOCK_SKEW_S <= now_s
            && self.next_update_s.is_some_and(|next_s| now_s <= next_s + CLOCK_SKEW_S)
    }
}

/// The lists from distribution points. They outlive a reload of the configuration.
#[derive(Default)]
pub(super) struct Downloads {
    state: Mutex<State>,
    /// Notified when a download ends.
    finished: Condvar,
    pub(super) waiter: OnceLock<CrlWaiter>,
}

#[derive(Default)]
struct State {
    by_url: BTreeMap<String, Download>,
    /// Number of handshakes that wait.
    waiting: usize,
}

#[derive(Default)]
struct Download {
    /// Whether an attempt has ended, successfully or not. Handshakes wait only for the first.
    attempted: bool,
    content: Vec<u8>,
    lists: Arc<Vec<List>>,
}

impl Downloads {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no code panics while it holds the lock")
    }

    /// Returns all distribution points that have been requested.
    pub(super) fn urls(&self) -> Vec<String> {
        self.lock().by_url.keys().cloned().collect()
    }

    /// Requests the lists at `urls`. Only trusted certificates may name them.
    pub(super) fn request(&self, urls: &[&str]) {
        let mut state = self.lock();
        for url in urls {
            if state.by_url.len() < MAX_URLS && !state.by_url.contains_key(*url) {
                state.by_url.insert((*url).to_owned(), Download::default());
            }
        }
    }

    /// Stores a download. Returns whether it differs from the previous one, and when it expires.
    pub(super) fn store(
        &self,
        url: &str,
        content: Vec<u8>,
    ) -> Result<(bool, Option<i64>), TlsError> {
        let lists = List::parse_all(url, &content)?;
        let expires_s = lists.iter().filter_map(|list| list.next_update_s).min();
        let mut state = self.lock();
        let download = state.by_url.entry(url.to_owned()).or_default();
        let changed = download.content != content;
        *download = Download { attempted: true, content, lists: Arc::new(lists) };
        self.finished.notify_all();
        Ok((changed, expires_s))
    }

    /// Records a failed download, so that no handshake waits for it any longer.
    pub(super) fn fail(&self, url: &str) {
        if let Some(download) = self.lock().by_url.get_mut(url) {
            download.attempted = true;
        }
        self.finished.notify_all();
    }

    fn lists(&self, urls: &[&str]) -> Vec<Arc<Vec<List>>> {
        let state = self.lock();
        urls.iter().filter_map(|url| Some(state.by_url.get(*url)?.lists.clone())).collect()
    }

    /// Waits until one of `urls` has delivered a list or all have failed, if waiting is possible.
    fn wait_for(&self, urls: &[&str]) {
        let is_pending = |state: &mut State| {
            let mut downloads = urls.iter().filter_map(|url| state.by_url.get(*url));
            downloads.clone().all(|download| download.lists.is_empty())
                && downloads.any(|download| !download.attempted)
        };
        let Some(waiter) = self.waiter.get() else { return };
        let mut state = self.lock();
        if !is_pending(&mut state) || state.waiting >= MAX_WAITING {
            return;
        }
        state.waiting += 1;
        drop(state);
        waiter(&|| drop(self.finished.wait_timeout_while(self.lock(), MAX_WAIT, is_pending)));
        self.lock().waiting -= 1;
    }
}

/// All lists of one configuration.
pub(super) struct Revocation {
    /// The lists in `oxkeeper.ssl.crl.files`, which count for all certificates of their issuers.
    pub(super) configured: Vec<List>,
    pub(super) downloads: Arc<Downloads>,
}

impl Revocation {
    /// Checks each certificate of a validated path, which ends with the trust anchor.
    ///
    /// # Errors
    ///
    /// Fails if a certificate is revoked, or if no current list covers it.
    pub(super) fn check(&self, path: &[&[u8]], now_s: i64) -> Result<(), CertificateError> {
        let urls = |der| Certificate::read(der).map(|one| one.distribution_points());
        let urls: Vec<_> = path.windows(2).map(|link| urls(link[0]).unwrap_or_default()).collect();
        self.downloads.request(&urls.concat());
        for (link, urls) in path.windows(2).zip(&urls) {
            let parse = |der| X509::parse(der).ok_or(CertificateError::BadEncoding);
            let (certificate, issuer) = (parse(link[0])?, parse(link[1])?);
            match self.status(&certificate, &issuer, urls, now_s) {
                Ok(()) => {}
                Err(CertificateError::Revoked) => return Err(CertificateError::Revoked),
                Err(_) => {
                    self.downloads.wait_for(urls);
                    self.status(&certificate, &issuer, urls, now_s)?;
                }
            }
        }
        Ok(())
    }

    /// Returns whether a list that is at hand revokes a certificate of a validated path.
    pub(super) fn revokes(&self, path: &[&[u8]], now_s: i64) -> bool {
        let status = |link: &[&[u8]]| {
            let urls = Certificate::read(link[0]).ok()?.distribution_points();
            self.status(&X509::parse(link[0])?, &X509::parse(link[1])?, &urls, now_s).err()
        };
        path.windows(2).any(|link| status(link) == Some(CertificateError::Revoked))
    }

    fn status(
        &self,
        certificate: &X509,
        issuer: &X509,
        urls: &[&str],
        now_s: i64,
    ) -> Result<(), CertificateError> {
        let fetched = self.downloads.lists(urls);
        let mut status = Err(CertificateError::UnknownRevocationStatus);
        for list in self.configured.iter().chain(fetched.iter().flat_map(|lists| lists.iter())) {
            match aws_lc::verify_not_revoked(certificate, issuer, &list.crl, now_s) {
                Ok(()) if list.is_current(now_s) => status = Ok(()),
                Err(CertificateError::Revoked) if list.is_current(now_s) => {
                    return Err(CertificateError::Revoked);
                }
                Ok(()) | Err(CertificateError::Revoked) => {
                    status = status.or(Err(CertificateError::ExpiredRevocationList));
                }
                // The list is of another issuer, covers other certificates, or is forged.
                Err(_) => {}
            }
        }
        status
    }
}
