//! Compression of the records in a batch.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};

/// The size of a batch's records after decompression; more is an error of the kind `FileTooLarge`.
const PLAIN_BYTES_MAX: usize = 32 << 20;
/// The header of Java's snappy streams: a magic number and two versions. Blocks with their lengths follow.
/// Other clients send one block alone.
const XERIAL_HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const XERIAL_BLOCK_BYTES: usize = 32 * 1024;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    /// All codecs, in the order of their numbers.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    pub(super) fn compress(self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(plain),
            Self::Gzip => {
                let level = flate2::Compression::fast();
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), level);
                encoder.write_all(&plain)?;
                encoder.finish()
            }
            Self::Snappy => {
                let mut stream = XERIAL_HEADER.to_vec();
                for block in plain.chunks(XERIAL_BLOCK_BYTES) {
                    let block = snap::raw::Encoder::new().compress_vec(block)?;
                    stream.extend((block.len() as u32).to_be_bytes());
                    stream.extend(block);
                }
                Ok(stream)
            }
            Self::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
                encoder.write_all(&plain)?;
                Ok(encoder.finish()?)
            }
            Self::Zstd => zstd::bulk::compress(&plain, zstd::DEFAULT_COMPRESSION_LEVEL),
        }
    }

    pub(super) fn decompress(self, packed: Bytes) -> io::Result<Bytes> {
        let input = &packed[..];
        let plain = match self {
            Self::None => return Ok(packed),
            Self::Gzip => read_bounded(&mut flate2::bufread::MultiGzDecoder::new(input)),
            Self::Snappy => decompress_snappy(input),
            Self::Lz4 if !has_independent_blocks(input) => Err(io::ErrorKind::InvalidData.into()),
            Self::Lz4 => read_bounded(&mut lz4_flex::frame::FrameDecoder::new(input)),
            Self::Zstd => read_bounded(&mut zstd::Decoder::with_buffer(input)?),
        };
        plain.map(Bytes::from)
    }
}

/// Returns whether an LZ4 frame is of the only kind that Java's consumers read.
const fn has_independent_blocks(frame: &[u8]) -> bool {
    matches!(frame, [0x04, 0x22, 0x4d, 0x18, flags, ..] if *flags & 0x20 != 0)
}

fn check_size(bytes: usize) -> io::Result<usize> {
    if bytes > PLAIN_BYTES_MAX { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(bytes) }
}

fn read_bounded(decoder: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    check_size(decoder.take(PLAIN_BYTES_MAX as u64 + 1).read_to_end(&mut plain)?)?;
    Ok(plain)
}

fn decompress_snappy(input: &[u8]) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    let mut add = |block: &[u8]| -> io::Result<()> {
        let start = plain.len();
        plain.resize(check_size(start + snap::raw::decompress_len(block)?)?, 0);
        snap::raw::Decoder::new().decompress(block, &mut plain[start..])?;
        Ok(())
    };
    match input.get(XERIAL_HEADER.len()..).filter(|_| input.starts_with(&XERIAL_HEADER[..8])) {
        None => add(input)?,
        Some(mut rest) => {
            while !rest.is_empty() {
                let length = rest.try_get_u32()? as usize;
                add(rest.split_off(..length).ok_or(io::ErrorKind::UnexpectedEof)?)?;
            }
        }
    }
    Ok(plain)
}
