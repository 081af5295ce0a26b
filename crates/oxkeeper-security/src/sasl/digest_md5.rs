//! DIGEST-MD5: a password is proven without being sent. Byte for byte as Java's `com.sun.security.sasl.digest` speaks
//! it when ZooKeeper calls it: authentication alone (`qop=auth`), one realm, UTF-8.
//!
//! ```text
//!     client                                      server
//!                                              <- realm, nonce              Server::challenge
//!       username, nonce, cnonce, response      ->                           Client::respond
//!                                              <- rspauth                   Server::verify
//!                                                                           Expected::check
//! ```
//!
//! A nonce serves one exchange: whoever checks or answers with it is consumed by that.
//! The mechanism is historic (RFC 6331): who reads an exchange can guess passwords from it. It belongs behind TLS, or
//! where all that is protected is a lab.
//! Source: RFC 2831, `docs/spec/client-protocol.md` 12, `docs/spec/quorum-protocol.md` 16.5.

mod directives;

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use self::directives::{Directives, put_quoted};
use crate::secret::Secret;

/// Random bytes behind a nonce; any other amount would do, this is Java's.
pub type Randomness = [u8; 30];

/// Longest challenge, in bytes.
const MAX_CHALLENGE: usize = 2048;
/// Longest response, in bytes.
const MAX_RESPONSE: usize = 4096;
/// A nonce is used once, so this is its only count.
const NONCE_COUNT: &str = "00000001";

/// What both sides call the service; nothing of it depends on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    /// First part of the digest-uri.
    pub protocol: &'static str,
    /// Second part of the digest-uri, and the realm.
    pub server: &'static str,
}

/// The client port.
pub const CLIENT_PORT: Service = Service { protocol: "zookeeper", server: "zk-sasl-md5" };
/// The election and quorum ports.
pub const QUORUM_PORT: Service =
    Service { protocol: "zookeeper-quorum", server: "zk-quorum-sasl-md5" };

impl Service {
    fn digest_uri(self) -> String {
        format!("{}/{}", self.protocol, self.server)
    }
}

/// Why an exchange failed. It names what the peer sent, but neither proofs nor passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DigestError {
    /// More bytes than the mechanism allows.
    #[error("DIGEST-MD5: the message has {len} bytes, but the limit is {max}")]
    TooLong {
        /// Its length.
        len: usize,
        /// What is allowed.
        max: usize,
    },
    /// Not a list of `key=value`.
    #[error("DIGEST-MD5: the message is malformed: expected key=value at byte {at}")]
    Malformed {
        /// Where the malformed part starts.
        at: usize,
    },
    /// A directive is not there.
    #[error("DIGEST-MD5: the directive '{0}' is missing from the message")]
    Missing(&'static str),
    /// A directive is there more than once.
    #[error("DIGEST-MD5: the directive '{0}' occurs twice in the message")]
    Repeated(&'static str),
    /// A directive has a value that this exchange does not allow.
    #[error("DIGEST-MD5: the directive '{directive}' is {found:?} instead of {expected:?}")]
    Unexpected {
        /// Its key.
        directive: &'static str,
        /// Its value.
        found: String,
        /// The only value that is allowed.
        expected: String,
    },
    /// The nonce is not that of this exchange.
    #[error(
        "DIGEST-MD5: the response answers another challenge than the one that was sent. It may be \
         a replay of a recorded login"
    )]
    ForeignNonce,
    /// The server knows no such user.
    #[error(
        "DIGEST-MD5: there is no user {0:?}. To create it, add user_NAME=\"password\" to the \
         server's JAAS section"
    )]
    UnknownUser(String),
    /// The proof was made with another password.
    #[error(
        "DIGEST-MD5: wrong password: this server has another password for user {0:?}. Compare the \
         JAAS files of both sides"
    )]
    WrongPassword(String),
    /// The server's proof was made with another password, or without one.
    #[error(
        "DIGEST-MD5: the server failed to prove that it knows the password. Check that the \
         address is that of the intended server"
    )]
    UnprovenServer,
}

/// The accepting side of one exchange.
#[derive(Debug)]
pub struct Server {
    service: Service,
    nonce: String,
}

