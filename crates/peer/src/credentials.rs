//! The current credentials of a node and, during a rotation, the previous ones.
//!
//! The dialler tries the current ones first. The acceptor recognises TLS by the first byte, and one
//! of two secrets by the hint in the Hello.

use crate::hello::Hello;
use crate::proof::{Role, Secret};
use crate::tls::Identity;
use crate::{CertificateError, Config, DialError, Security};

pub(crate) struct Credential {
    security: Security,
    pub(crate) secret: Secret,
    pub(crate) is_previous: bool,
}

impl Credential {
    fn new(security: &Security, is_previous: bool) -> Self {
        Self {
            security: security.clone(),
            secret: Secret::of(security),
            is_previous,
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        matches!(self.security, Security::Mtls { .. })
    }

    /// Reads the certificates again. `None` with a shared secret.
    pub(crate) async fn identity(&self, advertised: &str) -> Result<Option<Identity>, DialError> {
        let (me, security) = (advertised.to_owned(), self.security.clone());
        match tokio::task::spawn_blocking(move || read_identity(&me, &security)).await {
            Ok(identity) => identity.map_err(|error| DialError::Tls(error.to_string())),
            Err(error) => Err(DialError::Tls(error.to_string())),
        }
    }
}

pub(crate) struct Credentials {
    pub(crate) current: Credential,
    pub(crate) previous: Option<Credential>,
}

impl Credentials {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            current: Credential::new(&config.security, false),
            previous: config
                .previous
                .as_ref()
                .map(|previous| Credential::new(previous, true)),
        }
    }

    /// The credential for a connection that begins with or without TLS.
    pub(crate) fn for_transport(&self, is_tls: bool) -> &Credential {
        match &self.previous {
            Some(previous) if self.current.is_tls() != is_tls && previous.is_tls() == is_tls => {
                previous
            }
            _ => &self.current,
        }
    }

    /// The credential that a dialler must prove. Without TLS it is always a secret.
    pub(crate) fn for_hello(&self, is_tls: bool, theirs: &Hello) -> &Credential {
        let first = self.for_transport(is_tls);
        if is_tls
            || first
                .secret
                .is_proven(&theirs.secret_hint, Role::Hint, &theirs.nonce, &[])
        {
            return first;
        }
        self.previous
            .as_ref()
            .filter(|previous| !previous.is_tls())
            .unwrap_or(first)
    }
}

/// Reads what [`Security::Mtls`] names.
pub(crate) fn read_identity(
    advertised: &str,
    security: &Security,
) -> Result<Option<Identity>, CertificateError> {
    match security {
        Security::Secret(_) => Ok(None),
        Security::Mtls { cert, key, ca } => Identity::read(advertised, cert, key, ca).map(Some),
    }
}
