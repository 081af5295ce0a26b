//! Runs the state machine of a server, `oxkeeper_node::Node`, against real disks and sockets.
//!
//! Clients, peers and the log thread put [`task::Event`]s into one mailbox. The replica task passes
//! them to the node, and carries out the disk writes, packets and replies that the node asks for.
//!
//! | module | job |
//! |---|---|
//! | [`task`] | runs the replica task, which owns the node |
//! | [`disk`] | runs the log thread and the other threads that use the data directory |
//! | [`backup`] | gives the continuous backup its position, its snapshots and its log hold |
//! | [`founding`] | keeps a pod without data from founding a second ensemble |
//! | [`writers`] | writes replies and watch events when many clients are due at once |
//! | [`member_files`] | rewrites `zoo.cfg` and the dynamic file after a reconfig |
//! | [`voters_file`] | records which servers have had a vote |
//! | [`memory`] | passes measurements of the memory to the guard |
//! | `buffers` | fits queues and caches into the memory limit |
//! | [`settings`] | translates the configuration into the settings of each part |

pub mod backup;
pub mod buffers;
pub mod disk;
pub mod founding;
pub mod member_files;
pub mod memory;
pub mod settings;
pub mod task;
pub mod voters_file;
pub mod writers;
