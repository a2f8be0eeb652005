//! An S3 client whose writes can each have another encryption. The client of `object_store` has one for its lifetime.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::stream::BoxStream;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    ClientOptions, CopyOptions, Extensions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

use crate::bucket::encryption::Encryption;

/// The `object_store` configuration key that requests server-side encryption.
const SERVER_SIDE_ENCRYPTION: &str = "aws_server_side_encryption";

/// Builds a client for each write that has its own [`Encryption`]. That is cheap and needs no cache, because these clients share their
/// credentials and their connections.
#[derive(Clone)]
pub(super) struct EncryptingStore {
    usual: AmazonS3,
    /// The settings of the other clients, without an encryption.
    template: Arc<AmazonS3Builder>,
}

/// Gives all its clients one pool of connections, which is created on first use.
#[derive(Debug, Default)]
struct SharedConnector(OnceLock<HttpClient>);

impl EncryptingStore {
    /// `usual` applies to the writes that do not have their own encryption.
    pub(super) fn new(builder: AmazonS3Builder, usual: Option<&Encryption>) -> Result<Self> {
        let usual = with_encryption(builder.clone(), usual)?.build()?;
        let credentials = Arc::clone(usual.credentials());
        let template = builder.with_credentials(credentials).with_http_connector(SharedConnector::default());
        Ok(Self { usual, template: Arc::new(template) })
    }

    fn client_for(&self, extensions: &Extensions) -> Result<AmazonS3> {
        match extensions.get::<Encryption>() {
            None => Ok(self.usual.clone()),
            own => with_encryption(AmazonS3Builder::clone(&self.template), own)?.build(),
        }
    }
}

fn with_encryption(builder: AmazonS3Builder, encryption: Option<&Encryption>) -> Result<AmazonS3Builder> {
    let algorithm = match encryption {
        None => return Ok(builder),
        Some(Encryption::S3) => "AES256",
        Some(Encryption::Kms { key_id }) if key_id.is_empty() => "aws:kms",
        Some(Encryption::Kms { key_id }) => return Ok(builder.with_sse_kms_encryption(key_id)),
    };
    Ok(builder.with_config(SERVER_SIDE_ENCRYPTION.parse::<AmazonS3ConfigKey>()?, algorithm))
}

impl HttpConnector for SharedConnector {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient> {
        if let Some(client) = self.0.get() {
            return Ok(client.clone());
        }
        let client = ReqwestConnector::default().connect(options)?;
        Ok(self.0.get_or_init(|| client).clone())
    }
}

/// Leaves out the template, which has the secret key.
impl fmt::Debug for EncryptingStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for EncryptingStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.usual, f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for EncryptingStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        let client = self.client_for(&opts.extensions)?;
        client.put_opts(location, payload, opts).await
    }

    async fn put_multipart_opts(&self, location: &Path, opts: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        let client = self.client_for(&opts.extensions)?;
        client.put_multipart_opts(location, opts).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let client = self.client_for(&options.extensions)?;
        client.copy_opts(from, to, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.usual.get_opts(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.usual.get_ranges(location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.usual.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.usual.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.usual.list_with_delimiter(prefix).await
    }
}

#[async_trait::async_trait]
impl PaginatedListStore for EncryptingStore {
    async fn list_paginated(&self, prefix: Option<&str>, opts: PaginatedListOptions) -> Result<PaginatedListResult> {
        self.usual.list_paginated(prefix, opts).await
    }
}
