//! Checks every documented way to give each setting of the catalog.

use oxkeeper_security::tls::Password;

use super::usage::{bases, fingerprint, lab, samples};
use super::*;
use crate::catalog::{KEYS, Key, State};

/// Returns the names of the `-D` flags that the manual gives for the setting `name` of a row.
fn flags(key: &Key, name: &str) -> Vec<String> {
    let mut flags: Vec<_> = key.property().iter().map(|it| it.replace(key.name, name)).collect();
    if key.help.contains(&format!("`-Dzookeeper.{name}`")) {
        flags.push(format!("zookeeper.{name}"));
    }
    if key.help.contains("also works without the prefix") {
        flags.push(name.to_owned());
    }
    flags
}

/// Returns the passwords of the stores, which a fingerprint hides.
fn passwords(config: &ServerConfig) -> Vec<String> {
    let outgoing = crate::Outgoing::of(config).unwrap_or_default();
    let tools = outgoing.clients.and_then(Result::ok);
    let tls = [&config.security.clients, &config.security.peers, &tools, &outgoing.peers];
    let tls = tls.into_iter().flatten();
    let stores = tls.flat_map(|tls| tls.key_store.iter().chain(&tls.trust_store));
    let passwords = stores.filter_map(|store| match &store.password {
        Password::Text(secret) => Some(secret.reveal().to_owned()),
        Password::File(_) => None,
    });
    passwords.collect()
}

#[test]
fn every_flag_has_the_effect_of_its_line_and_the_line_wins() {
    let (lab, mut bases) = (lab(), bases());
    let expand = |text: &str| text.replace('@', lab.data().to_str().unwrap());
    let load = |text: &str, flag: &str| {
        fs::write(lab.file(), expand(text)).unwrap();
        let (config, _) = lab.load(&expand(flag).split_whitespace().collect::<Vec<_>>()).ok()?;
        Some((passwords(&config), fingerprint(config)))
    };
    let (mut wrong, mut without_effect) = (Vec::new(), Vec::new());
    for key in KEYS.iter().filter(|key| key.state == State::Used && !key.is_flag_only()) {
        let (name, values) = samples(key);
        for flag in flags(key, name) {
            // Only a line that changes the outcome can show that the flag does so too.
            let effective = bases.iter().enumerate().find_map(|(at, base)| {
                let others = base.lines().filter(|line| !line.starts_with(&format!("{name}=")));
                let base = others.collect::<Vec<_>>().join("\n");
                let unset = load(&base, "");
                values.iter().find_map(|value| {
                    let text = format!("{base}\n{name}={value}");
                    let expected = load(&text, "");
                    (expected != unset).then(|| (at, base.clone(), value, text, expected))
                })
            });
            let Some((at, base, value, text, expected)) = effective else {
                without_effect.push(name);
                continue;
            };
            // The next setting probably needs the same base, so trying it first saves time.
            bases[..=at].rotate_right(1);
            if load(&base, &format!("-D{flag}={value}")) != expected {
                wrong.push(format!("-D{flag} differs from its line"));
            }
            let mut others = values.iter().chain(&["4242"]).filter(|other| *other != value).take(2);
            if others.any(|other| load(&text, &format!("-D{flag}={other}")) != expected) {
                wrong.push(format!("-D{flag} counts although the file has the setting"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    // This replaces a password, which no fingerprint shows.
    assert_eq!(without_effect, ["SASLAuthenticationProvider.*"], "give `samples` a value");
}

#[test]
fn the_failover_flags_also_work_with_the_prefix_of_apache_zookeeper() {
    let flags = ["-Dzookeeper.oxkeeper.leaderTimeout=700", "-Doxkeeper.electionHoldTime=0"];
    let failover = Lab::new(THREE, Some("1")).load(&flags).unwrap().0.quorum.unwrap().failover;
    assert_eq!((failover.leader_timeout_ms, failover.hold_ms), (700, 0));
}
