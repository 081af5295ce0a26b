//! `prune`: deletes the old or empty znodes below a path, after a dry run.

use std::num::NonZeroU32;

use oxkeeper_api::control::Control;
use oxkeeper_common::{now_ms, quote};
use oxkeeper_host::units::{count, grouped, parse_duration, size};
use oxkeeper_live_tree::path::graft;
use oxkeeper_live_tree::prune::{Criteria, Deleter, Selection, old_zxid};
use serde_json::json;

use crate::Settings;
use crate::fail::{Done, Fail};
use crate::format::check_path;
use crate::run::Run;
use crate::servers::Servers;

/// The default number of deletes per second.
const DEFAULT_RATE: &str = "1000";
/// The number of paths that a dry run shows without `--list`.
const SAMPLE: u64 = 10;

/// The options that select znodes.
#[derive(Debug)]
struct Options {
    /// The path including the chroot.
    top: String,
    age_ms: Option<i64>,
    is_empty: bool,
}

/// The beginning of a dry run. The deletion selects by it, and so selects no further znode.
#[derive(Clone, Copy)]
struct Moment {
    zxid: i64,
    time_ms: i64,
    /// See [`Criteria::old_zxid`].
    old_zxid: i64,
}

impl Options {
    fn read(run: &Run<'_>) -> Result<Options, Fail> {
        check_path(run.p.path())?;
        if run.link().is_system(run.p.path()) {
            return Err("/zookeeper belongs to the servers, and cannot be pruned".into());
        }
        let age = run.p.value("-older-than").map(|text| text.trim().trim_end_matches("ago"));
        let age = age.map(|text| parse_duration(text, 1 << 50)).transpose()?;
        let (age_ms, is_empty) = (age.map(|age| age.as_millis() as i64), run.p.has("-empty"));
        if age_ms.is_none() && !is_empty {
            let hint = "To delete a whole subtree, use `deleteall`.";
            return Err(Fail::advice("prune needs --older-than, --empty or both", hint));
        }
        Ok(Options { top: graft(run.chroot, run.p.path()), age_ms, is_empty })
    }

    fn before_ms(&self, time_ms: i64) -> Option<i64> {
        self.age_ms.map(|age_ms| time_ms.saturating_sub(age_ms))
    }

    fn criteria(&self, Moment { zxid, time_ms, old_zxid }: Moment) -> Criteria {
        Criteria { zxid, before_ms: self.before_ms(time_ms), old_zxid, is_empty: self.is_empty }
    }

    /// Returns the value for `--confirm`. Its checksum ties it to these options and to `ensemble`.
    fn token(&self, Moment { zxid, time_ms, old_zxid }: Moment, ensemble: &str) -> String {
        let numbers = format!("{zxid:x}-{time_ms:x}-{old_zxid:x}");
        let mut checksum = flate2::Crc::new();
        checksum.update(format!("{numbers} {ensemble} {self:?}").as_bytes());
        format!("{numbers}-{:x}", checksum.sum())
    }

    fn moment_of(&self, token: &str, ensemble: &str) -> Option<Moment> {
        let mut numbers = token.split('-').map(|part| i64::from_str_radix(part, 16).ok());
        let (zxid, time_ms) = (numbers.next()??, numbers.next()??);
        let moment = Moment { zxid, time_ms, old_zxid: numbers.next()?? };
        (self.token(moment, ensemble) == token).then_some(moment)
    }
}

/// Makes the dry run, or with `--confirm` the deletion. `is_single_command` says that the command
/// came from the arguments of the process.
pub async fn run(run: &Run<'_>, settings: &Settings, is_single_command: bool) -> Done {
    let (options, top) = (Options::read(run)?, run.p.path());
    let rate = run.p.value("-rate").unwrap_or(DEFAULT_RATE).parse::<NonZeroU32>();
    let rate = rate.map_err(|_| "--rate takes a whole number greater than zero")?;
    let is_super = run.wait(top, run.client.who_am_i()).await?.iter().any(|it| it.is_super());
    if options.top == "/" && !is_super {
        let hint =
            "Name one application's path, or pass credentials with --auth, --jaas or --cert.";
        return Err(Fail::advice("pruning the whole tree needs the super user", hint));
    }
    run.wait(top, run.client.sync(top)).await?;
    let (link, servers) = (run.link(), Servers::ask(settings).await?);
    // Apache ZooKeeper has no ensemble id, but the creation of the path tells ensembles apart too.
    let stat = run.existing(top, false).await?;
    let ensemble = format!("{:?} {} {}", servers.ensemble_id(), stat.czxid, stat.ctime);
    let moment = match run.p.value("-confirm") {
        Some(token) => options.moment_of(token, &ensemble).ok_or_else(|| {
            let what = "the token is not from a dry run with this ensemble, path and options";
            Fail::advice(what, "Run the command without --confirm first.")
        })?,
        None => {
            let zxid = servers.zxid().ok_or("no server has reported its zxid in answer to srvr")?;
            // The session's server must not be behind the one that has reported the zxid.
            run.wait(top, run.client.sync(top)).await?;
            let time_ms = now_ms();
            let old_zxid = match options.before_ms(time_ms) {
                Some(before_ms) => old_zxid(&link, top, before_ms).await?,
                None => 0,
            };
            Moment { zxid, time_ms, old_zxid }
        }
    };
    let deleter = Deleter::new(&link, top, rate).await?;
    if !deleter.is_atomic {
        run.show.note(
            "These servers check only the version in a delete. A znode that is created again \
             between its last comparison and its delete can therefore be deleted too.",
        );
    }
    let selection = Selection::below(&link, top, options.criteria(moment));
    if run.p.has("-confirm") {
        return delete(run, selection, deleter, is_super.then_some(&servers), &options.top).await;
    }
    let command = if is_single_command { process_command(run) } else { shell_command(run) };
    dry_run(run, selection, &command, &options.token(moment, &ensemble)).await
}

