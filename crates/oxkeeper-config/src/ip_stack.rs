//! The setting `java.net.preferIPv4Stack`.

use crate::ServerConfig;

const KEY: &str = "java.net.preferIPv4Stack";

impl ServerConfig {
    /// Whether `java.net.preferIPv4Stack` keeps the server's ports on IPv4.
    pub fn prefers_ipv4_stack(&self) -> bool {
        let value = self.process_property(KEY);
        value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}
