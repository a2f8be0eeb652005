//! Compares the state that the operator and each tenant can observe with the model.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{query_cpu_sum, query_cpu_tree};
use flamelake_integration_tests::{Client, wait_until};
use serde_json::{Value, json};

use super::installation::{DAY_MS, Installation, Token, get_json};
use super::model::{AGES_DAYS, Name, Selection, StorageState, StoredForm, TENANTS, Tenant};
use crate::operations::delete::read_answers_with_names;

/// Formats the month of a time as `2026-12`.
pub(crate) fn to_month(time_ms: i64) -> String {
    // Counted from March 2000, every fourth year ends with a leap day. That holds until 2100.
    let days = time_ms / DAY_MS - 11_017;
    let years = (4 * days + 3) / 1461;
    let months = 12 * years + (5 * (days - 1461 * years / 4) + 2) / 153 + 2;
    format!("{}-{:02}", 2000 + months / 12, months % 12 + 1)
}

impl Installation {
    /// Checks the state, retention, profiles and usage of each tenant, and the validity of each token, against the model.
    pub(super) async fn compare(&self, state: &StorageState) -> anyhow::Result<()> {
        for name in TENANTS {
            let shown = get_json(&self.operator(), &format!("/api/v1/admin/tenants/{name}")).await?;
            let actual = shown["state"].as_str().unwrap_or("removed");
            let tenant = state.tenants.get(name);
            let expected = tenant.map_or("removed", Tenant::state);
            ensure!(actual == expected, "{name} is {actual}, not {expected}");
            let Some(tenant) = tenant else { continue };
            let retained_s = tenant.retention.days.max(tenant.retention.hourly_days) * DAY_MS / 1000;
            ensure!(shown["retention_seconds"] == retained_s, "{name} should have {:?}: {shown}", tenant.retention);
            if tenant.is_active() {
                self.wait_for_retention(name, tenant).await?;
                self.compare_profiles(name, tenant).await?;
                self.compare_selections(name, tenant).await?;
                self.compare_usage(name, tenant).await?;
            }
        }
        self.compare_tokens(state).await
    }

    /// Checks that no answer has one of the `names`, which only deleted profiles had.
    pub(super) async fn expect_names_gone(&self, client: &Client, names: &[String]) -> anyhow::Result<()> {
        for (route, answer) in read_answers_with_names(client, self.all_time()).await? {
            let left: Vec<_> = names.iter().filter(|name| answer.contains(*name)).collect();
            ensure!(left.is_empty(), "{route} still has {left:?} after the receipt: {answer}");
        }
        Ok(())
    }

    /// Waits until the retention has been applied: each block's age and form (single profiles or hourly sums) also occurs in the model.
    /// Missing blocks are detected by the queries that follow.
    async fn wait_for_retention(&self, name: Name, tenant: &Tenant) -> anyhow::Result<()> {
        let expected: BTreeSet<_> = tenant.rows.iter().map(|(profile, form)| (profile.age_days, *form)).collect();
        let mut stored = None;
        let is_applied = async || {
            stored = self.read_blocks(name).await.ok();
            Ok(stored.as_ref().is_some_and(|stored| stored.is_subset(&expected)))
        };
        let waited = wait_until("the retention", is_applied).await;
        waited.with_context(|| format!("{name} has blocks of {stored:?}, not {expected:?}"))
    }

    /// Returns the age in days and the form of each live block. Fails if a block is merged away while it is being read.
    async fn read_blocks(&self, name: Name) -> anyhow::Result<BTreeSet<(i64, StoredForm)>> {
        let folder = self.server.data_folder().join("tenants").join(name).join("blocks");
        let listed = self.admin_on_storage(&format!("blocks list {name}")).await?.expect_success()?;
        let ids = listed.lines().filter_map(|line| line.split(' ').next().filter(|word| word.len() == 26));
        let describe = |id: &str| {
            let block: Value = serde_json::from_slice(&std::fs::read(folder.join(id).join("block.json"))?)?;
            let form = if block["is_hourly"] == true { StoredForm::Summed } else { StoredForm::Single };
            Ok((self.age_days(block["min_time_ns"].as_i64().context("time")? / 1_000_000), form))
        };
        ids.map(describe).collect()
    }

