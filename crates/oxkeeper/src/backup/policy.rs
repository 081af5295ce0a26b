//! `backup policy`: shows or changes the retention and the encryption that a timeline demands.

use std::time::Duration;

use clap::Args;
use oxkeeper_backup::policy::{self, Policy, Protection};
use oxkeeper_cli_common::{OutputArgs, Verdict, out, output};
use pollster::block_on;
use serde_json::json;

use crate::backup::common::{fields, retention_text};
use crate::backup::store::StoreArgs;
use crate::backup::{Outcome, timeline};

const AFTER_HELP: &str = "\
A backup keeps its encryption and its retention until all voting members have weaker settings. Use \
this command if they cannot agree, for example because only some of them make the backup. Change \
their settings first, because an uploader with stricter settings makes the policy stricter again.

Examples:
  oxkeeper backup policy --config zoo.cfg
  oxkeeper backup policy --config zoo.cfg --timeline 1 --retention 3d";

/// Show or change the retention and the encryption that the backup demands of its uploaders
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PolicyArgs {
    /// Set the retention, such as 36h or 7d; 0 keeps everything. Requires --timeline
    #[arg(long, value_name = "DURATION", value_parser = oxkeeper_config::parse_duration)]
    #[arg(requires = "timeline")]
    retention: Option<Duration>,
    /// Let uploaders without a key add unencrypted data. Requires --timeline
    #[arg(long, requires = "timeline")]
    allow_plaintext: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper backup policy`.
pub fn run(args: &PolicyArgs) -> Outcome {
    let backup = args.store.open()?;
    let catalog = backup.catalog()?;
    let manifest = timeline::choose(&backup, &catalog)?;
    let (store, number) = (&*backup.store, manifest.timeline);
    let failure = |error| backup.failure(error);
    let mut policy = block_on(policy::recorded(store, manifest)).map_err(failure)?;
    let given_ms = args.retention.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let wanted = Protection {
        retention_ms: given_ms.or(policy.retention_ms),
        encrypted: policy.protection().encrypted && !args.allow_plaintext,
    };
    if wanted != policy.protection() {
        policy = block_on(policy::replace(store, number, wanted)).map_err(failure)?;
    }
    match args.output.is_json() {
        true => out!("{}", output::json(&json!({ "timeline": number, "policy": policy }))),
        false => out!("Timeline {number} of {}\n{}", backup.name, fields(&lines(&policy))),
    }
    Ok(Verdict::Fine)
}

/// Describes a policy for [`fields`].
pub fn lines(policy: &Policy) -> Vec<(&'static str, String)> {
    let encryption = |it: Protection| if it.encrypted { "age" } else { "none" };
    let mut lines = vec![
        ("Retention", retention_text(policy.retention_ms)),
        ("Encryption", encryption(policy.protection()).to_owned()),
    ];
    lines.extend(policy.age_recipients.iter().map(|key| ("Recipient", key.clone())));
    lines.extend(policy.requests.iter().map(|(id, request)| {
        let (retention, encryption) = (retention_text(request.retention_ms), encryption(*request));
        ("Differs", format!("server {id} (retention: {retention}, encryption: {encryption})"))
    }));
    lines
}
