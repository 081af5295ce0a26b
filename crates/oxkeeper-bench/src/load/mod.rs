//! `oxkeeper bench`: measures the throughput and latency of any ZooKeeper ensemble.
//!
//! The generator often shares a machine with the servers, so it is built to use little CPU time:
//! requests are templates, a batch is one write and one read, and one thread is the default.

mod bare;
mod churn;
mod closed_loop;
mod comparison;
mod dataset;
mod fan_out;
mod measure;
mod mix;
mod progress;
mod reconnect;
mod recording;
mod replay;
mod report;
mod requests;
mod thread;

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use clap::{Args, ValueEnum};
use oxkeeper_admin::admin_server::{AdminAddress, DEFAULT_PORT};
use oxkeeper_cli_common::{Failure, OutputArgs, ServersArgs, errln, out, outln, output, servers};
use oxkeeper_client::{Access, Hello, Target};
use oxkeeper_host::units::{parse_size, parse_timeout};
use serde_json::json;

use self::dataset::Dataset;
use self::measure::{Kind, Results};
use self::mix::Mix;
use self::progress::Progress;
use self::recording::Recording;
use self::replay::Replay;
use self::report::{Report, Window};
use self::thread::{Control, Thread};

const AFTER_HELP: &str = "\
The benchmark creates its own znodes below --root, and removes them at the end. It works with \
Oxkeeper and with Apache ZooKeeper.

Ctrl-C ends the run early and prints the result so far. A second Ctrl-C skips the cleanup.

The result includes the longest gap between acknowledged writes. To measure a failover, stop the \
leader during a run with --workload write.

The workloads list-with-data and remove-recursive need ClickHouse Keeper's extensions. They time \
one request against the fully pipelined standard requests that do the same, by turns and for at \
least five rounds, and print the medians and their ratio. They use the first server, and ignore \
--connections, --outstanding and --threads.

Examples:
  oxkeeper bench                                # read from a server on this machine
  oxkeeper bench --workload write --connections 32 --outstanding 8
  oxkeeper bench --connect a:2181,b:2181,c:2181 --workload mixed --read-ratio 0.9
  oxkeeper bench --mix production --duration 1m -o json
  oxkeeper bench --workload write --rate 2000   # latency at 2,000 writes per second
  oxkeeper bench --workload create --keep --root /big --duration 30s
  oxkeeper bench --workload list-with-data --znodes 10000
  oxkeeper bench --record clients.rec --connect zk1:2181 --auth digest:super:secret --duration 60s
  oxkeeper bench --replay clients.rec --speed 2";

/// What the load consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Read random znodes with getData
    Read,
    /// List the parent of all --znodes with getChildren
    List,
    /// Write random znodes with setData
    Write,
    /// Create new znodes
    Create,
    /// Create a znode and delete it
    CreateDelete,
    /// Take and release an uncontended lock: create, getChildren, delete
    Lock,
    /// Read and write, in the proportion of --read-ratio
    Mixed,
    /// Write one znode that every connection watches
    Watch,
    /// Connect, open a session and close it
    Session,
    /// Drop and resume all connections at once, while another one keeps reading
    Reconnect,
    /// Read all --znodes with one list, compared with getChildren and pipelined getData
    ListWithData,
    /// Delete all --znodes with one request, compared with getChildren and pipelined deletes
    RemoveRecursive,
    /// What was recorded.
    #[value(skip)]
    Replay,
}

impl Workload {
    fn name(self) -> &'static str {
        match self {
            Workload::Read => "read",
            Workload::List => "list",
            Workload::Write => "write",
            Workload::Create => "create",
            Workload::CreateDelete => "create-delete",
            Workload::Lock => "lock",
            Workload::Mixed => "mixed",
            Workload::Watch => "watch",
            Workload::Session => "session",
            Workload::Reconnect => "reconnect",
            Workload::ListWithData => "list-with-data",
            Workload::RemoveRecursive => "remove-recursive",
            Workload::Replay => "replay",
        }
    }

    /// Whether the workload compares an extension with standard requests instead of making load.
    fn is_comparison(self) -> bool {
        matches!(self, Workload::ListWithData | Workload::RemoveRecursive)
    }

    /// What counts as an operation, if not everything does.
    fn main_kind(self) -> Option<Kind> {
        match self {
            Workload::Watch => Some(Kind::Event),
            Workload::Session => Some(Kind::SessionOpen),
            Workload::Reconnect => Some(Kind::Return),
            _ => None,
        }
    }
}

