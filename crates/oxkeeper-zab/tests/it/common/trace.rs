//! Describes the servers' outputs as text, for the scenarios and for failing seeds.

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{Reader, ServerId, Zxid};
use oxkeeper_zab::{DiskRequest, Effect, ElectionRequest, LogRead, Output, PortRequest};

/// The lines of a trace, if tracing is enabled.
#[derive(Default)]
pub struct Trace {
    pub on: bool,
    /// Whether notifications are traced.
    pub votes: bool,
    /// Whether pings and the disk's answers are traced.
    pub verbose: bool,
    pub lines: Vec<String>,
}

pub fn show(zxid: Zxid) -> String {
    if zxid.0 < 0 {
        return "-".to_owned();
    }
    format!("{}.{}", zxid.epoch(), zxid.counter())
}

impl Trace {
    pub fn note(&mut self, line: String) {
        if self.on {
            self.lines.push(line);
        }
    }

    pub fn output(&mut self, id: ServerId, output: &Output) {
        if self.on
            && let Some(line) = self.line(output)
        {
            self.lines.push(format!("{id} {line}"));
        }
    }

    fn line(&self, output: &Output) -> Option<String> {
        Some(match output {
            Output::Election(ElectionRequest::Notify { to, notification: n }) => {
                if !self.votes {
                    return None;
                }
                let state = ServerState::from_code(n.state);
                let (zxid, round) = (show(n.zxid), n.election_epoch);
                format!("-> {to}: {state:?}, for {} {zxid}, round {round}", n.leader)
            }
            Output::Election(ElectionRequest::Connect) | Output::Replica(Effect::Pinged(_)) => {
                return None;
            }
            Output::Port(PortRequest::ConnectLeader(leader)) => format!("follows {leader}"),
            Output::Port(PortRequest::ConnectMaster(master)) => {
                format!("observes through {master}")
            }
            Output::Port(PortRequest::CloseLeader) => "leaves its leader".to_owned(),
            Output::Port(PortRequest::ToLeader(packet)) => {
                format!("-> leader: {}", self.packet(packet)?)
            }
            Output::Replica(Effect::InstallSnapshot(zxid)) => {
                format!("adopts the snapshot {}", show(*zxid))
            }
            Output::Port(PortRequest::Listen) => "leads".to_owned(),
            Output::Port(PortRequest::ListenForObservers) => "serves observers".to_owned(),
            Output::Port(PortRequest::StopListening) => "stops leading".to_owned(),
            Output::Port(PortRequest::ToLearner(link, packet)) => {
                format!("-> link {link}: {}", self.packet(packet)?)
            }
            Output::Port(PortRequest::ProposalToLearner { link, proposal }) => {
                format!("-> link {link}: PROPOSAL {}", show(proposal.zxid))
            }
            Output::Port(PortRequest::Inform { links, proposal }) => {
                let links: Vec<_> = links.iter().map(ToString::to_string).collect();
                format!("-> link {}: INFORM {}", links.join(", "), show(proposal.zxid))
            }
            Output::Port(PortRequest::SnapshotToLearner(link)) => {
                format!("-> link {link}: the tree")
            }
            Output::Members(members) => {
                let proposed = members.proposed().map(|config| voters(config));
                format!("goes by voters {}, proposed {proposed:?}", voters(members.committed()))
            }
            Output::ReadLog(LogRead { link, from, .. }) => {
                format!("reads its log from {} for link {link}", show(*from))
            }
            Output::Port(PortRequest::CloseLearner { link, reason }) => {
                format!("closes link {link}: {reason}")
            }
            Output::Disk(DiskRequest::Append(proposal)) => {
                format!("disk: append {}", show(proposal.zxid))
            }
            Output::Disk(DiskRequest::SaveAcceptedEpoch(epoch)) => {
                format!("disk: acceptedEpoch {epoch}")
            }
            Output::Disk(DiskRequest::PrepareCurrentEpoch(epoch)) => {
                format!("disk: announce currentEpoch {epoch}")
            }
            Output::Disk(DiskRequest::SaveCurrentEpoch(epoch)) => {
                format!("disk: currentEpoch {epoch}")
            }
            Output::Disk(DiskRequest::SaveSnapshot) => "disk: snapshot".to_owned(),
            Output::Disk(DiskRequest::Truncate(zxid) | DiskRequest::TruncateLog(zxid)) => {
                format!("disk: cut behind {}", show(*zxid))
            }
            Output::Disk(DiskRequest::Reload) => "disk: load anew".to_owned(),
            Output::Disk(request) => format!("disk: {request:?}"),
            Output::Replica(Effect::Apply(proposal)) => format!("applies {}", show(proposal.zxid)),
            Output::Replica(Effect::StartServing { epoch, leading }) => {
                format!("serves epoch {epoch}{}", if *leading { " as leader" } else { "" })
            }
            Output::Replica(Effect::StopServing) => "stops serving".to_owned(),
            Output::Replica(
                Effect::SendMovedSessions(_) | Effect::Deadlines(_) | Effect::Rejoined { .. },
            ) => return None,
            Output::Replica(Effect::SessionsMoved(_)) => "lets sessions go".to_owned(),
            Output::Replica(Effect::Drain) => "takes no more requests".to_owned(),
            Output::Replica(Effect::Pause) => "pauses".to_owned(),
            Output::Replica(Effect::Hold { .. }) => "holds its clients".to_owned(),
            Output::Replica(Effect::SyncDone) => "sync done".to_owned(),
            Output::Replica(Effect::Forwarded(request)) => {
                format!("gets a request from link {}", request.link)
            }
            Output::Replica(Effect::Revalidate { link, .. }) => {
                format!("revalidates for link {link}")
            }
            Output::Replica(Effect::Touched { link, .. }) => format!("touches for link {link}"),
            Output::Replica(Effect::Revalidated(_)) => "revalidated".to_owned(),
        })
    }

    fn packet(&self, packet: &Packet) -> Option<String> {
        let kind = packet.known_kind()?;
        if kind == PacketKind::Ping && !self.verbose {
            return None;
        }
        let name = format!("{kind:?}").to_uppercase();
        Some(match kind {
            PacketKind::AckEpoch => {
                let data = packet.data.as_deref().unwrap_or_default();
                let current = Reader::new(data).int().unwrap_or_default();
                format!("{name} {} current {current}", show(packet.zxid))
            }
            PacketKind::UpToDate | PacketKind::Request | PacketKind::Sync => name,
            _ => format!("{name} {}", show(packet.zxid)),
        })
    }
}

/// Formats the version and the voters of a configuration.
pub fn voters(config: &EnsembleConfig) -> String {
    format!("{:x}:{:?}", config.version, config.voters().collect::<Vec<_>>())
}
