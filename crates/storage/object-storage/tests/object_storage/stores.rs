//! Runs the conformance suite on third-party object stores, and checks that a wrong setting causes an error that names
//! the setting.

use bytes::Bytes;
use flamelake_config::{CommandLineFlags, ConfigSection as _, ConfiguredValues, Secret};
use flamelake_object_storage::{Bucket, BucketDependencies, S3Config, StorageConfig, StorageError, suite};
use flamelake_runtime::format_error_chain;
use flamelake_testkit::certificates::TestCertificateAuthority;
use flamelake_testkit::s3_server::{S3Server, TEST_S3_ACCESS_KEY, TEST_S3_BUCKET_NAME, TEST_S3_SECRET_KEY};
use flamelake_testkit::stores::{ObjectStoreKind, TestObjectStore};
use futures::future::try_join_all;

/// Opens the bucket of `store`. The flags `more` override those of the store.
fn open(store: &TestObjectStore, more: &[&str]) -> Bucket {
    let flags: Vec<String> =
        store.flamelake_storage_flags().chain(more.iter().copied()).map(|flag| format!("--{flag}")).collect();
    let mut values = ConfiguredValues::new(StorageConfig::keys());
    values.add_flags(CommandLineFlags::parse(&flags, &StorageConfig::keys()).unwrap()).unwrap();
    Bucket::open(&StorageConfig::load(&mut values).unwrap(), BucketDependencies::default()).unwrap()
}

/// Checks that the startup probe fails with one short line that contains `advice`, and contains `cause` exactly once.
async fn check_refused(bucket: Bucket, advice: &str, cause: &str) {
    let text = format_error_chain(&bucket.probe_put_if_absent().await.unwrap_err());
    assert!(text.contains(advice) && text.matches(cause).count() == 1, "{text}");
    assert!(text.len() < 600 && !text.contains(['<', '\n']), "{text}");
}