/// Measure the throughput and latency of any ZooKeeper ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct BenchArgs {
    /// The operation that each connection repeats
    #[arg(long, short, value_enum, default_value = "read")]
    workload: Workload,
    /// Send a mix of requests from ClickHouse Keeper's stress test instead of a workload. The
    /// numbers are relative weights
    #[arg(long, value_enum, value_name = "NAME", conflicts_with_all = ["workload", "read_ratio", "size", "znodes"])]
    mix: Option<Mix>,
    /// Fraction of reads in the mixed workload, from 0 to 1
    #[arg(long, default_value_t = 0.9, value_name = "FRACTION", value_parser = share)]
    read_ratio: f64,
    /// Number of connections, each with its own session
    #[arg(long, short = 'n', default_value_t = 16, value_name = "N", value_parser = positive)]
    connections: usize,
    /// Number of requests that each connection keeps in flight
    #[arg(long, short = 'k', default_value_t = 1, value_name = "K", value_parser = positive)]
    outstanding: usize,
    /// Send this many requests per second in total, instead of as many as possible. Latency then
    /// includes the time that a request spends queued in the client
    #[arg(long, value_name = "N", value_parser = positive, conflicts_with_all = ["record", "replay"])]
    rate: Option<usize>,
    /// Size of the data in each znode
    #[arg(long, short, default_value_t = 100, value_name = "BYTES", value_parser = data_size)]
    size: usize,
    /// Number of znodes that reads and writes choose from
    #[arg(long, default_value_t = 1000, value_name = "N", value_parser = znodes)]
    znodes: u64,
    /// In the watch workload, use persistent watches instead of setting a new one after each event
    #[arg(long)]
    persistent: bool,
    /// In the watch workload, the number of additional watches per connection that never fire
    #[arg(long, default_value_t = 0, value_name = "N")]
    idle_watches: u16,
    /// How long to measure, such as 500ms, 10s or 2m. With --keep, 0s only creates the znodes
    #[arg(long, short, default_value = "10s", value_name = "TIME", value_parser = parse_timeout)]
    duration: Duration,
    /// How long to run before measuring
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = parse_timeout)]
    warmup: Duration,
    /// Reconnect if a request or handshake gets no reply within this time
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    /// Session timeout to request
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = parse_timeout)]
    session_timeout: Duration,
    /// Number of client threads
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = positive)]
    threads: usize,
    /// Parent of the benchmark's znodes [default: a new znode for each run]
    #[arg(long, value_name = "PATH")]
    root: Option<String>,
    /// Keep the znodes after the run
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    output: OutputArgs,
    /// Print the throughput every second on standard error, even if that is not a terminal
    #[arg(long)]
    progress: bool,
    /// Run against a built-in dummy server that replies at once. The result is the upper limit
    /// that this machine and this client allow
    #[arg(long, conflicts_with_all = ["record", "replay"])]
    bare: bool,
    #[command(flatten)]
    recorded: RecordedArgs,
    #[command(flatten)]
    target: ServersArgs,
}

