//! Connects to the local server over TLS, with the stores that its configuration names.

use oxkeeper_cli_common::{Failure, errln};
use oxkeeper_client::{Access, Scope, StoreKind, TlsSettings};
use oxkeeper_config::properties::Property;

use crate::{control, environment};

/// For the server whose configuration zkServer.sh would find.
pub fn read() -> Result<Access, Failure> {
    let server = environment::own_server(true);
    if let Some(text) = &server.failure {
        errln!("warning: {text}");
    }
    of_server(&control::read(&server.config), &server.properties)
}

/// For the server with these entries in its zoo.cfg, and these words `-Dname=value`.
pub fn of_server(entries: &[Property], words: &[String]) -> Result<Access, Failure> {
    let of_word = |key: &str| {
        let value =
            |word: &String| word.strip_prefix(&format!("-Dzookeeper.{key}=")).map(str::to_owned);
        words.iter().rev().find_map(value)
    };
    let setting =
        |key: &str| control::value(entries, key).map(str::to_owned).or_else(|| of_word(key));
    let failure = |error: &dyn std::fmt::Display| {
        Failure::new(format!(
            "cannot load the TLS key store or trust store of the local server: {error}"
        ))
    };
    let common = TlsSettings::read(Scope::Client, setting).map_err(|error| failure(&error))?;
    let of_server = common.key_store.clone();
    let mut tls = common.for_connecting(setting).map_err(|error| failure(&error))?;
    // Its certificate is for the name that others call it by, not for a loopback address.
    tls.check_server_name = false;
    tls.check_revocation = false;
    // It is known beforehand, and whoever signed it need not be whom the server trusts. Stores of Java do not vouch for
    // their own keys.
    if let Some(own) = of_server.filter(|own| own.kind == StoreKind::Pem) {
        tls.trust_store = Some(own);
    }
    Access::default().with_tls(&tls).map_err(|error| failure(&error))
}
