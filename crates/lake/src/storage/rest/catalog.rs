//! The operations of Iceberg's REST protocol that the lake uses.

use std::collections::HashMap;
use std::time::Instant;

use async_trait::async_trait;
use iceberg::io::FileIOBuilder;
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, Namespace, NamespaceIdent, Result, Runtime, TableCommit,
    TableCreation, TableIdent, TableRequirement, TableUpdate,
};
use iceberg_catalog_rest::{
    CommitTableRequest, CreateNamespaceRequest, CreateTableRequest, LoadTableResult,
};
use reqwest::{Method, Response, StatusCode};

use super::Settings;
use super::client::{Client, json, successful};
use super::pace::Write;
use crate::Updates;
use crate::storage::{Files, vended};

/// A REST catalog. As [`Catalog`] and as [`Updates`] it uses one token and one rate limit.
#[derive(Debug)]
pub struct RestCatalog {
    client: Client,
    location: Option<String>,
    files: Files,
    runtime: Runtime,
}

impl RestCatalog {
    /// Creates the client without sending a request.
    ///
    /// # Errors
    /// When the settings are invalid, or outside a tokio runtime.
    pub fn new(settings: &Settings, files: &Files) -> Result<Self> {
        Ok(Self {
            client: Client::new(settings)?,
            location: settings.location.clone(),
            files: files.clone(),
            runtime: Runtime::try_current()?,
        })
    }

    async fn table(&self, ident: &TableIdent, response: Response) -> Result<Table> {
        let loaded: LoadTableResult = json(response).await?;
        let mut properties = self.client.properties().await?;
        properties.extend(loaded.config);
        if let Some(credentials) = &loaded.storage_credentials {
            properties.insert(
                vended::CREDENTIALS.to_owned(),
                serde_json::to_string(credentials)?,
            );
        }
        let io = FileIOBuilder::new(self.files.factory())
            .with_props(properties)
            .build();
        let table = Table::builder()
            .identifier(ident.clone())
            .file_io(io)
            .metadata(loaded.metadata)
            .runtime(self.runtime.clone());
        match loaded.metadata_location {
            Some(location) => table.metadata_location(location).build(),
            None => table.build(),
        }
    }

    async fn commit(
        &self,
        table: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<Response> {
        let body = CommitTableRequest {
            identifier: Some(table.clone()),
            requirements,
            updates,
        };
        let (write, path) = (Write::Commit(table.name().to_owned()), table_path(table));
        self.client
            .write(write, &path, &body, ErrorKind::TableNotFound)
            .await
    }
}

fn tables_path(namespace: &NamespaceIdent) -> String {
    format!("namespaces/{}/tables", namespace.to_url_string())
}

/// Our table names need no percent-encoding ([`crate::table_name`]).
fn table_path(table: &TableIdent) -> String {
    format!("{}/{}", tables_path(table.namespace()), table.name())
}

fn refused<T>() -> Result<T> {
    Err(Error::new(
        ErrorKind::FeatureUnsupported,
        "the lake does not use this catalog operation",
    ))
}

#[async_trait]
impl Updates for RestCatalog {
    async fn update(
        &self,
        table: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<()> {
        let requested = Instant::now();
        let response = self.commit(table, requirements, updates).await?;
        if let Ok(table) = self.table(table, response).await {
            self.files.loaded.committed(&table, requested);
        }
        Ok(())
    }
}

#[async_trait]
impl Catalog for RestCatalog {
    async fn load_table(&self, table: &TableIdent) -> Result<Table> {
        let requested = Instant::now();
        let request = self.client.request(Method::GET, &table_path(table)).await?;
        let response = self.client.send(request, None).await?;
        let response = successful(response, ErrorKind::TableNotFound).await?;
        let table = self.table(table, response).await?;
        self.files.loaded.loaded(&table, requested);
        Ok(table)
    }
    async fn table_exists(&self, table: &TableIdent) -> Result<bool> {
        let request = self
            .client
            .request(Method::HEAD, &table_path(table))
            .await?;
        let response = self.client.send(request, None).await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        successful(response, ErrorKind::Unexpected)
            .await
            .map(|_| true)
    }
    async fn create_namespace(
        &self,
        name: &NamespaceIdent,
        properties: HashMap<String, String>,
    ) -> Result<Namespace> {
        let body = CreateNamespaceRequest {
            namespace: name.clone(),
            properties,
        };
        self.client
            .write(Write::Namespace, "namespaces", &body, ErrorKind::Unexpected)
            .await?;
        Ok(Namespace::with_properties(body.namespace, body.properties))
    }
    async fn create_table(
        &self,
        namespace: &NamespaceIdent,
        creation: TableCreation,
    ) -> Result<Table> {
        let location = self.location.as_ref().map(|folder| {
            let (folder, namespace) = (folder.trim_end_matches('/'), namespace.to_url_string());
            format!("{folder}/{namespace}/{}", creation.name)
        });
        let body = CreateTableRequest {
            name: creation.name,
            location: creation.location.or(location),
            schema: creation.schema,
            partition_spec: creation.partition_spec,
            write_order: creation.sort_order,
            stage_create: Some(false),
            properties: creation.properties,
        };
        let (path, missing) = (tables_path(namespace), ErrorKind::NamespaceNotFound);
        let response = self
            .client
            .write(Write::Creation, &path, &body, missing)
            .await?;
        self.table(&TableIdent::new(namespace.clone(), body.name), response)
            .await
    }
    /// The returned table has no vended credentials: a commit response carries only metadata.
    async fn update_table(&self, mut commit: TableCommit) -> Result<Table> {
        let (requirements, updates) = (commit.take_requirements(), commit.take_updates());
        let requested = Instant::now();
        let response = self
            .commit(commit.identifier(), requirements, updates)
            .await?;
        let table = self.table(commit.identifier(), response).await?;
        self.files.loaded.committed(&table, requested);
        Ok(table)
    }
    async fn list_namespaces(
        &self,
        _parent: Option<&NamespaceIdent>,
    ) -> Result<Vec<NamespaceIdent>> {
        refused()
    }
    async fn get_namespace(&self, _namespace: &NamespaceIdent) -> Result<Namespace> {
        refused()
    }
    async fn namespace_exists(&self, _namespace: &NamespaceIdent) -> Result<bool> {
        refused()
    }
    async fn update_namespace(
        &self,
        _name: &NamespaceIdent,
        _: HashMap<String, String>,
    ) -> Result<()> {
        refused()
    }
    async fn drop_namespace(&self, _namespace: &NamespaceIdent) -> Result<()> {
        refused()
    }
    async fn list_tables(&self, _namespace: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        refused()
    }
    async fn drop_table(&self, _table: &TableIdent) -> Result<()> {
        refused()
    }
    async fn purge_table(&self, _table: &TableIdent) -> Result<()> {
        refused()
    }
    async fn rename_table(&self, _from: &TableIdent, _to: &TableIdent) -> Result<()> {
        refused()
    }
    async fn register_table(&self, _table: &TableIdent, _location: String) -> Result<Table> {
        refused()
    }
}
