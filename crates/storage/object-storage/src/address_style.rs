//! Detects whether an S3-compatible store expects the bucket in the path or in the host name. A store accepts one or both, and the
//! configuration does not say which. The first request finds out by reading an object that does not exist. Only with the right style does
//! the store report a missing object instead of a missing bucket.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::OnceCell;

use crate::failure::RootCause;

/// The key that is read to detect the address style. No object is ever written under it.
const NO_OBJECT: &str = "flamelake-address-style";

/// Whether the URL of an S3 request has the bucket name in its path or in its host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressStyle {
    Path,
    Host,
}

/// The result of detecting whether the bucket name goes in the path or in the host name. All clients of one store share it.
pub(crate) type DetectedStyle = Arc<OnceCell<AddressStyle>>;

/// An S3 client that detects on first use whether the bucket name goes in the path or in the host name.
#[derive(Clone, Debug)]
pub(crate) struct AutoStyleStore<S> {
    in_path: S,
    in_host: S,
    found: DetectedStyle,
}

/// The result of a test request with the bucket name in the path, or in the host name.
#[derive(Debug)]
enum ProbeResult {
    Yes,
    /// Access was denied, so the probe is inconclusive with these credentials.
    Denied,
    /// The store explicitly forbids this way of naming the bucket in the URL.
    Forbidden,
    No(Error),
    /// The store did not respond, or responded with another error.
    Failed(Error),
}

impl<S: ObjectStore> AutoStyleStore<S> {
    pub(crate) fn new(in_path: S, in_host: S, found: DetectedStyle) -> Self {
        Self { in_path, in_host, found }
    }

    async fn store(&self) -> Result<&S> {
        Ok(match self.found.get_or_try_init(|| self.find()).await? {
            AddressStyle::Path => &self.in_path,
            AddressStyle::Host => &self.in_host,
        })
    }

    async fn find(&self) -> Result<AddressStyle> {
        use ProbeResult::{Denied, Failed, Forbidden, No, Yes};
        let style = match probe(&self.in_path).await {
            Yes => AddressStyle::Path,
            in_path => match (in_path, probe(&self.in_host).await) {
                (_, Yes) | (No(_), Denied) | (Forbidden, Denied | Forbidden) => AddressStyle::Host,
                (Yes | Denied, _) => AddressStyle::Path,
                // Neither address style worked (bucket name in the path, or in the host name). Report the error of the path style if there
                // is one, because most endpoints have no DNS name per bucket. Wrap it, so that status 404 is not mistaken for a missing
                // object.
                (No(error) | Failed(error), _) | (Forbidden, No(error) | Failed(error)) => {
                    return Err(Error::Generic { store: "S3", source: Box::new(error) });
                }
            },
        };
        tracing::info!(
            ?style,
            "detected whether the object store expects the bucket name in the path or in the host name"
        );
        Ok(style)
    }
}

async fn probe(store: &dyn ObjectStore) -> ProbeResult {
    match store.get(&Path::from(NO_OBJECT)).await {
        Ok(_) => ProbeResult::Yes,
        Err(error) => classify(error),
    }
}

/// Interprets the error from reading a non-existent test object: `NoSuchKey` shows that the store found the bucket. The codes are listed at
/// <https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html>. The two `…DomainForbidden` codes come from stores that require
/// the bucket in the host name.
fn classify(error: Error) -> ProbeResult {
    match (&error, RootCause::from_error(&error).code()) {
        (Error::NotFound { .. }, Some("NoSuchKey")) => ProbeResult::Yes,
        (Error::NotFound { .. }, _) => ProbeResult::No(error),
        (_, Some("SecondLevelDomainForbidden" | "PathStyleDomainForbidden")) => ProbeResult::Forbidden,
        (Error::PermissionDenied { .. } | Error::Unauthenticated { .. }, _) => ProbeResult::Denied,
        _ => ProbeResult::Failed(error),
    }
}

impl<S: fmt::Display> fmt::Display for AutoStyleStore<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.in_path.fmt(f)
    }
}

