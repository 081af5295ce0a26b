//! The state of one server, and how it is read from the answers to `srvr` and `oxst`.
//!
//! This module does no I/O, so the operator, which reaches its pods in its own way, shares it.

use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use oxkeeper_api::report::{Evidence, Report};
use oxkeeper_client::{HostPort, TlsFailure};
use oxkeeper_proto::{ServerId, Zxid};

use super::Tracked;
use crate::admin_server::Admin;
use crate::answers::{Metrics, Mode, Phase, Summary};
use crate::four_letter::{self, Refusal};
use crate::thresholds::MANY_OUTSTANDING;

/// The reason why a server gave no answer at its client port.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreachable {
    /// Nothing listens at the port.
    #[error("connection refused: nothing is listening on its client port")]
    Refused,
    /// It did not answer within this time. It may be running behind a firewall.
    #[error("no answer within {0:?}. It may be down, overloaded or behind a firewall")]
    Timeout(Duration),
    /// It closed a plaintext connection without a reply, as a TLS port does.
    #[error(
        "it closed the connection without an answer. If this port expects TLS, use --tls or --ca; \
         otherwise this host may have reached maxClientCnxns"
    )]
    PlaintextRejected,
    /// The server with this id answers in its place.
    #[error("server {0} answers at its address. Name all members in --connect")]
    OtherServer(ServerId),
    /// A standalone server answers in its place.
    #[error(
        "a standalone server answers at its address. Check the server.N lines in that server's \
         zoo.cfg, or name all members in --connect"
    )]
    Standalone,
    /// The server refused the client's certificate, or the client the server's.
    #[error("{0}")]
    Certificate(String),
    /// The TLS handshake failed for another reason, such as a plaintext port.
    #[error("{0}")]
    Tls(String),
    /// The connection failed with this message.
    #[error("{0}")]
    Other(String),
}

impl From<io::Error> for Unreachable {
    fn from(error: io::Error) -> Unreachable {
        let text = error.to_string();
        match TlsFailure::of(&error) {
            Some(failure) if failure.concerns_certificate() => Unreachable::Certificate(text),
            Some(_) => Unreachable::Tls(text),
            None if error.kind() == io::ErrorKind::ConnectionRefused => Unreachable::Refused,
            None => Unreachable::Other(text),
        }
    }
}

/// The state of one server, as far as it is known.
#[derive(Clone, Debug, Default)]
pub struct Server {
    /// None if neither the configuration of an ensemble nor the server itself tells it.
    pub id: Option<ServerId>,
    /// Where its clients connect; none: the configuration does not say.
    pub address: Option<HostPort>,
    /// Its AdminServer, if one answers.
    pub admin: Option<Admin>,
    /// The reason why its client port gave no answer.
    pub unreachable: Option<Unreachable>,
    /// Its answer to `srvr`.
    pub summary: Summary,
    /// Its answer to `oxst`; `None` from Apache ZooKeeper and from releases without that command.
    pub report: Option<Report>,
    /// Whether it closed the connection when it was sent `oxst`, as Apache ZooKeeper does.
    pub rejects_report: bool,
    /// Whether it leads although it does not say so itself: Apache ZooKeeper with `leaderServes=no`.
    pub is_deduced_leader: bool,
    /// Whether it was found to follow the leader without being in the member list.
    pub is_non_member: bool,
    /// Empty if it does not tell.
    pub metrics: Metrics,
    /// Its phase, as its AdminServer or else its report gives it.
    pub phase: Option<Phase>,
    /// Its resident memory in bytes, or the used heap of a JVM on another machine.
    pub memory: Option<u64>,
    /// Whether it had many outstanding requests, and was seen to answer them in time.
    pub has_cleared_backlog: bool,
    /// The additions of a [`Tracker`](crate::tracker::Tracker). They are empty without one.
    pub tracked: Tracked,
}

/// Is this the version of one of our servers?
pub fn is_ours(version: &str) -> bool {
    version.contains("oxkeeper")
}

impl Server {
    pub(crate) fn at(address: HostPort) -> Server {
        Server { address: Some(address), ..Server::default() }
    }

    /// Returns the last zxid that it has reported.
    pub fn last_zxid(&self) -> Option<Zxid> {
        self.reported().zxid.map(|zxid| zxid.0).or(self.summary.zxid)
    }

    /// Returns the loopback address on which the other members cannot reach it.
    pub(crate) fn loopback_address(&self) -> Option<&str> {
        self.evidence()?.loopback_address.as_deref()
    }

    /// Returns only its id and its address, so that it can be looked at again.
    pub fn without_answers(&self) -> Server {
        Server { id: self.id, address: self.address.clone(), ..Server::default() }
    }

    /// Whether to send it `oxst` after `srvr`. Apache ZooKeeper logs a warning for an unknown
    /// command, but cannot be recognized while it does not serve.
    pub fn may_have_report(&self) -> bool {
        self.unreachable.is_none() && self.summary.version.as_deref().is_none_or(is_ours)
    }

    /// Reads its answer to `oxst`, which is empty if it has closed the connection.
    pub fn add_report(&mut self, answer: &str) {
        (self.report, self.rejects_report) = (Report::read(answer), answer.is_empty());
        if let Some(report) = self.report.as_ref().filter(|_| self.leads_without_clients()) {
            self.summary.zxid = report.zxid.map(|zxid| zxid.0);
            self.summary.znodes = Some(report.znodes);
        }
        self.id = self.id.or(self.reported().server_id);
    }

