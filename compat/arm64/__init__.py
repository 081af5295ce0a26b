"""Tests that need the servers of two processors. `cargo xtask arm64` runs them."""
