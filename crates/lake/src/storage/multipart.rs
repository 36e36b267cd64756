//! Aborts multipart uploads that fail or are cancelled. A bucket would keep and bill their parts,
//! and no listing of objects shows them.

use std::fmt;

use async_trait::async_trait;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};

/// A bucket whose unfinished uploads are aborted when they are dropped.
#[derive(Debug)]
pub(super) struct AbortOnDrop(pub(super) Box<dyn ObjectStore>);

impl fmt::Display for AbortOnDrop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

#[async_trait]
impl ObjectStore for AbortOnDrop {
    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let inner = Some(self.0.put_multipart_opts(path, options).await?);
        Ok(Box::new(Upload {
            inner,
            path: path.clone(),
            is_finished: false,
        }))
    }

    async fn put_opts(
        &self,
        path: &Path,
        bytes: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.0.put_opts(path, bytes, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.0.get_opts(path, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.0.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.0.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.0.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.0.copy_opts(from, to, options).await
    }
}

#[derive(Debug)]
struct Upload {
    inner: Option<Box<dyn MultipartUpload>>,
    path: Path,
    is_finished: bool,
}

impl Upload {
    fn inner(&mut self) -> &mut Box<dyn MultipartUpload> {
        self.inner.as_mut().expect("invariant: only drop takes it")
    }
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        self.inner().put_part(data)
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let result = self.inner().complete().await;
        self.is_finished = result.is_ok();
        result
    }

    async fn abort(&mut self) -> Result<()> {
        let result = self.inner().abort().await;
        self.is_finished = result.is_ok();
        result
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if !self.is_finished
            && let Some(mut upload) = self.inner.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let path = std::mem::take(&mut self.path);
            // The store's retry timeout ends this task.
            runtime.spawn(async move {
                if let Err(error) = upload.abort().await {
                    tracing::warn!(%path, %error, "cannot abort a multipart upload, its parts remain in the bucket");
                }
            });
        }
    }
}
