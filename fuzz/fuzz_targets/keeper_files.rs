//! A file of ClickHouse Keeper, as a snapshot and as a changelog. A snapshot that is converted
//! gives a state that can be written and loaded again.
//!
//! Input: one byte, whether the rest is put into an LZ4 block with a right checksum; then the file.
#![no_main]

use libfuzzer_sys::fuzz_target;
use oxkeeper_data_files::keeper::{LaterWrites, convert};
use oxkeeper_fuzz::{Pieces, reload};

const MAX_MEMORY: u64 = 4 << 20;

fuzz_target!(|data: &[u8]| {
    let mut pieces = Pieces(data);
    let file = match pieces.byte() & 1 {
        0 => pieces.0.to_vec(),
        _ => lz4_block(pieces.int() & 0xffff, pieces.0),
    };
    if let Ok(converted) = convert(&file[..], MAX_MEMORY) {
        let state = converted.state;
        assert!(converted.summary.zxid < state.last_zxid());
        assert_eq!(state.highest_zxid(), state.last_zxid());
        assert_eq!((state.tree.lookup("/keeper"), state.ephemerals_count()), (None, 0));
        reload(&state);
    }
    let mut later = LaterWrites::after(100);
    let _ = later.read(&file[..]);
    let _ = later.loss();
});

/// The fuzzer cannot guess a checksum, and would never reach the LZ4 decoder without this.
fn lz4_block(len: i32, payload: &[u8]) -> Vec<u8> {
    let stored_len = payload.len() as u32 + 9;
    let stored = [&[0x82][..], &stored_len.to_le_bytes(), &len.to_le_bytes(), payload].concat();
    [&cityhash_rs::cityhash_102_128(&stored).rotate_right(64).to_le_bytes()[..], &stored].concat()
}
