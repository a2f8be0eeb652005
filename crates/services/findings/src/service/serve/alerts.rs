//! Takes the team's own alerts, and explains one on request (docs/alerts.md#explain-your-own-alerts).

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::finding::FindingKind;
use flamelake_detection::incident::HISTORY;
use flamelake_model::label_meaning::WellKnownLabelKind::Namespace;
use flamelake_model::{MINUTE_MS, StatusError, TenantId, TenantLife, TimeRange};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_wire::alerts::{AlertExplanation, AlertReceipt, PostedAlert};
use flamelake_wire::moment::parse_time_to_unix_ms;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::directory::{Directory, find_label};
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::coincidence::Explanation;
use crate::service::keep::document::{FindingsDocument, finding_id};
use crate::service::keep::firing::FiringAlert;
use crate::service::send::{ALERT_NAME, shorten};

/// Maximum number of characters of an alert's name and namespace that are kept.
const NAME_CHARS_MAX: usize = 120;

/// The directory of each tenant that has posted alerts in the present minute. So a storm of requests costs one query a minute.
#[derive(Debug, Default)]
pub(crate) struct Directories(Mutex<BTreeMap<(i64, TenantLife), SharedDirectory>>);

type SharedDirectory = Arc<OnceCell<Arc<Directory>>>;

impl Directories {
    pub(crate) fn forget_old(&self, now_ms: i64) {
        self.0.lock().retain(|(minute, _), _| *minute == now_ms / MINUTE_MS);
    }
}

impl FindingsService {
    /// Stores the new firings among the `alerts`, and queues their answers.
    pub(crate) async fn take_alerts(
        &self,
        tenant: &TenantId,
        alerts: Vec<PostedAlert>,
    ) -> Result<AlertReceipt, StatusError> {
        let posted = alerts.len();
        let now_ms = self.now_ms();
        let directory = self.read_directory(tenant).await?;
        let to_firings =
            move || alerts.iter().filter_map(|alert| to_firing(alert, &directory, now_ms)).collect::<Vec<_>>();
        let mut firings = run_blocking(to_firings).await?;
        let limits = self.deps.limits.for_tenant(tenant);
        firings.retain(|firing| is_watched(&limits, &firing.service));
        if firings.is_empty() {
            return Ok(AlertReceipt { passed_over: posted, ..AlertReceipt::default() });
        }

        let add = |document: &mut FindingsDocument| Ok(document.add_firings(&firings, now_ms));
        let (document, receipt) = Box::pin(self.store.change(tenant, add)).await?;
        Box::pin(self.queue_notifications(tenant, &self.without_expired(tenant, document))).await;
        Ok(AlertReceipt { passed_over: receipt.passed_over + posted - firings.len(), ..receipt })
    }

    /// Gives the answer that a chat would get now for an alert with these `labels`, which are written as `name=value,name=value`.
    pub(crate) async fn explain_alert(&self, tenant: &TenantId, labels: &str) -> Result<AlertExplanation, StatusError> {
        let pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
        let labels: BTreeMap<_, _> = pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
        let directory = self.read_directory(tenant).await?;
        let name = name_alert(&labels);
        let Some(service) = directory.find_service(&labels) else {
            let text = format!("{name} fits no service that has sent profiles in the last three hours.");
            return Ok(AlertExplanation { text, ..AlertExplanation::default() });
        };
        let document = self.load_with_progress(tenant).await?;
        let explanation = match is_watched(&self.deps.limits.for_tenant(tenant), service) {
            true => document.explain(service, find_label(&labels, Namespace).unwrap_or_default(), self.now_ms()),
            false => Explanation::Unknown,
        };
        Ok(AlertExplanation {
            service: service.to_owned(),
            text: format!("{name} {}.", explanation.describe(service, |stored| self.write_line(tenant, stored))),
            finding: if let Explanation::Finding(stored) = explanation {
                stored.finding.id.clone()
            } else {
                String::new()
            },
        })
    }

    async fn read_directory(&self, tenant: &TenantId) -> Result<Arc<Directory>, StatusError> {
        let now_ms = self.now_ms();
        self.directories.forget_old(now_ms);
        let key = (now_ms / MINUTE_MS, self.deps.limits.lives().current(tenant));
        let shared = Arc::clone(self.directories.0.lock().entry(key).or_default());
        let read = || async {
            let span = TimeRange::half_open(now_ms - HISTORY as i64 * MINUTE_MS, now_ms + 1);
            let reader = self.reader(tenant, QueryPriority::Interactive);
            let sets = reader.list_label_sets(Directory::list_label_names(), span).await?;
            run_blocking(move || Arc::new(Directory::new(&sets))).await
        };
        shared.get_or_try_init(read).await.cloned()
    }
}

fn name_alert(labels: &BTreeMap<String, String>) -> String {
    shorten(labels.get("alertname").map_or("An alert", String::as_str), NAME_CHARS_MAX)
}

/// Returns `None` for an alert that has ended, is our own, or is about no known service.
fn to_firing(alert: &PostedAlert, directory: &Directory, now_ms: i64) -> Option<FiringAlert> {
    let PostedAlert { status, labels, starts_at } = alert;
    let name = name_alert(labels);
    if status.trim().eq_ignore_ascii_case("resolved") || name == ALERT_NAME {
        return None;
    }
    let service = directory.find_service(labels)?;
    Some(FiringAlert {
        name,
        service: service.to_owned(),
        namespace: shorten(find_label(labels, Namespace).unwrap_or_default(), NAME_CHARS_MAX),
        fingerprint: finding_id(FindingKind::Incident, service, &format!("{labels:?}")),
        // Go writes a missing time as the year 1.
        starts_ms: parse_time_to_unix_ms(starts_at, now_ms).ok().filter(|starts_ms| *starts_ms > 0),
        received_ms: now_ms,
        ..FiringAlert::default()
    })
}
