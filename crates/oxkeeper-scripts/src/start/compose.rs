//! The defaults of older images on which Compose files depend. Only the image for Compose has them.

use super::official;
use super::variables::Variables;

/// Adds the variables that are not set. Each image reads only its own.
pub fn add_defaults(variables: &mut Variables) {
    let text = |name| variables.get(name).unwrap_or_default();
    // The official image of ZooKeeper 3.4 has the client port outside the `server.N` lines.
    let settings =
        ["ZOO_SERVERS", "ZOO_CFG_EXTRA", "JVMFLAGS", "SERVER_JVMFLAGS"].map(text).concat();
    if official::names_members(variables)
        && !settings.contains(';')
        && !settings.contains("lientPort")
    {
        let port = variables.get("ZOO_PORT").unwrap_or("2181");
        let extra = format!("{} clientPort={port}", text("ZOO_CFG_EXTRA"));
        variables.0.insert("ZOO_CFG_EXTRA".to_owned(), extra);
    }
    // Health checks call the AdminServer. That of Bitnami's image listens on loopback.
    for name in ["ZOO_ADMINSERVER_ENABLED", "ZOO_ENABLE_ADMIN_SERVER"] {
        variables.0.entry(name.to_owned()).or_insert_with(|| "true".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_port_is_added_only_if_there_would_be_none() {
        for (servers, extra, is_added) in [
            ("server.1=a:1:2", "snapCount=9", true),
            ("server.1=a:1:2;2182", "", false),
            ("server.1=a:1:2", "secureClientPort=2281", false),
        ] {
            let mut variables =
                Variables::of(&[("ZOO_SERVERS", servers), ("ZOO_CFG_EXTRA", extra)]);
            add_defaults(&mut variables);
            let zoo_cfg = official::layout(&variables).zoo_cfg;
            assert_eq!(zoo_cfg.contains("\nclientPort=2181\n"), is_added, "{zoo_cfg}");
            assert!(zoo_cfg.contains(extra), "{zoo_cfg}");
        }
    }
}
