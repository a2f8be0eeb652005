//! Saves this process's usage counters (*meters*), and adds up those of all processes. Each process overwrites its own running totals, so
//! nothing is counted twice.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::RangeInclusive;
use std::sync::Arc;

use flamelake_api::roles::broadcast::{decode_cluster_message_from_json, encode_cluster_message_as_json};
use flamelake_api::roles::meter::DailyUsage;
use flamelake_model::{StatusError, TenantId};
use futures::future::try_join_all;
use tracing::warn;

use crate::changes::to_status;
use crate::members::MemberRequest;
use crate::service::AdminService;
use crate::token_uses::USES_FOLDER;

const FOLDER: &str = "admin/meters/";
/// How many days saved usage counters are kept. Compactors must copy them into the monthly usage statements within this time.
const KEPT_DAYS: i64 = 7;
const READS_AT_ONCE: usize = 8;

pub(crate) type Meters = BTreeMap<i64, DailyUsage>;

fn key(day: i64, run_id: &str) -> String {
    format!("{FOLDER}{day}-{run_id}.json")
}

fn day_of(key: &str) -> Option<i64> {
    key.strip_prefix(FOLDER)?.split_once('-')?.0.parse().ok()
}

impl AdminService {
    pub(crate) fn read_own_meters(&self, tenant: Option<&str>) -> Meters {
        let mut days = Meters::new();
        for meter in &self.deps.meters {
            meter.add_daily_usage_into(&mut days, tenant);
        }
        days
    }

    /// Saves this process's usage counters and the last use of each token, if they have changed. `saved` holds the hash of each object's
    /// last saved content.
    pub(crate) async fn save_meters(&self, saved: &mut BTreeMap<String, u64>) -> Result<(), StatusError> {
        let mut objects: BTreeMap<_, _> = self
            .read_own_meters(None)
            .iter()
            .map(|(day, own)| (key(*day, &self.run_id), encode_cluster_message_as_json(own)))
            .collect();
        let uses = self.deps.directory.access_tracker.lock().list_uses();
        objects.insert(format!("{USES_FOLDER}{}.json", self.run_id), encode_cluster_message_as_json(&uses));
        saved.retain(|key, _| objects.contains_key(key));
        for (key, json) in objects {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&json);
            if json != b"{}" && saved.get(&key) != Some(&hash) {
                self.bucket.put(&key, json.into()).await.map_err(to_status)?;
                saved.insert(key, hash);
            }
        }
        Ok(())
    }

    /// Returns the usage counters of all processes. Running processes are queried, and saved counters are read for the rest.
    pub(crate) async fn read_meters(
        &self,
        days: RangeInclusive<i64>,
        tenant: Option<&TenantId>,
    ) -> Result<Meters, StatusError> {
        let tenant = tenant.map(TenantId::as_str);
        let mut all = Meters::new();
        let mut answered = BTreeSet::new();
        for (run_id, own) in
            self.query_members::<(String, Meters)>(MemberRequest::Meters(tenant.map(str::to_owned))).await
        {
            for (day, own) in own.iter().filter(|(day, _)| days.contains(day) && answered.insert(key(**day, &run_id))) {
                all.entry(*day).or_default().add_counters_from(own, None);
            }
        }
        let mut stored = BTreeMap::<i64, Vec<_>>::new();
        for entry in self.bucket.list(FOLDER).await.map_err(to_status)? {
            if let Some(day) = day_of(&entry.key).filter(|day| days.contains(day) && !answered.contains(&entry.key)) {
                stored.entry(day).or_default().push((entry.key, entry.last_modified_ms));
            }
        }
        for (day, objects) in stored {
            all.entry(day).or_default().add_counters_from(&*self.add_up_saved(day, objects).await?, tenant);
        }
        Ok(all)
    }

    async fn add_up_saved(&self, day: i64, objects: Vec<(String, i64)>) -> Result<Arc<DailyUsage>, StatusError> {
        let mut sums = self.meter_sums.lock().await;
        let mut sum = DailyUsage::default();
        if sums.get(&day).is_none_or(|known| known.0 != objects) {
            for some in objects.chunks(READS_AT_ONCE) {
                for (bytes, (key, _)) in try_join_all(some.iter().map(|object| self.bucket.get(&object.0)))
                    .await
                    .map_err(to_status)?
                    .iter()
                    .zip(some)
                {
                    match decode_cluster_message_from_json(bytes) {
                        Ok(own) => sum.add_counters_from(&own, None),
                        Err(_) => warn!(
                            key,
                            "a file of saved usage counters is damaged, so the usage report does not include its counts"
                        ),
                    }
                }
            }
            sums.insert(day, (objects, Arc::new(sum)));
        }
        Ok(Arc::clone(&sums[&day].1))
    }

    /// Deletes the saved usage counters that are more than `KEPT_DAYS` older than `day`.
    pub(crate) async fn delete_old_meters(&self, day: i64) -> Result<(), StatusError> {
        let keys = self.bucket.list(FOLDER).await.map_err(to_status)?.into_iter().map(|entry| entry.key);
        let old: Vec<_> = keys.filter(|key| day_of(key).is_some_and(|own| own < day - KEPT_DAYS)).collect();
        self.bucket.delete_all(&old).await.map_err(to_status)
    }
}
