//! The TCP options of connections between servers.
//!
//! TCP normally retransmits after 0.2, 0.6, 1.4, 3.0, 6.2 and 12.6 s, so a connection stays silent
//! for up to twice as long as a packet loss has lasted. These options shorten that silence.

use std::time::Duration;

use tokio::net::TcpStream;

/// How long bytes may stay unacknowledged on a quorum connection. This is about the default of
/// Linux, so that `initLimit` and `syncLimit` decide when the connection ends.
pub const QUORUM_GIVE_UP: Duration = Duration::from_secs(925);

/// Sets the options. The connection fails if bytes stay unacknowledged for `give_up`.
///
/// Errors are ignored, because no option is needed for correctness.
pub fn tune(socket: &TcpStream, give_up: Duration) {
    let _ = socket.set_nodelay(true);
    #[cfg(target_os = "linux")]
    {
        let options = socket2::SockRef::from(socket);
        // With fewer than four packets in flight, the first six pauses do not grow.
        let _ = options.set_tcp_thin_linear_timeouts(true);
        // Without a user timeout, the short pauses would use up the kernel's retries within 15 s.
        if !give_up.is_zero() && options.set_tcp_user_timeout(Some(give_up)).is_ok() {
            let _ = oxkeeper_host::tcp::limit_retransmission_pause(socket, 1000);
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_quorum_connection_retransmits_evenly_and_does_not_give_up_early() {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(port.local_addr().unwrap()).await.unwrap();
        tune(&socket, QUORUM_GIVE_UP);
        let options = socket2::SockRef::from(&socket);
        assert!(options.tcp_thin_linear_timeouts().unwrap());
        assert_eq!(options.tcp_user_timeout().unwrap(), Some(QUORUM_GIVE_UP));
    }
}
