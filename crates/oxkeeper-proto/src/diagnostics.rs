//! Constants of `oxsu`, the exchange in which the super user reads a server's diagnostics.
//!
//! Source: `docs/spec/operations.md` 2.4.

use crate::ErrorCode;

/// The first four bytes of the connection.
pub const COMMAND: [u8; 4] = *b"oxsu";

/// The opcode of the last request, whose body is the name of a query with an optional query string,
/// such as `events?after=7`. It is not valid in a session.
pub const OP_QUERY: i32 = i32::from_be_bytes(COMMAND);

/// The error with which a server that is not serving answers a query. A later attempt may succeed.
pub const NOT_SERVING: ErrorCode = ErrorCode::ThrottledOp;
