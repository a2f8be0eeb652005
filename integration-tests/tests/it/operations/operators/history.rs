//! Keeps a server at its size limit with the old profiles of a third tenant, and checks what displaces them.

use anyhow::{bail, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::push_cpu;
use flamelake_integration_tests::pushes::random_stacks;

use super::installation::Installation;
use crate::operations::size_limit::wait_for_cleanup;

pub(super) const SIZE_FLAG: &str = "compactor.retention-size=24MiB";
/// What `SIZE_FLAG` leaves for the history: nine tenths of the tenants' 16 MiB.
const HISTORY_BYTES: u64 = (16 << 20) / 10 * 9;
const TENANT: &str = "veteran";
/// The tenant has one block for each of these days. It is older than all profiles of the stories, so it is displaced first.
const AGES_DAYS: std::ops::Range<i64> = 60..80;
const STACKS: u64 = 1000;
/// Each block of the tenant takes at least so much.
const BLOCK_BYTES: u64 = 100 * STACKS;
/// A block with the few tiny profiles of one push takes at most so much, with its commits.
const PUSH_BYTES: u64 = 64 << 10;

/// What is left of the old profiles.
pub(super) struct History {
    blocks: u64,
    /// The value of `Installation::flushes` when the last block was displaced.
    flushes_at_last_loss: u64,
}

impl History {
    /// Pushes the old profiles, and takes all remaining room with a file that neither backups nor cleanups touch.
    pub(super) async fn fill(installation: &mut Installation) -> anyhow::Result<Self> {
        installation.admin(&format!("tenants create {TENANT} retention_period=90d")).await?.expect_success()?;
        for age_days in AGES_DAYS {
            let time_ns = installation.hour_ms(age_days) * 1_000_000;
            push_cpu(&installation.as_tenant(TENANT), "old", &random_stacks(age_days as u64, STACKS), time_ns).await?;
            ensure!(installation.operator().post_status("/ingester/flush").await? < 300);
        }
        installation.server.stop().await?;
        let tenants = installation.server.data_folder().join("tenants");
        let sizes = list_files(&tenants)?.into_iter().map(|file| Ok(file.metadata()?.len().next_multiple_of(4096)));
        let used_bytes = sizes.sum::<anyhow::Result<u64>>()?;
        let folder = tenants.join(TENANT).join("damaged");
        std::fs::create_dir(&folder)?;
        std::fs::File::create(folder.join("filler"))?.set_len(HISTORY_BYTES - used_bytes)?;
        installation.server.launch().await?;
        Ok(Self { blocks: AGES_DAYS.count() as u64, flushes_at_last_loss: 0 })
    }

    /// Pushes a profile of yesterday that is as large as an old one, so that it needs room.
    pub(super) async fn push_new_block(&self, installation: &mut Installation) -> anyhow::Result<()> {
        let stacks = random_stacks(AGES_DAYS.end as u64 + installation.flushes, STACKS);
        push_cpu(&installation.as_tenant(TENANT), "new", &stacks, installation.hour_ms(1) * 1_000_000).await?;
        ensure!(installation.operator().post_status("/ingester/flush").await? < 300);
        installation.flushes += 1 + BLOCK_BYTES.div_ceil(PUSH_BYTES);
        Ok(())
    }

    /// Checks that no more was destroyed than new profiles have brought since the last loss, plus one block.
    pub(super) async fn check_losses(&mut self, installation: &Installation) -> anyhow::Result<()> {
        let range = TimeRange {
            start_ms: installation.hour_ms(AGES_DAYS.end),
            end_ms: installation.hour_ms(AGES_DAYS.start - 1),
        };
        let blocks = query_cpu_sum(&installation.as_tenant(TENANT), "{}", range).await? as u64 / STACKS;
        if blocks < self.blocks {
            let lost_bytes = (self.blocks - blocks) * BLOCK_BYTES;
            let new_bytes = (installation.flushes - self.flushes_at_last_loss) * PUSH_BYTES;
            ensure!(lost_bytes <= new_bytes + BLOCK_BYTES, "{new_bytes} new bytes displaced {lost_bytes}");
            *self = Self { blocks, flushes_at_last_loss: installation.flushes };
        }
        Ok(())
    }

    /// Checks that the size limit displaces blocks. Cleanups may have freed some of the room that `fill` took, so this can need more pushes.
    pub(super) async fn push_until_first_loss(&mut self, installation: &mut Installation) -> anyhow::Result<()> {
        for _ in AGES_DAYS {
            if self.blocks < AGES_DAYS.count() as u64 {
                return Ok(());
            }
            self.push_new_block(installation).await?;
            wait_for_cleanup(&installation.operator()).await?;
            self.check_losses(installation).await?;
        }
        bail!("the server has never reached its size limit")
    }
}
