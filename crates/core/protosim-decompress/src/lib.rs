//! Reads a stream that may be compressed, such as a history file or a layer of a container image.

use std::io::{self, BufRead, Cursor, ErrorKind, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// Decompresses gzip and Zstandard, and passes anything else through. The first bytes decide.
///
/// # Errors
///
/// When those bytes cannot be read. Damaged or truncated data is an error of a later read.
pub fn decompress<'a>(mut source: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut magic = Vec::new();
    source.by_ref().take(4).read_to_end(&mut magic)?;
    let source = Cursor::new(magic.clone()).chain(source);
    Ok(match magic[..] {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(source)),
        // A frame with data, or a skippable one, with which `pzstd` begins its files.
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => {
            Box::new(Zstandard { source, frame: FrameDecoder::new() })
        }
        _ => Box::new(source),
    })
}

/// Decodes all frames of a stream (RFC 8878, section 3.1).
///
/// Appending to a file, `pzstd` and `zstd:chunked` layers all produce several frames. The streaming
/// decoder of `ruzstd` stops after the first, without an error.
struct Zstandard<R> {
    source: R,
    /// The current frame. Before the first one, it counts as finished.
    frame: FrameDecoder,
}

impl<R: BufRead> Zstandard<R> {
    /// Reads the header of the next frame, or all of it if it only holds metadata.
    fn begin_frame(&mut self) -> io::Result<()> {
        match self.frame.reset(&mut self.source) {
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => self.skip(length.into()),
            result => result.map_err(invalid_data),
        }
    }

    fn skip(&mut self, length: u64) -> io::Result<()> {
        let skipped = io::copy(&mut self.source.by_ref().take(length), &mut io::sink())?;
        if skipped < length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

impl<R: BufRead> Read for Zstandard<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                self.frame
                    .decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(invalid_data)?;
            } else if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                self.begin_frame()?;
            }
        }
        self.frame.read(buffer)
    }
}

fn invalid_data(error: FrameDecoderError) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}
