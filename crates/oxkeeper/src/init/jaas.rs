//! The text of the JAAS file with which the members of an ensemble without TLS authenticate each
//! other.

/// Returns the file for all members. `password` must need no escaping.
pub fn render(password: &str) -> String {
    const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    format!(
        "// Written by `oxkeeper init`. A server that knows this password receives all data.\n\
         QuorumServer {{\n  {MODULE}\n  user_member=\"{password}\";\n}};\n\
         QuorumLearner {{\n  {MODULE}\n  username=\"member\" password=\"{password}\";\n}};\n"
    )
}
