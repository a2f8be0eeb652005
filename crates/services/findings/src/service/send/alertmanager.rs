//! Sends one replica of an Alertmanager all open alerts again and again, and each end for a while, as Prometheus does. Grouping and
//! routing are the Alertmanager's job.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::finding::Finding;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::moment::format_rfc_3339;
use serde_json::{Value, json};
use tracing::warn;

use super::notification::{EXPIRY_MS, PendingNotification, ReceiverView, repeat_end_for_ms};
use super::post::Failure;
use super::receipt::TenantReceipt;
use super::receiver::{Address, Receiver};
use super::round::{Pause, SendRound, run_in_batches};
use super::row::{NAME_CHARS_MAX, Row, shorten};
use crate::service::FindingsService;
use crate::service::keep::delivery::{Delivery, HARM_LABEL};
use crate::service::keep::key::find_key_function;

pub(crate) const ALERT_NAME: &str = "FlamelakeFinding";
/// Maximum number of alerts in one request, as in Prometheus.
const BATCH_MAX: usize = 256;

type AlertLabels = BTreeMap<String, String>;

/// Holds the alerts that the replica has to know, so that they go on while the bucket fails and end when their findings are erased.
#[derive(Debug, Default)]
pub(super) struct AlertSender {
    tenants: BTreeMap<TenantId, BTreeMap<AlertLabels, Alert>>,
    until_repeat: Pause,
}

#[derive(Clone, Debug)]
pub(super) struct Alert {
    pub(super) row: Row,
    pub(super) starts_ms: i64,
    /// `None` while it is open.
    pub(super) ends_ms: Option<i64>,
}

/// What a tenant's newest document has for the replica.
struct TenantAlerts {
    receiver: Receiver,
    alerts: BTreeMap<AlertLabels, Alert>,
    /// What the document does not know to have been sent.
    deliveries: Vec<Delivery>,
    stored_failure: Option<String>,
}

impl AlertSender {
    pub(super) fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    pub(super) fn must_repeat(&self, clock: &SharedClock) -> bool {
        !self.is_empty() && self.until_repeat.is_over(clock)
    }

    pub(super) async fn send(
        &mut self,
        service: &FindingsService,
        address: &Address,
        mut tenants: BTreeSet<TenantId>,
    ) -> SendRound {
        if self.until_repeat.is_over(&service.deps.clock) {
            self.until_repeat = Pause::begin(service.outbox.pace, &service.deps.clock);
            tenants.extend(self.tenants.keys().cloned());
        }
        let reads: Vec<_> = tenants.iter().map(|tenant| TenantAlerts::read(service, tenant, address)).collect();
        let mut renewed = Vec::new();
        for (tenant, read) in tenants.iter().zip(run_in_batches(reads).await) {
            match read {
                Ok(Some(mut own)) => {
                    self.renew(tenant, std::mem::take(&mut own.alerts), service.now_ms());
                    renewed.push((tenant, own));
                }
                // The same Alertmanager may have another URL now, so its alerts are not ended. If it has not, they expire.
                Ok(None) => _ = self.tenants.remove(tenant),
                Err(error) => {
                    warn!(%tenant, %error, "cannot read the findings, so their known alerts are repeated");
                    self.tenants.entry(tenant.clone()).or_default();
                }
            }
        }

        let outcome = self.post(service, address, &tenants).await;
        let is_failing = matches!(outcome, Some(Err(_)));
        let mut receipts = Vec::new();
        for (tenant, own) in renewed {
            self.forget_old_ends(tenant, is_failing, service.now_ms());
            receipts.extend(outcome.as_ref().and_then(|outcome| own.into_receipt(tenant, outcome)));
        }
        // A receipt that fails is made again at the next repeat.
        run_in_batches(receipts.iter().map(|receipt| receipt.store(service)).collect::<Vec<_>>()).await;
        // The new owner of a tenant repeats its alerts.
        if !is_failing {
            self.tenants.retain(|tenant, _| !tenants.contains(tenant) || (service.deps.owns)(tenant));
        }
        SendRound { outcome, ..SendRound::default() }
    }

    /// Replaces the tenant's alerts. Those that are no longer among them end now.
    fn renew(&mut self, tenant: &TenantId, mut alerts: BTreeMap<AlertLabels, Alert>, now_ms: i64) {
        for (labels, old) in self.tenants.remove(tenant).unwrap_or_default() {
            alerts.entry(labels).or_insert(Alert { ends_ms: old.ends_ms.or(Some(now_ms)), ..old });
        }
        self.tenants.insert(tenant.clone(), alerts);
    }

    fn forget_old_ends(&mut self, tenant: &TenantId, is_failing: bool, now_ms: i64) {
        let kept_ms = repeat_end_for_ms(is_failing);
        let Some(alerts) = self.tenants.get_mut(tenant) else { return };
        alerts.retain(|_, alert| alert.ends_ms.is_none_or(|ends_ms| now_ms < ends_ms + kept_ms));
        if alerts.is_empty() {
            self.tenants.remove(tenant);
        }
    }

