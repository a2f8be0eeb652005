//! Mistypes a setting, lets the server work with it, and changes it back within the grace period. The model does not change, because that
//! must destroy nothing.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::actions::to_limits;
use super::history::History;
use super::installation::Installation;
use super::model::{Model, Retention};
use crate::operations::size_limit::{restart_with, wait_for_cleanup};

/// The other actions run without a grace period.
const GRACE: &str = "compactor.retention-grace=48h";

/// A wrong value of a setting.
#[derive(Clone, Copy, Debug)]
pub(super) enum Typo {
    /// The server gets a far too small size.
    Size,
    /// Each active tenant gets this retention.
    Retention(Retention),
}

impl Typo {
    pub(super) fn draw(random: &mut StdRng) -> Self {
        let retentions = [0, 2, 400].map(|hourly_days| Self::Retention(Retention { days: 1, hourly_days }));
        let retention = *retentions.choose(random).expect("three choices");
        *[Self::Size, retention].choose(random).expect("two choices")
    }
}

impl Installation {
    pub(super) async fn mistype_and_correct(
        &mut self,
        typo: Typo,
        model: &Model,
        history: Option<&History>,
    ) -> anyhow::Result<()> {
        let active: Vec<_> = model.live.tenants.iter().filter(|(_, tenant)| tenant.is_active()).collect();
        match typo {
            Typo::Size => restart_with(&mut self.server, &[GRACE, "compactor.retention-size=4MiB"]).await?,
            Typo::Retention(wrong) => {
                restart_with(&mut self.server, &[GRACE]).await?;
                for (name, _) in &active {
                    self.admin(&format!("tenants set {name} {}", to_limits(wrong))).await?.expect_success()?;
                }
            }
        }
        if let Some(history) = history {
            history.push_new_block(self).await?;
        }
        wait_for_cleanup(&self.operator()).await?;

        for (name, tenant) in &active {
            self.admin(&format!("tenants set {name} {}", to_limits(tenant.retention))).await?.expect_success()?;
        }
        restart_with(&mut self.server, &[]).await
    }
}
