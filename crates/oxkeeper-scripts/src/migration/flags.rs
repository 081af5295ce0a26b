//! What was said to the Java machine, and what becomes of it.

use std::collections::BTreeMap;

use oxkeeper_admin::Finding;

use crate::flags::{Flag, listed, property, settings};

pub const OF: &str = "JVM flags";

/// Beginnings of flags, what becomes of them, and what there is instead.
const KINDS: [(&[&str], &str, Option<&str>); 5] = [
    (
        &["-Xm", "-Xs", "-XX:", "-Xlog", "-Xloggc", "-verbose:gc", "-server", "-d64"],
        "size and tune a heap, which there is not",
        None,
    ),
    (
        &["-javaagent:"],
        "loads code into a Java machine, which there is not",
        Some(
            "of a metrics exporter: all its series are built in. Write metricsProvider.className=\
             org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider and metricsProvider.httpPort",
        ),
    ),
    (
        &["-Dcom.sun.management", "-Dzookeeper.jmx", "-Djava.rmi"],
        "open JMX, which there is not",
        Some("ask mntr, the AdminServer or the metrics port: they tell the same"),
    ),
    (
        &[
            "-Dlog4j",
            "-Dlogback",
            "-Dzookeeper.log",
            "-Dzookeeper.root.logger",
            "-Dzookeeper.console",
        ],
        "configure a logger of Java: the log goes to stdout",
        None,
    ),
    (&["-agentlib", "-Xrun", "-Xdebug", "-ea", "-esa"], "are for debugging Java", None),
];

/// What to know about these words; those that the server understands are its own business.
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

/// Returns a flag without the value of a property or the options of an agent, which may be secrets.
fn shown(word: &str) -> &str {
    match word.starts_with("-X") {
        true => word,
        false => word.split('=').next().unwrap_or(word),
    }
}

/// Says where the settings among `flags` come from, and which flags of Java's security are lost.
pub fn sources(flags: &[Flag]) -> Vec<Finding> {
    let mut by_origin: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, (flag, _)) in settings(flags) {
        by_origin.entry(&flag.origin).or_default().push(name);
    }
    let applied = by_origin.into_iter().map(|(origin, names)| {
        Finding::ok(OF, format!("`oxkeeper control` applies from {origin}: {}", listed(names)))
    });
    applied.chain(of_java_security(flags)).collect()
}

/// Returns a warning if `flags` configure Java's own security providers.
pub fn of_java_security(flags: &[Flag]) -> Option<Finding> {
    let names = flags.iter().filter_map(|flag| Some(property::split(&flag.text)?.0));
    let names = listed(names.filter(|name| property::is_of_java_security(name)));
    let what = format!("{names}: configure Java's own security providers, and are not applied");
    (!names.is_empty()).then(|| Finding::warning(OF, what, "use the ssl.* settings instead"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_without_a_meaning_are_told_together_and_others_not_at_all() {
        let words =
            ["-Xmx1g", "-Dzookeeper.skipACL=yes", "-XX:+UseG1GC", "-Dcom.sun.management.jmxremote"];
        let said: Vec<_> = judge(words).into_iter().map(|finding| finding.what).collect();
        assert_eq!(
            said,
            [
                "-Xmx1g -XX:+UseG1GC: size and tune a heap, which there is not",
                "-Dcom.sun.management.jmxremote: open JMX, which there is not"
            ]
        );
    }
}
