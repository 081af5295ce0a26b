//! Reloads keys and certificates when their files change, and reports their status as metrics.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use oxkeeper_security::tls::{Reload, Tls};

/// How often the files are checked for changes. A rotation of certificates takes longer anyway.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A certificate that expires within this many seconds is logged once a day.
const ENDS_SOON_S: i64 = 30 * DAY_S;
const DAY_S: i64 = 24 * 60 * 60;

/// The status of the keys and certificates of one port, or of the outgoing connections.
#[derive(Debug)]
pub struct Followed {
    /// Their purpose in log lines, such as "the client port".
    pub of: &'static str,
    /// The earliest expiry of a certificate in Unix time, or `i64::MAX` if there is none.
    ends_s: AtomicI64,
    /// Whether the files have changed, and their new content cannot be used.
    refused: AtomicBool,
    reloads: AtomicU64,
    /// The number of URLs of certificate revocation lists whose last fetch has failed.
    pub(super) silent_places: AtomicU64,
}

impl Followed {
    pub(super) fn new(of: &'static str) -> Arc<Followed> {
        let (ends_s, refused) = (AtomicI64::new(i64::MAX), AtomicBool::default());
        let (reloads, silent_places) = <(AtomicU64, AtomicU64)>::default();
        Arc::new(Followed { of, ends_s, refused, reloads, silent_places })
    }
}

/// Returns the TLS metrics of all ports together. There are none if TLS is not in use.
pub fn metrics(all: &[Arc<Followed>]) -> Vec<(&'static str, i64)> {
    let Some(ends_s) = all.iter().map(|one| one.ends_s.load(Ordering::Relaxed)).min() else {
        return Vec::new();
    };
    let refused = all.iter().filter(|one| one.refused.load(Ordering::Relaxed)).count();
    let sum = |number: fn(&Followed) -> &AtomicU64| {
        all.iter().map(|one| number(one).load(Ordering::Relaxed)).sum::<u64>() as i64
    };
    let mut metrics = vec![
        ("tls_files_refused", refused as i64),
        ("tls_files_reloaded", sum(|one| &one.reloads)),
        ("tls_revocation_lists_missing", sum(|one| &one.silent_places)),
    ];
    if ends_s != i64::MAX {
        metrics.push(("tls_certificate_seconds_left", ends_s - now_s()));
    }
    metrics
}

/// Reloads the files whenever they change, and warns of certificates that expire soon. Unusable
/// files are logged, and the previous certificates stay in use.
pub(super) async fn follow<C: Send + Sync + 'static>(tls: Arc<Tls<C>>, seen: Arc<Followed>) {
    let of = seen.of;
    let (mut told, mut told_of_end_s) = (None, i64::MIN);
    loop {
        let ends_s = tls.expires_s();
        seen.ends_s.store(ends_s.unwrap_or(i64::MAX), Ordering::Relaxed);
        let now_s = now_s();
        if let Some(ends_s) = ends_s
            && ends_s - now_s < ENDS_SOON_S
            && told_of_end_s + DAY_S <= now_s
        {
            told_of_end_s = now_s;
            tell_of_end(of, ends_s - now_s);
        }
        tokio::time::sleep(LOOK_EVERY).await;
        let looked = tls.clone();
        let reloaded = tokio::task::spawn_blocking(move || looked.reload()).await;
        let reloaded = match reloaded {
            // The server is stopping.
            Err(error) if error.is_cancelled() => return,
            reloaded => reloaded.expect("reading files does not panic"),
        };
        seen.refused.store(reloaded.is_err(), Ordering::Relaxed);
        match reloaded {
            Ok(Reload::Unchanged) => told = None,
            Ok(Reload::Changed) => {
                told = None;
                seen.reloads.fetch_add(1, Ordering::Relaxed);
                tracing::info!(
                    "TLS for {of}: reloaded the key store and trust store. New connections use the \
                     changed certificates"
                );
            }
            Err(error) => {
                let text = "the changed files cannot be used, so the previous certificates stay in \
                            use until the files are corrected";
                tell_once(&mut told, &format!("TLS for {of}: {text}"), &error);
            }
        }
    }
}

/// Logs an error unless it equals the previous one, which `told` holds.
pub(super) fn tell_once(told: &mut Option<String>, what: &str, error: &dyn Display) {
    let text = error.to_string();
    if told.as_ref() != Some(&text) {
        tracing::error!("{what}: {text}");
        *told = Some(text);
    }
}

fn tell_of_end(of: &str, left_s: i64) {
    match left_s {
        ..=0 => tracing::error!(
            "TLS for {of}: a certificate has expired, and handshakes that depend on it will fail. \
             Replace it in the key store or trust store; no restart is needed"
        ),
        _ => tracing::warn!(
            "TLS for {of}: a certificate expires in {} days. Replace it in the key store or trust \
             store; no restart is needed",
            left_s / DAY_S
        ),
    }
}

pub(super) fn now_s() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs() as i64)
}
