//! Answers questions about a continuous backup.
//!
//! | module | job |
//! |---|---|
//! | [`query`] | chooses the timeline for a history, and cancels its reading |
//! | [`summary`] | describes the timelines, ranges and verifications of a backup |
//! | [`subtree_changes`] | lists the changes below a path in a backup, grouped by session |
//! | [`znode_history`] | lists the changes of one znode in a backup |

pub mod query;
pub mod subtree_changes;
pub mod summary;
pub mod znode_history;
