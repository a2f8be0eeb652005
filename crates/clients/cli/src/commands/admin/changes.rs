//! `flamelake admin changes`: lists the audit trail. A customer's token, or `--tenant`, limits it to one tenant's changes.

use clap::Args;
use serde_json::Value;

use super::api::ApiArgs;

const CHANGES_MAX: usize = 50;

#[derive(Debug, Args)]
pub(crate) struct Changes {
    /// List only the changes before the change with this number. The numbers are in the column `version`.
    #[arg(long, value_name = "VERSION")]
    before: Option<u64>,
    #[command(flatten)]
    api: ApiArgs,
}

impl Changes {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let mut changes = Vec::new();
        let mut before = self.before;
        // The server searches only a part of the audit trail for each request.
        loop {
            let version = before.map(|version| version.to_string());
            let params = [("before", version.as_deref()), ("tenant", self.api.target.tenant.as_deref())];
            let page = api.get(&["changes"], &params).await?;
            changes.extend(page["changes"].as_array().into_iter().flatten().cloned());
            before = page["next_before"].as_u64();
            if before.is_none() || changes.len() >= CHANGES_MAX {
                break;
            }
        }
        changes.truncate(CHANGES_MAX);
        self.api.print(&Value::Array(changes), &["version", "at_ms", "by", "action"])
    }
}
