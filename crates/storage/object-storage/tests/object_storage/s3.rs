//! A real S3 server passes the suite, and its creates are atomic.

use bytes::Bytes;
use flamelake_config::Secret;
use flamelake_object_storage::{Bucket, BucketDependencies, PutOutcome, S3Config, StorageConfig, suite};
use flamelake_testkit::s3_server::{S3Server, TEST_S3_ACCESS_KEY, TEST_S3_BUCKET_NAME, TEST_S3_SECRET_KEY};
use futures::future::join_all;

pub(crate) fn bucket(server: &S3Server, prefix: &str) -> Bucket {
    let s3 = S3Config {
        endpoint: server.endpoint(),
        bucket_name: TEST_S3_BUCKET_NAME.to_owned(),
        access_key_id: flamelake_config::Secret::new(TEST_S3_ACCESS_KEY),
        secret_access_key: Secret::new(TEST_S3_SECRET_KEY),
        insecure: true,
        force_path_style: true,
        ..S3Config::default()
    };
    let config = StorageConfig { backend: "s3".into(), prefix: prefix.to_owned(), s3, ..StorageConfig::default() };
    Bucket::open(&config, BucketDependencies::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passes_the_suite() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = S3Server::start("s3 passes_the_suite", folder.path()).unwrap() else { return };
    bucket(&server, "").probe_put_if_absent().await.unwrap();
    suite::run_conformance_suite(&bucket(&server, "below/a/prefix")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_many_creates_wins() {
    let folder = tempfile::tempdir().unwrap();
    let Some(server) = S3Server::start("s3 one_of_many_creates_wins", folder.path()).unwrap() else { return };
    // Use separate clients, as separate processes would.
    let buckets: Vec<Bucket> = (0..8).map(|_| bucket(&server, "race")).collect();
    for round in 0..20 {
        let name = format!("{round}");
        let creates = buckets.iter().enumerate().map(|(writer, bucket)| {
            let bytes = Bytes::from(vec![writer as u8; 4096]);
            let name = &name;
            async move { bucket.put_if_absent(name, bytes).await.unwrap() }
        });
        let outcomes = join_all(creates).await;
        let winners: Vec<u8> = (0..8).filter(|at| outcomes[usize::from(*at)] == PutOutcome::Created).collect();
        let stored = buckets[0].get(&name).await.unwrap();
        // There may be no winner, if a response was lost or the store reported a conflict. There must never be two.
        assert!(
            winners.is_empty() || winners == [stored[0]],
            "round {round}: {winners:?} won, {} is stored",
            stored[0]
        );
    }
}
