//! Uses `loom` to check that no interleaving of threads loses a connection's wake-up. The
//! connection's task, the replica's thread and the client are minimal models, but they use the same
//! [`Wake`] as the server.

use loom::sync::{Arc, Condvar, Mutex, MutexGuard};
use loom::thread;
use oxkeeper_replica::Written;
use oxkeeper_replica::client::wake::Wake;

/// A value whose changes a thread can wait for.
struct Waited<T> {
    value: Mutex<T>,
    changed: Condvar,
}

impl<T> Waited<T> {
    fn new(value: T) -> Waited<T> {
        Waited { value: Mutex::new(value), changed: Condvar::new() }
    }

    fn change(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.value.lock().unwrap());
        self.changed.notify_all();
    }

    /// Waits until `take` returns `Some`.
    fn wait<R>(&self, mut take: impl FnMut(&mut T) -> Option<R>) -> R {
        let mut value = self.value.lock().unwrap();
        loop {
            if let Some(found) = take(&mut value) {
                return found;
            }
            value = self.changed.wait(value).unwrap();
        }
    }
}

/// How the connection ends.
#[derive(Clone, Copy, PartialEq)]
enum End {
    /// The client has all its replies.
    Client,
    /// The last request was a closeSession.
    Session,
    /// The server shuts down, at any time.
    Server,
}

#[derive(Clone, Copy)]
struct Scenario {
    /// Requests that the client sends at once.
    requests: u32,
    /// The number of requests in flight at which the task pauses.
    in_flight: u32,
    /// Replies that the socket takes before the client reads.
    capacity: u32,
    end: End,
    /// Whether the replica writes replies itself instead of waking the task.
    direct: bool,
}

/// The state that the client's lock guards.
#[derive(Default)]
struct Inner {
    wake: Wake,
    out: u32,
    pending: u32,
    closing: bool,
}

#[derive(Default)]
struct Writer {
    output: u32,
    capacity: u32,
    closing: bool,
}

/// The events that end the task's sleep. A wake-up that comes before the sleep is not lost.
#[derive(Default)]
struct Alarm {
    woken: bool,
    end_of_input: bool,
}

#[derive(Default)]
struct Requests {
    arrived: u32,
    disconnected: bool,
}

struct Connection {
    scenario: Scenario,
    inner: Mutex<Inner>,
    writer: Mutex<Writer>,
    alarm: Waited<Alarm>,
    /// The requests that the task has passed to the replica.
    requests: Waited<Requests>,
    /// The number of replies that the client has received.
    replies: Waited<u32>,
}

impl Connection {
    fn new(scenario: Scenario) -> Arc<Connection> {
        Arc::new(Connection {
            scenario,
            inner: Mutex::default(),
            writer: Mutex::new(Writer { capacity: scenario.capacity, ..Writer::default() }),
            alarm: Waited::new(Alarm::default()),
            requests: Waited::new(Requests::default()),
            replies: Waited::new(0),
        })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap()
    }

    fn signal(&self) {
        self.alarm.change(|alarm| alarm.woken = true);
    }

    // ---- the replica's thread

    fn replica(&self) {
        for request in 1..=self.scenario.requests {
            let arrived = self.requests.wait(|requests| {
                let arrived = requests.arrived > 0;
                requests.arrived -= u32::from(arrived);
                (arrived || requests.disconnected).then_some(arrived)
            });
            if !arrived {
                return;
            }
            let mut inner = self.inner();
            inner.pending -= 1;
            inner.out += 1;
            let closes_session = self.scenario.end == End::Session;
            inner.closing |= closes_session && request == self.scenario.requests;
            let claimed = inner.wake.claim();
            drop(inner);
            assert!(claimed, "every batch of this replica has one reply");
            if self.scenario.direct { self.reply() } else { self.wake() }
        }
    }

    /// Models `Client::wake`.
    fn wake(&self) {
        self.inner().wake.woken();
        self.signal();
    }

    /// Models `Client::write`.
    fn reply(&self) {
        let written = match self.writer.try_lock() {
            Err(_) => Written::NotAll,
            Ok(mut writer) => {
                self.try_write(&mut writer);
                if writer.output == 0 { Written::All } else { Written::NotAll }
            }
        };
        let mut inner = self.inner();
        let closing = inner.closing;
        let wake = inner.wake.written(written, closing);
        drop(inner);
        if wake {
            self.signal();
        }
    }

