//! Omits checksums from requests if an S3-compatible store rejects them. Buckets with Object Lock require checksums, so they are sent until
//! the store rejects one.
//!
//! Each kind of request is tested separately. For example, Cloudflare R2 accepts the checksum of a whole object, but not that of one part
//! of a multipart upload.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::OnceCell;

use super::Remote;
use crate::StorageError;
use crate::failure::RootCause;

/// How an alternative S3 client differs from the default client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientVariant {
    /// The client sends no checksums. It deletes objects one by one, because a bulk delete always has a checksum.
    WithoutChecksums,
    /// The client does not retry. The default client would retry one part of a multipart upload for 25 seconds, even after status 501 (not
    /// implemented).
    WithoutRetries,
}

type Client = Arc<dyn Remote>;
type BuildClient = dyn Fn(ClientVariant) -> Result<Client, StorageError> + Send + Sync;

/// An S3 client that finds out which checksums the store accepts.
#[derive(Clone)]
pub(super) struct ChecksumStore(Arc<Inner>);

struct Inner {
    usual: Client,
    build: Box<BuildClient>,
    /// The client without checksums. It is built on first use, because most stores accept all checksums.
    plain: OnceCell<Client>,
    /// `plain_puts` records that puts must be sent without a checksum, and `plain_deletes` does the same for deletes. Each is set once the
    /// store has rejected such a request with a checksum, and accepted it without one.
    plain_puts: OnceLock<()>,
    plain_deletes: OnceLock<()>,
    accepts_parts: OnceCell<bool>,
}

impl ChecksumStore {
    pub(super) fn new(usual: Client, build: Box<BuildClient>) -> Self {
        Self(Arc::new(Inner {
            usual,
            build,
            plain: OnceCell::new(),
            plain_puts: OnceLock::new(),
            plain_deletes: OnceLock::new(),
            accepts_parts: OnceCell::new(),
        }))
    }

    fn build(&self, variant: ClientVariant) -> Result<Client> {
        (self.0.build)(variant).map_err(|error| Error::Generic { store: "S3", source: Box::new(error) })
    }

    async fn plain(&self) -> Result<&Client> {
        self.0.plain.get_or_try_init(|| async { self.build(ClientVariant::WithoutChecksums) }).await
    }

    /// Tests whether the store accepts checksums of parts, by uploading one small part and aborting the upload. A real
    /// upload cannot stop sending checksums halfway through.
    async fn test_parts(&self, location: &Path) -> Result<bool> {
        let tested = async {
            let mut upload = self.build(ClientVariant::WithoutRetries)?.put_multipart(location).await?;
            let sent = upload.put_part(PutPayload::from_static(b"test")).await;
            // If the abort fails, the bucket's lifecycle rule for incomplete uploads removes the part.
            let _ = upload.abort().await;
            sent
        };
        match tested.await {
            Err(error) if is_refusal(&error) => {
                log_refusal("parts");
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }

    async fn delete_paths(&self, paths: Vec<Path>) -> Result<Vec<Result<Path>>> {
        let delete = |client: &Client| client.delete_stream(stream::iter(paths.clone()).map(Ok).boxed());
        if self.0.plain_deletes.get().is_none() {
            let outcomes: Vec<Result<Path>> = delete(&self.0.usual).collect().await;
            if !outcomes.iter().any(|outcome| outcome.as_ref().is_err_and(is_refusal)) {
                return Ok(outcomes);
            }
        }
        let plain = self.plain().await?;
        let outcomes: Vec<Result<Path>> = delete(plain).collect().await;
        if outcomes.iter().any(Result::is_ok) {
            self.0.plain_deletes.get_or_init(|| log_refusal("deletes"));
        }
        Ok(outcomes)
    }
}

/// Whether an error may mean that the store rejects checksums. Status 501 (not implemented) counts even if the response does not mention
/// the checksum header. A wrong guess is harmless, because the request then fails without the checksum too.
fn is_refusal(error: &Error) -> bool {
    let cause = RootCause::from_error(error);
    cause.refuses_checksum() || cause.status() == Some(501)
}

fn log_refusal(requests: &str) {
    tracing::info!(
        requests,
        "the object store rejects checksums for this kind of request; sending such requests without checksums"
    );
}

impl fmt::Debug for ChecksumStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0.usual, f)
    }
}

impl fmt::Display for ChecksumStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0.usual, f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for ChecksumStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        if self.0.plain_puts.get().is_none() {
            match self.0.usual.put_opts(location, payload.clone(), opts.clone()).await {
                Err(error) if is_refusal(&error) => {}
                other => return other,
            }
        }
        let put = self.plain().await?.put_opts(location, payload, opts).await?;
        self.0.plain_puts.get_or_init(|| log_refusal("puts"));
        Ok(put)
    }

    async fn put_multipart_opts(&self, location: &Path, opts: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        // Test once whether the store accepts checksums on upload parts. If the test is inconclusive, for example after a network error,
        // send checksums and test again before the next upload.
        let client = match self.0.accepts_parts.get_or_try_init(|| self.test_parts(location)).await {
            Ok(false) => self.plain().await?,
            Ok(true) | Err(_) => &self.0.usual,
        };
        client.put_multipart_opts(location, opts).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.0.usual.get_opts(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.0.usual.get_ranges(location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let own = self.clone();
        let outcomes = async move { own.delete_paths(locations.try_collect().await?).await.map(stream::iter) };
        stream::once(outcomes).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.0.usual.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.0.usual.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.0.usual.copy_opts(from, to, options).await
    }
}

#[async_trait::async_trait]
impl PaginatedListStore for ChecksumStore {
    async fn list_paginated(&self, prefix: Option<&str>, opts: PaginatedListOptions) -> Result<PaginatedListResult> {
        self.0.usual.list_paginated(prefix, opts).await
    }
}
