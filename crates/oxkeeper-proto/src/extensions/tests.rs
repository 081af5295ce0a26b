//! The bytes were recorded between three servers of Oxkeeper 0.4.0.

use super::frames::{self, Frame};
use super::*;

const PROBE: &str = "\
    8000000000000000000000000000000000000003000000000000221200000000000000000101000000010000\
    0000000000030000000581c4c8000000000030735c000000000000000003000000000000000000000000";
const REPLY: &str = "\
    800000000000000000000000000000000000000000000000000000000100000000000000010000000581c4a7\
    c80000000030735c000000000000000003000000000000000000000000";
const GRANT: &str = "\
    0000003400000065000000000000000000000000000016b600000000000016bb000000000000000100000001\
    00000000ff4f584c495645ff";
const PASSED: &str = "\
    00000000000006be000000020000000000000001000000000000000302a2d623710b0000000075300000247a\
    000057be01a2d62371080000000075300000233f000057be";

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

fn with_notice(mut data: Vec<u8>, notice: &Notice) -> Vec<u8> {
    notice.encode(&mut data);
    data
}

#[test]
fn a_recorded_probe_and_its_notice_keep_their_bytes() {
    let recorded = bytes(PROBE);
    let (probe, rest) = Probe::of(&recorded).unwrap();
    let sent =
        Probe { server: 3, sent_ms: 0x2212, leader_ms: 0, is_direct: true, is_lagging: true };
    assert_eq!(probe, sent);
    let notice = Notice::of(rest).unwrap();
    assert_eq!((notice.memory_member, notice.full_bytes), (3, 0x5_81c4_c800));
    assert_eq!(with_notice(probe.to_bytes(), &notice), recorded);
}

#[test]
fn a_recorded_reply_and_its_notice_keep_their_bytes() {
    let recorded = bytes(REPLY);
    let (reply, rest) = ProbeReply::of(&recorded).unwrap();
    let notice = Notice::of(rest).unwrap();
    assert_eq!((notice.memory_member, notice.disk_member, notice.disk_level), (1, 3, 0));
    assert_eq!(with_notice(reply.to_bytes(), &notice), recorded);
}

#[test]
fn recorded_frames_of_the_election_port_keep_their_bytes() {
    let recorded = bytes(GRANT);
    let Ok(Frame::Marked(notification)) = Frame::decode(&recorded[4..]) else { panic!() };
    let grant = Grant::of(&notification).unwrap();
    assert_eq!(grant, Grant { epoch: 1, probe_ms: 0x16b6, age_ms: 0, leader_ms: 0x16bb });
    assert_eq!(frames::marked(&grant.notification()), recorded);
    assert_eq!([frames::PING, frames::PONG], [bytes("000000013f"), bytes("0000000121")]);
    assert_eq!(Frame::decode(&frames::PING[4..]), Ok(Frame::Ping));
}

#[test]
fn recorded_deadlines_keep_their_bytes() {
    let recorded = bytes(PASSED);
    let deadlines = Deadlines::of(&recorded).unwrap();
    assert_eq!((deadlines.unconfirmed_ms, &deadlines.members[..]), (1726, &[1, 3][..]));
    let SessionDeadline { timeout_ms, silent_ms, remaining_ms, .. } = deadlines.sessions[0];
    assert_eq!([timeout_ms, silent_ms, remaining_ms], [30_000, 9_338, 22_462]);
    assert_eq!(deadlines.to_bytes(), recorded);
}

#[test]
fn only_a_whole_notice_is_decoded() {
    let recorded = Notice::of(Probe::of(&bytes(PROBE)).unwrap().1).unwrap();
    let (subtrees, writers) = (vec![("junk".to_owned(), 7)], vec![(-3, 4)]);
    let notice = Notice { subtrees, writers, ..recorded };
    let data = with_notice(Vec::new(), &notice);
    assert_eq!(Notice::of(&data), Some(notice));
    assert!((0..data.len()).all(|len| Notice::of(&data[..len]).is_none()));
}

#[test]
fn a_notice_reports_a_lost_log_with_and_without_a_machine() {
    let recorded = Notice::of(Probe::of(&bytes(PROBE)).unwrap().1).unwrap();
    for machine in [None, Some((1, 2, 3))] {
        let notice = Notice { machine, lacks_log: true, ..recorded.clone() };
        assert_eq!(Notice::of(&with_notice(Vec::new(), &notice)), Some(notice));
    }
}
