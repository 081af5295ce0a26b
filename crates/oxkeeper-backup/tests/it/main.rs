//! The uploader and the readers, on a disk and a store in memory.

#![allow(clippy::unwrap_used)]

mod clones;
mod damage;
mod format;
mod health;
mod member;
mod points;
mod retention;
mod upload;
