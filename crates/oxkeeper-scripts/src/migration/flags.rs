//! Explains which JVM flags Oxkeeper applies, which it ignores, and what replaces those.

use std::collections::BTreeMap;

use oxkeeper_admin::Finding;

use crate::flags::{Flag, listed, restrictions, settings};

pub const OF: &str = "JVM flags";

/// The kinds of ignored flags: their prefixes, why they are ignored, and what to use instead.
const KINDS: [(&[&str], &str, Option<&str>); 5] = [
    (
        &["-Xm", "-Xs", "-XX:", "-Xlog", "-Xloggc", "-verbose:gc", "-server", "-d64"],
        "ignored, because there is no JVM and no heap to size",
        None,
    ),
    (
        &["-javaagent:"],
        "ignored, because there is no JVM to load an agent into",
        Some(
            "if the agent exports metrics, use the built-in Prometheus endpoint: set \
             metricsProvider.httpPort and \
             metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        ),
    ),
    (
        &["-Dcom.sun.management", "-Dzookeeper.jmx", "-Djava.rmi"],
        "ignored, because there is no JMX",
        Some("move monitoring that uses JMX to the Prometheus endpoint, mntr or the AdminServer"),
    ),
    (
        &[
            "-Dlog4j",
            "-Dlogback",
            "-Dzookeeper.log",
            "-Dzookeeper.root.logger",
            "-Dzookeeper.console",
        ],
        "Oxkeeper logs to standard output, and takes only the log level from a Java logging \
         configuration",
        None,
    ),
    (
        &["-agentlib", "-Xrun", "-Xdebug", "-ea", "-esa"],
        "ignored, because there is no JVM to debug",
        None,
    ),
];

/// Returns one finding for each kind of ignored flag among `words`.
pub fn judge<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<Finding> {
    let mut found: Vec<(usize, Vec<&str>)> = Vec::new();
    for word in words {
        let fits =
            |(begins, _, _): &(&[&str], _, _)| begins.iter().any(|begin| word.starts_with(begin));
        let Some(kind) = KINDS.iter().position(fits) else { continue };
        match found.iter_mut().find(|(other, _)| *other == kind) {
            Some((_, words)) => words.push(word),
            None => found.push((kind, vec![word])),
        }
    }
    found.sort_unstable();
    let finding = |(kind, words): (usize, Vec<&str>)| {
        let (_, what, instead) = KINDS[kind];
        let what =
            format!("{}: {what}", words.into_iter().map(shown).collect::<Vec<_>>().join(" "));
        match instead {
            Some(instead) => Finding::warning(OF, what, instead),
            None => Finding::ok(OF, what),
        }
    };
    found.into_iter().map(finding).collect()
}

/// Proposes `oxkeeper.memoryLimit` in place of the last `-Xmx` among `words`, which has kept a leak
/// from taking the memory of the host.
pub fn propose_memory_limit<'a>(words: impl IntoIterator<Item = &'a str>) -> Option<Finding> {
    let heap = words.into_iter().filter_map(|word| word.strip_prefix("-Xmx")).last()?;
    let digits = heap.trim_end_matches(char::is_alphabetic);
    let shift = ["", "k", "m", "g", "t"]
        .iter()
        .position(|it| heap[digits.len()..].eq_ignore_ascii_case(it))?;
    let mebibytes = digits.parse::<u64>().ok()?.checked_mul(1 << (10 * shift))? >> 20;
    // The limit also covers the program and its buffers, which a JVM has outside its heap.
    let limit = mebibytes + 128;
    let text = format!(
        "-Xmx{heap} does not limit Oxkeeper. If other services share this host and no control group \
         limits the server, add oxkeeper.memoryLimit={limit}MiB to the configuration file"
    );
    Some(Finding::ok("memory", text))
}

/// Returns a flag without the value of a property or the options of an agent, which may be secrets.
fn shown(word: &str) -> &str {
    match word.starts_with("-X") {
        true => word,
        false => word.split('=').next().unwrap_or(word),
    }
}

/// Says where the settings among `flags` come from, and which restrictions are lost.
pub fn sources(flags: &[Flag]) -> Vec<Finding> {
    let mut by_origin: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, (flag, _)) in settings(flags) {
        by_origin.entry(&flag.origin).or_default().push(name);
    }
    let applied = by_origin.into_iter().map(|(origin, names)| {
        Finding::ok(
            OF,
            format!("`oxkeeper control` applies these flags from {origin}: {}", listed(names)),
        )
    });
    applied.chain(lost_restrictions(flags)).collect()
}

/// Returns warnings that name each ignored flag which may restrict Apache ZooKeeper.
pub fn lost_restrictions(flags: &[Flag]) -> impl Iterator<Item = Finding> {
    restrictions::ignored(flags).map(|(subject, names)| {
        let what = format!("{names}: ignored, because these flags configure {}", subject.name);
        Finding::warning(OF, what, subject.remedy)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_heap_size_becomes_a_memory_limit() {
        for heap in ["-Xmx1G", "-Xmx1024m", "-Xmx1073741824"] {
            let finding = propose_memory_limit(["-Xmx9g", heap, "-Xms1m"]).unwrap();
            assert!(finding.what.contains("oxkeeper.memoryLimit=1152MiB"), "{heap}");
        }
        for word in ["-Xms1g", "-Xmx", "-Xmx1x", "-Xmx99999999999999999t", "-Xmx${HEAP}m"] {
            assert!(propose_memory_limit([word]).is_none(), "{word}");
        }
    }

    #[test]
    fn flags_without_a_meaning_are_told_together_and_others_not_at_all() {
        let words =
            ["-Xmx1g", "-Dzookeeper.skipACL=yes", "-XX:+UseG1GC", "-Dcom.sun.management.jmxremote"];
        let said: Vec<_> = judge(words).into_iter().map(|finding| finding.what).collect();
        assert_eq!(
            said,
            [
                "-Xmx1g -XX:+UseG1GC: ignored, because there is no JVM and no heap to size",
                "-Dcom.sun.management.jmxremote: ignored, because there is no JMX"
            ]
        );
    }
}
