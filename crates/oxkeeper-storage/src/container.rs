//! The compressed containers of snapshot files. Source: `docs/spec/storage-formats.md` 6.3.

use std::io::{self, Read, Write};

use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

/// How a snapshot file is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// One gzip member.
    Gzip,
    /// A snappy-java stream.
    Snappy,
}

impl Compression {
    /// Returns the suffix of the file name, including its dot.
    pub fn extension(self) -> &'static str {
        match self {
            Compression::None => "",
            Compression::Gzip => ".gz",
            Compression::Snappy => ".snappy",
        }
    }

    /// Infers the compression from a file name, as Apache ZooKeeper does.
    pub fn of_name(name: &str) -> Compression {
        if name.ends_with(".gz") {
            Compression::Gzip
        } else if name.ends_with(".snappy") {
            Compression::Snappy
        } else {
            Compression::None
        }
    }

    /// Parses the value of `snapshot.compression.method`.
    pub fn of_setting(value: &str) -> Option<Compression> {
        match value {
            "" => Some(Compression::None),
            "gz" => Some(Compression::Gzip),
            "snappy" => Some(Compression::Snappy),
            _ => None,
        }
    }
}

/// First bytes of a gzip file.
pub const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// First bytes of a snappy-java stream. Two version numbers follow, both 1.
pub const SNAPPY_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// Uncompressed size of a snappy-java block.
const SNAPPY_BLOCK: usize = 32 * 1024;
/// Largest compressed or uncompressed block that is accepted.
const SNAPPY_BLOCK_LIMIT: usize = 16 * 1024 * 1024;

/// Reads the uncompressed stream of a snapshot.
pub enum Decompressor<R> {
    /// Uncompressed.
    Plain(R),
    /// gzip.
    Gzip(Box<GzDecoder<R>>),
    /// snappy-java.
    Snappy(SnappyReader<R>),
}

impl<R: Read> Decompressor<R> {
    /// Wraps the compressed stream `source`.
    pub fn new(compression: Compression, source: R) -> Self {
        match compression {
            Compression::None => Decompressor::Plain(source),
            Compression::Gzip => Decompressor::Gzip(Box::new(GzDecoder::new(source))),
            Compression::Snappy => Decompressor::Snappy(SnappyReader::new(source)),
        }
    }
}

impl<R: Read> Read for Decompressor<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Decompressor::Plain(source) => source.read(buf),
            Decompressor::Gzip(source) => source.read(buf),
            Decompressor::Snappy(source) => source.read(buf),
        }
    }
}

/// Reads a snappy-java stream.
pub struct SnappyReader<R> {
    source: R,
    started: bool,
    compressed: Vec<u8>,
    block: Vec<u8>,
    /// Number of bytes of `block` that were already returned.
    used: usize,
}

fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

impl<R: Read> SnappyReader<R> {
    fn new(source: R) -> Self {
        SnappyReader { source, started: false, compressed: Vec::new(), block: Vec::new(), used: 0 }
    }

    /// Decompresses the next block. Returns false at the end of the stream.
    fn next_block(&mut self) -> io::Result<bool> {
        if !self.started {
            let mut header = [0; 16];
            self.source.read_exact(&mut header)?;
            if header[..8] != SNAPPY_MAGIC {
                return Err(damaged("the file does not start with a snappy-java header"));
            }
            self.started = true;
        }
        let mut len = [0; 4];
        if self.source.read(&mut len[..1])? == 0 {
            return Ok(false);
        }
        self.source.read_exact(&mut len[1..])?;
        let len = i32::from_be_bytes(len);
        if len <= 0 || len as usize > SNAPPY_BLOCK_LIMIT {
            return Err(damaged(format!("a Snappy block has the invalid length {len}")));
        }
        self.compressed.resize(len as usize, 0);
        self.source.read_exact(&mut self.compressed)?;
        let size =
            snap::raw::decompress_len(&self.compressed).map_err(|e| damaged(e.to_string()))?;
        if size > SNAPPY_BLOCK_LIMIT {
            return Err(damaged(format!(
                "a Snappy block would decompress to {size} bytes, which exceeds the limit"
            )));
        }
        self.block.resize(size, 0);
        self.used = 0;
        snap::raw::Decoder::new()
            .decompress(&self.compressed, &mut self.block)
            .map_err(|e| damaged(e.to_string()))?;
        Ok(true)
    }
}

