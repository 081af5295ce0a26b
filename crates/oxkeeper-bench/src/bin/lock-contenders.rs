//! The Rust clients of the lock campaign in `compat/recipes`. They compete with `Lock` or
//! `Election` until standard input ends.
//!
//! The argument is a plan as `contenders.py` writes it. `events.py` describes the output.

use std::error::Error;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};
use std::{env, io};

use oxkeeper_client::{Client, Election, Lock, LockError, Naming, Settings, State};
use oxkeeper_common::bounded;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::{sleep, timeout};

const TICK: Duration = Duration::from_millis(50);
/// A tick that is later than this is reported as a pause of the process.
const PAUSE: Duration = Duration::from_millis(100);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let plan = env::args().nth(1).ok_or("the argument must be the file of a plan")?;
    for line in bounded::read_to_string(plan)?.lines() {
        tokio::spawn(Contender::parse(line)?.run());
    }
    tokio::spawn(report_pauses());
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}

fn emit(name: &str, kind: &str, detail: impl Display) {
    let now = clock_gettime(ClockId::Monotonic);
    println!("{}.{:09} {name} {kind} {detail}", now.tv_sec, now.tv_nsec);
}

async fn report_pauses() {
    let mut previous = Instant::now();
    loop {
        sleep(TICK).await;
        let late = previous.elapsed().saturating_sub(TICK);
        previous = Instant::now();
        if late > PAUSE {
            emit("oxkeeper", "paused", late.as_secs_f64());
        }
    }
}

fn session(client: &Client) -> String {
    format!("{:#x}", client.session().map_or(0, |session| session.id))
}

/// Reports the connections of a session. These events end no hold, because the guard must do that.
async fn report_states(name: String, client: Client) {
    let mut states = client.states();
    while states.changed().await.is_ok() {
        match client.state() {
            State::Connected => emit(&name, "connected", session(&client)),
            _ => emit(&name, "disconnected", ""),
        }
    }
}

/// One client with a session of its own.
struct Contender {
    name: String,
    is_election: bool,
    path: String,
    settings: Settings,
    hold: Duration,
    random: DefaultHasher,
    naming: Naming,
}

impl Contender {
    fn parse(line: &str) -> Result<Contender, Box<dyn Error>> {
        let words = Vec::from_iter(line.split(' '));
        let [name, recipe, path, hosts, session_ms, hold_ms, seed, naming] = words[..] else {
            return Err(format!("not a line of a plan: {line}").into());
        };
        let session_timeout = Duration::from_millis(session_ms.parse()?);
        let mut random = DefaultHasher::new();
        seed.hash(&mut random);
        Ok(Contender {
            name: name.to_owned(),
            is_election: recipe == "Election",
            path: path.to_owned(),
            settings: Settings { session_timeout, ..Settings::new(hosts)? },
            hold: Duration::from_millis(hold_ms.parse()?),
            random,
            naming: match naming {
                "curator-latch" => Naming::CuratorLatch,
                "kazoo" => Naming::Kazoo,
                _ => Naming::CuratorMutex,
            },
        })
    }

    /// Returns a number from 0 to 1.
    fn random(&mut self) -> f64 {
        self.random.write_u8(0);
        self.random.finish() as f64 / u64::MAX as f64
    }

    async fn run(mut self) {
        loop {
            let client = Client::open(self.settings.clone(), |_| ());
            tokio::spawn(report_states(self.name.clone(), client.clone()));
            while !client.state().is_final() {
                if let Err(error) = self.contend(&client).await {
                    emit(&self.name, "error", error);
                    sleep(PAUSE).await;
                }
            }
            emit(&self.name, "lost", "");
        }
    }

    async fn contend(&mut self, client: &Client) -> Result<(), LockError> {
        // A third of the attempts are cancelled, most of them during their first requests.
        let is_cancelled = self.random() < 1.0 / 3.0;
        let early = Duration::from_secs_f64(self.random().powi(8));
        let acquire = async {
            if self.is_election {
                let election = Election::new(client, &self.path).with_naming(self.naming);
                election.campaign(self.name.as_str()).await
            } else {
                Lock::new(client, &self.path).with_naming(self.naming).acquire().await
            }
        };
        let Ok(guard) = timeout(if is_cancelled { early } else { Duration::MAX }, acquire).await
        else {
            emit(&self.name, "cancelled", "");
            return Ok(());
        };
        let guard = guard?;
        loop {
            emit(&self.name, "acquired", format!("{} token {}", session(client), guard.token()));
            let hold = self.hold.mul_f64(0.5 + self.random());
            let is_interrupted = timeout(hold, guard.interrupted()).await.is_ok();
            emit(&self.name, if is_interrupted { "suspended" } else { "released" }, "");
            if self.random() < 0.5 {
                // The guard is dropped, possibly without a connection.
                return Ok(());
            }
            if !is_interrupted || !guard.resumed().await {
                return guard.release().await;
            }
        }
    }
}