/// What a client has proven, and the proof that it is owed.
#[derive(Debug, PartialEq, Eq)]
pub struct Proven {
    /// Whose password it knows.
    pub user: String,
    /// As whom it wants to act: `user`, unless it says otherwise.
    pub authorization_id: String,
    /// The last message, for the client.
    pub reply: Vec<u8>,
}

impl Server {
    /// Opens an exchange; `randomness` must not be guessable, nor ever be used again.
    pub fn new(service: Service, randomness: &Randomness) -> Server {
        Server { service, nonce: BASE64.encode(randomness) }
    }

    /// The first message.
    pub fn challenge(&self) -> Vec<u8> {
        let mut challenge = String::new();
        put_quoted(&mut challenge, "realm", self.service.server);
        put_quoted(&mut challenge, "nonce", &self.nonce);
        challenge.push_str(",charset=utf-8,algorithm=md5-sess");
        challenge.into_bytes()
    }

    /// Checks the client's response; `password` gives that of a user.
    pub fn verify<'p>(
        self,
        response: &[u8],
        password: impl FnOnce(&str) -> Option<&'p Secret>,
    ) -> Result<Proven, DigestError> {
        limit(response, MAX_RESPONSE)?;
        let response = Directives::parse(response)?;
        let user = text(response.required("username")?);
        let digest_uri = text(response.required("digest-uri")?);
        let authorization_id = response.optional("authzid")?;
        let only = |directive, expected: &str| match response.optional(directive)? {
            Some(found) => must_be(directive, found, expected),
            None => Ok(()),
        };
        only("charset", "utf-8")?;
        only("qop", "auth")?;
        only("nc", NONCE_COUNT)?;
        must_be("realm", response.required("realm")?, self.service.server)?;
        // Java takes any case, and hashes what was sent.
        if !digest_uri.eq_ignore_ascii_case(&self.service.digest_uri()) {
            let expected = self.service.digest_uri();
            return Err(unexpected("digest-uri", digest_uri.as_bytes(), &expected));
        }
        if response.required("nonce")? != self.nonce.as_bytes() {
            return Err(DigestError::ForeignNonce);
        }
        let known = password(&user);
        let proof = Proof {
            user: &user,
            realm: self.service.server,
            // Who does not exist costs as much time as who does.
            password: known.map_or("", Secret::reveal),
            nonce: &self.nonce,
            client_nonce: response.required("cnonce")?,
            authorization_id,
            digest_uri: &digest_uri,
        };
        let matches = proof.of("AUTHENTICATE").as_bytes().ct_eq(response.required("response")?);
        match known {
            None => Err(DigestError::UnknownUser(user)),
            Some(_) if !bool::from(matches) => Err(DigestError::WrongPassword(user)),
            Some(_) => Ok(Proven {
                reply: format!("rspauth={}", proof.of("")).into_bytes(),
                authorization_id: authorization_id.map_or_else(|| user.clone(), text),
                user,
            }),
        }
    }
}

/// The connecting side of one exchange.
#[derive(Debug)]
pub struct Client {
    service: Service,
    user: String,
    password: Secret,
    nonce: String,
}

/// What the server must answer to prove that it knows the password too.
#[derive(Debug)]
pub struct Expected {
    user: String,
    proof: Secret,
}

impl Client {
    /// Prepares to log in; `randomness` must not be guessable, nor ever be used again.
    pub fn new(
        service: Service,
        user: String,
        password: Secret,
        randomness: &Randomness,
    ) -> Client {
        Client { service, user, password, nonce: BASE64.encode(randomness) }
    }

