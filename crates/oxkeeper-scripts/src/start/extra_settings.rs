//! `--set=KEY=VALUE`: the zoo.cfg keys for which `start-zookeeper` has no flag of its own.

use oxkeeper_security::secret::is_secret;

/// Splits the text after `--set=` into a key and a value. An error never shows the value, which may
/// be a secret.
pub fn parse(text: &str) -> Result<(String, String), String> {
    let is_key = |key: &str| {
        !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
    };
    let Some((key, value)) = text.split_once('=').filter(|(key, _)| is_key(key)) else {
        return Err("--set needs a zoo.cfg key and a value, as in --set=snapCount=10000".to_owned());
    };
    if let Some(flag) = owner(key) {
        return Err(format!("--set cannot change {key}. Use --{flag} instead"));
    }
    if value.contains(char::is_control) {
        return Err(format!("--set: the value of {key} contains a control character"));
    }
    Ok((key.to_owned(), value.to_owned()))
}

/// Returns a generated zoo.cfg without the values of secrets, for the log.
pub fn without_secrets(zoo_cfg: &str) -> String {
    let lines = zoo_cfg.lines().map(|line| match line.split_once('=') {
        Some((key, _)) if is_secret(key) => format!("{key}=***\n"),
        _ => format!("{line}\n"),
    });
    lines.collect()
}

/// Returns the flag that controls `key`. It does so even while it leaves the key unset, so that a
/// later step toward TLS or SASL cannot conflict with `--set`.
fn owner(key: &str) -> Option<&'static str> {
    let is_store = |scope| {
        matches!(
            key.strip_prefix(scope),
            Some("keyStore.location" | "keyStore.type" | "trustStore.location" | "trustStore.type")
        )
    };
    Some(match key {
        "clientPort" => "client_port",
        "dataDir" => "data_dir",
        "dataLogDir" => "data_log_dir",
        "tickTime" => "tick_time",
        "initLimit" => "init_limit",
        "syncLimit" => "sync_limit",
        "maxClientCnxns" => "max_client_cnxns",
        "minSessionTimeout" => "min_session_timeout",
        "maxSessionTimeout" => "max_session_timeout",
        "autopurge.snapRetainCount" => "snap_retain_count",
        "autopurge.purgeInterval" => "purge_interval",
        "4lw.commands.whitelist" => "whitelist",
        "admin.enableServer" | "admin.serverPort" => "admin_port",
        "metricsProvider.className" | "metricsProvider.httpPort" | "metricsProvider.httpsPort" => {
            "metrics_port"
        }
        "reconfigEnabled" | "standaloneEnabled" | "dynamicConfigFile" => "reconfig",
        "secureClientPort"
        | "client.portUnification"
        | "portUnification"
        | "sslQuorum"
        | "ssl.quorum.hostnameVerification"
        | "admin.forceHttps"
        | "metricsProvider.ssl.need.client.auth"
        | "metricsProvider.ssl.want.client.auth" => "tls",
        "quorum.auth.enableSasl"
        | "quorum.auth.learnerRequireSasl"
        | "quorum.auth.serverRequireSasl" => "quorum_sasl",
        "quorum.auth.kerberos.servicePrincipal" => "quorum_principal",
        _ if ["ssl.", "ssl.quorum.", "metricsProvider.ssl."].into_iter().any(is_store) => "tls_dir",
        _ if ["server.", "group", "weight", "peerType"].iter().any(|it| key.starts_with(it)) => {
            "servers"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::files::zoo_cfg;
    use super::super::options::tests::options;
    use super::super::options::usage;
    use super::*;

    #[test]
    fn every_generated_key_belongs_to_a_flag() {
        for mode in ["--tls=accept", "--tls=only", "--reconfig=true", "--quorum_sasl=required"] {
            let flags = [mode, "--admin_port=1", "--metrics_port=2", "--quorum_principal=zk"];
            let text = zoo_cfg(&options(&flags, &[]), None, None);
            for (key, _) in text.lines().filter_map(|line| line.split_once('=')) {
                let flag = owner(key).expect(key);
                assert!(usage().contains(&format!("--{flag} ")), "{flag}");
            }
            assert_eq!(without_secrets(&text), text);
        }
    }
}
