//! GSSAPI: Kerberos tickets prove who somebody is. After them both sides agree, in two wrapped messages, on how the
//! rest of the connection is protected: not at all, the only way that ZooKeeper knows.
//!
//! ```text
//!     initiator                       acceptor
//!       ticket                 ->                          any number of rounds; ZooKeeper's clients need one
//!                              <-       layers, maximum    wrapped
//!       layer, maximum, id     ->                          wrapped; no id means the principal itself
//! ```
//!
//! Every call may block: keytabs, caches and replay caches are files, and a ticket comes from the KDC. The C library
//! finds the KDC by `KRB5_CONFIG`, or `/etc/krb5.conf`. An acceptor needs a folder for its replay cache, `/var/tmp` or
//! what `KRB5RCACHEDIR` says: without TLS, a recorded exchange could else be repeated.
//! Source: RFC 4752, `docs/spec/client-protocol.md` 12; `com.sun.security.sasl.gsskerb` of Java.

mod credential;

use std::fmt;

use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext, ServerCtx};
use libgssapi::error::Error;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL};

use self::credential::{ACCEPT, INITIATE, acquire};
use crate::jaas::Module;

/// Bit of "no layer" in the first byte of the last two messages.
const NO_LAYER: u8 = 1;
/// What an acceptor offers: no layer, and the size of a buffer that it would have. Java sends one too.
const OFFER: [u8; 4] = [NO_LAYER, 1, 0, 0];
/// What an initiator chooses.
const CHOICE: [u8; 4] = [NO_LAYER, 0, 0, 0];

/// Why an exchange with Kerberos failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GssapiError {
    /// There are no credentials to begin with.
    #[error("Kerberos: no credentials for {login}: {reason}")]
    Credentials {
        /// Whose, and from where.
        login: String,
        /// What the library says.
        reason: String,
    },
    /// A token was refused, or a ticket.
    #[error("Kerberos: {0}")]
    Token(String),
    /// An exchange that begins with nothing, as those with passwords do.
    #[error(
        "Kerberos: there is no ticket in the peer's message. The peer may be configured for a \
         password (DIGEST-MD5); check its JAAS file"
    )]
    NoTicket,
    /// There is no ticket for a service, or it answers with nonsense.
    #[error("Kerberos: cannot authenticate to {service}: {reason}")]
    Service {
        /// Its principal.
        service: String,
        /// What the library says.
        reason: String,
    },
    /// The message about layers is none, or leaves out what we can do.
    #[error(
        "Kerberos: the peer requires a SASL security layer (qop=auth-int or auth-conf), which the \
         ZooKeeper protocol does not support. Configure qop=auth on the peer, and use TLS for \
         encryption"
    )]
    Layer,
    /// A principal with characters that have a meaning in names.
    #[error(
        "Kerberos: the principal {0:?} cannot be used, because one of its components contains \
         '/', '@' or '\\'"
    )]
    Principal(String),
}

impl From<Error> for GssapiError {
    fn from(error: Error) -> GssapiError {
        GssapiError::Token(told(error))
    }
}

/// What the library says. It knows more only on the thread where the error was met.
fn told(error: Error) -> String {
    const SEE_BELOW: &str = "Unspecified GSS failure.  Minor code may provide more information (";
    let text = error.to_string();
    match text.strip_prefix(SEE_BELOW).and_then(|text| text.strip_suffix(')')) {
        Some(inner) => inner.to_owned(),
        // It adds these where it has nothing to add.
        None => text.replace(" (Success)", "").replace(" (Unknown error)", ""),
    }
}

/// Whose credentials to take, and from where: the options of a `Krb5LoginModule`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosLogin {
    principal: Option<String>,
    /// `None`: not to be used. Empty: the library's default.
    keytab: Option<String>,
    /// `None`: not to be used. Empty: the library's default.
    ticket_cache: Option<String>,
}