    /// Answers the server's challenge. As from Java, the response asks to act as the user itself.
    pub fn respond(self, challenge: &[u8]) -> Result<(Vec<u8>, Expected), DigestError> {
        limit(challenge, MAX_CHALLENGE)?;
        let challenge = Directives::parse(challenge)?;
        must_be("charset", challenge.required("charset")?, "utf-8")?;
        must_be("algorithm", challenge.required("algorithm")?, "md5-sess")?;
        if let Some(offered) = challenge.optional("qop")?
            && !offered.split(|byte| matches!(byte, b',' | b' ')).any(|qop| qop == b"auth")
        {
            return Err(unexpected("qop", offered, "auth"));
        }
        let realm = text(challenge.all("realm").next().unwrap_or_default());
        let nonce = text(challenge.required("nonce")?);
        let digest_uri = self.service.digest_uri();
        let proof = Proof {
            user: &self.user,
            realm: &realm,
            password: self.password.reveal(),
            nonce: &nonce,
            client_nonce: self.nonce.as_bytes(),
            authorization_id: Some(self.user.as_bytes()),
            digest_uri: &digest_uri,
        };
        let mut response = String::from("charset=utf-8");
        put_quoted(&mut response, "username", &self.user);
        if !realm.is_empty() {
            put_quoted(&mut response, "realm", &realm);
        }
        put_quoted(&mut response, "nonce", &nonce);
        response.push_str(&format!(",nc={NONCE_COUNT}"));
        put_quoted(&mut response, "cnonce", &self.nonce);
        put_quoted(&mut response, "digest-uri", &digest_uri);
        response.push_str(&format!(",maxbuf=65536,response={},qop=auth", proof.of("AUTHENTICATE")));
        put_quoted(&mut response, "authzid", &self.user);
        limit(response.as_bytes(), MAX_RESPONSE)?;
        let proof = Secret::new(proof.of(""));
        Ok((response.into_bytes(), Expected { user: self.user, proof }))
    }
}

impl Expected {
    /// Checks the server's last message, and gives the user who has logged in.
    pub fn check(self, last: &[u8]) -> Result<String, DigestError> {
        limit(last, MAX_CHALLENGE)?;
        let last = Directives::parse(last)?;
        let proof = last.required("rspauth")?;
        let matches = self.proof.reveal().as_bytes().ct_eq(proof);
        if bool::from(matches) { Ok(self.user) } else { Err(DigestError::UnprovenServer) }
    }
}

/// What goes into a proof.
struct Proof<'a> {
    user: &'a str,
    realm: &'a str,
    password: &'a str,
    nonce: &'a str,
    client_nonce: &'a [u8],
    authorization_id: Option<&'a [u8]>,
    digest_uri: &'a str,
}

impl Proof<'_> {
    /// The response-value, in hexadecimal digits: `AUTHENTICATE` makes the client's, no method the server's.
    fn of(&self, method: &str) -> String {
        let secret = Md5::new()
            .chain_update(latin_1(self.user))
            .chain_update(":")
            .chain_update(latin_1(self.realm))
            .chain_update(":")
            .chain_update(latin_1(self.password))
            .finalize();
        let mut session = Md5::new()
            .chain_update(secret)
            .chain_update(format!(":{}:", self.nonce))
            .chain_update(self.client_nonce);
        if let Some(id) = self.authorization_id {
            session = session.chain_update(":").chain_update(id);
        }
        let target = Md5::new().chain_update(format!("{method}:{}", self.digest_uri));
        let value = Md5::new()
            .chain_update(hex(session))
            .chain_update(format!(":{}:{NONCE_COUNT}:", self.nonce))
            .chain_update(self.client_nonce)
            .chain_update(":auth:")
            .chain_update(hex(target));
        hex(value)
    }
}

fn hex(hash: Md5) -> String {
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// ISO 8859-1 where that has every character, else UTF-8.
fn latin_1(text: &str) -> Cow<'_, [u8]> {
    if text.is_ascii() {
        return text.as_bytes().into();
    }
    let latin_1: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    latin_1.map_or_else(|_| text.as_bytes().into(), Cow::from)
}

/// Malformed UTF-8 is replaced, as Java does: no name is equal to that.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn limit(message: &[u8], max: usize) -> Result<(), DigestError> {
    let len = message.len();
    if len <= max { Ok(()) } else { Err(DigestError::TooLong { len, max }) }
}

fn must_be(directive: &'static str, found: &[u8], expected: &str) -> Result<(), DigestError> {
    if found == expected.as_bytes() { Ok(()) } else { Err(unexpected(directive, found, expected)) }
}

fn unexpected(directive: &'static str, found: &[u8], expected: &str) -> DigestError {
    DigestError::Unexpected { directive, found: text(found), expected: expected.to_owned() }
}

#[cfg(test)]
mod tests;
