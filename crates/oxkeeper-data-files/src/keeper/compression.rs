//! Recognizes the compression of a Keeper file by its content, and decompresses it as a stream.
//!
//! Damage is an [`ErrorKind::InvalidData`], and truncation an [`ErrorKind::UnexpectedEof`].

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

use serde::Serialize;

use super::FORMAT_VERSIONS;

/// The first bytes of a zstd frame.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// The length of the checksum that precedes each of ClickHouse's blocks.
const CHECKSUM_BYTES: usize = 16;
/// The length of a block's header: the method, the stored size and the original size.
const HEADER_BYTES: usize = 9;
/// The method of a block that is compressed with LZ4.
const METHOD_LZ4: u8 = 0x82;
/// The method of a block that is stored without compression.
const METHOD_NONE: u8 = 0x02;
/// Maximum size of a block, which bounds the memory for it. Keeper writes blocks of 1 MiB.
const MAX_BLOCK_BYTES: usize = 64 << 20;
/// The size of the buffers before and after the decompression.
const BUFFER_BYTES: usize = 128 << 10;

/// How a file of ClickHouse Keeper is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Compression {
    /// The file is not compressed.
    #[default]
    None,
    /// The file is a zstd stream.
    Zstd,
    /// The file is a sequence of ClickHouse's blocks, each with a checksum.
    Lz4,
}

/// The decompressed content of a file.
pub type Content<'a> = BufReader<Box<dyn Read + 'a>>;

/// Opens a snapshot, which may have any [`Compression`].
pub fn open_snapshot<'a>(file: impl Read + 'a) -> io::Result<(Compression, Content<'a>)> {
    open(file, begins_with_block)
}

/// Whether `head` is the checksum and header of a block. Neither form of a file has a magic number.
fn begins_with_block(head: &[u8]) -> bool {
    let Some(header) = head.get(CHECKSUM_BYTES..).and_then(<[u8]>::first_chunk) else {
        return false;
    };
    let (stored_len, len) = block_sizes(header);
    let is_plausible = match header[0] {
        METHOD_LZ4 => stored_len.max(len) <= MAX_BLOCK_BYTES,
        METHOD_NONE => stored_len.checked_sub(HEADER_BYTES) == Some(len),
        _ => return false,
    };
    // If it cannot be an uncompressed snapshot either, it is a block with a damaged header.
    is_plausible || !FORMAT_VERSIONS.contains(&head[0])
}

/// The stored size of a block, including its header, and the size of its content.
fn block_sizes(&[_, a, b, c, d, e, f, g, h]: &[u8; HEADER_BYTES]) -> (usize, usize) {
    (u32::from_le_bytes([a, b, c, d]) as usize, u32::from_le_bytes([e, f, g, h]) as usize)
}

/// Opens a changelog, which never consists of blocks.
pub fn open_changelog<'a>(file: impl Read + 'a) -> io::Result<Content<'a>> {
    Ok(open(file, |_| false)?.1)
}

fn open<'a>(
    mut file: impl Read + 'a,
    has_blocks: fn(&[u8]) -> bool,
) -> io::Result<(Compression, Content<'a>)> {
    let mut head = Vec::new();
    file.by_ref().take((CHECKSUM_BYTES + HEADER_BYTES) as u64).read_to_end(&mut head)?;
    let (is_zstd, has_blocks) = (head.starts_with(&ZSTD_MAGIC), has_blocks(&head));
    let file: Box<dyn Read + 'a> = Box::new(Cursor::new(head).chain(file));
    let buffered = |reader| BufReader::with_capacity(BUFFER_BYTES, reader);
    let (compression, content): (_, Box<dyn Read + 'a>) = if is_zstd {
        (Compression::Zstd, Box::new(Zstd(zstd::Decoder::with_buffer(buffered(file))?)))
    } else if has_blocks {
        let block = Cursor::default();
        (Compression::Lz4, Box::new(Blocks { file: buffered(file), stored: Vec::new(), block }))
    } else {
        (Compression::None, file)
    };
    Ok((compression, buffered(content)))
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

/// Decompresses zstd frames. The library verifies checksums, and limits the window to 128 MiB.
struct Zstd<'a>(zstd::Decoder<'static, Content<'a>>);

impl Read for Zstd<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.0.read(buf).map_err(|error| match (error.kind(), error.get_ref()) {
            // The library's own errors are plain messages. Those of the file have a source.
            (ErrorKind::Other, Some(inner)) if inner.source().is_none() => {
                damaged("its zstd data is invalid or has a wrong checksum")
            }
            _ => error,
        })
    }
}

/// Decompresses ClickHouse's blocks.
struct Blocks<'a> {
    file: Content<'a>,
    /// The header and the stored bytes of the current block, which its checksum covers.
    stored: Vec<u8>,
    /// The content of the current block.
    block: Cursor<Vec<u8>>,
}

impl Blocks<'_> {
    fn read_block(&mut self) -> io::Result<()> {
        let (mut checksum, mut header) = ([0; CHECKSUM_BYTES], [0; HEADER_BYTES]);
        self.file.read_exact(&mut checksum)?;
        self.file.read_exact(&mut header)?;
        let (stored_len, len) = block_sizes(&header);
        if !(HEADER_BYTES..=MAX_BLOCK_BYTES).contains(&stored_len) || MAX_BLOCK_BYTES < len {
            return Err(damaged("a compressed block has an impossible size"));
        }
        self.stored.clear();
        self.stored.extend(header);
        let rest = (stored_len - HEADER_BYTES) as u64;
        if (self.file.by_ref().take(rest).read_to_end(&mut self.stored)? as u64) < rest {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        if block_checksum(&self.stored) != checksum {
            return Err(damaged("a compressed block has a wrong checksum"));
        }
        let (payload, block) = (&self.stored[HEADER_BYTES..], self.block.get_mut());
        block.resize(len, 0);
        match header[0] {
            METHOD_NONE if payload.len() == len => block.copy_from_slice(payload),
            METHOD_LZ4 if lz4_flex::block::decompress_into(payload, block).ok() == Some(len) => {}
            _ => return Err(damaged("a compressed block is not valid LZ4")),
        }
        self.block.set_position(0);
        Ok(())
    }
}

impl Read for Blocks<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.block.fill_buf()?.is_empty() && !self.file.fill_buf()?.is_empty() {
            self.read_block()?;
        }
        self.block.read(buf)
    }
}

/// CityHash128 in version 1.0.2, in the byte order of a block.
pub fn block_checksum(stored: &[u8]) -> [u8; CHECKSUM_BYTES] {
    // The library has the two halves in the other order than ClickHouse.
    cityhash_rs::cityhash_102_128(stored).rotate_right(64).to_le_bytes()
}
