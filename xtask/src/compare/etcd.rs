//! etcd under the mixes: the program in `compat/etcd` is its servers and its load.

use std::process::Command;

use serde::Deserialize;

use super::load::LOADS;
use super::servers::Kind;
use super::table::Samples;
use super::{Effort, Row};
use crate::tools::{self, Failure, Outcome, root, shown, target_dir};

#[derive(Deserialize)]
struct Report {
    throughput: f64,
    p999_ms: f64,
    cpu_us: f64,
}

/// All mixes; it has nothing to set beside the other rows.
pub fn measure(row: Row, effort: &Effort, samples: &mut Samples) -> Outcome {
    if row != Row::Mixes {
        println!("  left out");
        return Ok(());
    }
    let program = target_dir().join("compare/etcd");
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&program).arg(".").current_dir(root().join("compat/etcd"));
    tools::run(&mut build)?;
    for load in LOADS.iter().filter(|load| load.row == row) {
        let mut command = Command::new(&program);
        command.args(["--mix", load.mix()]).arg("--connections").arg(load.connections.to_string());
        command.arg("--duration").arg(format!("{}s", effort.seconds));
        let text = tools::output(&mut command)?;
        let report: Report = serde_json::from_str(&text)
            .map_err(|error| Failure(format!("`{}`: {error}: {text}", shown(&command))))?;
        load.enter(
            Kind::Etcd,
            (report.throughput, report.p999_ms * 1000.0, Some(report.cpu_us)),
            samples,
        );
    }
    Ok(())
}
