//! An empty REST catalog without a prefix, in a table bucket of SeaweedFS.
//!
//! SeaweedFS 4.18 compares a table's version and replaces it in two steps, so two concurrent commits
//! can both succeed. Requests therefore reach it one at a time.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use uuid::Uuid;

use super::Seaweed;
use crate::proxy::{forward, read_request, without_header};

/// Tests block their own threads while another program uses the catalog.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    let builder = builder.worker_threads(1).enable_io();
    builder.build().expect("a runtime")
});

/// It accepts any credentials, and ends with the value.
pub struct RestCatalog {
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

struct Upstream {
    address: Mutex<SocketAddr>,
    prefix: String,
}

impl RestCatalog {
    pub fn start(seaweed: &Seaweed) -> Self {
        let prefix = Uuid::new_v4().to_string();
        seaweed.create_table_bucket(&prefix);
        let address = Mutex::new(seaweed.catalog_address());
        let upstream = Arc::new(Upstream { address, prefix });
        let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        listener.set_nonblocking(true).expect("an option");
        let address = listener.local_addr().expect("an address");
        let task = RUNTIME.spawn(async move {
            let listener = TcpListener::from_std(listener).expect("in a runtime");
            while let Ok((client, _)) = listener.accept().await {
                let upstream = Arc::clone(&upstream);
                tokio::spawn(async move { upstream.serve(client).await.ok() });
            }
        });
        Self { address, task }
    }
}

impl Drop for RestCatalog {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Upstream {
    async fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let Some((bytes, request)) = read_request(&mut client).await? else {
            return Ok(());
        };
        let bytes = without_header(&bytes, &request.body, "authorization:");
        let prefixed = format!(" /v1/{}/namespaces", self.prefix);
        let text = String::from_utf8_lossy(&bytes).replacen(" /v1/namespaces", &prefixed, 1);
        let turn = self.address.lock().await;
        let response = forward(*turn, text.as_bytes()).await?;
        drop(turn);
        client.write_all(&response).await
    }
}
