//! Measures the time to load a directory that `fill` has written: `start DIRECTORY`.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "it measures")]

use std::time::Instant;

use oxkeeper_state::{Options, StateDatabase};
use oxkeeper_storage::{LoadOptions, RealDisk, load};

fn main() {
    let directory = std::env::args().nth(1).expect("start DIRECTORY");
    let disk = RealDisk::open(directory.as_ref(), directory.as_ref(), true).unwrap();
    let begun = Instant::now();
    let make = || StateDatabase::new(1, Options::default());
    let loaded = load(&disk, &LoadOptions::default(), make).unwrap();
    println!("{} replayed, {}ms", loaded.replayed, begun.elapsed().as_millis());
    std::process::exit(0); // Skips the slow drop of the tree.
}