/// The flags for recording and replaying the requests of real clients.
#[derive(Args, Debug)]
struct RecordedArgs {
    /// Instead of generating load, record the requests that the first server receives during
    /// --duration in a new file. Znode data, credentials and ACLs are left out. The server must be
    /// Oxkeeper
    #[arg(long, value_name = "FILE", conflicts_with_all = ["workload", "mix", "replay"])]
    record: Option<PathBuf>,
    /// With --record, also record znode data
    #[arg(long, requires = "record")]
    with_data: bool,
    /// With --record, the server's AdminServer as a port, host:port or URL
    #[arg(long, value_name = "ADDRESS", default_value_t = AdminAddress::Port(DEFAULT_PORT), requires = "record")]
    admin: AdminAddress,
    /// Replay a recording below --root, with its original timing
    #[arg(long, value_name = "FILE", conflicts_with_all = ["workload", "mix", "connections", "outstanding", "duration", "warmup"])]
    replay: Option<PathBuf>,
    /// With --replay, the speed relative to the recording
    #[arg(long, default_value_t = 1.0, value_name = "FACTOR", value_parser = speed, requires = "replay")]
    speed: f64,
}

/// What a run does, with all names resolved.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    workload: Workload,
    mix: Option<Mix>,
    replay: Option<Replay>,
    servers: Vec<Target>,
    access: Access,
    connections: usize,
    outstanding: usize,
    /// Requests a second, if not as many as are answered.
    rate: Option<usize>,
    size: usize,
    znodes: u64,
    read_ratio: f64,
    persistent: bool,
    idle_watches: u16,
    root: String,
    session_timeout_ms: i32,
    timeout: Duration,
    warmup: Duration,
    duration: Duration,
}

impl Plan {
    /// For a new session.
    fn hello(&self) -> Hello {
        Hello { timeout_ms: self.session_timeout_ms, ..Hello::default() }
    }

    fn data(&self) -> Vec<u8> {
        const ALPHABET: &[u8] = b"abcdefghijklmnopqrstuvwxyz";
        let mut data = ALPHABET.repeat(self.size.div_ceil(ALPHABET.len()));
        data.truncate(self.size);
        data
    }

    fn data_root(&self) -> String {
        format!("{}/bench-data", self.root)
    }

    fn node_prefix(&self) -> String {
        format!("{}/n", self.data_root())
    }

    fn created_root(&self) -> String {
        format!("{}/bench-created", self.root)
    }

    fn created_dir(&self, index: usize) -> String {
        format!("{}/c{index}", self.created_root())
    }

    fn created_prefix(&self, index: usize) -> String {
        format!("{}/n", self.created_dir(index))
    }

    fn watched_node(&self) -> String {
        format!("{}/bench-watched", self.root)
    }

    #[cfg(test)]
    fn example() -> Plan {
        Plan {
            workload: Workload::Read,
            mix: None,
            replay: None,
            servers: Vec::new(),
            access: Access::default(),
            connections: 1,
            outstanding: 1,
            rate: None,
            size: 100,
            znodes: 10,
            read_ratio: 0.5,
            persistent: false,
            idle_watches: 0,
            root: "/bench".to_owned(),
            session_timeout_ms: 30_000,
            timeout: Duration::from_secs(5),
            warmup: Duration::ZERO,
            duration: Duration::from_secs(1),
        }
    }
}

/// Runs the command and prints its result.
pub fn run(args: BenchArgs) -> Result<(), Failure> {
    raise_file_limit();
    let runtime = oxkeeper_cli_common::single_threaded_runtime()?;
    let progress = Progress::new(args.progress, args.output);
    match &args.recorded.record {
        Some(file) => runtime.block_on(record(&args, file, progress)),
        None => runtime.block_on(bench(&args, progress)),
    }
}

async fn record(args: &BenchArgs, file: &Path, progress: Progress) -> Result<(), Failure> {
    let (connect, access) = (args.target.connect()?, args.target.access()?);
    let extent = (args.duration, args.recorded.with_data);
    let activity = progress.activity("Recording the requests of clients");
    recording::record(file, (&connect, &access), &args.recorded.admin, extent).await?;
    drop(activity);
    let recording = Recording::read(file)?;
    let requests: usize = recording.connections.iter().map(Vec::len).sum();
    let (connections, seconds) = (recording.connections.len(), recording.span.as_secs_f64());
    let file = file.to_string_lossy();
    output::print(&match args.output.is_json() {
        true => output::json_line(&json!({
            "file": file, "requests": requests, "connections": connections, "duration_s": seconds,
        })),
        false => format!(
            "Recorded {requests} requests of {connections} connections in {seconds:.1} s.\n\
             To replay them, run: oxkeeper bench --replay {file}\n"
        ),
    });
    Ok(())
}

