//! Measures how long `oxkeeper test-server` takes from its start until it has answered a client.
//!
//! ```sh
//! cargo build --release
//! cargo run -p oxkeeper-testkit --example time_to_ready -- target/release/oxkeeper
//! ```
//!
//! An optional second argument is the number of starts. The exit code is 1 if the median time until
//! the connect string is printed exceeds 20 ms.

use std::error::Error;
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use oxkeeper_client::{Client, Settings};

const TARGET: Duration = Duration::from_millis(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let program = arguments.next().ok_or("usage: time_to_ready PATH_OF_OXKEEPER [STARTS]")?;
    let starts: usize = arguments.next().map_or(Ok(101), |text| text.parse())?;
    let (mut printed, mut connected) = (Vec::new(), Vec::new());
    for _ in 0..starts.max(1) {
        let begin = Instant::now();
        let mut server = Command::new(&program)
            .arg("test-server")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        BufReader::new(server.stdout.take().ok_or("no output")?).read_line(&mut line)?;
        printed.push(begin.elapsed());
        let client = Client::connect(Settings::new(line.trim())?).await?;
        connected.push(begin.elapsed());
        client.close().await;
        // Waiting closes the server's standard input, which ends it.
        server.wait()?;
    }
    let median = report("connect string printed", printed);
    report("first session open", connected);
    Ok(if median < TARGET { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Prints the distribution of `times`, and returns their median.
fn report(what: &str, mut times: Vec<Duration>) -> Duration {
    times.sort();
    let [median, p90, max] = [50, 90, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
    println!("{what}: median {median:.1?}, p90 {p90:.1?}, max {max:.1?} ({} starts)", times.len());
    median
}
