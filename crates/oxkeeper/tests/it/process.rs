//! Starts the program as a child process, and talks to its ports.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use oxkeeper_testkit::ReservedPort;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::test_dir::TestDir;

/// How long a test waits for anything that should happen at once.
pub const LIMIT: Duration = Duration::from_secs(30);

/// A child process in a process group of its own. Dropping it kills the group.
pub struct Process {
    pub child: Child,
    /// The file that receives standard error, and standard output unless that is a pipe.
    log: Option<PathBuf>,
    /// The directory of a server.
    dir: Option<TestDir>,
    /// The part of standard output that [`Process::wait_for_stdout`] has taken from the pipe.
    printed: Vec<u8>,
}

impl Process {
    /// Starts `command` with the standard streams that it has.
    pub fn start(command: &mut Command) -> Process {
        let child = command.process_group(0).spawn().unwrap();
        Process { child, log: None, dir: None, printed: Vec::new() }
    }

    /// Starts `command` with all of its output going to the file `log`.
    pub fn spawn(mut command: Command, log: &Path) -> Process {
        let file = File::create(log).unwrap();
        let mut process = Process::start(command.stderr(file.try_clone().unwrap()).stdout(file));
        process.log = Some(log.to_owned());
        process
    }

    /// Starts `oxkeeper server` on this zoo.cfg, in which `DIR` stands for a temporary directory.
    pub fn server(config: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Process {
        Process::server_in(TestDir::new(), config, arguments, environment)
    }

    /// Starts a server as [`Process::server`] does, in a directory that the test has prepared.
    pub fn server_in(
        dir: TestDir,
        config: &str,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Process {
        let (file, log) = (dir.path().join("zoo.cfg"), dir.path().join("stderr"));
        fs::write(&file, config.replace("DIR", dir.path().to_str().unwrap())).unwrap();
        let mut process = Process::start(
            Command::new(env!("CARGO_BIN_EXE_oxkeeper"))
                .arg("server")
                .args(arguments)
                .arg(&file)
                .env("OXKEEPER_TERMINATION_LOG", dir.path().join("termination-log"))
                .env_remove("RUST_LOG")
                .envs(environment.iter().copied())
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(File::create(&log).unwrap()),
        );
        (process.log, process.dir) = (Some(log), Some(dir));
        process
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
    }

    /// Returns what the process has written to its log file so far.
    pub fn output(&self) -> String {
        self.log.as_ref().and_then(|log| fs::read_to_string(log).ok()).unwrap_or_default()
    }

    /// Waits until the process has written `text` to the pipe of standard output.
    pub fn wait_for_stdout(&mut self, text: &str) {
        let pipe = self.child.stdout.as_mut().unwrap();
        until(text, || {
            let available = rustix::io::ioctl_fionread(&*pipe).unwrap();
            pipe.take(available).read_to_end(&mut self.printed).unwrap();
            String::from_utf8_lossy(&self.printed).contains(text)
        });
    }

    /// Reads the pipe of standard output to its end, and returns all that it has carried.
    pub fn stdout(&mut self) -> String {
        io::read_to_string(self.printed.chain(self.child.stdout.take().unwrap())).unwrap()
    }

    /// Returns the termination log of a server.
    pub fn termination_log(&self) -> Option<String> {
        fs::read_to_string(self.dir.as_ref()?.path().join("termination-log")).ok()
    }

    /// Waits for the end of the process.
    pub fn end(&mut self) -> ExitStatus {
        let begin = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            assert!(begin.elapsed() < LIMIT, "it does not end: {}", self.output());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Waits for the process to exit by itself. Returns its exit code and the time that this took.
    pub fn exit(&mut self) -> (i32, Duration) {
        let begin = Instant::now();
        (self.end().code().expect("no signal kills it"), begin.elapsed())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = kill_process_group(self.pid(), Signal::KILL);
        let _ = self.child.wait();
    }
}

/// Returns a port that no other test gets while this process runs.
pub fn free_port() -> u16 {
    Box::leak(Box::new(ReservedPort::new().unwrap())).port()
}

/// Waits until `is_so` returns true.
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !is_so() {
        assert!(begin.elapsed() < LIMIT, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn connect(port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    Ok(stream)
}

/// Sends `request` and reads the whole answer.
pub fn ask(port: u16, request: impl AsRef<[u8]>) -> io::Result<String> {
    ask_and_stay(port, request).map(|(text, _)| text)
}

/// Asks as [`ask`] does, and leaves this side of the connection open.
pub fn ask_and_stay(port: u16, request: impl AsRef<[u8]>) -> io::Result<(String, TcpStream)> {
    let mut stream = connect(port)?;
    stream.write_all(request.as_ref())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok((text, stream))
}

pub fn wait_until_it_serves(port: u16) {
    until("the server serves", || ask(port, "srvr").is_ok_and(|text| text.contains("Mode:")));
}