impl KerberosLogin {
    fn new(module: &Module) -> KerberosLogin {
        let option = |key| module.option(key).map(str::to_owned);
        let source = |on, key| module.is_on(on).then(|| option(key).unwrap_or_default());
        KerberosLogin {
            // Java's word for whatever the keytab has.
            principal: option("principal").filter(|name| name != "*"),
            keytab: source("useKeyTab", "keyTab"),
            ticket_cache: source("useTicketCache", "ticketCache"),
        }
    }

    /// For who is connected to.
    pub fn of_acceptor(module: &Module) -> Result<KerberosLogin, &'static str> {
        let login = KerberosLogin::new(module);
        match login.keytab {
            Some(_) => Ok(login),
            None => Err("a server needs a keytab. Add useKeyTab=true and keyTab=\"FILE\""),
        }
    }

    /// For who connects.
    pub fn of_initiator(module: &Module) -> Result<KerberosLogin, &'static str> {
        let login = KerberosLogin::new(module);
        if module.option("isInitiator").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
            return Err(
                "isInitiator=false prevents this section from getting the tickets that it needs \
                 to connect. Remove that option",
            );
        }
        match (&login.keytab, &login.ticket_cache) {
            (None, None) => {
                Err("it has no source of credentials. Add useKeyTab=true and keyTab=\"FILE\", or \
                     useTicketCache=true")
            }
            _ => Ok(login),
        }
    }

    /// Is there a key in the keytab that is named, or may it be had elsewhere? Asks no KDC.
    pub fn check(&self) -> Result<(), GssapiError> {
        match self.keytab.as_deref() {
            None | Some("") => Ok(()),
            // Who can accept with a key can get tickets with it.
            Some(keytab) => self.acquire(ACCEPT, &[("keytab", keytab)]).map(drop),
        }
    }

    fn acquire(
        &self,
        usage: u32,
        store: &[(&str, &str)],
    ) -> Result<libgssapi::credential::Cred, GssapiError> {
        let named: Vec<_> = store.iter().copied().filter(|(_, place)| !place.is_empty()).collect();
        let error = |error: Error| GssapiError::Credentials {
            login: self.to_string(),
            reason: told(error),
        };
        acquire(self.principal.as_deref(), usage, &named).map_err(error)
    }
}

impl fmt::Display for KerberosLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.principal.as_deref().unwrap_or("any principal"))?;
        for (kind, place) in [("keytab", &self.keytab), ("ticket cache", &self.ticket_cache)] {
            match place.as_deref() {
                None => {}
                Some("") => write!(f, ", default {kind}")?,
                Some(place) => write!(f, ", {kind} {place}")?,
            }
        }
        Ok(())
    }
}

/// The accepting side.
#[derive(Debug)]
pub struct Acceptor {
    context: ServerCtx,
    state: State,
}

/// The connecting side.
#[derive(Debug)]
pub struct Initiator {
    service: String,
    context: ClientCtx,
    state: State,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// Tickets are exchanged.
    Tickets,
    /// Tickets were exchanged, and the acceptor spoke last: it waits for an empty answer.
    Empty,
    /// The next message is about layers.
    Layer,
}

/// Who an initiator is.
pub struct Proven {
    pub principal: String,
    /// As whom it wants to act: `principal`, unless it says otherwise.
    pub authorization_id: String,
}

impl Acceptor {
    pub fn new(login: &KerberosLogin) -> Result<Acceptor, GssapiError> {
        let keytab = login.keytab.as_deref().unwrap_or_default();
        let credentials = login.acquire(ACCEPT, &[("keytab", keytab)])?;
        Ok(Acceptor { context: ServerCtx::new(Some(credentials)), state: State::Tickets })
    }

