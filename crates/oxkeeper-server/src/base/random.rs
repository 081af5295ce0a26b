//! Random numbers from the operating system.

use std::hash::{BuildHasher, RandomState};

/// Returns unpredictable bytes, for nonces.
pub fn secret_bytes() -> [u8; 30] {
    let mut bytes = [0; 30];
    let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    source.fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// Returns a random number for thresholds and seeds. It is not fit for secrets.
pub fn random() -> u64 {
    RandomState::new().hash_one(0)
}