    /// Returns its report, or an empty one if it has given none.
    pub fn reported(&self) -> &Report {
        static EMPTY: LazyLock<Report> = LazyLock::new(Report::default);
        self.report.as_ref().unwrap_or(&EMPTY)
    }

    /// Returns its resources and recent troubles; `None` from Apache ZooKeeper and up to 0.3.0.
    pub fn evidence(&self) -> Option<&Evidence> {
        self.reported().evidence.as_ref()
    }

    /// Returns the number of outstanding requests, if they are many and not known to be answered.
    pub(crate) fn backlog(&self) -> Option<u64> {
        let waiting = self.metrics.count("outstanding_requests").max(self.summary.outstanding)?;
        (MANY_OUTSTANDING < waiting && !self.has_cleared_backlog).then_some(waiting)
    }

    /// The `Mode` of `srvr`; `None` if the server does not serve.
    pub fn mode(&self) -> Option<Mode> {
        self.summary.mode
    }

    /// Does it take requests of every kind?
    pub fn serves(&self) -> bool {
        self.mode().is_some_and(|mode| mode != Mode::ReadOnly)
    }

    /// Whether it leads a quorum with `leaderServes=no`. Such a leader answers `srvr` like a
    /// server without a quorum.
    pub fn leads_without_clients(&self) -> bool {
        let says_so = self.report.as_ref().is_some_and(Report::leads_without_clients);
        self.mode().is_none() && (says_so || self.is_deduced_leader)
    }

    /// Whether it does its job: it serves clients, or leads with `leaderServes=no`.
    pub fn is_working(&self) -> bool {
        self.serves() || self.leads_without_clients()
    }

    /// Whether it reports that it is the leader of an ensemble.
    pub(crate) fn leads(&self) -> bool {
        self.mode() == Some(Mode::Leader) || self.leads_without_clients()
    }

    /// Returns its current epoch, or else the epoch of its last transaction.
    pub(crate) fn epoch(&self) -> Option<u32> {
        let zxid = self.summary.zxid.or_else(|| Some(self.report.as_ref()?.zxid?.0));
        self.reported().epoch.or(zxid.map(|zxid| zxid.epoch()))
    }

    /// Whether it reports that it is a member without a quorum and without any history.
    pub(crate) fn is_empty(&self) -> bool {
        self.report.as_ref().is_some_and(|report| {
            let is_waiting = report.server_id.is_some() && !report.in_quorum && !self.serves();
            is_waiting && !report.has_history()
        })
    }

    /// Whether it is an Oxkeeper server.
    pub fn is_ours(&self) -> bool {
        self.summary.version.as_deref().map_or(self.report.is_some(), is_ours)
    }

    /// Whether it is known not to be an Oxkeeper server.
    pub fn is_apache(&self) -> bool {
        !self.is_ours() && (self.summary.version.is_some() || self.rejects_report)
    }

    /// Can it be asked at all?
    pub fn is_known(&self) -> bool {
        self.address.is_some() || self.admin.is_some()
    }

    /// Its mode, or why it has none. It is `-` if its address is unknown.
    pub fn role(&self) -> &str {
        match (self.mode(), &self.unreachable) {
            (Some(mode), _) => mode.name(),
            (None, Some(_)) => "no answer",
            (None, None) if !self.is_known() => "-",
            (None, None) if self.leads_without_clients() => "leader",
            (None, None) => "not serving",
        }
    }

    /// Like [`Server::role`], but names a TLS failure. JSON output keeps `no answer` for that.
    pub fn role_for_table(&self) -> &str {
        match &self.unreachable {
            Some(Unreachable::Certificate(_)) => "bad certificate",
            Some(Unreachable::Tls(_)) => "TLS error",
            _ => self.role(),
        }
    }

    /// Its name in messages: `server 3`, or its address if its id is not known.
    pub fn name(&self) -> String {
        match (self.id, &self.address) {
            (Some(id), _) => format!("server {id}"),
            (None, Some(address)) => address.to_string(),
            (None, None) => "a server".to_owned(),
        }
    }
}

/// Reads the answer to `srvr`.
///
/// # Errors
///
/// Fails if the answer does not show whether the server is serving.
pub fn read_srvr(answer: &str) -> Result<Summary, Unreachable> {
    let summary = Summary::read(answer);
    let reason = match Refusal::of(answer) {
        _ if four_letter::mode(answer).is_some() => return Ok(summary),
        Some(Refusal::NotServing) => return Ok(summary),
        Some(Refusal::NotWhitelisted) => "srvr is not in its 4lw.commands.whitelist",
        None if answer.is_empty() => {
            "it closed the connection without an answer. Its log may give the reason, such as \
                 an untrusted client certificate or maxClientCnxns"
        }
        None => "its answer to srvr is not that of a ZooKeeper server. Check the port",
    };
    Err(Unreachable::Other(reason.to_owned()))
}

/// How many transactions this server lacks that the leader had when it was asked, just before.
pub fn lag(server: &Server, leader: Option<&Server>) -> Option<u64> {
    let (own, first): (Zxid, Zxid) = (server.summary.zxid?, leader?.summary.zxid?);
    Some(match own.epoch() == first.epoch() {
        true => u64::try_from(first.0 - own.0).unwrap_or(0),
        // At least all of this epoch; none, if nothing was written since the election.
        false => u64::from(first.counter()),
    })
}
