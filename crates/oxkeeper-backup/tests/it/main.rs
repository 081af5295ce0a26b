//! The uploader and the readers, on a disk and a store in memory.

#![allow(clippy::unwrap_used)]

mod clocks;
mod clones;
mod damage;
mod format;
mod full_store;
mod health;
mod member;
mod points;
mod policy;
mod restore;
mod retention;
mod ruled_store;
mod timeline_choice;
mod unreadable_log;
mod upload;
