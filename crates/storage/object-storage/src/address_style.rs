//! Bucket in the path or in the host name: S3-compatible stores accept one of the two, or both, and their settings do not say which. The first
//! request finds out, by reading an object that does not exist: only where the address is right does a store miss the object and not the bucket.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use flamelake_runtime::with_causes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::OnceCell;

/// Nothing writes it.
const NO_OBJECT: &str = "flamelake-address-style";

/// Where the address has the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressStyle {
    Path,
    Host,
}

/// What was found, for all clients of one store.
pub(crate) type Found = Arc<OnceCell<AddressStyle>>;

/// A client for either style.
#[derive(Clone, Debug)]
pub(crate) struct EitherStyle {
    in_path: AmazonS3,
    in_host: AmazonS3,
    found: Found,
}

/// Is an address that of the bucket?
#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Yes,
    /// These credentials may not know.
    Perhaps,
    No(String),
    /// The store did not answer, or could not.
    Silence(String),
}

impl EitherStyle {
    pub(crate) fn new(in_path: AmazonS3, in_host: AmazonS3, found: Found) -> Self {
        Self { in_path, in_host, found }
    }

    async fn store(&self) -> Result<&AmazonS3> {
        Ok(match self.found.get_or_try_init(|| self.find()).await? {
            AddressStyle::Path => &self.in_path,
            AddressStyle::Host => &self.in_host,
        })
    }

    async fn find(&self) -> Result<AddressStyle> {
        let in_path = ask(&self.in_path).await;
        let style = match in_path {
            Answer::Yes => AddressStyle::Path,
            in_path => match (in_path, ask(&self.in_host).await) {
                (_, Answer::Yes) | (Answer::No(_), Answer::Perhaps) => AddressStyle::Host,
                (Answer::Yes | Answer::Perhaps, _) => AddressStyle::Path,
                (Answer::No(path) | Answer::Silence(path), Answer::No(host) | Answer::Silence(host)) => {
                    return Err(failure(format!(
                        "the bucket was found neither in the path of the endpoint ({path}) nor in its host name ({host})"
                    )));
                }
                (Answer::Silence(why), Answer::Perhaps) => return Err(failure(why)),
            },
        };
        tracing::info!(?style, "found where the address of this object store has the bucket");
        Ok(style)
    }
}

fn failure(why: String) -> Error {
    Error::Generic { store: "S3", source: why.into() }
}

async fn ask(store: &AmazonS3) -> Answer {
    match store.get(&Path::from(NO_OBJECT)).await {
        Ok(_) => Answer::Yes,
        Err(error) => judge(&error),
    }
}

/// By the codes of <https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html>; the last two are those of stores that want the bucket in
/// the host name.
fn judge(error: &Error) -> Answer {
    let text = with_causes(error);
    let has = |code: &str| text.contains(code);
    match error {
        Error::NotFound { .. } if has("NoSuchKey") => Answer::Yes,
        Error::NotFound { .. } if has("NoSuchBucket") => Answer::No("NoSuchBucket".to_owned()),
        Error::PermissionDenied { .. } if has("SecondLevelDomainForbidden") || has("PathStyleDomainForbidden") => {
            Answer::No("path-style addresses are forbidden".to_owned())
        }
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => Answer::Perhaps,
        Error::NotFound { .. } => Answer::No(text),
        _ => Answer::Silence(text),
    }
}

impl fmt::Display for EitherStyle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.in_path.fmt(f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for EitherStyle {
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
        let (own, prefix) = (self.clone(), prefix.cloned());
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
impl PaginatedListStore for EitherStyle {
    async fn list_paginated(&self, prefix: Option<&str>, opts: PaginatedListOptions) -> Result<PaginatedListResult> {
        self.store().await?.list_paginated(prefix, opts).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use object_store::RetryConfig;
    use object_store::aws::AmazonS3Builder;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// The end of an answer of a store to every request.
    const MISSING_KEY: &str = "404 Not Found|<Error><Code>NoSuchKey</Code></Error>";
    const MISSING_BUCKET: &str = "404 Not Found|<Error><Code>NoSuchBucket</Code></Error>";
    const DENIED: &str = "403 Forbidden|<Error><Code>AccessDenied</Code></Error>";
    const WRONG_STYLE: &str = "403 Forbidden|<Error><Code>SecondLevelDomainForbidden</Code></Error>";
    const BUSY: &str = "503 Slow Down|<Error><Code>SlowDown</Code></Error>";

    /// A client of a store that always answers so.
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
        let store = EitherStyle::new(client(in_path).await, client(in_host).await, Found::default());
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
            // Keys that may not list cannot tell a missing object from a forbidden one.
            (DENIED, MISSING_BUCKET, Some(Path)),
            (DENIED, DENIED, Some(Path)),
            (WRONG_STYLE, DENIED, Some(Host)),
            (MISSING_BUCKET, MISSING_BUCKET, None),
            // It may know better in a moment.
            (BUSY, DENIED, None),
            (BUSY, BUSY, None),
            (BUSY, MISSING_KEY, Some(Host)),
        ] {
            assert_eq!(found(in_path, in_host).await, expected, "{in_path} {in_host}");
        }
    }

    #[tokio::test]
    async fn a_bucket_that_is_nowhere_is_said_to_be_so() {
        let store = EitherStyle::new(client(MISSING_BUCKET).await, client(MISSING_BUCKET).await, Found::default());
        let error = with_causes(&store.head(&Path::from("x")).await.unwrap_err());
        assert!(
            error.contains("found neither in the path of the endpoint (NoSuchBucket) nor in its host name"),
            "{error}"
        );
    }
}
