//! Deletes a random part of a tenant's profiles by mistake, and undoes that. Rates and averages must then be as before.
//!
//! The model knows only whole profiles, whereas these deletes can select the labels of samples. So each gets a tenant of its own, which is
//! erased afterwards.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::TimeRange;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::json;

use super::installation::{BackupFolder, HALF_HOUR_MS, Installation};
use crate::operations::backup::divided_pushes::{push_routes, read_rates_and_averages};
use crate::operations::delete::wait_for_receipt;

const AGE_DAYS: i64 = 2;
/// The selectors of the deletes, each with the functions that only its profiles have.
const SELECTORS: [(&str, &[&str]); 4] = [
    (r#"{route="y"}"#, &["y_of_a", "y_of_b"]),
    (r#"{route="x",pod="a"}"#, &["x_of_a"]),
    (r#"{route!="x",pod="b"}"#, &["y_of_b"]),
    (r#"{pod="a"}"#, &["x_of_a", "y_of_a"]),
];

/// A delete that is undone.
#[derive(Clone, Copy, Debug)]
pub(super) struct MistakenDelete {
    selector: &'static str,
    names: &'static [&'static str],
    /// If set, the undo is first aborted after this many writes.
    interruption: Option<u32>,
}

impl MistakenDelete {
    pub(super) fn draw(random: &mut StdRng) -> Self {
        let (selector, names) = *SELECTORS.choose(random).expect("four choices");
        Self { selector, names, interruption: random.random::<bool>().then(|| random.random_range(1..=30)) }
    }
}

impl Installation {
    pub(super) async fn delete_and_undo(&mut self, mistake: MistakenDelete, tenant: &str) -> anyhow::Result<()> {
        self.admin(&format!("tenants create {tenant}")).await?.expect_success()?;
        let client = self.as_tenant(tenant);
        let start_ms = self.hour_ms(AGE_DAYS);
        let range = TimeRange { start_ms, end_ms: start_ms + HALF_HOUR_MS - 1 };
        for pod in ["a", "b"] {
            push_routes(&client, "shop", pod, start_ms).await?;
            self.flush().await?;
        }
        let before = read_rates_and_averages(&client, range).await?;
        self.admin_on_backup(BackupFolder::Visitors, &format!("backup {tenant} --keep 7d --replace"))
            .await?
            .expect_success()?;

        let (_, answer) = client.json("api/v1/delete", &json!({"selector": mistake.selector})).await?;
        let id = answer["id"].as_str().with_context(|| answer.to_string())?;
        push_routes(&client, "shop", "during", start_ms + HALF_HOUR_MS).await?;
        wait_for_receipt(&client, id).await?;
        push_routes(&client, "shop", "after", start_ms + HALF_HOUR_MS).await?;
        let names: Vec<_> = mistake.names.iter().map(|name| format!(r#""{name}""#)).collect();
        self.expect_names_gone(&client, &names).await?;

        let words = format!("restore {tenant} --undo {id}");
        if let Some(writes) = mistake.interruption {
            self.run_interrupted(BackupFolder::Visitors, &words, writes).await?;
        }
        self.admin_on_backup(BackupFolder::Visitors, &words).await?.expect_success()?;
        let after = read_rates_and_averages(&client, range).await?;
        ensure!(after == before, "before the delete: {before}, after the undo: {after}");
        // The later pushes, the rewrites and the undo have written blocks too.
        self.flushes += 4;
        self.erase(tenant).await
    }
}