#[async_trait::async_trait]
impl<S: ObjectStore + Clone> ObjectStore for AutoStyleStore<S> {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        self.store().await?.put_opts(location, payload, opts).await
    }

    async fn put_multipart_opts(&self, location: &Path, opts: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.store().await?.put_multipart_opts(location, opts).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.store().await?.get_opts(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.store().await?.get_ranges(location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let own = self.clone();
        stream::once(async move { own.store().await.map(|store| store.delete_stream(locations)) }).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let own = self.clone();
        let prefix = prefix.cloned();
        stream::once(async move { own.store().await.map(|store| store.list(prefix.as_ref())) }).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store().await?.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store().await?.copy_opts(from, to, options).await
    }
}

#[async_trait::async_trait]
impl<S: ObjectStore + PaginatedListStore> PaginatedListStore for AutoStyleStore<S> {
    async fn list_paginated(&self, prefix: Option<&str>, opts: PaginatedListOptions) -> Result<PaginatedListResult> {
        self.store().await?.list_paginated(prefix, opts).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use object_store::RetryConfig;
    use object_store::aws::{AmazonS3, AmazonS3Builder};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Canned responses: the status and the body, separated by `|`.
    const MISSING_KEY: &str = "404 Not Found|<Error><Code>NoSuchKey</Code></Error>";
    const MISSING_BUCKET: &str = "404 Not Found|<Error><Code>NoSuchBucket</Code></Error>";
    const DENIED: &str = "403 Forbidden|<Error><Code>AccessDenied</Code></Error>";
    const WRONG_STYLE: &str = "403 Forbidden|<Error><Code>SecondLevelDomainForbidden</Code></Error>";
    const BUSY: &str = "503 Slow Down|<Error><Code>SlowDown</Code></Error>";

    /// Returns a client of a mock store that always sends this response.
    async fn client(answer: &'static str) -> AmazonS3 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (status, body) = answer.split_once('|').unwrap();
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                let length = body.len();
                let text = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
                stream.write_all(text.as_bytes()).await.unwrap();
            }
        });
        let retry = RetryConfig { max_retries: 0, retry_timeout: Duration::ZERO, ..RetryConfig::default() };
        let builder = AmazonS3Builder::new().with_endpoint(endpoint).with_bucket_name("b").with_allow_http(true);
        builder.with_access_key_id("k").with_secret_access_key("s").with_retry(retry).build().unwrap()
    }

    async fn found(in_path: &'static str, in_host: &'static str) -> Option<AddressStyle> {
        let store = AutoStyleStore::new(client(in_path).await, client(in_host).await, DetectedStyle::default());
        let found = store.find().await;
        if let Err(error) = &found {
            assert!(store.store().await.is_err() && store.found.get().is_none(), "it is asked again: {error}");
        }
        found.ok()
    }

    #[tokio::test]
    async fn the_style_is_the_one_by_which_the_store_knows_the_bucket() {
        use AddressStyle::{Host, Path};
        for (in_path, in_host, expected) in [
            (MISSING_KEY, MISSING_KEY, Some(Path)),
            (MISSING_KEY, MISSING_BUCKET, Some(Path)),
            (WRONG_STYLE, MISSING_KEY, Some(Host)),
            (MISSING_BUCKET, MISSING_KEY, Some(Host)),
            // Credentials without list permission cannot distinguish a missing object from a forbidden one.
            (DENIED, MISSING_BUCKET, Some(Path)),
            (DENIED, DENIED, Some(Path)),
            (WRONG_STYLE, DENIED, Some(Host)),
            (MISSING_BUCKET, MISSING_BUCKET, None),
            // A busy store leaves the style undetected, because a later attempt may get a clear response.
            (BUSY, DENIED, None),
            (BUSY, BUSY, None),
            (BUSY, MISSING_KEY, Some(Host)),
        ] {
            assert_eq!(found(in_path, in_host).await, expected, "{in_path} {in_host}");
        }
    }

    #[tokio::test]
    async fn a_bucket_that_is_nowhere_is_said_to_be_so() {
        let store =
            AutoStyleStore::new(client(MISSING_BUCKET).await, client(MISSING_BUCKET).await, DetectedStyle::default());
        let error = crate::StorageError::from_store("head", "x", store.head(&Path::from("x")).await.unwrap_err());
        let text = flamelake_runtime::format_error_chain(&error);
        assert!(text.starts_with("the head request for object x failed: the bucket does not exist"), "{text}");
    }
}
