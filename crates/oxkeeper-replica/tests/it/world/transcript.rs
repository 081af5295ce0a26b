//! Formats the replicas' outputs for the transcript of a scenario.

use oxkeeper_proto::quorum::{PacketKind, Request};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_replica::Output;
use oxkeeper_zab::{DiskRequest, PortRequest};

pub fn show(zxid: Zxid) -> String {
    if zxid.0 < 0 { "-".to_owned() } else { format!("{}.{}", zxid.epoch(), zxid.counter()) }
}

/// Describes a disk request or a request to the leader. Other outputs are left out.
pub fn line(output: &Output) -> Option<String> {
    Some(match output {
        Output::Disk(DiskRequest::Append(proposal)) => format!("logs {}", show(proposal.zxid)),
        Output::Disk(DiskRequest::SaveSnapshot) => "saves a snapshot".to_owned(),
        Output::Disk(DiskRequest::Truncate(zxid)) => format!("cuts its log behind {}", show(*zxid)),
        Output::Disk(DiskRequest::Reload) => "loads its tree anew".to_owned(),
        Output::Port(PortRequest::ToLeader(packet)) => match packet.known_kind()? {
            PacketKind::Request => {
                let data = packet.data.as_deref().unwrap_or_default();
                let op = Request::decode(data).ok().and_then(|it| OpCode::from_code(it.op))?;
                format!("asks its leader: {op:?}")
            }
            // The probes that renew the lease concern no client.
            PacketKind::Revalidate
                if packet.data.as_ref()?.starts_with(&i64::MIN.to_be_bytes()) =>
            {
                return None;
            }
            PacketKind::Revalidate => "asks its leader whether a session lives".to_owned(),
            _ => return None,
        },
        _ => return None,
    })
}