async fn bench(args: &BenchArgs, progress: Progress) -> Result<(), Failure> {
    let plan = Arc::new(plan(args).await?);
    let mut dataset = Dataset::open(plan.clone(), progress).await?;
    tokio::select! {
        made = dataset.create() => made?,
        () = interrupt() => {
            return Err(Failure::new("interrupted while creating the znodes")
                .hint(dataset::removal_hint(&plan.root)));
        }
    }
    let report = match plan.duration.is_zero() {
        true => Ok(None),
        false => result_text(args, &plan, &mut dataset, progress).await.map(Some),
    };
    // A failed run must not leave its znodes behind either.
    if !args.keep {
        let removed = tokio::select! {
            removed = clean_up(&mut dataset) => removed,
            () = interrupt() => Err(Failure::new("interrupted while removing the znodes")
                .hint(dataset::removal_hint(&plan.root))),
        };
        if let Err(failure) = removed {
            dataset.end_activity();
            errln!("{failure}");
        }
    }
    dataset.close().await;
    match (report?, args.output.is_json()) {
        (Some(text), _) => out!("{text}"),
        (None, true) => {
            out!("{}", output::json_line(&json!({ "root": plan.root, "kept": args.keep })))
        }
        (None, false) if args.keep => outln!("Created the znodes below {}.", plan.root),
        (None, false) => outln!("Created the znodes below {} and removed them.", plan.root),
    }
    Ok(())
}

/// Measures the workload, and returns the result in the requested output format.
async fn result_text(
    args: &BenchArgs,
    plan: &Arc<Plan>,
    dataset: &mut Dataset,
    progress: Progress,
) -> Result<String, Failure> {
    let is_json = args.output.is_json();
    if plan.workload.is_comparison() {
        let result = comparison::run(plan, dataset, progress).await?;
        return Ok(if is_json { output::json_line(&result) } else { result.table() });
    }
    let report = load(args, plan, progress).await?;
    Ok(if is_json { report.json() + "\n" } else { report.table() })
}

async fn clean_up(dataset: &mut Dataset) -> Result<(), Failure> {
    dataset.reopen().await?;
    dataset.remove().await
}

async fn plan(args: &BenchArgs) -> Result<Plan, Failure> {
    let connect = args.target.connect()?;
    let root = match &args.root {
        Some(root) => root.clone(),
        None => format!("/oxkeeper-bench-{:x}-{:x}", std::process::id(), crate::unix_ms()),
    };
    if !root.starts_with('/') || root.ends_with('/') || root.contains("//") {
        return Err(Failure::usage(format!("--root '{root}' is not a valid znode path"))
            .hint("Write it as /name or /parent/name."));
    }
    if args.workload == Workload::Lock && args.outstanding > 1 {
        return Err(Failure::usage("the lock workload supports only --outstanding 1")
            .hint("Each step of a lock waits for its reply. For more load, raise --connections."));
    }
    if args.workload != Workload::Watch && (args.persistent || args.idle_watches > 0) {
        return Err(Failure::usage("--persistent and --idle-watches need the watch workload")
            .hint("Add --workload watch."));
    }
    let without_rate = [Workload::Watch, Workload::Session, Workload::Reconnect];
    if args.rate.is_some() && without_rate.contains(&args.workload) {
        return Err(Failure::usage(format!(
            "the {} workload does not support --rate",
            args.workload.name()
        ))
        .hint("Remove --rate, or choose another workload."));
    }
    if args.workload.is_comparison() && (args.rate.is_some() || args.bare) {
        return Err(Failure::usage(format!(
            "the {} workload supports neither --rate nor --bare",
            args.workload.name()
        ))
        .hint("Remove the flag, or choose another workload."));
    }
    let session_timeout_ms = i32::try_from(args.session_timeout.as_millis())
        .map_err(|_| Failure::usage("--session-timeout must not be longer than 24 days"))?;
    let replay = match &args.recorded.replay {
        Some(file) => {
            Some(Replay { recording: Recording::read(file)?.into(), speed: args.recorded.speed })
        }
        None => None,
    };
    let workload = match (&replay, args.mix) {
        (Some(_), _) => Workload::Replay,
        (None, Some(_)) => Workload::Mixed,
        (None, None) => args.workload,
    };
    let (servers, access) = match args.bare {
        true => {
            let address = bare::start(args.size)
                .map_err(|error| Failure::new(format!("cannot start the dummy server: {error}")))?;
            (vec![Target { host: "bare".to_owned(), address }], Access::default())
        }
        false => (servers::resolve(&connect.servers).await?, args.target.access()?),
    };
    let connections = replay.as_ref().map(|replay| replay.recording.connections.len());
    let (warmup, duration) = replay
        .as_ref()
        .map_or((args.warmup, args.duration), |replay| (Duration::ZERO, replay.time()));
    Ok(Plan {
        workload,
        mix: args.mix,
        replay,
        servers,
        access,
        connections: connections.unwrap_or(args.connections),
        outstanding: args.outstanding,
        rate: args.rate,
        size: args.size,
        znodes: args.znodes,
        read_ratio: args.read_ratio,
        persistent: args.persistent,
        idle_watches: args.idle_watches,
        root: format!("{}{root}", connect.chroot),
        session_timeout_ms,
        timeout: args.timeout,
        warmup,
        duration,
    })
}

