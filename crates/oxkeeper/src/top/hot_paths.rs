//! `oxkeeper top --hot-paths`: one sample of the busiest paths, at any depth.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_admin::hot_paths::{HotPath, HotPaths, MAX_SECONDS};
use oxkeeper_cli_common::{Activity, Failure, Table, block_on, output, terminal};

use super::{Output, Sort, TopArgs, cells, csv, number};
use crate::listing;

/// The duration of the sample without `--every`.
const DEFAULT_DURATION: Duration = Duration::from_secs(10);
/// The number of paths that are listed.
const LIMIT: usize = 50;

pub fn run(
    args: &TopArgs,
    format: Output,
    inspector: &Arc<Inspector>,
) -> Result<ExitCode, Failure> {
    let duration = args.every.unwrap_or(DEFAULT_DURATION);
    if duration > Duration::from_secs(MAX_SECONDS) {
        return Err(Failure::usage(format!(
            "--hot-paths samples for at most {MAX_SECONDS} seconds"
        ))
        .hint("Choose a shorter time with --every."));
    }
    let activity = Activity::start(format!("Sampling the requests for {duration:?}"));
    let mut hot = block_on(async {
        let ensemble = listing::serving(inspector).await?;
        Ok::<_, Failure>(HotPaths::sample(inspector, &ensemble.servers, duration, LIMIT).await)
    })??;
    drop(activity);
    if hot.answered == 0 {
        return Err(listing::unanswered("the requests for each path", &hot.problems));
    }
    hot.paths.sort_by(|one, two| args.sort.of(&two.counts).total_cmp(&args.sort.of(&one.counts)));
    let notes = listing::notes(&hot.problems);
    output::print(&match format {
        Output::Json => output::json(&hot),
        Output::Csv => {
            let lines = hot.paths.iter().map(|it| csv::line("path", &it.path, "", &it.counts));
            lines.fold(csv::HEADER.to_owned(), |text, line| text + &line)
        }
        Output::Text => text(&hot, args.sort) + &terminal::fit(&notes),
    });
    if format != Output::Text {
        output::print_to_stderr(&notes);
    }
    Ok(if hot.answered == hot.asked { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn text(hot: &HotPaths, sort: Sort) -> String {
    let summary = format!(
        "Requests per second: {}, measured for {:.0}s\n",
        number(hot.requests),
        hot.seconds
    );
    if hot.paths.is_empty() {
        return summary;
    }
    let row = |path: &HotPath| {
        let client = match path.main_client() {
            Some((it, share)) => {
                Some(format!("{} ({:.0}%)", it.from.as_ref().unwrap_or(&it.session), 100.0 * share))
            }
            None => path.clients.first().map(|_| "many sessions".to_owned()),
        };
        let first = [path.path.clone(), format!("{:.1}%", path.share * 100.0)];
        first.into_iter().chain(cells(&path.counts)).chain([output::or_dash(client)]).collect()
    };
    let header =
        ["PATH", ">SHARE", ">REQUESTS", ">READS", ">WRITES", ">READ", ">WRITTEN", "TOP CLIENT"];
    let optional = ["WRITTEN", "READ", "WRITES", "READS", "TOP CLIENT"].into_iter();
    let optional = optional.filter(|heading| !sort.headings().contains(heading));
    let table = Table::new(&header, hot.paths.iter().map(row)).shortened("PATH").optional(optional);
    format!("{summary}\n{}", table.text())
}
