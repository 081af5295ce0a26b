//! Answers `oxkeeper reload` and `oxkeeper save` on the socket that [`oxkeeper_api::reload`]
//! describes.
//!
//! An abstract socket has no file permissions, so the kernel's peer credentials decide who is
//! served. Nothing is read from any other caller, and its connection is closed at once.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_api::reload::{Answer, Outcome, Request, socket_name};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Runtime;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::logging;
use crate::base::random::random;
use crate::config::{Form, Invocation, Loaded};
use crate::driver::disk::Saver;
use crate::server::reload::Reloader;

/// Maximum length of a request.
const MAX_REQUEST_BYTES: u64 = 1024;
/// How long a caller may take to send its request, and to read the answer.
const CALLER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a reload waits for an earlier one, which may hang on a file system.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failed `accept`, as when the process has no file descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Opens the socket. A failure is only logged, because the server works without it.
pub(super) fn listen(runtime: &Runtime) -> Option<UnixListener> {
    let _inside = runtime.enter();
    let listener = UnixListener::bind(format!("\0{}", socket_name(std::process::id(), random())));
    let warn = |error: &io::Error| {
        tracing::warn!(
            "Cannot open a Unix socket, so `oxkeeper reload` and `oxkeeper save` will not work: {error}"
        );
    };
    listener.inspect_err(warn).ok()
}

/// Answers requests until the process ends.
pub(super) async fn serve(
    listener: UnixListener,
    invocation: Invocation,
    reloader: Reloader,
    saver: Saver,
) {
    let handler = Arc::new(Handler { invocation, reloader: Mutex::new(reloader), saver });
    loop {
        match listener.accept().await {
            // An error of either function means that the caller has gone or stalls.
            Ok((stream, _)) if is_allowed(&stream) => {
                tokio::spawn(handler.clone().converse(stream));
            }
            Ok((stream, _)) => drop(refuse(stream)),
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// Allows root and the server's own user. A process of another container that shares the network
/// has the process id 0 here, and its user id proves nothing.
fn is_allowed(stream: &UnixStream) -> bool {
    let users = [0, rustix::process::geteuid().as_raw()];
    stream.peer_cred().is_ok_and(|peer| users.contains(&peer.uid()) && peer.pid() != Some(0))
}

/// Sends the refusal without waiting. It fits into the buffer of a new socket.
fn refuse(stream: UnixStream) -> io::Result<()> {
    let reason = "permission denied. Run the command as root or as the server's own user";
    stream.into_std()?.write_all(line(&Err(reason.to_owned())).as_bytes())
}

fn line(answer: &Answer) -> String {
    serde_json::to_string(answer).expect("an answer consists of text and numbers") + "\n"
}

struct Handler {
    invocation: Invocation,
    reloader: Mutex<Reloader>,
    saver: Saver,
}

impl Handler {
    async fn converse(self: Arc<Self>, mut stream: UnixStream) -> io::Result<()> {
        let mut request = Vec::new();
        let mut reader = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES));
        timeout(CALLER_TIMEOUT, reader.read_until(b'\n', &mut request)).await??;
        let answer = match serde_json::from_slice::<Request>(&request) {
            Ok(request) if request.save => spawn_blocking(move || self.save()).await?,
            Ok(request) => {
                let answer = spawn_blocking(move || self.handle(request)).await?;
                log(&answer);
                answer
            }
            Err(_) => Err("the server does not understand the request".to_owned()),
        };
        timeout(CALLER_TIMEOUT, stream.write_all(line(&answer).as_bytes())).await?
    }

    fn save(&self) -> Answer {
        tracing::info!("Saving the data, as `oxkeeper save` has asked");
        let log = |reason: &String| tracing::error!("Cannot save the data: {reason}");
        let mut outcome = Outcome::default();
        outcome.snapshot = Some(self.saver.save().inspect_err(log)?);
        outcome.pid = std::process::id();
        Ok(outcome)
    }

    fn handle(&self, request: Request) -> Answer {
        let busy = "an earlier reload is still reading its files";
        let mut reloader = self.reloader.try_lock_for(TURN_TIMEOUT).ok_or(busy)?;
        let mut outcome = match request.audit_only {
            true => reloader.reopen_audit_file()?,
            false => self.reload(&mut reloader)?,
        };
        outcome.pid = std::process::id();
        Ok(outcome)
    }

    fn reload(&self, reloader: &mut Reloader) -> Answer {
        if let Form::File(path) = &self.invocation.form
            && path.metadata().is_ok_and(|found| !found.is_file())
        {
            let path = path.display();
            return Err(format!("{path} is not a regular file, so it cannot be read again"));
        }
        let new = Loaded::read(&self.invocation).map_err(|error| error.to_string())?;
        let mut outcome = reloader.apply(&new)?;
        if logging::set_level(&self.invocation, &new.config) {
            outcome.applied.insert("log level".to_owned());
        }
        Ok(outcome)
    }
}

fn log(answer: &Answer) {
    match answer {
        Err(reason) => tracing::error!("The reload has failed, and changed no setting: {reason}"),
        Ok(Outcome { applied, reopened, needs_restart, warnings, .. }) => {
            warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            tracing::info!(?applied, ?reopened, "The reload is complete");
            if !needs_restart.is_empty() {
                tracing::warn!(settings = ?needs_restart, "Some changes apply only after a restart");
            }
        }
    }
}