    /// Returns `None` if the `tenants` have no alerts.
    async fn post(
        &self,
        service: &FindingsService,
        address: &Address,
        tenants: &BTreeSet<TenantId>,
    ) -> Option<Result<(), Failure>> {
        let alerts: Vec<_> = tenants.iter().filter_map(|tenant| self.tenants.get(tenant)).flatten().collect();
        let mut outcome = Ok(());
        for batch in alerts.chunks(BATCH_MAX) {
            let body = batch.iter().map(|(labels, alert)| alert.to_json(labels, service.now_ms())).collect();
            match service.post_findings(address, &body, batch.len()).await {
                Ok(()) => {}
                // One invalid alert must not hold back the others.
                Err(failure) if failure.blames_body => outcome = Err(failure),
                Err(failure) => return Some(Err(failure)),
            }
        }
        (!alerts.is_empty()).then_some(outcome)
    }
}

impl TenantAlerts {
    async fn read(
        service: &FindingsService,
        tenant: &TenantId,
        address: &Address,
    ) -> Result<Option<Self>, StatusError> {
        let Some((receiver, document)) = Box::pin(service.load_for(tenant, address)).await? else { return Ok(None) };
        let now_ms = service.now_ms();
        let limits = &service.deps.limits.for_tenant(tenant);
        let view = ReceiverView { receiver: &receiver, limits, document: &document, now_ms };
        let mut alerts = BTreeMap::new();
        let mut deliveries = Vec::new();
        for (notification, stored) in view.list_pending() {
            let finding = &stored.finding;
            let own_labels = stored.alerted.clone().unwrap_or_else(|| choose_own_labels(finding));
            let logged = notification.to_log_entry(stored, now_ms);
            let known = stored.find_log_entry(&receiver.name).filter(|known| known.is_open == logged.is_open);
            let ends_ms = (notification == PendingNotification::End).then(|| known.unwrap_or(logged).at_ms);
            let alert = Alert { row: service.write_row(tenant, stored), starts_ms: finding.found_ms, ends_ms };
            alerts.insert(list_labels(tenant, finding, &own_labels), alert);
            if known.is_none() || stored.alerted.is_none() {
                deliveries.push(Delivery::Finding {
                    id: finding.id.clone(),
                    logged,
                    change: finding.describe_change(),
                    labels: Some(own_labels),
                });
            }
        }
        let stored_failure = document.failures.get(&receiver.title).cloned();
        Ok(Some(Self { receiver, alerts, deliveries, stored_failure }))
    }

    /// Returns `None` if the document already has all that the receipt would say, as after most repeats.
    fn into_receipt(self, tenant: &TenantId, outcome: &Result<(), Failure>) -> Option<TenantReceipt> {
        let is_known = match outcome {
            Ok(()) => self.deliveries.is_empty() && self.stored_failure.is_none(),
            Err(_) => self.stored_failure.is_some(),
        };
        let outcome = outcome.as_ref().map(|()| self.deliveries).map_err(|failure| failure.reason.clone());
        (!is_known).then(|| TenantReceipt::new(tenant.clone(), self.receiver, outcome))
    }
}

/// Returns the labels of the finding's key, and those for routing. The Prometheus operator routes and inhibits by `namespace`, whatever the
/// agent has called that label.
pub(super) fn choose_own_labels(finding: &Finding) -> AlertLabels {
    let mut labels = finding.labels.clone();
    let namespace = WellKnownLabelKind::Namespace.label_names().iter().find_map(|name| finding.labels.get(*name));
    labels.extend(namespace.map(|namespace| ("namespace".to_owned(), namespace.clone())));
    labels.insert("trouble".to_owned(), finding.trouble.name().to_owned());
    let function = find_key_function(finding);
    labels.extend((!function.is_empty()).then(|| ("function".to_owned(), shorten(function, NAME_CHARS_MAX))));
    labels.extend(finding.harm.map(|harm| (HARM_LABEL.to_owned(), harm.name().to_owned())));
    labels
}

pub(super) fn list_labels(tenant: &TenantId, finding: &Finding, own: &AlertLabels) -> AlertLabels {
    let common = [
        ("alertname", ALERT_NAME),
        ("severity", if finding.kind.is_incident() { "warning" } else { "info" }),
        ("tenant", tenant.as_str()),
        ("kind", finding.kind.name()),
        ("service", &finding.service),
        ("finding", &finding.id),
    ];
    let own = own.iter().map(|(name, value)| (name.replace('.', "_"), value.clone()));
    common.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).chain(own).collect()
}

impl Alert {
    pub(super) fn to_json(&self, labels: &AlertLabels, now_ms: i64) -> Value {
        let ends_ms = self.ends_ms.unwrap_or(now_ms + EXPIRY_MS);
        let mut alert = json!({
            "labels": labels,
            "annotations": {"summary": self.row.line},
            "startsAt": format_rfc_3339(self.starts_ms.min(now_ms).min(ends_ms)),
            "endsAt": format_rfc_3339(ends_ms),
        });
        if let Some(details) = self.row.details.first() {
            alert["annotations"]["description"] = details.as_str().into();
        }
        if let Some(link) = &self.row.link {
            alert["generatorURL"] = link.as_str().into();
        }
        alert
    }
}
