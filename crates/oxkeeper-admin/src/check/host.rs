//! The machine: its clock and its limits.

use rustix::process::{Resource, getrlimit};

use crate::Finding;

/// Descriptors for a few thousand clients, logs and members.
const FEW_DESCRIPTORS: u64 = 4096;

/// Looks at what every server on this machine needs.
pub fn check() -> Vec<Finding> {
    vec![descriptors(getrlimit(Resource::Nofile).maximum), clock()]
}

/// The server takes as many as it may have.
fn descriptors(most: Option<u64>) -> Finding {
    match most {
        Some(most) if most < FEW_DESCRIPTORS => Finding::warning(
            "limits",
            format!("the open file limit is only {most}, and each client needs a file descriptor"),
            "raise the hard limit with LimitNOFILE= in the systemd unit, or nofile in limits.conf",
        ),
        Some(most) => Finding::ok("limits", format!("the open file limit is {most}")),
        None => Finding::ok("limits", "there is no open file limit"),
    }
}

/// Whether the kernel is told the right time, which containers can see too.
#[allow(unsafe_code)]
fn clock() -> Finding {
    // SAFETY: a `timex` is plain numbers, for which zeros are valid. With `modes` 0 nothing is set: it is only written to.
    let state = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        libc::adjtimex(&raw mut clock)
    };
    match state {
        -1 | libc::TIME_ERROR => Finding::warning(
            "clock",
            "the system clock is not synchronized (NTP)",
            "run chrony or systemd-timesyncd: certificates and TTL znodes depend on the time",
        ),
        _ => Finding::ok("clock", "the system clock is synchronized"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn a_server_needs_many_descriptors() {
        let level = |most| descriptors(most).level;
        assert_eq!(
            (level(Some(1024)), level(Some(65536)), level(None)),
            (Level::Warning, Level::Ok, Level::Ok)
        );
    }
}
