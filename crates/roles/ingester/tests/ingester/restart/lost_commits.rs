//! Tests lost catalog commits. Their blocks hold rows that the log no longer has, and those rows must be visible again after a restart.

use flamelake_api::roles::IngesterAdminApi as _;
use flamelake_object_storage::Bucket;

use crate::restart::process::Process;

#[tokio::test]
async fn blocks_of_lost_commits_are_committed_again() {
    for lost in 1..=3 {
        let bucket = Bucket::in_memory();
        let process = Process::start(&bucket).await;
        for flush in 0..3 {
            for number in 0..4 {
                process.push(flush * 4 + number).await.unwrap();
            }
            process.ingester.flush(None).await.unwrap();
        }
        process.ingester.purge_log().await.unwrap();
        process.ingester.stop().await;
        let commits = bucket.list("tenants/t/catalog/").await.unwrap();
        assert_eq!(commits.len(), 3);
        for commit in &commits[3 - lost..] {
            bucket.delete(&commit.key).await.unwrap();
        }
        Process::start(&bucket).await.check(0..12).await;
    }
}
