//! Reads the backup store on a blocking thread, for a bounded time.

use std::time::{Duration, Instant};

use oxkeeper_backup::{Catalog, Store};
use oxkeeper_backup_store::Opener;
use oxkeeper_data_files::backups::query::{Cancel, Ending, Selection, Until};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::request::{Problem, Request};
use crate::view::format::{now_ms, quote, time};
use crate::view::{Block, Field};

/// After this time, a page shows what has been read so far.
const TIME_LIMIT: Duration = Duration::from_secs(30);
/// Bounds the threads and the memory of readers, also if the store does not answer.
static READERS: Semaphore = Semaphore::const_new(2);

/// The spans that the pages offer, in minutes.
const SPANS: [(i64, &str); 4] =
    [(10, "10 minutes"), (60, "1 hour"), (1440, "24 hours"), (10_080, "7 days")];
const DEFAULT_MINUTES: i64 = 60;

/// Stops the reader when the page that waits for it is dropped.
struct CancelOnDrop(Cancel);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Opens the store, reads its catalog, and calls `work`. An error is a sentence.
pub async fn read<T: Send + 'static>(
    opener: &Opener,
    work: impl FnOnce(&dyn Store, &Catalog, &Cancel) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let cancel = CancelOnDrop(Cancel::at(Instant::now() + TIME_LIMIT));
    let (opener, flag) = (opener.clone(), cancel.0.clone());
    let reading = async {
        let permit = READERS.acquire().await;
        let task = spawn_blocking(move || {
            let _permit = permit;
            let store =
                opener.open().map_err(|error| format!("The backup cannot be opened: {error}"))?;
            let catalog = Catalog::read(&store)
                .map_err(|error| format!("The backup cannot be read: {error}"))?;
            work(&store, &catalog, &flag)
        });
        task.await.unwrap_or_else(|error| Err(format!("Reading the backup has failed: {error}")))
    };
    let late = "The backup store has not answered in time. Check it with `oxkeeper backup list`.";
    tokio::time::timeout(TIME_LIMIT + Duration::from_secs(10), reading)
        .await
        .unwrap_or(Err(late.to_owned()))
}

/// The empty state of a console that has no store.
pub fn missing() -> Block {
    Block::empty(
        "The console has no backup store",
        "Start it with `--store URL` or `--config zoo.cfg`. It then shows the restorable times, and \
         which session has changed or deleted a znode.",
    )
}

/// The command line of `oxkeeper backup` with these arguments, for this store.
pub fn command(opener: &Opener, arguments: &str) -> String {
    let flags = opener.flags.iter().map(|word| format!(" {}", quote(word)));
    let timeline = opener.timeline.map(|number| format!(" --timeline {number}"));
    format!("oxkeeper backup {arguments}{}", flags.chain(timeline).collect::<String>())
}

/// The time that the parameters `minutes` and `at` select: the last minutes, or those around `at`.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    minutes: i64,
    pub since_ms: i64,
    until_ms: Option<i64>,
}

impl Period {
    pub fn of(request: &Request) -> Result<Period, Problem> {
        let at = request.number::<i64>("at")?.map(|at| at.clamp(0, now_ms()));
        let default = if at.is_some() { SPANS[0].0 } else { DEFAULT_MINUTES };
        let minutes = request.number::<u32>("minutes")?.map_or(default, i64::from);
        let until_ms = at.map(|at| at + minutes * 30_000).filter(|until| *until < now_ms());
        Ok(Period {
            minutes,
            since_ms: (until_ms.unwrap_or_else(now_ms) - minutes * 60_000).max(0),
            until_ms,
        })
    }

    pub fn bounds(self) -> (Until, Until) {
        (Until::Time(self.since_ms), self.until_ms.map_or(Until::End, Until::Time))
    }

    pub fn field(self) -> Field {
        Field::choice("minutes", "Within", &self.minutes.to_string(), SPANS)
    }

    /// The flags of `oxkeeper backup history` for this time.
    pub fn flags(self) -> String {
        let iso = oxkeeper_data_files::text::iso_time;
        let until = self.until_ms.map(|ms| format!(" --until {}", iso(ms)));
        format!("--since {}{}", iso(self.since_ms), until.unwrap_or_default())
    }
}

/// Says which time was read. The newest writes reach the store only after an upload interval.
pub fn coverage(selection: &Selection<'_>) -> String {
    let point = |point| match point {
        Until::Time(ms) => time(ms),
        Until::Zxid(zxid) => format!("zxid {zxid}"),
        Until::End => "the end".to_owned(),
    };
    let (timeline, from, to) =
        (selection.manifest.timeline, point(selection.from), point(selection.to));
    format!(
        "This covers the backup's timeline {timeline} from {from} to {to}. The newest changes appear after their upload."
    )
}

/// The reasons why a history may be incomplete or wrong.
pub fn caveats(selection: &Selection<'_>, ending: &Ending) -> Vec<String> {
    let mut caveats = Vec::from_iter(match ending {
        Ending::Complete => None,
        Ending::Cancelled => Some("Reading took too long, so the newest changes are missing. Choose a shorter time, or run the command.".to_owned()),
        Ending::Failed(error) => Some(format!("The newest changes are missing, because the backup cannot be read: {error}")),
    });
    caveats.extend(
        selection
            .has_clock_jumps
            .then(|| "The leader's clock has jumped, so some times may be wrong.".to_owned()),
    );
    let older = selection.older_timelines.iter();
    caveats.extend(
        older.map(|number| {
            format!("The changes before the last restore need `--timeline {number}`.")
        }),
    );
    caveats
}
