//! Lets a smaller size wait for `compactor.retention-grace`, warns of what it will cost, and then applies it.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_catalog::CatalogError;
use flamelake_config::{ByteSize, format_duration};
use flamelake_model::TenantId;
use flamelake_object_storage::SizeLimit;
use tracing::{info, warn};

use super::choice::count_needed;
use super::inventory::StorageInventory;
use crate::Compactor;
use crate::size_account::SizeAccount;

/// The blocks that the configured size will displace when it applies.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldBlocks {
    pub(crate) tenants: Vec<TenantId>,
    pub(crate) bytes: u64,
}

impl Compactor {
    /// Runs the grace period of a smaller size. Call it in each round of cleanup. It lists all files, because a restore writes from another
    /// process.
    pub(crate) async fn review_effective_size(&self) -> HeldBlocks {
        let Some(account) = &self.size_account else { return HeldBlocks::default() };
        let mut account = account.lock().await;
        account.count_wait(self.deps.clock.monotonic());
        self.deps.bucket.forget_measured_sizes().await;
        let held = Box::pin(self.hold_or_apply(&mut account)).await;
        account.save(&self.deps.bucket).await;
        held.inspect_err(|error| self.report_size_failure(error)).unwrap_or_default()
    }

    async fn hold_or_apply(&self, account: &mut SizeAccount) -> Result<HeldBlocks, CatalogError> {
        self.make_room(account).await?;
        let inventory = self.take_inventory(&mut account.failures).await?;
        // Pushes cannot exceed the size, apart from those for which room is about to be made. So something else has, such as a restore.
        let new_bytes = self.deps.catalog.flushed_bytes() - account.flushed_bytes + account.debts.unpaid_bytes();
        if inventory.lasting_bytes.saturating_sub(new_bytes) > account.size.limit().bytes_max {
            account.size.raise_for_a_while(SizeLimit::reached_by(inventory.lasting_bytes));
        }

        let grace = self.config.retention_grace;
        let has_ended = account.size.end_wait_after(grace);
        self.deps.bucket.change_size_limit(account.size.limit());
        if has_ended {
            info!("compactor.retention-size has waited for compactor.retention-grace, and applies from now on");
            account.debts.add_whole_excess();
            self.make_room(account).await?;
        }
        let Some(waited) = account.size.waited() else { return Ok(HeldBlocks::default()) };
        Ok(warn_of_excess(&inventory, account.size.configured(), grace.saturating_sub(waited)))
    }
}

/// Logs a warning for each tenant that will lose blocks to the `configured` size. It repeats in every round, and shows how much time is left.
fn warn_of_excess(inventory: &StorageInventory, configured: SizeLimit, left: Duration) -> HeldBlocks {
    let left = format_duration(Duration::from_secs(left.as_secs()));
    if inventory.lasting_bytes <= configured.bytes_max {
        info!(applies_in = %left, "compactor.retention-size is new or smaller than before, so it waits for compactor.retention-grace");
        return HeldBlocks::default();
    }
    let line = inventory.line_up_blocks(configured);
    let mut bytes_by_tenant = BTreeMap::<_, u64>::new();
    for candidate in &line[..count_needed(&line, inventory.lasting_bytes - configured.history_bytes())] {
        *bytes_by_tenant.entry(&candidate.tenant).or_default() += candidate.bytes;
    }
    for (tenant, bytes) in &bytes_by_tenant {
        warn!(
            %tenant, bytes, stored = ByteSize(inventory.lasting_bytes).to_rounded_text(), destroyed_in = %left,
            "more is stored than compactor.retention-size allows: if that is a mistake, raise the size before the oldest profiles are destroyed. To apply the size now, start once with compactor.retention-grace=0s"
        );
    }
    HeldBlocks { bytes: bytes_by_tenant.values().sum(), tenants: bytes_by_tenant.into_keys().cloned().collect() }
}
