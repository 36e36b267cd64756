//! A node with an admin key, and helpers for keys and requests.

use std::path::PathBuf;
use std::time::Duration;

use reqwest::{RequestBuilder, Response};
use tempfile::TempDir;
use tonic::Code;
use watershed_client::{Client, ClientBuilder, CreateKeyRequest, Error};
use watershed_tests::authority::Authority;
use watershed_tests::server::Server;
use watershed_tests::{answered, until};

pub(crate) const ADMIN: &str = "the-admin-key-of-a-test";
pub(crate) const WITH_ADMIN: (&str, &str) = ("WATERSHED_ADMIN_KEY", ADMIN);
pub(crate) const TRACK: &str = r#"{"userId":"u","event":"Clicked"}"#;
pub(crate) const COUNT: &str = "SELECT count(*) FROM events";
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Transport {
    Plain,
    Tls,
    MutualTls,
}

pub(crate) struct Node {
    pub(crate) server: Server,
    pub(crate) dir: TempDir,
    transport: Transport,
}

impl Node {
    pub(crate) fn start(environment: &[(&str, &str)]) -> Self {
        Self::start_with(Transport::Plain, environment)
    }

    pub(crate) fn start_with(transport: Transport, environment: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        Authority::default().sign("127.0.0.1", dir.path());
        let [cert, key, ca] =
            ["cert.pem", "key.pem", "ca.pem"].map(|name| text(dir.path().join(name)));
        let mut environment = environment.to_vec();
        if transport != Transport::Plain {
            environment.push(("WATERSHED_TLS_CERT_FILE", &cert));
            environment.push(("WATERSHED_TLS_KEY_FILE", &key));
        }
        if transport == Transport::MutualTls {
            environment.push(("WATERSHED_TLS_CLIENT_CA_FILE", &ca));
        }
        let server =
            Server::start_with(&dir.path().join("data"), &[], &environment).expect("starts");
        Self {
            server,
            dir,
            transport,
        }
    }

    /// Stops a node without TLS gracefully, and starts it with other settings.
    pub(crate) fn restart(self, environment: &[(&str, &str)]) -> Self {
        self.server.terminate();
        assert!(self.server.ended().success());
        let server =
            Server::start_with(&self.dir.path().join("data"), &[], environment).expect("starts");
        Self { server, ..self }
    }

    pub(crate) fn file(&self, name: &str) -> String {
        text(self.dir.path().join(name))
    }

    pub(crate) fn builder(&self, key: &str) -> ClientBuilder {
        let builder = Client::builder(&self.server.grpc).key(key);
        match self.transport {
            Transport::Plain => builder,
            _ => builder.ca_file(self.file("ca.pem")),
        }
    }

    pub(crate) fn client(&self, key: &str) -> Client {
        self.builder(key).connect_lazy().expect("valid settings")
    }

    pub(crate) fn admin(&self, tenant: &str) -> Client {
        self.client(ADMIN).with_tenant(tenant).expect("a name")
    }

    pub(crate) async fn key(&self, request: CreateKeyRequest) -> String {
        create(&self.client(ADMIN), request).await
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.server.http)
    }

    pub(crate) fn track(&self) -> RequestBuilder {
        http().post(self.url("/v1/track")).body(TRACK)
    }
}

/// An open node with all ports, whose settings file is empty at first.
pub(crate) struct Reloadable {
    pub(crate) server: Server,
    pub(crate) file: String,
    _dir: TempDir,
}

impl Reloadable {
    pub(crate) fn start() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let file = text(dir.path().join("watershed.toml"));
        std::fs::write(&file, "").expect("written");
        let flags = ["--config", &file, "--pg-addr", "127.0.0.1:0"];
        Self {
            server: Server::start(&dir.path().join("data"), &flags),
            file,
            _dir: dir,
        }
    }

    /// Replaces the file, and returns what the node logs until it has accepted or refused it.
    pub(crate) async fn reload(&self, settings: &str) -> String {
        let before = self.server.log().len();
        let logged = || self.server.log().split_off(before);
        std::fs::write(&self.file, settings).expect("written");
        self.server.signal("-HUP");
        let is_done = async || logged().contains("the settings are");
        until("the node has read its settings", is_done).await;
        logged()
    }
}

pub(crate) fn text(path: PathBuf) -> String {
    path.into_os_string().into_string().expect("UTF-8")
}

pub(crate) fn client(server: &Server, key: &str) -> Client {
    Client::builder(&server.grpc)
        .key(key)
        .connect_lazy()
        .expect("valid settings")
}

pub(crate) fn http() -> reqwest::Client {
    let builder = reqwest::Client::builder()
        .no_proxy()
        .tls_built_in_root_certs(false);
    builder.timeout(DEADLINE).build().expect("a client")
}

pub(crate) async fn response(request: RequestBuilder) -> Response {
    request.send().await.expect("a response")
}

pub(crate) async fn status(request: RequestBuilder) -> u16 {
    response(request).await.status().as_u16()
}

/// Both lists are separated by commas.
pub(crate) fn rights(scopes: &str, tenants: &str) -> CreateKeyRequest {
    CreateKeyRequest {
        scopes: scopes.split(',').map(str::to_owned).collect(),
        tenants: tenants.split(',').map(str::to_owned).collect(),
        ..CreateKeyRequest::default()
    }
}

pub(crate) fn public(tenant: &str, origin: &str) -> CreateKeyRequest {
    CreateKeyRequest {
        origins: vec![origin.to_owned()],
        ..rights("ingest", tenant)
    }
}

pub(crate) async fn create(client: &Client, request: CreateKeyRequest) -> String {
    answered(async || client.keys().create(request.clone()).await)
        .await
        .secret
}

pub(crate) fn id(key: &str) -> &str {
    key.split('_').nth(1).expect("a key")
}

pub(crate) fn code<T>(result: Result<T, Error>) -> Code {
    match result {
        Ok(_) => Code::Ok,
        Err(Error::Status(status)) => status.code(),
        Err(error) => panic!("{error}"),
    }
}

pub(crate) async fn send(client: &Client) -> Code {
    code(client.send("/v1/track", TRACK.into()).await)
}
