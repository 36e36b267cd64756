//! Keyed digests, which take the place of secrets that must stay comparable.

use aws_lc_rs::hmac;
use bytes::Bytes;
use watershed_schema::TenantId;

use crate::Refusal;

/// The key of HMAC-SHA-256.
#[derive(Clone)]
pub struct DigestKey(Bytes);

impl DigestKey {
    /// The random bytes of a new key.
    ///
    /// # Errors
    /// When the system has none.
    pub fn secret() -> Result<Vec<u8>, Refusal> {
        let mut random = vec![0; 32];
        aws_lc_rs::rand::fill(&mut random).map_err(Refusal::unavailable)?;
        Ok(random)
    }

    /// The key with these bytes.
    #[must_use]
    pub fn new(secret: &Bytes) -> Self {
        Self(secret.clone())
    }

    /// Equal values of two tenants have different digests.
    #[must_use]
    pub fn digest(&self, tenant: &TenantId, value: &str) -> [u8; 16] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let tag = hmac::sign(&key, [tenant.as_str(), "\0", value].concat().as_bytes());
        std::array::from_fn(|at| tag.as_ref()[at])
    }
}
