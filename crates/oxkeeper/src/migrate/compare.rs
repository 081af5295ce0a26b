//! `oxkeeper migrate compare`: in what two ensembles, or two data directories, differ.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_admin::migrate::trees::{self, Depth, Printer, Side};
use oxkeeper_cli::{Failure, ServersArgs, block_on, output};
use oxkeeper_client::{Client, Settings};
use oxkeeper_data::directory;

const AFTER_HELP: &str = "\
Each side is a connect string, the name of a context, or a data directory with its log (dataDir, or
dataDir:dataLogDir). Compared are data, ACLs, and which znodes are ephemeral; with --exact also
versions, zxids and times, which only servers and directories of one ensemble have in common.
Live sides may change meanwhile. Nothing is changed.

Exit codes: 0 equal; 1 they differ; 2 wrong arguments.

Examples:
  oxkeeper migrate compare old:2181 new:2181
  oxkeeper migrate compare --exact /var/lib/zookeeper /backup/zookeeper";

/// Compare two ensembles, or two data directories
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CompareArgs {
    /// One side
    a: String,
    /// The other
    b: String,
    /// Versions, zxids and times, too
    #[arg(long)]
    exact: bool,
    /// How both are entered
    #[command(flatten)]
    servers: ServersArgs,
}

/// Runs it.
pub fn run(args: &CompareArgs) -> Result<ExitCode, Failure> {
    let depth = if args.exact { Depth::Exact } else { Depth::Content };
    let compared = block_on(async {
        let (a, b) = (open(&args.a, &args.servers).await?, open(&args.b, &args.servers).await?);
        let compared = trees::compare(&[a.clone(), b.clone()], &Printer::new(depth)).await;
        close(a).await;
        close(b).await;
        compared.map_err(|error| Failure::new(format!("cannot read all: {error}")))
    })??;
    for difference in &compared.differences {
        let sign = match difference.there[..] {
            [true, true] => '~',
            [true, false] => '-',
            _ => '+',
        };
        if !output::print(&format!("{sign} {}\n", difference.path.escape_debug())) {
            break;
        }
    }
    let mut text = format!(
        "{} in {}, {} differ",
        output::counted(compared.znodes, "znode"),
        args.a,
        compared.differences.len()
    );
    if !compared.busy.is_empty() {
        text += &format!("; {} change too fast to be compared", compared.busy.len());
    }
    if compared.hidden > 0 {
        text += &format!("; of {} the data may not be read (--auth)", compared.hidden);
    }
    output::print(&format!("{text}\n"));
    Ok(u8::from(!compared.differences.is_empty()).into())
}

/// A directory, a context or a connect string.
pub async fn open(word: &str, servers: &ServersArgs) -> Result<Side, Failure> {
    let (data, log) = word.split_once(':').unwrap_or((word, word));
    if Path::new(data).is_dir() {
        return load(Path::new(data), Path::new(log));
    }
    if word.starts_with(['/', '.']) {
        return Err(Failure::usage(format!("{word}: there is no such directory")));
    }
    connect(word, servers).await.map(Side::Live)
}

/// A session with the servers of a context or a connect string.
pub async fn connect(word: &str, servers: &ServersArgs) -> Result<Client, Failure> {
    let args = servers.meaning(word);
    let settings = Settings {
        connect: args.connect()?,
        session_timeout: std::time::Duration::from_secs(30),
        read_only: false,
        access: args.access()?,
        resume: None,
    };
    let connected = Client::connect(settings).await;
    connected.map_err(|error| Failure::new(format!("cannot connect to {word}: {error}")))
}

async fn close(side: Side) {
    if let Side::Live(client) = side {
        client.close().await;
    }
}

fn load(data: &Path, log: &Path) -> Result<Side, Failure> {
    let failed =
        |error: &dyn std::fmt::Display| Failure::new(format!("{}: {error}", data.display()));
    let loaded = directory::load(data, log).map_err(|error| failed(&error))?;
    for warning in &loaded.warnings {
        eprintln!("{}: {warning}", data.display());
    }
    Ok(Side::Still(Arc::new(loaded.state)))
}