    async fn compare_profiles(&self, name: Name, tenant: &Tenant) -> anyhow::Result<()> {
        let client = self.as_tenant(name);
        let range = self.all_time();
        let tree = query_cpu_tree(&client, "{}", range).await?;
        let actual: BTreeMap<_, _> =
            tree.into_iter().map(|(function, (total, _))| (function, total / 10_000_000)).collect();
        let expected: BTreeMap<_, _> = tenant.rows.keys().map(|it| (format!("f{}", it.number), it.number)).collect();
        ensure!(actual == expected, "{name} has the profiles {:?}, not {:?}", actual.values(), expected.values());
        let chart = query_cpu_sum(&client, "{}", range).await? as i64 / 10_000_000;
        ensure!(
            chart == expected.values().sum::<i64>(),
            "the chart of {name} has {chart}, but its profiles are {expected:?}"
        );

        let request = json!({"name": "service_name", "start": range.start_ms, "end": range.end_ms});
        let (_, answer) = client.json("querier.v1.QuerierService/LabelValues", &request).await?;
        let actual: BTreeSet<_> = answer["names"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let expected: BTreeSet<_> = tenant.rows.keys().map(|it| it.service).collect();
        ensure!(actual == expected, "{name} has the services {answer}, not {expected:?}");
        Ok(())
    }

    /// Checks that each query counts exactly the matching profiles. The count may differ only if the selection covers part of an hourly sum
    /// and the response has a note about that.
    async fn compare_selections(&self, name: Name, tenant: &Tenant) -> anyhow::Result<()> {
        let retained = AGES_DAYS.into_iter().filter(|age| tenant.rows.keys().any(|it| it.age_days == *age));
        for selection in retained.map(Selection::HalfHour).chain([Selection::Pod("a")]) {
            let (selector, range) = self.to_query(selection);
            let from = range.start_ms;
            let until = range.end_ms;
            let path = format!("/api/v1/readings?query=cpu{selector}&from={from}&until={until}");
            let answer = get_json(&self.as_tenant(name), &path).await?;
            let is_exact = answer["total"]["profiles"].as_u64().unwrap_or(0) == tenant.count(selection) as u64;
            let is_told = answer["notes"].as_array().into_iter().flatten().any(|note| {
                note["kind"] == "range_cut" && note["text"].as_str().is_some_and(|text| text.contains("sum"))
            });
            ensure!(
                is_exact || is_told && tenant.has_split_hourly_sum(selection),
                "{name} has {} profiles in {selection:?}, but shows {} with the notes {}",
                tenant.count(selection),
                answer["total"]["profiles"],
                answer["notes"]
            );
        }
        Ok(())
    }

    /// Checks that each accepted profile is billed exactly once, even after a delete or a restore. A new tenant must not be billed for an
    /// erased tenant of the same name.
    async fn compare_usage(&self, name: Name, tenant: &Tenant) -> anyhow::Result<()> {
        ensure!(self.operator().post_status(&format!("/api/v1/admin/tenants/{name}/recount")).await? < 300);
        let mut actual = BTreeMap::<_, u64>::new();
        let mut expected = BTreeMap::new();
        for month in AGES_DAYS.map(|age| to_month(self.hour_ms(age))).into_iter().collect::<BTreeSet<_>>() {
            let answer = get_json(&self.as_tenant(name), &format!("/api/v1/usage?by=service&month={month}")).await?;
            for row in answer["rows"].as_array().with_context(|| answer.to_string())? {
                let service = row["service"].as_str().unwrap_or_default().to_owned();
                *actual.entry((month.clone(), service)).or_default() += row["profiles"].as_u64().context("profiles")?;
            }
        }
        for profile in &tenant.billed {
            *expected.entry((to_month(self.hour_ms(profile.age_days)), profile.service.to_owned())).or_default() += 1;
        }
        actual.retain(|_, profiles| *profiles > 0);
        ensure!(actual == expected, "{name} is billed for {actual:?}, not {expected:?}");
        Ok(())
    }

    async fn compare_tokens(&self, state: &StorageState) -> anyhow::Result<()> {
        for (number, Token { tenant: name, secret, .. }) in self.tokens.iter().enumerate() {
            let is_valid =
                state.tokens.get(&number).and_then(|life| state.find_life(*life)).is_some_and(Tenant::is_active);
            let client = self.server.tenant(name).with_authorization(&format!("Bearer {secret}"));
            let (status, answer) = client.json("querier.v1.QuerierService/ProfileTypes", &json!({})).await?;
            let expected: &[u16] = if is_valid { &[200] } else { &[401, 403] };
            ensure!(expected.contains(&status), "token {number} of {name} gets {status}, not {expected:?}: {answer}");
        }
        Ok(())
    }
}

#[test]
fn months_are_those_of_the_calendar() {
    // The last day of 2026, the first of 2027, a leap day, and the day after it.
    let months = [20_818, 20_819, 21_243, 21_244].map(|day| to_month(day * DAY_MS));
    assert_eq!(months, ["2026-12", "2027-01", "2028-02", "2028-03"]);
}
