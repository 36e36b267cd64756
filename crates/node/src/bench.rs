//! For `benches/grpc.rs`, which measures the way of a message to its handler without a node.

use std::net::SocketAddr;

use bytes::Bytes;
use watershed_memory::MemoryBudget;

use crate::Config;
use crate::listen::Server;
use watershed_protocols::{Port, raw};

/// Serves a gRPC method that discards its request, on loopback, until the runtime ends.
///
/// # Errors
/// When no port can be bound.
pub async fn discarding_method(path: &str) -> anyhow::Result<SocketAddr> {
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let config = Config {
        grpc_addr: any_port,
        http_addr: any_port,
        ..Config::default()
    };
    let server = Server::bind(&config, &MemoryBudget::unlimited()).await?;
    server.route(Port::Grpc, raw::unary(path, |_| async { Ok(Bytes::new()) }));
    let address = server.address(Port::Grpc);
    tokio::spawn(async move {
        let _server = server;
        std::future::pending::<()>().await;
    });
    Ok(address)
}