impl<R: Read> Read for SnappyReader<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.used == self.block.len() {
            if !self.next_block()? {
                return Ok(0);
            }
        }
        let len = buf.len().min(self.block.len() - self.used);
        buf[..len].copy_from_slice(&self.block[self.used..self.used + len]);
        self.used += len;
        Ok(len)
    }
}

/// Compresses a stream into a vector that the caller drains.
pub enum Compressor {
    /// Uncompressed.
    Plain(Vec<u8>),
    /// gzip.
    Gzip(Box<GzEncoder<Vec<u8>>>),
    /// snappy-java.
    Snappy {
        /// Compressed output.
        out: Vec<u8>,
        /// Uncompressed bytes of the block being filled.
        block: Vec<u8>,
    },
}

impl Compressor {
    /// Creates a compressor for a new stream.
    pub fn new(compression: Compression) -> Self {
        match compression {
            Compression::None => Compressor::Plain(Vec::new()),
            Compression::Gzip => {
                let level = flate2::Compression::fast();
                Compressor::Gzip(Box::new(GzEncoder::new(Vec::new(), level)))
            }
            Compression::Snappy => {
                let mut out = SNAPPY_MAGIC.to_vec();
                out.extend([0, 0, 0, 1, 0, 0, 0, 1]);
                Compressor::Snappy { out, block: Vec::with_capacity(SNAPPY_BLOCK) }
            }
        }
    }

    /// Adds bytes of the uncompressed stream.
    pub fn push(&mut self, mut bytes: &[u8]) {
        match self {
            Compressor::Plain(out) => out.extend_from_slice(bytes),
            Compressor::Gzip(encoder) => {
                encoder.write_all(bytes).expect("packing into memory does not fail");
            }
            Compressor::Snappy { out, block } => {
                while !bytes.is_empty() {
                    let len = bytes.len().min(SNAPPY_BLOCK - block.len());
                    block.extend_from_slice(&bytes[..len]);
                    bytes = &bytes[len..];
                    if block.len() == SNAPPY_BLOCK {
                        put_snappy_block(out, block);
                    }
                }
            }
        }
    }

    /// Ends the stream: everything pushed is in [`Compressor::compressed`] afterwards.
    pub fn finish(&mut self) {
        match self {
            Compressor::Plain(_) => {}
            Compressor::Gzip(encoder) => {
                encoder.try_finish().expect("packing into memory does not fail");
            }
            Compressor::Snappy { out, block } => {
                if !block.is_empty() {
                    put_snappy_block(out, block);
                }
            }
        }
    }

    /// Returns the pending output. The caller writes and clears it.
    pub fn compressed(&mut self) -> &mut Vec<u8> {
        match self {
            Compressor::Plain(out) | Compressor::Snappy { out, .. } => out,
            Compressor::Gzip(encoder) => encoder.get_mut(),
        }
    }
}

fn put_snappy_block(out: &mut Vec<u8>, block: &mut Vec<u8>) {
    let compressed =
        snap::raw::Encoder::new().compress_vec(block).expect("a block of 32 KiB packs");
    out.extend_from_slice(&(compressed.len() as i32).to_be_bytes());
    out.extend_from_slice(&compressed);
    block.clear();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_container_gives_back_what_was_packed() {
        let stream: Vec<u8> = (0..200_000_u32).flat_map(|n| (n / 7).to_be_bytes()).collect();
        for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
            let mut compressor = Compressor::new(compression);
            for part in stream.chunks(10_007) {
                compressor.push(part);
            }
            compressor.finish();
            let compressed = std::mem::take(compressor.compressed());
            let mut decompressed = Vec::new();
            Decompressor::new(compression, &compressed[..]).read_to_end(&mut decompressed).unwrap();
            assert_eq!(decompressed, stream, "{compression:?}");
            let mut ignored = Vec::new();
            let truncated = &compressed[..compressed.len() - 3];
            let result = Decompressor::new(compression, truncated).read_to_end(&mut ignored);
            assert_eq!(result.is_err(), compression != Compression::None);
        }
    }
}
