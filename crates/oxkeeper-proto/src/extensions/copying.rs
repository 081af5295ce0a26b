//! The two requests with which a tool copies what the client protocol does not show: the type of a
//! znode, and its sequence counter. Source: `docs/spec/tools.md`, "Types and counters".

const TYPE_PREFIX: &str = "/zookeeper/\u{1}type/1";
const COUNTER_PREFIX: &[u8] = b"\0oxkeeper-counter-1:";

/// The path of a getACL whose reply also has the type of the znode `path`. Any other server answers
/// NoNode, because no znode can have this path.
///
/// After the stat follows a long: 0 for a plain znode, [`CONTAINER_TYPE`], or a TTL in ms.
pub fn type_request(path: &str) -> String {
    format!("{TYPE_PREFIX}{path}")
}

/// The reverse of [`type_request`]. Returns `None` for an ordinary path.
pub fn path_of_type_request(request: &str) -> Option<&str> {
    request.strip_prefix(TYPE_PREFIX)
}

/// The type of a container in the reply to a [`type_request`].
pub const CONTAINER_TYPE: i64 = -1;

/// The data of a create that raises the sequence counter of its parent to at least `next`. For any
/// other leader, and without the permission ADMIN on the parent, it is an ordinary create.
pub fn counter_data(next: i32) -> Vec<u8> {
    [COUNTER_PREFIX, &next.to_be_bytes()].concat()
}

/// The reverse of [`counter_data`]. Returns `None` for ordinary data.
pub fn counter_in(data: &[u8]) -> Option<i32> {
    Some(i32::from_be_bytes(data.strip_prefix(COUNTER_PREFIX)?.try_into().ok()?))
}
