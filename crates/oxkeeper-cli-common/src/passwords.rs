//! The passwords in environment variables, and the servers that may receive them.
//!
//! `OXKEEPER_CONNECT` and the variables with passwords form a context without a name. If it is set,
//! they go only to its servers, so that a command for another ensemble cannot reveal them.
//! Certificates and Kerberos logins reveal no secret, and apply to all servers.

use std::path::PathBuf;
use std::sync::Once;

use oxkeeper_client::{HostPort, Login};
use oxkeeper_security::secret::Secret;

use crate::context::Context;
use crate::{errln, servers};

/// The AdminServers that decide whether a command may use the passwords in variables.
#[derive(Debug, Default)]
pub struct AdminServers {
    /// Those to which the command sends its credentials.
    pub selected: Vec<HostPort>,
    /// Those that `OXKEEPER_ADMIN` names.
    pub in_variable: Vec<HostPort>,
}

/// Returns the value of a variable, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The credentials in the variables that no flag replaces.
pub(crate) struct Passwords {
    auth: Option<String>,
    auth_file: Option<PathBuf>,
    jaas: Option<PathBuf>,
}

impl Passwords {
    /// Reads the variables for what `flags` leaves open. `fallback` counts if they have no `--auth`.
    pub(crate) fn read(flags: &Context, fallback: Option<&Secret>) -> Passwords {
        let is_open = flags.auth.is_none() && flags.auth_file.is_none();
        let auth_file = variable("OXKEEPER_AUTH_FILE").filter(|_| is_open).map(PathBuf::from);
        let fallback = fallback.filter(|_| auth_file.is_none()).map(|it| it.reveal().to_owned());
        Passwords {
            auth: variable("OXKEEPER_AUTH").or(fallback).filter(|_| is_open),
            auth_file,
            ..Passwords::of_sasl(flags)
        }
    }

    /// Reads only the variable for a SASL login.
    pub(crate) fn of_sasl(flags: &Context) -> Passwords {
        let jaas = variable("OXKEEPER_JAAS").filter(|_| flags.access.jaas.is_none());
        Passwords { auth: None, auth_file: None, jaas: jaas.map(PathBuf::from) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.auth.is_none() && self.auth_file.is_none() && !self.has_sasl_password()
    }

    fn has_sasl_password(&self) -> bool {
        let is_kerberos = |file: &PathBuf| Login::of_file(file).is_ok_and(|it| !it.has_password());
        self.jaas.as_ref().is_some_and(|file| !is_kerberos(file))
    }

    /// Fills what `flags` leaves open, first with these credentials if its servers and `admins` may
    /// receive them, and then from `saved`. It prints a note if a password is left out for nothing.
    pub(crate) fn fill(mut self, flags: Context, saved: Context, admins: &AdminServers) -> Context {
        let outsider = || outsider(&flags.connect).or_else(|| outside_admin(admins));
        if !self.is_empty()
            && let Some(outsider) = outsider()
        {
            if !flags.has_credentials() && !saved.has_credentials() {
                report(&outsider);
            }
            let has_password = self.has_sasl_password();
            self = Passwords {
                auth: None,
                auth_file: None,
                jaas: self.jaas.filter(|_| !has_password),
            };
        }
        let mut own = Context { auth: self.auth, auth_file: self.auth_file, ..Context::default() };
        own.access.jaas = self.jaas;
        flags.or(own).or(saved)
    }
}

/// Returns whether the servers of `connect` may receive the passwords in the variables. It prints a
/// note if not.
pub fn may_go_to(connect: &str) -> bool {
    outsider(connect).inspect(|outsider| report(outsider)).is_none()
}

fn report(outsider: &str) {
    // One command can resolve its flags several times.
    static REPORTED: Once = Once::new();
    REPORTED.call_once(|| {
        errln!(
            "note: the password in the environment is not sent, because OXKEEPER_CONNECT does not \
             name {outsider}. To log in there, pass --auth-file or --jaas."
        );
    });
}

/// Returns the first server of `connect` that `OXKEEPER_CONNECT` lacks, if that is set.
fn outsider(connect: &str) -> Option<String> {
    let own = variable("OXKEEPER_CONNECT").filter(|own| own != connect)?;
    let members = servers_of(&own);
    let this_host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let Ok(selected) = servers::parse(connect) else { return Some(connect.to_owned()) };
    let is_member = |server| members.iter().any(|member| is_same(server, member, &this_host));
    selected.servers.iter().find(|server| !is_member(server)).map(ToString::to_string)
}

/// Returns the first of `admins` on a host that neither `OXKEEPER_CONNECT` nor `OXKEEPER_ADMIN`
/// names, if the former is set.
fn outside_admin(admins: &AdminServers) -> Option<String> {
    admins.selected.first()?;
    let mut members = servers_of(&variable("OXKEEPER_CONNECT")?);
    members.extend_from_slice(&admins.in_variable);
    let this_host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let is_member = |admin: &HostPort| {
        let at = |member: &HostPort| HostPort { port: member.port, ..admin.clone() };
        members.iter().any(|member| is_same(&at(member), member, &this_host))
    };
    admins.selected.iter().find(|admin| !is_member(admin)).map(|admin| admin.to_string())
}

fn servers_of(connect: &str) -> Vec<HostPort> {
    servers::parse(connect).map(|connect| connect.servers).unwrap_or_default()
}

/// Returns whether `server` is `member`, without asking DNS. On the member's own machine, such as
/// its pod, `localhost` is the member too.
fn is_same(server: &HostPort, member: &HostPort, this_host: &str) -> bool {
    let name = |at: &HostPort| at.canonical().host.trim_end_matches('.').to_lowercase();
    let is_localhost = |name: &str| ["localhost", "127.0.0.1"].contains(&name);
    let (selected, listed) = (name(server), name(member));
    let rest = listed.strip_prefix(&this_host.to_lowercase());
    let is_here =
        is_localhost(&listed) || rest.is_some_and(|it| it.is_empty() || it.starts_with('.'));
    server.port == member.port && (selected == listed || (is_localhost(&selected) && is_here))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_known_by_its_name_and_on_its_own_machine_as_localhost() {
        for (server, member, expected) in [
            ("ZK1.example.:2181", "zk1.example", true),
            ("[::1]:1", "[0::1]:1", true),
            ("zk1:2182", "zk1:2181", false),
            ("localhost:1", "127.0.0.1:1", true),
            ("127.0.0.2:1", "127.0.0.1:1", false),
            ("localhost:1", "zk-0.zk-hs.prod:1", true),
            ("localhost:1", "zk-01.zk-hs.prod:1", false),
            ("zk-0.zk-hs.test:1", "zk-0.zk-hs.prod:1", false),
        ] {
            let found = is_same(&servers_of(server)[0], &servers_of(member)[0], "zk-0");
            assert_eq!(found, expected, "{server} and {member}");
        }
    }
}