async fn check_missing_bucket(bucket: Bucket, code: &str) {
    let error = bucket.get("a").await.unwrap_err();
    assert!(matches!(error, StorageError::Other { .. }), "a missing bucket is not a missing object: {error}");
    assert!(format_error_chain(&bucket.list("a/").await.unwrap_err()).contains("the bucket does not exist"));
    check_refused(bucket, "the bucket does not exist", code).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minio_passes_the_suite_and_names_wrong_settings() {
    let Some(store) = TestObjectStore::start("minio_passes_the_suite", ObjectStoreKind::Minio) else { return };
    let bucket = open(&store, &[]);
    suite::run_conformance_suite(&bucket).await;
    assert!(!bucket.keeps_old_object_versions().await.unwrap());
    assert!(matches!(bucket.get("NoSuchBucket").await, Err(StorageError::NotFound { .. })), "a key is only a key");

    check_missing_bucket(open(&store, &["storage.s3.bucket-name=missing"]), "NoSuchBucket").await;
    let wrong_secret = open(&store, &["storage.s3.secret-access-key=wrong"]);
    check_refused(wrong_secret, "storage.s3.secret-access-key", "SignatureDoesNotMatch").await;
    let wrong_key = open(&store, &["storage.s3.access-key-id=wrong"]);
    check_refused(wrong_key, "storage.s3.access-key-id", "InvalidAccessKeyId").await;
    let with_tls =
        store.flamelake_storage_flags().find(|flag| flag.contains("endpoint")).unwrap().replace("http:", "https:");
    check_refused(open(&store, &[&with_tls, "storage.attempts-max=1"]), "with http://", "InvalidContentType").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minio_with_versioning_passes_the_suite() {
    let Some(store) = TestObjectStore::start("minio_with_versioning_passes_the_suite", ObjectStoreKind::MinioVersioned)
    else {
        return;
    };
    let bucket = open(&store, &["storage.prefix=below/a/prefix"]);
    suite::run_conformance_suite(&bucket).await;
    assert!(bucket.keeps_old_object_versions().await.unwrap());
}

/// AWS rejects uploads without a checksum if the bucket has Object Lock. MinIO accepts them, so the test reads back the
/// checksum that MinIO has stored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_to_minio_with_object_lock_carry_a_checksum() {
    let Some(store) = TestObjectStore::start("uploads_to_minio_with_object_lock", ObjectStoreKind::MinioLocked) else {
        return;
    };
    let bucket = open(&store, &[]);
    suite::run_conformance_suite(&bucket).await;
    bucket.put("whole", "a".into()).await.unwrap();
    bucket.put_if_absent("created", "a".into()).await.unwrap();
    let mut upload = bucket.start_upload("in-parts").await.unwrap();
    upload.write(vec![7; 6 << 20].into()).await.unwrap();
    upload.finish().await.unwrap();

    let flag = |key: &str| {
        store.flamelake_storage_flags().find_map(|flag| flag.strip_prefix(&format!("storage.s3.{key}="))).unwrap()
    };
    for key in ["whole", "created", "in-parts"] {
        let head = std::process::Command::new("curl")
            .args(["--silent", "--head", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3"])
            .args(["--user", &format!("{}:{}", flag("access-key-id"), flag("secret-access-key"))])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--header", "x-amz-checksum-mode: ENABLED"])
            .arg(format!("{}/{}/{key}", flag("endpoint"), flag("bucket-name")))
            .output();
        let head = String::from_utf8(head.unwrap().stdout).unwrap().to_ascii_lowercase();
        let expected = ["x-amz-object-lock-mode: compliance", "x-amz-checksum-sha256: "];
        assert!(expected.iter().all(|header| head.contains(header)), "{key}: {head}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn azurite_passes_the_suite_and_names_wrong_settings() {
    let Some(store) = TestObjectStore::start("azurite_passes_the_suite", ObjectStoreKind::Azurite) else { return };
    let bucket = open(&store, &[]);
    suite::run_conformance_suite(&bucket).await;
    assert!(!bucket.keeps_old_object_versions().await.unwrap());

    check_missing_bucket(open(&store, &["storage.azure.container-name=missing"]), "ContainerNotFound").await;
    let wrong_key = open(&store, &["storage.azure.account-key=d3Jvbmc="]);
    check_refused(wrong_key, "check the credentials", "403 Forbidden").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gcs_mock_passes_the_suite_and_names_wrong_settings() {
    let Some(store) = TestObjectStore::start("the_gcs_mock_passes_the_suite", ObjectStoreKind::GcsMock) else { return };
    // The mock accepts one write per second to each key. Retries after its status 429 must not count as attempts.
    let bucket = open(&store, &["storage.attempts-max=1"]);
    let puts = try_join_all((0..3).map(|_| bucket.put("often/1", Bytes::new())));
    tokio::join!(suite::run_conformance_suite(&bucket), async { puts.await.unwrap() });

    check_missing_bucket(open(&store, &["storage.gcs.bucket-name=missing"]), "NoSuchBucket").await;
    let stranger = store
        .flamelake_storage_flags()
        .find(|flag| flag.contains("service-account"))
        .unwrap()
        .replace("flamelake@", "other@");
    check_refused(open(&store, &[&stranger]), "check the credentials", "AccessDenied").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_ca_and_a_store_that_is_down_are_named() {
    let who = "an_unknown_ca_and_a_store_that_is_down";
    let folder = tempfile::tempdir().unwrap();
    let Some(authority) = TestCertificateAuthority::new(who) else { return };
    let Some(mut server) = S3Server::start_with_tls(who, folder.path(), &authority).unwrap() else { return };
    let s3 = S3Config {
        endpoint: server.endpoint(),
        bucket_name: TEST_S3_BUCKET_NAME.to_owned(),
        access_key_id: flamelake_config::Secret::new(TEST_S3_ACCESS_KEY),
        secret_access_key: Secret::new(TEST_S3_SECRET_KEY),
        ..S3Config::default()
    };
    let config = StorageConfig { backend: "s3".into(), attempts_max: 1, s3, ..StorageConfig::default() };
    let bucket = Bucket::open(&config, BucketDependencies::default()).unwrap();
    check_refused(bucket.clone(), "storage.s3.tls-ca-path", "UnknownIssuer").await;
    server.kill();
    check_refused(bucket, "that the service is running", "Connection refused").await;
}