/// The run itself: connections, warm-up, measured time, and the sum of all threads.
async fn load(args: &BenchArgs, plan: &Arc<Plan>, progress: Progress) -> Result<Report, Failure> {
    let control = Arc::new(Control::new());
    let threads = start_threads(args, plan, &control);
    let activity = progress.activity("Opening the connections");
    let connected = all_connected(plan, &control).await;
    drop(activity);
    if let Err(failure) = connected {
        control.end_ns.store(0, Relaxed);
        join(threads).await?;
        return Err(failure);
    }
    let from_ns = control.clock.now() + plan.warmup.as_nanos() as u64;
    let began_ms = crate::unix_ms() + plan.warmup.as_millis() as u64;
    let planned_end = from_ns + plan.duration.as_nanos() as u64;
    control.end_ns.store(planned_end, Relaxed);
    control.from_ns.store(from_ns, Relaxed);

    let mut cpu_before = 0;
    let run = async {
        tokio::time::sleep(plan.warmup).await;
        cpu_before = cpu_ns();
        tokio::time::sleep(plan.duration).await;
    };
    let interrupted = tokio::select! {
        () = run => false,
        () = progress.report_run(&control) => false,
        () = interrupt() => true,
    };
    let cpu_ns = cpu_ns() - cpu_before;
    let end_ns = control.clock.now().min(planned_end);
    control.end_ns.store(end_ns, Relaxed);
    let results = join(threads).await?;
    if end_ns <= from_ns {
        return Err(Failure::new("interrupted during the warm-up, so nothing was measured"));
    }
    Ok(Report::new(plan, &results, Window { from_ns, began_ms, end_ns, cpu_ns, interrupted }))
}

type LoadThread = std::thread::JoinHandle<std::io::Result<Results>>;

fn start_threads(args: &BenchArgs, plan: &Arc<Plan>, control: &Arc<Control>) -> Vec<LoadThread> {
    // Rounds are kept by one thread.
    let rounds = matches!(plan.workload, Workload::Watch | Workload::Reconnect);
    let count = if rounds { 1 } else { args.threads };
    let count = count.min(plan.connections);
    let start = |number: usize| {
        let (plan, control) = (plan.clone(), control.clone());
        std::thread::spawn(move || {
            let connections: Vec<usize> = (number..plan.connections).step_by(count).collect();
            thread::run(plan, control, |thread| start_tasks(thread, connections))
        })
    };
    (0..count).map(start).collect()
}

