//! Decompression in steps, each of which is reserved first and lets other tasks run.

use std::io::Read;

use bytes::Bytes;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use http::HeaderValue;
use watershed_memory::Purpose;

use super::buffer::Buffer;
use super::receiver::BodyLimits;
use watershed_service::Refusal;

const STEP_BYTES_MIN: usize = 4 << 10;
const STEP_BYTES_MAX: usize = 512 << 10;
/// Three bytes of Snappy copy at most 64.
const SNAPPY_RATIO_MAX: usize = 22;

/// A value of `content-encoding` or `grpc-encoding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    Identity,
    Gzip,
    Deflate,
    Zstd,
    Brotli,
}

impl Compression {
    /// Parses the value of the header `name`, in any letter case.
    pub(crate) fn of(name: &str, value: Option<&HeaderValue>) -> Result<Self, Refusal> {
        let text = String::from_utf8_lossy(value.map_or(&[], HeaderValue::as_bytes));
        match text.to_ascii_lowercase().as_str() {
            "" | "identity" => Ok(Self::Identity),
            "gzip" | "x-gzip" => Ok(Self::Gzip),
            "deflate" => Ok(Self::Deflate),
            "zstd" => Ok(Self::Zstd),
            "br" if name == "content-encoding" => Ok(Self::Brotli),
            _ => Err(Refusal::Invalid(format!(
                "header {name}: `{text:.64}` is not one of gzip, zstd, identity, deflate"
            ))),
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Identity => "identity",
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
            Self::Zstd => "zstd",
            Self::Brotli => "br",
        }
    }

    /// Decompresses `body` to at most `bytes_max` bytes.
    pub(crate) async fn decompress(
        self,
        body: Bytes,
        bytes_max: usize,
        limits: &BodyLimits,
    ) -> Result<Bytes, Refusal> {
        let invalid = |error| {
            Refusal::Invalid(format!(
                "body: {}: {error}; check that the encoding header matches the body",
                self.as_str()
            ))
        };
        let mut decoder: Box<dyn Read + Send> = match self {
            Self::Identity => return Ok(body),
            Self::Gzip => Box::new(MultiGzDecoder::new(&*body)),
            Self::Deflate => Box::new(ZlibDecoder::new(&*body)),
            Self::Zstd => Box::new(zstd::Decoder::with_buffer(&*body).map_err(invalid)?),
            // The header 0x11 asks for a window of up to 1 GiB, which RFC 7932 does not allow.
            Self::Brotli if body.first().is_some_and(|header| header & 0x7f == 0x11) => {
                return Err(invalid(std::io::Error::other("its window is too large")));
            }
            Self::Brotli => Box::new(brotli::Decompressor::new(&*body, STEP_BYTES_MIN)),
        };
        let mut plain = Buffer::new(&limits.memory, bytes_max + 1);
        // The window of zstd or Brotli can be as large as its output.
        let mut window = limits.memory.empty(Purpose::Ingest);
        loop {
            let step = (body.len() * 8).max(plain.data.len());
            let step = step
                .clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
                .min(bytes_max + 1 - plain.data.len());
            plain.reserve(step).await?;
            if matches!(self, Self::Zstd | Self::Brotli) {
                window.grow(step).await?;
            }
            let read = decoder
                .by_ref()
                .take(step as u64)
                .read_to_end(&mut plain.data);
            if read.map_err(invalid)? < step {
                return Ok(plain.freeze());
            }
            if plain.data.len() > bytes_max {
                let size = format!(
                    "{} bytes of {} that expand beyond the limit",
                    body.len(),
                    self.as_str()
                );
                return Err(limits.too_large(&size, bytes_max));
            }
            if step == STEP_BYTES_MAX {
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Decompresses a Snappy block at once. Its declared length is checked before anything is reserved.
pub(super) async fn snappy(
    body: &[u8],
    bytes_max: usize,
    limits: &BodyLimits,
) -> Result<Bytes, Refusal> {
    let invalid = |reason: String| {
        Refusal::Invalid(format!(
            "body: {reason}; expected Snappy's block format, not its framed one"
        ))
    };
    let bytes = snap::raw::decompress_len(body).map_err(|error| invalid(error.to_string()))?;
    let size = || format!("{} bytes of snappy that declare {bytes}", body.len());
    if bytes > bytes_max {
        return Err(limits.too_large(&size(), bytes_max));
    }
    if bytes > body.len() * SNAPPY_RATIO_MAX {
        return Err(invalid(size()));
    }
    let mut plain = Buffer::new(&limits.memory, bytes);
    plain.reserve(bytes).await?;
    plain.data.resize(bytes, 0);
    let decoded = snap::raw::Decoder::new().decompress(body, &mut plain.data);
    decoded.map_err(|error| invalid(error.to_string()))?;
    Ok(plain.freeze())
}
