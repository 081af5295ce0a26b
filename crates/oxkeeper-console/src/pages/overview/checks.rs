//! The grounds on which Overview calls an ensemble healthy. A check without data is left out.

use oxkeeper_admin::answers::Mode;
use oxkeeper_admin::diagnosis::free_disk_bytes;
use oxkeeper_admin::ensemble::lag;

use crate::monitor::Snapshot;
use crate::view::format::{count, duration, millis, size};
use crate::view::{Cell, Span, Tone};

/// Returns the entries for the panel Findings. Call it only if there is no problem.
pub fn passed(now: &Snapshot) -> Vec<(Tone, Span, Cell)> {
    let (servers, leader) = (&now.ensemble.servers, now.ensemble.leader());
    let followers = servers
        .iter()
        .filter(|server| matches!(server.mode(), Some(Mode::Follower | Mode::Observer)));
    let lag = followers.filter_map(|server| lag(server, leader)).max().map(|most| match most {
        0 => "The members are up to date.".to_owned(),
        _ => format!("The largest lag is {}.", count(most, "transaction")),
    });
    let fsync = servers.iter().filter_map(|server| server.tracked.mean_fsync_ms).reduce(f64::max);
    let free = servers.iter().filter_map(free_disk_bytes).min();
    let settings = now.settings.as_ref().map(|read| &read.value);
    let are_same = settings.is_some_and(|it| {
        it.settings.is_empty() && it.problems.is_empty() && !it.compared.is_empty()
    });
    let backup_ms = now.overview.backup.as_ref().and_then(|backup| backup.upload_age_ms);
    let checks = [
        ("Lag", lag),
        ("Fsync", fsync.map(|ms| format!("The slowest disk takes {}.", millis(ms)))),
        ("Space", free.map(|bytes| format!("The fullest disk has {} free.", size(bytes)))),
        ("Settings", are_same.then(|| "Those that the members report do not differ.".to_owned())),
        ("Backup", backup_ms.map(|ms| format!("It can be restored up to {} ago.", duration(ms)))),
    ];
    checks
        .into_iter()
        .filter_map(|(label, text)| Some((Tone::Good, Span::plain(label), text?.into())))
        .collect()
}
