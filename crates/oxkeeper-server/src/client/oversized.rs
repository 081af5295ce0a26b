//! Names the operation and the path of a request above `jute.maxbuffer`, from its first bytes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use oxkeeper_proto::{OpClass, OpCode};
use oxkeeper_replica::Client;
use oxkeeper_replica::events::{Event, Kind, MAX_PATH_BYTES, Subject};

use super::port::ClientPort;

/// Maximum time for which the connection stays open until the operation and the path have arrived.
pub(super) const HEAD_LIMIT: Duration = Duration::from_millis(200);

/// The beginning of a request, as far as it has arrived.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Head<'a> {
    len: u32,
    operation: Option<OpCode>,
    path: Option<&'a [u8]>,
    is_first_path: bool,
    /// Whether more input would add nothing. That is so after less than a kilobyte.
    pub is_complete: bool,
}

impl<'a> Head<'a> {
    /// Parses `input`, which begins with the length of the request.
    pub fn of(input: &'a [u8], has_wide_xids: bool) -> Head<'a> {
        let mut head = Head::default();
        head.is_complete = head.parse(input, has_wide_xids).is_some();
        head
    }

    /// Returns `None` if the input ends too early.
    fn parse(&mut self, mut input: &'a [u8], has_wide_xids: bool) -> Option<()> {
        let int =
            |input: &mut &[u8]| Some(u32::from_be_bytes(*input.split_off(..4)?.first_chunk()?));
        self.len = int(&mut input)?;
        input.split_off(..if has_wide_xids { 8 } else { 4 })?;
        self.operation = OpCode::from_code(int(&mut input)?.cast_signed());
        match self.operation {
            Some(OpCode::Multi | OpCode::MultiRead) => {
                // The header of the first operation has 9 bytes.
                input.split_off(..9)?;
                self.is_first_path = true;
            }
            Some(OpCode::SetWatches | OpCode::SetWatches2) => {
                // A zxid is followed by up to five lists of paths, of which some may be empty.
                input.split_off(..8)?;
                for _ in 0..5 {
                    if 0 < int(&mut input)?.cast_signed() {
                        break;
                    }
                }
                self.is_first_path = true;
            }
            Some(op) if op.class() != OpClass::Auth => {}
            // The body may hold a password.
            _ => return Some(()),
        }
        let len = (int(&mut input)?.cast_signed().max(0) as usize).min(MAX_PATH_BYTES + 1);
        self.path = Some(input.get(..len)?).filter(|path| path.starts_with(b"/"));
        Some(())
    }

    /// Counts the request, records its event, and logs it with `reason` at a limited rate.
    pub fn report(&self, port: &ClientPort, client: &Client, reason: &str) {
        port.shared.metrics.oversized_requests_total.fetch_add(1, Ordering::Relaxed);
        let znode = self.path.map(Subject::znode).unwrap_or_default();
        let subject = Subject { is_first_path: self.is_first_path, ..znode }
            .sent_by(client.sender(), self.operation);
        let line = format!(
            "Closing the connection of client /{} (session {:#x}): {reason}. {}",
            client.peer,
            client.session(),
            subject.sentence()
        );
        let message = format!(
            "Closed a connection, because its {}request of {} bytes exceeded jute.maxbuffer={}.",
            self.operation.map(|op| format!("{} ", op.name())).unwrap_or_default(),
            self.len,
            port.shared.settings.limits.max_buffer
        );
        let event = Event::about(Kind::RequestTooLarge, message, self.len.into(), subject);
        match port.events.record(port.clock.now(), event) {
            true => tracing::warn!("{line}"),
            false => tracing::debug!("{line}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(op: OpCode, before_path: &[u8]) -> Vec<u8> {
        [&[1; 8][..], &op.code().to_be_bytes(), before_path, b"\0\0\0\x02/a"].concat()
    }

    #[test]
    fn a_path_is_named_only_when_all_of_it_has_arrived() {
        let second_list = [&[0; 15][..], &[7]].concat();
        for (op, before_path) in [
            (OpCode::SetData, &[][..]),
            (OpCode::Multi, &[0; 9]),
            (OpCode::SetWatches, &second_list),
        ] {
            let input = request(op, before_path);
            let mut parts = (0..input.len()).map(|len| Head::of(&input[..len], false));
            assert!(parts.all(|head| !head.is_complete && head.path.is_none()));
            let head = Head::of(&input, false);
            assert_eq!((head.operation, head.path), (Some(op), Some(&b"/a"[..])));
            assert_eq!(Head::of(&[&[1; 4][..], &input].concat(), true), head);
        }
    }

    #[test]
    fn a_login_is_never_quoted() {
        assert_eq!(Head::of(&request(OpCode::Sasl, &[]), false).path, None);
    }
}
