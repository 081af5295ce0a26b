//! Tells Cargo that `syn` is a build dependency on purpose. `Cargo.toml` has the reason.

use syn as _;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
