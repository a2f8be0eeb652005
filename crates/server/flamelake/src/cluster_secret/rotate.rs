//! `flamelake admin rotate-secret`: replaces the secret of a cluster, which can keep running.

use anyhow::{Context as _, ensure};
use flamelake_cli::terminal::print_to_stdout;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SystemClock;

use super::document::{KEY, REPLACES_AFTER_MS, SecretDocument};
use super::now_ms;
use crate::backup::list_storage_users;
use crate::config::ServerSettings;

/// Adds a new certificate to the stored secret. The members do the rest.
pub(crate) async fn rotate(bucket: &Bucket, settings: &ServerSettings) -> anyhow::Result<()> {
    let document = SecretDocument::read(bucket).await?;
    let mut document = document.with_context(|| {
        format!("no cluster has used this storage, because it has no {KEY}: check the --storage.* flags")
    })?;
    // Remove in 0.10.0: the new secret would shut out the members of 0.8.0.
    if document.admits_previous_release {
        for user in list_storage_users(settings).await? {
            let id = &user.member.id;
            let is_current = user.member.cluster_id.is_some();
            ensure!(
                is_current || !user.is_running,
                "the member {id} still runs release 0.8.0: finish the upgrade first"
            );
        }
    }
    document.add_certificate(now_ms(&SystemClock::shared()))?;
    document.replace(bucket).await?;
    print_to_stdout(&format!(
        "stored a new secret. Members switch to it without a restart, and begin to refuse the old one in {} seconds\n",
        REPLACES_AFTER_MS / 1000
    ))
}
