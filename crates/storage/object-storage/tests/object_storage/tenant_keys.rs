//! A real S3 server with a key management service encrypts each tenant's objects as its limits say.

use std::sync::Arc;

use bytes::Bytes;
use flamelake_config::{ConfigValueType, Limits, SseType};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy, TenantKeySource};
use flamelake_testkit::s3_server::{S3Server, TEST_KMS_KEY_ID};
use object_store::memory::InMemory;

use crate::arbiter::MemoryArbiter;
use crate::s3::bucket;

struct Keys;

#[async_trait::async_trait]
impl TenantKeySource for Keys {
    async fn read_limits(&self, tenant: &TenantId) -> Result<Arc<Limits>, StatusError> {
        let with_key = |id| Limits { s3_sse_kms_key_id: ConfigValueType::from_text(id).unwrap(), ..Limits::default() };
        Ok(Arc::new(match tenant.as_str() {
            "bank" => with_key(TEST_KMS_KEY_ID),
            "typo" => with_key("no-such-key"),
            "managed" => Limits { s3_sse_type: SseType::S3, ..Limits::default() },
            "unknown" => return Err(StatusError::unavailable("the directory is damaged")),
            _ => Limits::default(),
        }))
    }
}

/// Writes one object in each way that a bucket has.
async fn write_all_ways(bucket: &Bucket, folder: &str) {
    let bytes = Bytes::from_static(b"profile");
    bucket.put(&format!("{folder}/put"), bytes.clone()).await.unwrap();
    bucket.put_if_absent(&format!("{folder}/created"), bytes.clone()).await.unwrap();
    bucket.copy(&format!("{folder}/put"), &format!("{folder}/copied")).await.unwrap();
    let mut upload = bucket.start_upload(&format!("{folder}/uploaded")).await.unwrap();
    upload.write(bytes.clone()).await.unwrap();
    upload.finish().await.unwrap();
    let with_arbiter = bucket.clone().with_put_if_absent_arbiter(Arc::new(MemoryArbiter::default()));
    with_arbiter.put_if_absent(&format!("{folder}/arbitrated"), bytes).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_write_has_the_key_of_its_tenant() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = S3Server::start_with_kms("s3 tenant_keys", folder.path()).unwrap() else { return };
    let plain = bucket(&server, "below");
    let keyed = plain.clone().with_tenant_keys(Arc::new(Keys));
    for (folder, expected) in [
        ("tenants/bank/blocks", TEST_KMS_KEY_ID),
        ("async-queries/bank", TEST_KMS_KEY_ID),
        ("tenants/bank/catalog", ""),
        ("tenants/bank2/blocks", ""),
        ("tenants/managed/blocks", "AES256"),
        ("log/bank", ""),
    ] {
        write_all_ways(&keyed, folder).await;
        let objects = plain.list(&format!("{folder}/")).await.unwrap();
        assert_eq!(objects.len(), 5);
        for object in objects {
            assert_eq!(server.read_encryption(&format!("below/{}", object.key)).unwrap(), expected, "{}", object.key);
            assert_eq!(plain.get(&object.key).await.unwrap(), "profile", "a reader needs no setting");
        }
    }

    // A put of this size is sent in parts.
    keyed.put("tenants/bank/large", vec![1; 33 << 20].into()).await.unwrap();
    assert_eq!(server.read_encryption("below/tenants/bank/large").unwrap(), TEST_KMS_KEY_ID);

    for tenant in ["typo", "unknown"] {
        let key = format!("tenants/{tenant}/blocks/a");
        keyed.put(&key, "profile".into()).await.unwrap_err();
        assert_eq!(plain.get_object_metadata(&key).await.unwrap(), None, "nothing is written under another key");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_refusal_of_the_key_is_blamed_on_it() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = S3Server::start_with_kms("s3 refused_keys", folder.path()).unwrap() else { return };
    let keyed = bucket(&server, "").with_tenant_keys(Arc::new(Keys));
    for name in ["bank", "shop", "unknown", "typo"] {
        let tenant = TenantId::parse(name).unwrap();
        assert_eq!(keyed.detect_refused_key(&tenant).await, name == "typo", "{name}");
        assert_eq!(keyed.is_key_refused(&tenant), name == "typo", "{name}");
    }
    assert_eq!(keyed.list("tenants/").await.unwrap(), [], "no test object is left");

    // The first fault is an outage, and the second one an outage that ends during the test.
    for faults in ["put * fail", "put * fail nth:1"] {
        let store = FaultyStore::new(Arc::new(InMemory::new()), StorageFaults::parse(faults, 0).unwrap());
        let failing = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        let failing = failing.with_tenant_keys(Arc::new(Keys));
        assert!(!failing.detect_refused_key(&TenantId::parse("bank").unwrap()).await, "{faults}");
    }
}
