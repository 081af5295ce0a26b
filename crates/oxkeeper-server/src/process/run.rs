//! Runs a server as the whole process, from its command line to its exit code.

use std::io::Write;
use std::mem::ManuallyDrop;
use std::sync::{Arc, mpsc};

use oxkeeper_replica::Service;
use sd_notify::NotifyState;

use super::signals::{Dump, Signals};
use super::{logging, reload, system, termination};
use crate::base::lifecycle::Lifecycle;
use crate::client::audit::AuditOutput;
use crate::client::port::ClientPort;
use crate::config::{Invocation, Level, LoadError, Loaded, LogFormat, ServerConfig, Warning};
use crate::server::StartError;
use crate::server::reload::Reloader;
use crate::server::resources::Resources;
use crate::server::running::Running;

/// Runs `oxkeeper server` with these arguments until a signal ends it, and returns the exit code
/// (`docs/spec/operations.md` 9.1).
///
/// This takes over the process: its signals, its logger and its panic hook. It exits by itself if
/// the server fails. Use [`Server::start`](crate::Server::start) inside another program.
pub fn main(args: Vec<String>, format: LogFormat) -> i32 {
    // This comes before the first thread, because it takes some milliseconds once there is one.
    let descriptors = system::provide_descriptors();
    oxkeeper_host::heap::disable_fastbins();
    // Anything that is read from here on may hang, so signals must work already.
    let signals = Signals::take_over().map_err(StartError::from);
    let invocation = Invocation::parse(&args);
    logging::start(format, invocation.as_ref().ok());
    if let Err(error) = descriptors {
        tracing::warn!(%error, "Cannot raise the limit of open files; the current limit stays in force");
    }
    termination::watch_panics();
    let lifecycle = Arc::new(Lifecycle::new(Some(termination::exit_after)));
    let result = lifecycle.fail_on_panic(|| run(&invocation?, &signals?, format, &lifecycle));
    if lifecycle.failure().is_some() {
        // Another thread is about to exit with the code of its failure. This waits for ever.
        lifecycle.failed.wait();
    }
    let result = result.expect("a panic exits the process");
    let code = result.unwrap_or_else(|error| report_start_error(&error));
    termination::announce(code);
    logging::flush();
    code
}

fn run(
    invocation: &Invocation,
    signals: &Signals,
    format: LogFormat,
    lifecycle: &Arc<Lifecycle>,
) -> Result<i32, StartError> {
    let loaded = Loaded::read(invocation)?;
    let config = loaded.config.clone();
    logging::set_level(invocation, &config);
    report(&config, &loaded.warnings);
    if let Some(path) = &config.security.krb5_conf {
        system::name_krb5_conf(path);
    }
    let audit = AuditOutput { format, print: Some(logging::print_patiently) };
    // Neither the resources nor the server are dropped. Joining threads and freeing the tree would
    // only delay the exit.
    let mut resources = ManuallyDrop::new(Resources::new(&config, lifecycle.clone(), None, audit)?);
    // The socket opens first, so that a reload during the start waits instead of failing.
    let reload_socket = reload::listen(resources.runtime());
    // Once a client may have been served, a signal must lead to an orderly shutdown.
    let (stop, stopped) = mpsc::channel();
    let redirect_signals = |server: &Running| signals.redirect(stop, dump(server.port.clone()));
    let after_load = oxkeeper_host::heap::give_back_free_memory;
    let started =
        Running::start(&resources, config, &loaded.outgoing, after_load, redirect_signals);
    let result = started.map(|server| {
        let mut server = ManuallyDrop::new(server);
        if let Some(socket) = reload_socket {
            let reloader = Reloader::new(&server, &resources, loaded);
            let serving = reload::serve(socket, invocation.clone(), reloader, server.saver.clone());
            resources.runtime().spawn(serving);
        }
        // Ready means that the data is loaded and the ports are open. Waiting for a quorum
        // would block `systemctl start` on the first server of an ensemble.
        system::notify_systemd(NotifyState::Ready);
        let code = stopped.recv().unwrap_or(1);
        system::notify_systemd(NotifyState::Stopping);
        server.shut_down(&resources);
        code
    });
    resources.abandon();
    result
}

/// Returns the function that describes the server for the signal QUIT.
fn dump(port: Arc<ClientPort>) -> Dump {
    Arc::new(move || {
        let state = port.shared.state.read();
        format!(
            "state: znodes {} zxid {} clients {} serving {}\n",
            state.tree.len(),
            state.last_zxid(),
            port.len(),
            port.shared.service() == Service::Full
        )
    })
}

/// Logs the configuration and its warnings.
fn report(config: &ServerConfig, warnings: &[Warning]) {
    if let Some(quorum) = &config.quorum {
        logging::set_my_id(quorum.me);
    }
    if let Some(file) = &config.file {
        tracing::info!("Reading configuration from: {}", file.display());
    }
    for warning in warnings {
        match warning.level {
            Level::Info => tracing::info!("{}", warning.text),
            Level::Warn => tracing::warn!("{}", warning.text),
            Level::Error => tracing::error!("{}", warning.text),
        }
    }
    tracing::info!("tickTime set to {} ms", config.tick_ms);
    tracing::info!("minSessionTimeout set to {} ms", config.min_session_timeout_ms);
    tracing::info!("maxSessionTimeout set to {} ms", config.max_session_timeout_ms);
    if let Some(client) = &config.client {
        tracing::info!("clientPortAddress is {client}");
    }
    tracing::info!("autopurge.snapRetainCount set to {}", config.storage.purge_retain);
    match &config.quorum {
        Some(quorum) => tracing::info!("Starting quorum peer, myid={}", quorum.me),
        None => tracing::info!("Starting server"),
    }
}

/// Reports why the server did not start in the log, on stderr and to Kubernetes. Returns the exit
/// code.
fn report_start_error(error: &StartError) -> i32 {
    termination::report(&error.to_string());
    let headline = headline(error);
    match headline {
        Some(headline) => tracing::error!("{headline}: {error}"),
        None => tracing::error!("{error}"),
    }
    if !stdout_is_stderr() {
        // The user who typed the command may have redirected the log.
        let headline = headline.map_or(String::new(), |headline| format!("{headline}\n"));
        let _ = writeln!(std::io::stderr(), "{headline}{error}");
    }
    error.exit_code()
}

/// Returns the line with which Apache ZooKeeper announces the exit code of `error`.
fn headline(error: &StartError) -> Option<&'static str> {
    match (error, error.exit_code()) {
        // The text of this error begins with the line.
        (StartError::Config(LoadError::DataDir { .. }), _) => None,
        (_, 2) => Some("Invalid config, exiting abnormally"),
        (_, 3) => Some("Unable to access datadir, exiting abnormally"),
        _ => None,
    }
}

/// Returns whether stdout and stderr are the same terminal, file or pipe.
fn stdout_is_stderr() -> bool {
    let identity = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
    let of = |stream: &dyn std::os::fd::AsFd| rustix::fs::fstat(stream).map(identity);
    matches!((of(&std::io::stdout()), of(&std::io::stderr())), (Ok(a), Ok(b)) if a == b)
}
