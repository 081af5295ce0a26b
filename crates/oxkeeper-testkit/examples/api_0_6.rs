//! A program that uses the additions of release 0.6.0, and must keep compiling.
//!
//! If a change breaks it, it breaks other people's programs too. Repair the API, and leave this
//! file as it is. The types are written out, because cargo-semver-checks does not compare them.

use std::error::Error;
use std::path::Path;

use oxkeeper_client::{Acl, HostPort};
use oxkeeper_security::tls::TlsSettings;
use oxkeeper_server::config::report::{Evidence, LinkError};
use oxkeeper_server::config::{Loaded, Outgoing};

fn main() -> Result<(), Box<dyn Error>> {
    let marker: Acl = Acl::inheritance_marker();
    assert!(marker.is_inheritance_marker());
    print_errors(&Evidence::default());

    let mut arguments = std::env::args().skip(1);
    if let Some(file) = arguments.next() {
        let loaded: Loaded = Loaded::read_as_member(Path::new(&file), &[], 1)?;
        let outgoing: Outgoing = Outgoing::of(&loaded.config)?;
        oxkeeper_server::check_outgoing(&outgoing)?;
        if let Some(settings) = outgoing.peers {
            let settings: TlsSettings = settings.for_accepting(|_: &str| None)?;
            let _: TlsSettings = settings.for_connecting(|_: &str| None)?;
        }
    }
    if let Some(name) = arguments.next() {
        let servers: Vec<HostPort> = oxkeeper_names::services_blocking(&name)?;
        println!("{name} lists {servers:?}.");
    }
    Ok(())
}

fn print_errors(evidence: &Evidence) {
    let errors: &[LinkError] = &evidence.link_errors;
    for error in errors.iter().chain(&evidence.join_error) {
        let age_ms: u64 = error.age_ms;
        println!("{} failed {age_ms} ms ago: {}", error.address, error.error);
    }
}
