//! Changes the state of the whole process: its resource limits, its environment, and its status in
//! systemd.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sd_notify::NotifyState;

/// The initial size of the kernel's table of descriptors, which takes 8 bytes for each.
const DESCRIPTORS: u64 = 1 << 16;

/// Raises the limit of open files, which is often 1024, and has the kernel's table of them grow
/// now. Once a process has threads, each doubling of that table stops the `accept` that causes it
/// for an RCU grace period: 10 to 30 ms.
pub fn provide_descriptors() -> io::Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let highest = maximum.unwrap_or(DESCRIPTORS).min(DESCRIPTORS) as i32 - 1;
    // The table never shrinks. If this fails, it grows when it must.
    drop(rustix::io::fcntl_dupfd_cloexec(io::stderr(), highest));
    Ok(())
}

/// Tells the Kerberos library where its settings are. It reads that only from the environment.
/// Must be called before the server starts.
#[allow(unsafe_code)]
pub fn name_krb5_conf(path: &str) {
    // SAFETY: only the threads for signals and for log lines exist this early, and neither calls a
    // C function that reads the environment.
    unsafe { std::env::set_var("KRB5_CONFIG", path) }
}

/// Reports a change of state to systemd if it has started the process with `Type=notify`.
pub fn notify_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "Cannot send the server's state to systemd through NOTIFY_SOCKET");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn the_table_of_descriptors_has_its_size_before_clients_come() {
        provide_descriptors().unwrap();
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let size = status.lines().find_map(|line| line.strip_prefix("FDSize:")).unwrap();
        let wanted = getrlimit(Resource::Nofile).current.unwrap().min(DESCRIPTORS);
        assert!(size.trim().parse::<u64>().unwrap() >= wanted, "{size}");
    }
}
