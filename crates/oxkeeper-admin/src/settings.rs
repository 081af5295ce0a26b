//! Finds the settings that differ between the members.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use crate::answers::settings::Settings;
use crate::ensemble::{Inspector, SETTINGS, Server};
use crate::missing_answers::MissingAnswers;

/// A setting that does not have the same value on all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// Its name in `zoo.cfg`.
    pub name: String,
    /// Its value on each server that reports it, by the server's name.
    pub values: BTreeMap<String, String>,
}

/// The result of comparing the members' settings.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Differences {
    /// The settings that differ, except those that are expected to, such as ids and ports.
    pub settings: Vec<Difference>,
    /// The names of the settings that at least two servers report. Servers do not report all.
    pub compared: Vec<String>,
    /// One sentence for each group of servers that did not answer.
    pub problems: Vec<String>,
}

impl Differences {
    /// Asks all servers for their settings, and compares them.
    pub async fn ask(inspector: &Arc<Inspector>, servers: &[Server]) -> Differences {
        let answers = inspector.ask_all(servers, &SETTINGS).await;
        let (mut problems, mut all) = (MissingAnswers::default(), Vec::new());
        for (server, answer) in servers.iter().zip(answers) {
            let mut settings = shared(server);
            settings.extend(problems.take("the settings", server, answer).unwrap_or_default());
            all.push((server.name(), settings));
        }
        Differences { problems: problems.sentences(), ..Differences::of(&all) }
    }

    /// Compares the settings of the named servers.
    pub fn of(servers: &[(String, Settings)]) -> Differences {
        let mut by_name: BTreeMap<&String, BTreeMap<String, String>> = BTreeMap::new();
        for (server, settings) in servers {
            for (name, value) in settings.iter().filter(|(name, _)| !differs_naturally(name)) {
                by_name.entry(name).or_default().insert(server.clone(), value.clone());
            }
        }
        by_name.retain(|_, values| values.len() > 1);
        let compared = by_name.keys().map(|name| (*name).clone()).collect();
        by_name.retain(|_, values| values.values().min() != values.values().max());
        let settings = by_name.into_iter();
        let settings = settings.map(|(name, values)| Difference { name: name.clone(), values });
        Differences { settings: settings.collect(), compared, problems: Vec::new() }
    }
}

/// Returns the settings of `server` that should be equal on all members. Those of a server without
/// evidence come from `conf`, of which only the values that Apache ZooKeeper shares are used.
pub(crate) fn shared(server: &Server) -> Settings {
    const IN_CONF: [&str; 5] =
        ["tickTime", "initLimit", "syncLimit", "minSessionTimeout", "maxSessionTimeout"];
    let number = |name: &str| {
        let value: i64 = server.tracked.settings.get(name)?.parse().ok()?;
        Some((name.to_owned(), value.to_string()))
    };
    match server.evidence() {
        Some(evidence) => evidence.settings.clone(),
        None => IN_CONF.into_iter().filter_map(number).collect(),
    }
}

fn differs_naturally(name: &str) -> bool {
    matches!(name, "serverId" | "peerType" | "dataDirSize" | "dataLogSize")
        || ["Port", "Address", "Dir"].iter().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answers::settings::{of_json, of_text};

    #[test]
    fn text_and_json_are_compared_without_ids_ports_and_directories() {
        let conf = "clientPort=1\ndataDir=/a\ndataDirSize=5\ntickTime=2000\nmaxClientCnxns=60\n\
                    serverId=1\ninitLimit=10\nmembership: \nserver.1=a:1:2\nversion=0";
        let json = r#"{"client_port":2,"data_dir":"/b","tick_time":3000,"max_client_cnxns":60,
                       "server_id":2,"command":"configuration","error":null}"#;
        let json = of_json(&serde_json::from_str(json).unwrap());
        let found = Differences::of(&[("a".to_owned(), of_text(conf)), ("b".to_owned(), json)]);
        assert_eq!(found.compared, ["maxClientCnxns", "tickTime"]);
        let [Difference { name, values }] = &found.settings[..] else { panic!("{found:?}") };
        assert_eq!([name, &values["a"], &values["b"]], ["tickTime", "2000", "3000"]);
    }
}