    /// Takes a token; gives the answer, and at the end, without one, who it is.
    pub fn step(&mut self, token: &[u8]) -> Result<(Option<Vec<u8>>, Option<Proven>), GssapiError> {
        match self.state {
            State::Tickets if token.is_empty() => Err(GssapiError::NoTicket),
            State::Tickets => {
                let answer = self.context.step(token, None)?;
                match answer.filter(|answer| !answer.is_empty()) {
                    None if self.context.is_complete() => self.offer(),
                    answer => {
                        if self.context.is_complete() {
                            self.state = State::Empty;
                        }
                        Ok((Some(answer.map_or_else(Vec::new, |answer| answer.to_vec())), None))
                    }
                }
            }
            State::Empty if token.is_empty() => self.offer(),
            State::Empty => Err(GssapiError::Layer),
            State::Layer => {
                let choice = self.context.unwrap(token)?;
                let principal = display(&self.context.source_name()?)?;
                let wanted = match choice.split_at_checked(CHOICE.len()) {
                    Some(([layers, ..], wanted)) if layers & NO_LAYER != 0 => wanted,
                    _ => return Err(GssapiError::Layer),
                };
                let authorization_id = if wanted.is_empty() {
                    principal.clone()
                } else {
                    String::from_utf8_lossy(wanted).into_owned()
                };
                Ok((None, Some(Proven { principal, authorization_id })))
            }
        }
    }

    fn offer(&mut self) -> Result<(Option<Vec<u8>>, Option<Proven>), GssapiError> {
        self.state = State::Layer;
        Ok((Some(self.context.wrap(false, &OFFER)?.to_vec()), None))
    }
}

impl Initiator {
    /// Prepares to connect to `service`, a principal.
    pub fn new(login: &KerberosLogin, service: &str) -> Result<Initiator, GssapiError> {
        let target = Name::new(service.as_bytes(), Some(GSS_NT_KRB5_PRINCIPAL))?;
        let keytab = login.keytab.as_deref().unwrap_or_default();
        // Tickets from a keytab are kept by the process, and renewed by the library when they are about to end.
        let own_cache = format!("MEMORY:oxkeeper-{login}");
        let cache = login.ticket_cache.as_deref().unwrap_or(&own_cache);
        let credentials =
            login.acquire(INITIATE, &[("client_keytab", keytab), ("ccache", cache)])?;
        let flags = CtxFlags::GSS_C_CONF_FLAG | CtxFlags::GSS_C_INTEG_FLAG;
        let context = ClientCtx::new(Some(credentials), target, flags, Some(GSS_MECH_KRB5));
        Ok(Initiator { service: service.to_owned(), context, state: State::Tickets })
    }

    /// Takes a token, at first an empty one; gives the answer, and with the last one our own name.
    ///
    /// The server has then proven itself: without the key of its principal it could not have wrapped its message.
    pub fn step(&mut self, token: &[u8]) -> Result<(Vec<u8>, Option<String>), GssapiError> {
        match self.state {
            State::Tickets => {
                let token = Some(token).filter(|token| !token.is_empty());
                let answer = self.context.step(token, None).map_err(|error| {
                    GssapiError::Service { service: self.service.clone(), reason: told(error) }
                })?;
                if self.context.is_complete() {
                    self.state = State::Layer;
                }
                Ok((answer.map_or_else(Vec::new, |answer| answer.to_vec()), None))
            }
            // An acceptor may have nothing to say yet.
            _ if token.is_empty() => Ok((Vec::new(), None)),
            _ => {
                let offer = self.context.unwrap(token)?;
                if offer.len() != OFFER.len() || offer[0] & NO_LAYER == 0 {
                    return Err(GssapiError::Layer);
                }
                let answer = self.context.wrap(false, &CHOICE)?;
                Ok((answer.to_vec(), Some(display(&self.context.source_name()?)?)))
            }
        }
    }
}

/// A principal's name. One with an escaped character is refused: taken apart, it would be another one.
fn display(name: &Name) -> Result<String, GssapiError> {
    let name = String::from_utf8_lossy(&name.display_name()?).into_owned();
    if name.contains('\\') { Err(GssapiError::Principal(name)) } else { Ok(name) }
}
