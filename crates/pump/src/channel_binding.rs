//! Binds SCRAM to the server's certificate (`tls-server-end-point`, RFC 5929), so that a proxy with
//! another certificate cannot relay the login.

use aws_lc_rs::digest::{self, Algorithm, SHA224, SHA256, SHA384, SHA512};
use postgres_protocol::authentication::sasl;
use rustls::ClientConnection;
use url::Url;

use crate::PumpError;

/// The URL parameter `channel_binding`, with the meaning that libpq gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChannelBinding {
    Disable,
    Prefer,
    Require,
}

/// The connection that a login can be bound to.
pub(crate) enum Channel {
    Plain,
    /// The hash of the certificate; none if its signature algorithm defines no hash function.
    Tls(Option<Vec<u8>>),
}

impl Channel {
    pub(crate) fn of(connection: &ClientConnection) -> Self {
        let leaf = connection.peer_certificates().and_then(<[_]>::first);
        Self::Tls(leaf.and_then(|leaf| {
            let hash = digest::digest(hash_function(leaf)?, leaf);
            Some(hash.as_ref().to_vec())
        }))
    }
}

impl ChannelBinding {
    pub(crate) fn parse(url: &Url) -> Result<Self, PumpError> {
        let values = url
            .query_pairs()
            .filter(|(name, _)| name == "channel_binding");
        match values.last().map(|(_, value)| value).as_deref() {
            Some("disable") => Ok(Self::Disable),
            Some("prefer") | None => Ok(Self::Prefer),
            Some("require") => Ok(Self::Require),
            Some(other) => Err(PumpError::setting(
                "url",
                format!("channel_binding={other} is not one of disable, prefer, require"),
            )),
        }
    }

    /// Fails with this reason if a binding is required.
    pub(crate) fn allow_without(self, reason: &'static str) -> Result<(), PumpError> {
        match self {
            Self::Require => Err(PumpError::ChannelBinding(reason)),
            Self::Disable | Self::Prefer => Ok(()),
        }
    }

    /// The SASL mechanism and its binding. `is_offered`: the server lists `SCRAM-SHA-256-PLUS`.
    pub(crate) fn select(
        self,
        channel: &Channel,
        is_offered: bool,
    ) -> Result<(&'static str, sasl::ChannelBinding), PumpError> {
        let unsupported = sasl::ChannelBinding::unsupported();
        let (binding, reason) = match channel {
            _ if self == Self::Disable => return Ok((sasl::SCRAM_SHA_256, unsupported)),
            Channel::Tls(Some(hash)) if is_offered => {
                let binding = sasl::ChannelBinding::tls_server_end_point(hash.clone());
                return Ok((sasl::SCRAM_SHA_256_PLUS, binding));
            }
            // With this flag, a server detects that its offer was removed on the way.
            Channel::Tls(Some(_)) => (
                sasl::ChannelBinding::unrequested(),
                "the server does not offer it",
            ),
            Channel::Tls(None) => (
                unsupported,
                "the signature algorithm of the server's certificate does not allow it",
            ),
            Channel::Plain => (unsupported, "the connection does not use TLS"),
        };
        self.allow_without(reason)?;
        Ok((sasl::SCRAM_SHA_256, binding))
    }
}

/// The hash function of a certificate's signature, with SHA-256 in place of MD5 and SHA-1.
fn hash_function(certificate: &[u8]) -> Option<&'static Algorithm> {
    /// 1.2.840.113549.1.1
    const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
    /// 1.2.840.10045.4
    const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4];
    let (fields, _) = element(certificate)?;
    let (_signed, rest) = element(fields)?;
    let (oid, parameters) = element(element(rest)?.0)?;
    match (oid.strip_prefix(RSA), oid.strip_prefix(ECDSA)) {
        (Some([4 | 5 | 11]), _) | (_, Some([1] | [3, 2])) => Some(&SHA256),
        (Some([12]), _) | (_, Some([3, 3])) => Some(&SHA384),
        (Some([13]), _) | (_, Some([3, 4])) => Some(&SHA512),
        (Some([14]), _) | (_, Some([3, 1])) => Some(&SHA224),
        (Some([10]), _) => pss_hash_function(element(parameters)?.0),
        _ => None,
    }
}

/// RSASSA-PSS names its hash function in its first parameter, unless that is SHA-1.
fn pss_hash_function(parameters: &[u8]) -> Option<&'static Algorithm> {
    /// 2.16.840.1.101.3.4.2
    const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];
    const HASH_TAG: u8 = 0xa0;
    if parameters.first() != Some(&HASH_TAG) {
        return Some(&SHA256);
    }
    let (algorithm, _) = element(element(parameters)?.0)?;
    match element(algorithm)?.0.strip_prefix(SHA2)? {
        [1] => Some(&SHA256),
        [2] => Some(&SHA384),
        [3] => Some(&SHA512),
        [4] => Some(&SHA224),
        _ => None,
    }
}

/// Splits DER into the content of its first element and the elements after it.
fn element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let ([_tag, first], rest) = der.split_first_chunk()?;
    let Some(length_bytes) = first.checked_sub(0x80) else {
        return rest.split_at_checked(usize::from(*first));
    };
    let (length, rest) = rest.split_at_checked(usize::from(length_bytes))?;
    let add = |sum: usize, byte: &u8| sum.checked_mul(256)?.checked_add(usize::from(*byte));
    rest.split_at_checked(length.iter().try_fold(0, add)?)
}
