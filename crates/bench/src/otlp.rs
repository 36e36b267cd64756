//! A plain OTLP/gRPC sender.

use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::codec::CompressionEncoding;
use tonic::{Request, Status};
use watershed_client::Service;

/// The three methods.
#[derive(Clone, Copy, Debug)]
pub enum Method {
    Traces,
    Metrics,
    Logs,
}

impl Method {
    fn path(self) -> PathAndQuery {
        PathAndQuery::from_static(match self {
            Self::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
            Self::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
            Self::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
        })
    }
}

/// Sends requests over one connection.
#[derive(Clone, Debug)]
pub struct Sender {
    pub channel: Service,
    pub compression: Option<CompressionEncoding>,
    pub tenant: Option<String>,
}

impl Sender {
    /// Sends one request and waits for the acknowledgement; the answers of all signals have one form.
    ///
    /// # Errors
    /// The status of a refused request.
    pub async fn send<M: Message + Default + 'static, R: Message + Default + 'static>(
        &self,
        method: Method,
        message: M,
    ) -> Result<R, Status> {
        Ok(self.call(method, message).await?.into_inner())
    }

    /// Like [`Self::send`], with the metadata of the response.
    ///
    /// # Errors
    /// The status of a refused request.
    pub async fn call<M: Message + Default + 'static, R: Message + Default + 'static>(
        &self,
        method: Method,
        message: M,
    ) -> Result<tonic::Response<R>, Status> {
        let mut grpc = Grpc::new(self.channel.clone()).max_encoding_message_size(64 << 20);
        if let Some(compression) = self.compression {
            grpc = grpc.send_compressed(compression);
        }
        grpc.ready()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(message);
        if let Some(tenant) = &self.tenant {
            let value = tenant
                .parse()
                .map_err(|_bad| Status::invalid_argument("tenant is not a valid header value"))?;
            request.metadata_mut().insert("x-scope-orgid", value);
        }
        grpc.unary(request, method.path(), tonic_prost::ProstCodec::default())
            .await
    }
}

pub(crate) async fn connect(target: &crate::Target) -> anyhow::Result<Sender> {
    let channel = watershed_client::Client::connect(&target.endpoint)
        .await?
        .transport();
    Ok(Sender {
        channel,
        compression: None,
        tenant: target.tenant.clone(),
    })
}
