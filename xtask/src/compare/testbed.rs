//! Slow volumes and delayed links, as child processes of the program `oxkeeper-testbed`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};

use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use crate::tools::{self, Failure, Outcome, cargo, command, output, oxkeeper, shown, target_dir};

const LATENCY_MS: f64 = 3.0;
const ROUND_TRIP_MS: f64 = 1.0;
/// The sigma of an uneven latency. One request in a hundred takes ten times the median.
const UNEVEN_SIGMA: f64 = 1.0;
/// The size of a volume. Only its files take memory.
const SIZE_MIB: &str = "8192";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FileSystem {
    Ext4,
    Xfs,
}

/// The volumes and links of the rows that are measured on slow volumes.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Slow volumes")]
pub struct VolumeArgs {
    /// The file system of each member's volume
    #[arg(long, value_enum, default_value = "ext4")]
    file_system: FileSystem,
    /// The time of one request to a volume, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = LATENCY_MS)]
    latency: f64,
    /// Draw each latency from a log-normal distribution, whose p99 is ten times its median
    #[arg(long)]
    pub uneven: bool,
    /// Cap the requests per second of each volume
    #[arg(long, value_name = "N")]
    max_iops: Option<u64>,
    /// Cap the megabytes per second of each volume
    #[arg(long, value_name = "N")]
    max_mb_per_s: Option<u64>,
    /// The round trip between two members, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = ROUND_TRIP_MS)]
    round_trip: f64,
    /// Measure these rows on this machine's own disk, and without delay between the members
    #[arg(long, conflicts_with_all = ["file_system", "latency", "uneven", "max_iops", "max_mb_per_s", "round_trip"])]
    pub local_disk: bool,
}

impl VolumeArgs {
    /// The differences from the default, for the names of tables: `-xfs-10ms`, or nothing.
    pub fn suffix(&self) -> String {
        let parts = [
            self.local_disk.then(|| "-local".to_owned()),
            (self.file_system == FileSystem::Xfs).then(|| "-xfs".to_owned()),
            (self.latency != LATENCY_MS).then(|| format!("-{}ms", self.latency)),
            self.uneven.then(|| "-uneven".to_owned()),
            self.max_iops.map(|cap| format!("-{cap}iops")),
            self.max_mb_per_s.map(|cap| format!("-{cap}mbps")),
            (self.round_trip != ROUND_TRIP_MS).then(|| format!("-rtt{}ms", self.round_trip)),
        ];
        parts.into_iter().flatten().collect()
    }

    /// A sentence for the manual about the file system and the latencies.
    pub fn description(&self) -> String {
        format!(
            "Each of three members has {} on a simulated network volume with a latency of {} ms, \
             and a round trip between members takes {} ms.",
            if self.file_system == FileSystem::Xfs { "XFS" } else { "ext4" },
            self.latency,
            self.round_trip,
        )
    }
}

/// Builds the program. Its crate is optimized in the profile `quick`.
pub fn build() -> Outcome {
    tools::run(&mut cargo(&["build", "-q", "--profile", "quick", "-p", "oxkeeper-testbed"]))
}

/// A running subcommand of the program. Dropping it closes its input, on which it cleans up.
struct Process {
    child: Child,
    replies: BufReader<ChildStdout>,
    shown: String,
}

impl Process {
    fn start(args: &[&str]) -> Outcome<Process> {
        let program = target_dir().join("quick/oxkeeper-testbed");
        // A real device or link does not wait for a processor. A real-time priority is closest.
        let priority = ["--fifo", "1"];
        let probe = command("chrt", &priority).arg("true").output();
        let mut process = if probe.is_ok_and(|probe| probe.status.success()) {
            let mut chrt = command("chrt", &priority);
            chrt.arg(program);
            chrt
        } else {
            println!("  No real-time priority is permitted, so latencies will grow under load.");
            command(program, &[])
        };
        // Its own group keeps Ctrl-C from interrupting a mount.
        process.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let shown = shown(&process);
        let mut child =
            process.spawn().map_err(|error| format!("cannot run `{shown}`: {error}"))?;
        let replies = BufReader::new(child.stdout.take().ok_or("the output is not a pipe")?);
        let mut process = Process { child, replies, shown };
        process.wait_for_reply()?;
        Ok(process)
    }

    fn call(&mut self, command: &Value) -> Outcome {
        writeln!(self.child.stdin.as_mut().ok_or("the input is not a pipe")?, "{command}")?;
        self.wait_for_reply()
    }

    fn wait_for_reply(&mut self) -> Outcome {
        match self.replies.read_line(&mut String::new())? {
            0 => Err(Failure(format!("`{}`: {}", self.shown, self.child.wait()?))),
            _ => Ok(()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This closes the input first. The program reports its own errors.
        let _ = self.child.wait();
    }
}

/// A mounted volume. It has no latency until [`Volume::slow_down`].
pub struct Volume {
    process: Process,
    path: PathBuf,
}

impl Volume {
    /// Mounts a new volume on `path`. Volumes with different seeds have independent latencies.
    pub fn mount(path: &Path, args: &VolumeArgs, seed: usize) -> Outcome<Volume> {
        let file_system = format!("--file-system={}", super::name(&args.file_system));
        let (at, seed) = (path.to_string_lossy(), format!("--seed={seed}"));
        let process = Process::start(&["volume", &at, &file_system, &seed, "--size-mib", SIZE_MIB])
            .map_err(|why| format!("{why}; a slow volume needs root, FUSE and loop devices"))?;
        Ok(Volume { process, path: path.to_owned() })
    }

    /// Applies the latency and the caps of `args`.
    pub fn slow_down(&mut self, args: &VolumeArgs) -> Outcome {
        self.process.call(&json!({
            "command": "set_speed",
            "latency_us": (args.latency * 1000.0) as u64,
            "sigma": if args.uneven { UNEVEN_SIGMA } else { 0.0 },
            "requests_per_s": args.max_iops.unwrap_or(0),
            "bytes_per_s": args.max_mb_per_s.unwrap_or(0) * 1_000_000,
        }))
    }

    /// Purges the data directory on the volume, and frees the memory of the removed files.
    pub fn reclaim(&self) -> Outcome {
        output(command(oxkeeper(), &["purge", "--count", "3"]).arg(&self.path))?;
        // Blocks are free only once the journal has recorded that.
        output(command("sync", &["--file-system"]).arg(&self.path))?;
        output(command("fstrim", &[]).arg(&self.path)).map(drop)
    }
}

/// The delayed link in front of a member's quorum port and election port.
pub struct Link {
    args: [String; 3],
    process: Option<Process>,
}

impl Link {
    /// Describes a link from each of `ports` to the target at the same index. It is not open yet.
    pub fn new(ports: [u16; 2], targets: [u16; 2], args: &VolumeArgs) -> Link {
        let [quorum, election] = [0, 1].map(|index| format!("{}:{}", ports[index], targets[index]));
        let round_trip = format!("--round-trip-us={:.0}", args.round_trip * 1000.0);
        Link { args: [round_trip, quorum, election], process: None }
    }

    pub fn open(&mut self) -> Outcome {
        self.close();
        let [round_trip, quorum, election] = &self.args;
        self.process = Some(Process::start(&["link", round_trip, quorum, election])?);
        Ok(())
    }

    /// Ends all connections, and refuses new ones.
    pub fn close(&mut self) {
        self.process = None;
    }
}
