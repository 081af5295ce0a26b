//! Keys and certificates follow their files, and monitoring sees how they are.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use oxkeeper_security::tls::{Reload, Tls};

/// How often the files are compared. Whoever rotates certificates waits for longer than this anyway.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A certificate that ends sooner is told of, once a day.
const ENDS_SOON_S: i64 = 30 * DAY_S;
const DAY_S: i64 = 24 * 60 * 60;

/// How the keys and certificates of one port, or of the connections to others, are.
#[derive(Debug)]
pub struct Followed {
    /// What they are for, in words.
    pub of: &'static str,
    /// When the first certificate ends, in Unix time; `i64::MAX`: there is none.
    ends_s: AtomicI64,
    /// The files have changed, and what they say now cannot be used.
    refused: AtomicBool,
    reloads: AtomicU64,
    /// BlockingPool of lists of revoked certificates that gave none when they were asked last.
    pub(super) silent_places: AtomicU64,
}

impl Followed {
    pub(super) fn new(of: &'static str) -> Arc<Followed> {
        let (ends_s, refused) = (AtomicI64::new(i64::MAX), AtomicBool::default());
        let (reloads, silent_places) = <(AtomicU64, AtomicU64)>::default();
        Arc::new(Followed { of, ends_s, refused, reloads, silent_places })
    }
}

/// Numbers for monitoring, of all together; none if nobody speaks TLS.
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

/// Takes over what files say as soon as they change. What cannot be used is told, and the old stays in use.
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

/// Logs an error unless it was the last one.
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
