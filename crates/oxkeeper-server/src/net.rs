//! TCP and TLS for every port of the server, with no knowledge of the protocol spoken on it.
//!
//! A port is opened with [`listen`]. Each connection then passes a [`transport::Acceptor`] or a
//! [`transport::Connector`] and becomes a [`stream::Stream`], which hides whether TLS is in use.
//!
//! | module | job |
//! |---|---|
//! | [`link_errors`] | keeps the last error of each link to another server |
//! | [`listen`] | opens listening sockets, and explains why a port cannot be opened |
//! | [`transport`] | accepts and dials connections, and runs TLS handshakes |
//! | [`stream`] | reads and writes a plaintext or TLS connection |
//! | [`pacing`] | keeps a connection storm from delaying established clients |
//! | [`descriptors`] | reserves file descriptors for the disk and for peers |

pub mod descriptors;
pub mod link_errors;
pub mod listen;
pub mod pacing;
pub mod stream;
pub mod transport;
