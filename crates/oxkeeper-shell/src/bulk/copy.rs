//! `cp`: an export and an import in one step, within an ensemble or between two.
//!
//! It reads the whole source before it writes, so an unreadable znode or a conflict changes nothing.

use oxkeeper_live_tree::import::Input;
use oxkeeper_live_tree::path::{chroot, contains, graft, split_connect_string, strip};

use super::export::Source;
use super::file::Contents;
use super::import::{Meeting, create, unspooled};
use super::other::Place;
use crate::Settings;
use crate::fail::{Done, Fail};
use crate::format::check_path;
use crate::run::Run;

/// Makes the second argument a copy of the first.
pub async fn run(run: &Run<'_>, settings: &Settings) -> Done {
    let meeting = Meeting::of(run)?;
    if let Some(word) = run.p.args.iter().find(|word| split_connect_string(word).1.is_empty()) {
        return Err(Fail::advice(
            format!("nothing was copied, because '{word}' has no path"),
            "Write /path or ./path for the same servers, and servers/path or context/path for others.",
        ));
    }
    let source = Place::of(run, &run.p.args[0], settings).await?;
    let done = async {
        let target = Place::of(run, &run.p.args[1], settings).await?;
        let done = copy(run, &source, &target, meeting).await;
        target.close().await;
        done
    };
    let done = done.await;
    source.close().await;
    done
}

async fn copy(run: &Run<'_>, source: &Place, target: &Place, meeting: Meeting) -> Done {
    check_path(&source.top)?;
    check_path(&target.top)?;
    if is_inside(run, source, target).await {
        let from = &source.top;
        return Err(Fail::advice(
            format!("nothing was copied, because {from} cannot be copied into itself"),
            format!("The target is the path of the copy. Choose one outside {from}."),
        ));
    }
    let reading = source.run(run);
    let (mut reader, mut input) =
        (Source::open(&reading, &source.top, "Reading").await?, Input::default());
    let mut has_top = false;
    while let Some(znode) = reader.next().await? {
        has_top = true;
        input.push(&znode).map_err(unspooled)?;
    }
    let ephemerals = reader.finish(run, "copied")?;
    if !has_top {
        return Err(format!("nothing was copied, because {} is ephemeral", source.top).into());
    }
    let contents = Contents { subtree: source.top.clone(), ephemerals };
    create(&target.run(run), contents, input, &target.top, meeting).await
}

/// Whether the target is in the subtree of the source. One ensemble may have several names, so the
/// source is also recognized by the zxid and the time of its creation.
async fn is_inside(run: &Run<'_>, source: &Place, target: &Place) -> bool {
    let [one, other] = [source, target].map(|it| it.settings.server.as_str());
    let (from, to) = (graft(chroot(one), &source.top), graft(chroot(other), &target.top));
    if !contains(&from, &to) || split_connect_string(one).0 == split_connect_string(other).0 {
        return contains(&from, &to);
    }
    // An ensemble that was restored from a backup has the same stats, and may get the same path.
    if from == to || !contains(&graft(chroot(other), "/"), &from) {
        return false;
    }
    let creation = async |place: &Place, path| {
        let stat = place.run(run).existing(path, false).await.ok()?;
        (stat.czxid != 0).then_some((stat.czxid, stat.ctime))
    };
    let there = creation(source, &source.top).await;
    there.is_some() && there == creation(target, strip(chroot(other), &from)).await
}
