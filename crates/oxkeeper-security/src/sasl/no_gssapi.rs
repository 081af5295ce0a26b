//! Replaces the module `gssapi` in a build without Kerberos. Its types have no values.

use crate::jaas::Module;

const ABSENT: &str = "it uses Kerberos, but this binary was built without Kerberos support. Install the deb \
     package, use the image oxkeeper:VERSION-kerberos, or build with `cargo build --release -p \
     oxkeeper --features gssapi`";

/// Never told, since nothing comes so far.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{ABSENT}")]
pub struct GssapiError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KerberosLogin {}

impl KerberosLogin {
    pub fn of_acceptor(_: &Module) -> Result<KerberosLogin, &'static str> {
        Err(ABSENT)
    }

    pub fn of_initiator(_: &Module) -> Result<KerberosLogin, &'static str> {
        Err(ABSENT)
    }

    pub fn check(&self) -> Result<(), GssapiError> {
        match *self {}
    }
}

#[derive(Debug)]
pub enum Acceptor {}

impl Acceptor {
    pub fn new(login: &KerberosLogin) -> Result<Acceptor, GssapiError> {
        match *login {}
    }

    pub fn step(&mut self, _: &[u8]) -> Result<(Option<Vec<u8>>, Option<Proven>), GssapiError> {
        match *self {}
    }
}

#[derive(Debug)]
pub enum Initiator {}

impl Initiator {
    pub fn new(login: &KerberosLogin, _: &str) -> Result<Initiator, GssapiError> {
        match *login {}
    }

    pub fn step(&mut self, _: &[u8]) -> Result<(Vec<u8>, Option<String>), GssapiError> {
        match *self {}
    }
}

pub struct Proven {
    pub principal: String,
    pub authorization_id: String,
}
