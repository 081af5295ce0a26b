//! Translates a cluster of Pravega's operator, which keeps zoo.cfg and env.sh in a ConfigMap.
//!
//! Its servers store their member list through /data/conf/zoo.cfg. Oxkeeper's entry point uses the
//! same file, so each continues with the list of the other.

use serde_json::json;

use super::{Draft, apache, settings};
use crate::adopt::installation::named;
use crate::objects::{CONFIG_MAP, name_of, text};

pub fn translate(draft: &mut Draft<'_>) {
    let found = draft.found;
    let name = text(&named(&found.pod_spec()["volumes"], "conf")["configMap"]["name"]);
    let Some(files) = found.all(CONFIG_MAP).find(|files| name_of(files) == name) else {
        return draft.refuse(format!("The ConfigMap {name} with its zoo.cfg does not exist."));
    };
    let env = settings::parse(draft, text(&files["data"]["env.sh"]));
    let [domain, server, election, client] =
        ["DOMAIN", "QUORUM_PORT", "LEADER_PORT", "CLIENT_PORT"]
            .map(|name| env.get(name).map_or("", String::as_str));
    if apache::set_addresses(draft, domain, server, election).is_none() {
        draft.refuse(format!("env.sh in the ConfigMap {name} lacks the pods' domain or ports."));
    }

    let mut config = settings::parse(draft, text(&files["data"]["zoo.cfg"]));
    config.insert("clientPort".to_owned(), client.to_owned());
    config.retain(|key, _| key != "reconfigEnabled" && key != "dynamicConfigFile");
    draft.set(json!({"layout": {"reconfig": true}}));
    settings::translate(draft, config);
    for (name, value) in draft.variables() {
        settings::variable(draft, &name, value.as_deref());
    }
    apache::translate(draft, 0, &["/conf"]);
}
