//! AWS Signature Version 4 on requests to a catalog, as Glue and S3 Tables require.

use iceberg::Result;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::HttpRequest;
use reqwest::{Body, Request};

use crate::storage::S3;

#[derive(Debug)]
pub(super) struct Signer {
    service: String,
    region: String,
    credentials: AwsCredentialProvider,
}

impl Signer {
    /// Sends no request: credentials are fetched when they are needed.
    pub(super) fn new(service: &str, s3: &S3) -> Result<Self> {
        let (region, credentials) = s3.identity().map_err(failed)?;
        Ok(Self {
            service: service.to_owned(),
            region,
            credentials,
        })
    }

    pub(super) async fn sign(&self, request: &mut Request) -> Result<()> {
        let credential = self.credentials.get_credential().await.map_err(failed)?;
        let body = request.body().and_then(Body::as_bytes).unwrap_or_default();
        let mut signed = HttpRequest::new(body.to_vec().into());
        *signed.uri_mut() = request.url().as_str().parse().map_err(failed)?;
        signed.method_mut().clone_from(request.method());
        std::mem::swap(signed.headers_mut(), request.headers_mut());
        AwsAuthorizer::new(&credential, &self.service, &self.region).authorize(&mut signed, None);
        std::mem::swap(signed.headers_mut(), request.headers_mut());
        Ok(())
    }
}

fn failed(error: impl std::fmt::Display) -> iceberg::Error {
    let message = format!("catalog: cannot sign a request: {error}");
    iceberg::Error::new(iceberg::ErrorKind::Unexpected, message)
}