    /// Writes leftover output and then new output. Returns how many replies the socket accepted.
    fn try_write(&self, writer: &mut Writer) -> u32 {
        let left = self.write_taken(writer);
        if writer.output > 0 {
            return left;
        }
        let mut inner = self.inner();
        writer.output = std::mem::take(&mut inner.out);
        writer.closing |= inner.closing;
        drop(inner);
        left + self.write_taken(writer)
    }

    fn write_taken(&self, writer: &mut Writer) -> u32 {
        let taken = writer.output.min(writer.capacity);
        writer.output -= taken;
        writer.capacity -= taken;
        if taken > 0 {
            self.replies.change(|replies| *replies += taken);
        }
        taken
    }

    // ---- the connection's task

    fn task(&self) {
        let mut input = self.scenario.requests;
        loop {
            let paused = self.on_input(&mut input);
            let (written, closing) = self.write();
            if closing {
                break;
            }
            if paused && written > 0 {
                continue;
            }
            let woken = self.alarm.wait(|alarm| {
                let woken = std::mem::take(&mut alarm.woken);
                // A paused task does not read, and so does not see the end.
                (woken || !paused && alarm.end_of_input).then_some(woken)
            });
            if !woken {
                break;
            }
        }
        self.requests.change(|requests| requests.disconnected = true);
    }

    /// Models `Client::on_input`. Returns whether the task has paused.
    fn on_input(&self, input: &mut u32) -> bool {
        let mut inner = self.inner();
        if inner.closing {
            inner.wake.set_paused(false);
            return false;
        }
        let taken = (*input).min(self.scenario.in_flight - inner.pending);
        *input -= taken;
        inner.pending += taken;
        let paused = *input > 0;
        inner.wake.set_paused(paused);
        drop(inner);
        if taken > 0 {
            self.requests.change(|requests| requests.arrived += taken);
        }
        paused
    }

    /// Writes all output while the client reads. Returns the number of replies, and `closing`.
    fn write(&self) -> (u32, bool) {
        let mut written = 0;
        loop {
            let mut writer = self.writer.lock().unwrap();
            written += self.try_write(&mut writer);
            if writer.output == 0 {
                return (written, writer.closing);
            }
            writer.capacity += 1;
        }
    }
}

/// Checks one scenario. A lost wake-up leaves the task asleep, which loom reports as a deadlock.
fn run(scenario: Scenario) {
    let mut model = loom::model::Builder::new();
    // Three preemptions suffice: every known lost wake-up needs only one or two.
    model.preemption_bound = Some(3);
    model.check(move || {
        let connection = Connection::new(scenario);
        let (task, replica) = (connection.clone(), connection.clone());
        let task = thread::spawn(move || task.task());
        let replica = thread::spawn(move || replica.replica());
        match scenario.end {
            End::Client => {
                connection.replies.wait(|replies| (*replies == scenario.requests).then_some(()));
                connection.alarm.change(|alarm| alarm.end_of_input = true);
            }
            End::Session => {}
            End::Server => {
                connection.inner().closing = true;
                connection.wake();
            }
        }
        task.join().unwrap();
        replica.join().unwrap();
        if scenario.end == End::Session {
            connection.replies.wait(|replies| (*replies == scenario.requests).then_some(()));
        }
    });
}

const DIRECT: Scenario =
    Scenario { requests: 2, in_flight: 1, capacity: u32::MAX, end: End::Client, direct: true };

#[test]
fn a_task_that_pauses_while_its_output_is_written_is_woken() {
    run(DIRECT);
}

#[test]
fn replies_that_nobody_waits_for_need_no_wake_up() {
    run(Scenario { in_flight: 2, ..DIRECT });
}

#[test]
fn what_the_socket_does_not_take_at_once_is_written_by_the_task() {
    run(Scenario { in_flight: 2, capacity: 0, ..DIRECT });
}

#[test]
fn a_connection_whose_socket_is_full_ends_all_the_same() {
    run(Scenario { in_flight: 2, capacity: 0, end: End::Session, ..DIRECT });
    run(Scenario { requests: 1, capacity: 0, end: End::Server, ..DIRECT });
}

#[test]
fn a_woken_task_writes_all_replies() {
    run(Scenario { direct: false, ..DIRECT });
}

#[test]
fn the_end_of_a_session_ends_its_connection_after_the_last_reply() {
    run(Scenario { end: End::Session, ..DIRECT });
}

#[test]
fn a_server_that_shuts_down_ends_the_connection() {
    run(Scenario { requests: 1, end: End::Server, ..DIRECT });
}