fn start_tasks(thread: &Rc<Thread>, connections: Vec<usize>) -> Vec<tokio::task::JoinHandle<()>> {
    use tokio::task::spawn_local;
    let mut tasks = Vec::with_capacity(connections.len() + 1);
    if let Some(replay) = &thread.plan.replay {
        let play = |index| spawn_local(replay::run(thread.clone(), replay.clone(), index));
        return connections.into_iter().map(play).collect();
    }
    match thread.plan.workload {
        Workload::Watch => {
            let round = Rc::new(fan_out::Round::default());
            for index in connections {
                tasks.push(spawn_local(fan_out::watch(thread.clone(), round.clone(), index)));
            }
            tasks.push(spawn_local(fan_out::write(thread.clone(), round)));
        }
        Workload::Reconnect => {
            let round = Rc::new(reconnect::Round::new(connections.len()));
            for index in connections {
                tasks.push(spawn_local(reconnect::run(thread.clone(), round.clone(), index)));
            }
            tasks.push(spawn_local(reconnect::read_on(thread.clone())));
        }
        Workload::Session => {
            for index in connections {
                tasks.push(spawn_local(churn::run(thread.clone(), index)));
            }
        }
        _ => {
            for index in connections {
                tasks.push(spawn_local(closed_loop::run(thread.clone(), index)));
            }
        }
    }
    tasks
}

/// Waits until every connection has its session, so that the measured time starts at full load.
async fn all_connected(plan: &Plan, control: &Control) -> Result<(), Failure> {
    let give_up = tokio::time::Instant::now() + plan.timeout;
    loop {
        let connected = control.connected.load(Relaxed);
        if connected == plan.connections {
            return Ok(());
        }
        if tokio::time::Instant::now() > give_up {
            let last = control.last_error.lock().ok().and_then(|last| last.clone());
            return Err(Failure::new(format!(
                "only {connected} of {} connections got a session within {:?}: {}",
                plan.connections,
                plan.timeout,
                last.unwrap_or_else(|| "the servers did not answer in time".to_owned())
            ))
            .hint(
                "A server accepts at most maxClientCnxns connections from one address (60 by \
                 default). Raise that setting, or use fewer --connections or more servers.",
            ));
        }
        tokio::select! {
            () = tokio::time::sleep(Duration::from_millis(5)) => {}
            () = interrupt() => return Err(Failure::new("interrupted while connecting")),
        }
    }
}

async fn join(threads: Vec<LoadThread>) -> Result<Results, Failure> {
    let mut all = Results::default();
    for thread in threads {
        while !thread.is_finished() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        match thread.join() {
            Ok(Ok(results)) => all.merge(results),
            Ok(Err(error)) => return Err(Failure::new(format!("cannot start a thread: {error}"))),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
    Ok(all)
}

/// Completes at Ctrl-C; never, if the signal cannot be had.
async fn interrupt() {
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// CPU time of this process so far.
fn cpu_ns() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// A connection needs a file descriptor: take as many as are allowed.
fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    // Failing leaves the old limit, and too many connections then say so.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

fn share(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => Err("must be a number between 0 and 1".to_owned()),
    }
}

fn speed(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(speed) if (0.001..=1000.0).contains(&speed) => Ok(speed),
        _ => Err("must be a number from 0.001 to 1000".to_owned()),
    }
}

fn data_size(text: &str) -> Result<usize, String> {
    let bytes = i32::try_from(parse_size(text)?).map_err(|_| "must be less than 2GiB")?;
    Ok(bytes as usize)
}

fn positive(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) | Err(_) => Err("must be a whole number of at least 1".to_owned()),
        Ok(n) => Ok(n),
    }
}

fn znodes(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(n @ 1..=999_999_999) => Ok(n),
        _ => Err("must be a whole number from 1 to 999999999".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_checked_where_they_are_typed() {
        assert!(positive("0").is_err() && positive("x").is_err() && positive("3") == Ok(3));
        assert!(share("1.1").is_err() && share("NaN").is_err() && share("0.5") == Ok(0.5));
        assert!(znodes("1000000000").is_err());
    }
}
