//! The request records and the handshake of ClickHouse Keeper's extensions: what is decoded is the
//! same after it is encoded again.
//!
//! Input: one record, which every decoder tries.
#![no_main]

use libfuzzer_sys::fuzz_target;
use oxkeeper_proto::keeper::{Features, Handshake, KeeperRead, KeeperWrite};
use oxkeeper_proto::{Encode, OpCode, Reader};

fuzz_target!(|data: &[u8]| {
    for code in [1, 3, 4, 8, 12].into_iter().chain(500..=507) {
        if let Ok(read) = KeeperRead::decode(code, &mut Reader::new(data)) {
            let bytes = read.to_bytes();
            let mut reader = Reader::new(&bytes);
            assert_eq!(KeeperRead::decode(code, &mut reader), Ok(read));
            assert_eq!(reader.remaining(), 0);
        }
        let op = OpCode::from_code(code).expect("the operation is known");
        if let Ok(write) = KeeperWrite::decode(op, &mut Reader::new(data)) {
            assert_eq!(write.op(), op);
            let bytes = write.to_bytes();
            let mut reader = Reader::new(&bytes);
            assert_eq!(KeeperWrite::decode(op, &mut reader), Ok(write));
            assert_eq!(reader.remaining(), 0);
        }
    }
    if let Some(Handshake::Xid64 { len, .. }) = Handshake::of(data) {
        assert!((data.len()..=data.len() + 1).contains(&len));
    }
    let features = Features::from_data(data);
    assert_eq!(Features::from_data(&features.data()), features);
});
