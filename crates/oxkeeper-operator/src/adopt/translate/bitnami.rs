//! Translates a release of Bitnami's chart, which configures its servers with variables.

use oxkeeper_config::bitnami::{reads, zoo_cfg};
use oxkeeper_operator_core::api::StringMap;
use serde_json::json;

use super::{Draft, apache, settings};
use crate::objects::text;

/// The user of Bitnami's image.
const USER: u32 = 1001;
/// The paths at which the chart mounts its scripts and scratch directories.
const OWN_MOUNTS: [&str; 4] =
    ["/tmp", "/scripts/setup.sh", "/opt/bitnami/zookeeper/conf", "/opt/bitnami/zookeeper/logs"];
/// The variables with the logins of clients, which a JAAS file replaces.
const LOGINS: [&str; 4] =
    ["ZOO_CLIENT_USER", "ZOO_CLIENT_PASSWORD", "ZOO_SERVER_USERS", "ZOO_SERVER_PASSWORDS"];
/// The features that cannot be adopted: the switch of each, and the prefix of its other variables.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("ZOO_TLS_CLIENT_ENABLE", "ZOO_TLS_"),
    ("ZOO_TLS_QUORUM_ENABLE", "ZOO_TLS_"),
    ("ZOO_ENABLE_QUORUM_AUTH", "ZOO_QUORUM_"),
    ("ZOO_RECONFIG_ENABLED", "ZOO_RECONFIG_"),
];

pub fn translate(draft: &mut Draft<'_>) {
    let variables = variables(draft);
    if let Some(level) = variables.get("ZOO_LOG_LEVEL") {
        let level = level.to_uppercase().replace("TRACE", "DEBUG");
        draft.set(json!({"server": {"logLevel": level}}));
    }
    // A standalone server has its id in `myid`, although its zoo.cfg lists no members.
    if let Some((_, id)) = variables.get("ZOO_SERVERS").and_then(|list| list.split_once("::")) {
        draft.set(json!({"layout": {"myidOffset": id.trim().parse::<u32>().ok()}}));
    }
    match zoo_cfg(&variables) {
        Ok(zoo_cfg) => {
            let mut config = settings::parse(draft, &zoo_cfg);
            members(draft, &mut config);
            if config.remove("reconfigEnabled").is_some_and(|enabled| enabled != "false") {
                draft.refuse("reconfigEnabled: The chart does not store changed member lists.");
            }
            settings::translate(draft, config);
        }
        Err(reason) => draft.refuse(format!("{reason}.")),
    }
    apache::translate(draft, USER, &OWN_MOUNTS);
}

/// Returns the variables from which the image makes zoo.cfg, and handles all others.
fn variables(draft: &mut Draft<'_>) -> StringMap {
    let mut kept = StringMap::new();
    for (name, value) in draft.variables() {
        let is_off = |value: &str| !["yes", "true", "1"].contains(&value.to_lowercase().as_str());
        let is_on = !value.as_deref().is_some_and(is_off);
        let is_switch = UNSUPPORTED.iter().any(|(switch, _)| *switch == name);
        let is_unused = LOGINS.contains(&name.trim_end_matches("_FILE"))
            || UNSUPPORTED.iter().any(|(_, prefix)| name.starts_with(prefix));
        match value {
            _ if is_switch && is_on => draft.refuse(format!("{name}: {}", settings::UNSUPPORTED)),
            _ if name == "ZOO_ENABLE_AUTH" && is_on => require_logins(draft),
            _ if is_unused => {}
            Some(value) if reads(&name) && !name.ends_with("_FILE") => {
                kept.insert(name, value);
            }
            _ => settings::variable(draft, &name, value.as_deref()),
        }
    }
    kept
}

/// The user must choose the mode, because only some versions of the image refuse anonymous clients.
fn require_logins(draft: &mut Draft<'_>) {
    let sasl = &draft.values["sasl"];
    if text(&sasl["jaasSecret"]).is_empty()
        || !["optional", "required"].contains(&text(&sasl["clients"]))
    {
        draft.refuse(
            "ZOO_ENABLE_AUTH: Put the same users into a JAAS file in a Secret, and set \
             sasl.jaasSecret and sasl.clients with --values.",
        );
    }
}

/// Takes the `server.N` lines out of `config`. The entry point must be able to generate the same.
fn members(draft: &mut Draft<'_>, config: &mut StringMap) {
    let id = |key: &str| key.strip_prefix("server.")?.parse::<u32>().ok();
    let mut listed: Vec<_> =
        config.iter().filter_map(|(key, line)| Some((id(key)?, line.clone()))).collect();
    listed.sort();
    config.retain(|key, _| id(key).is_none());
    let replicas = &draft.found.set["spec"]["replicas"];
    let is_standalone = listed.is_empty() && *replicas == 1;
    if !is_standalone && (*replicas != listed.len() || adopt_members(draft, &listed).is_none()) {
        draft.refuse(
            "ZOO_SERVERS: It must list exactly the pods of this StatefulSet, by their full DNS \
             names, with consecutive ids and the same ports.",
        );
    }
}

fn adopt_members(draft: &mut Draft<'_>, listed: &[(u32, String)]) -> Option<()> {
    let name = draft.found.name();
    let (first_id, first) = listed.first()?;
    let common = first.strip_prefix(&format!("{name}-0."))?;
    let is_regular = (0..)
        .zip(listed)
        .all(|(n, (id, line))| id - first_id == n && *line == format!("{name}-{n}.{common}"));
    match common.split([':', ';']).collect::<Vec<_>>()[..] {
        [domain, server, election, _client] if is_regular => {
            draft.set(json!({"layout": {"myidOffset": first_id}}));
            apache::set_addresses(draft, domain, server, election)
        }
        _ => None,
    }
}