/// The command line of this process for the shell that has started it, without `--list`, and without
/// `--auth`, whose password must not reach a log.
fn process_command(run: &Run<'_>) -> String {
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        if word == "--auth" || word.starts_with("--auth=") {
            words.by_ref().take(usize::from(word == "--auth")).for_each(drop);
            if !run.show.is_json() {
                run.show.note("The printed command omits --auth. Add it, or set OXKEEPER_AUTH, if it is needed.");
            }
        } else if word != "--list" {
            kept.push(quote(&word));
        }
    }
    kept.join(" ")
}

/// The same command for the prompt of `oxkeeper shell`.
fn shell_command(run: &Run<'_>) -> String {
    let mut command = format!("prune {}", quote(run.p.path()));
    for name in ["-older-than", "-empty", "-rate"] {
        match run.p.value(name) {
            Some("") => command += &format!(" -{name}"),
            Some(value) => command += &format!(" -{name} {}", quote(value)),
            None => {}
        }
    }
    command
}

async fn dry_run(run: &Run<'_>, mut selection: Selection<'_>, command: &str, token: &str) -> Done {
    let (mut selected, mut bytes) = (0, 0);
    while let Some(znode) = selection.next().await? {
        if selected < SAMPLE && !run.show.is_json() || run.p.has("-list") {
            run.row(json!({"path": znode.path}), znode.path.clone())?;
        }
        selected += 1;
        bytes += znode.bytes();
    }
    run.show.end_progress();
    let Selection { examined, unreadable, .. } = selection;
    let (all, data) = (count(examined, "znode"), size(bytes));
    run.row(
        json!({
            "examined": examined,
            "selected": selected,
            "bytes": bytes,
            "unreadable": unreadable,
            "token": token,
        }),
        format!("This dry run selected {} of {all}, with {data} of data.", grouped(selected))
            + &skipped(unreadable),
    )?;
    if selected == 0 || run.show.is_json() {
        return Ok(());
    }
    run.row(json!({}), "Add --list to see them all. To delete them, run:".to_owned())?;
    run.row(json!({}), format!("  {command} --confirm {token}"))
}

/// The sentence that ends a summary if some znodes were `unreadable`.
fn skipped(unreadable: u64) -> String {
    match unreadable {
        0 => String::new(),
        _ => format!(" Skipped {} that you may not read.", count(unreadable, "further znode")),
    }
}

/// Deletes the selection. Only the super user has `servers` that record an event.
async fn delete(
    run: &Run<'_>,
    mut selection: Selection<'_>,
    mut deleter: Deleter<'_>,
    servers: Option<&Servers>,
    top: &str,
) -> Done {
    if let Some(servers) = servers
        && !servers.record(&Control::Prune { path: top.to_owned(), deleted: None }).await
    {
        run.show.note("No server has recorded an event, which needs Oxkeeper after 0.3.0.");
    }
    let work = async {
        while let Some(znode) = selection.next().await? {
            deleter.push(znode).await?;
        }
        deleter.flush().await?;
        deleter.forbidden.take().map_or(Ok(()), Err)
    };
    let (result, deleted, examined) = (work.await, deleter.deleted, selection.examined);
    if let Some(servers) = servers {
        servers.record(&Control::Prune { path: top.to_owned(), deleted: Some(deleted) }).await;
    }
    run.show.end_progress();
    let unreadable = selection.unreadable;
    let text = format!(
        "Deleted {} of {}.{}",
        grouped(deleted),
        count(examined, "znode"),
        skipped(unreadable)
    );
    run.row(json!({"examined": examined, "deleted": deleted, "unreadable": unreadable}), text)?;
    Ok(result?)
}
