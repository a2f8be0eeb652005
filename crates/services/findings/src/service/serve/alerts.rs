//! Accepts the team's own alerts, and explains one on request (docs/alerts.md#explain-your-own-alerts).

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use flamelake_detection::finding::FindingKind;
use flamelake_detection::incident::changes::{AlertExplanation, ChangeWindow};
use flamelake_detection::incident::sentence::join_names;
use flamelake_model::{ErrorCode, HOUR_MS, StatusError, TenantId};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{RequestMemoryAccount, TenantPermit, TenantRemovalDetector, metered};
use flamelake_wire::alerts::{AlertGroup, AlertReceipt, PostedAlert};
use flamelake_wire::moment::parse_time_to_unix_ms;
use futures::future::join_all;

use super::clues::Clues;
use super::directories::{LISTED_MS, TENANTS_AT_ONCE, TenantDirectories};
use super::directory::Mismatch;
use super::joined::ListedTenants;
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::change::Change;
use crate::service::keep::document::finding_id;
use crate::service::keep::firing::FiringAlert;
use crate::service::keep::subject::AlertSubject;
use crate::service::send::{ALERT_NAME, describe_ranking, shorten};

/// Maximum number of characters of an alert's name that are kept.
const NAME_CHARS_MAX: usize = 120;
/// What one value of JSON takes once it is decoded. The smallest alerts take the most per value, because each has a map of labels.
const JSON_VALUE_BYTES: usize = 192;
/// Maximum number of firings in one change of the stored findings.
const FIRINGS_AT_ONCE: usize = 1000;

/// Decodes the body of a webhook, and charges that to the memory of the request.
pub(super) fn decode_alerts(body: &[u8]) -> Result<Vec<PostedAlert>, StatusError> {
    metered::reserve_memory_for_json(body, &RequestMemoryAccount::current(), JSON_VALUE_BYTES)?;
    let group: AlertGroup = serde_json::from_slice(body).map_err(|error| {
        StatusError::invalid_argument(format!("the body must be that of a webhook of Alertmanager or Grafana: {error}"))
    })?;
    Ok(group.alerts)
}

/// The tenants that the alerts of one sender can be about: itself, and the teams among which a label splits its profiles.
struct Recipients {
    sender: TenantId,
    /// The sender's `tenant_from_label` and `tenant_prefix`.
    label: String,
    prefix: String,
    teams: BTreeMap<TenantId, TenantRemovalDetector>,
}

impl Recipients {
    /// Returns `None` if the alert lacks the label, and so can be about any team.
    fn choose(&self, clues: &Clues<'_>) -> Option<&TenantId> {
        if self.teams.is_empty() {
            return Some(&self.sender);
        }
        let named = TenantId::parse(&format!("{}{}", self.prefix, clues.find_value(&self.label)?)).ok();
        let team = named.and_then(|named| self.teams.get_key_value(&named));
        Some(team.map_or(&self.sender, |(team, _)| team))
    }

    /// Lists the tenants whose services must be searched for the `alerts`.
    fn list_concerned(&self, alerts: &[PostedAlert]) -> Vec<TenantId> {
        let all_clues = alerts.iter().map(|alert| Clues::new(&alert.labels));
        let naming = all_clues.filter(|clues| !clues.list_names().is_empty());
        let chosen: Option<BTreeSet<_>> = naming.map(|clues| self.choose(&clues)).collect();
        let concerned = chosen.unwrap_or_else(|| self.teams.keys().chain([&self.sender]).collect());
        concerned.into_iter().cloned().collect()
    }

    /// Leaves out the alerts that are about no known service.
    fn to_firings(
        &self,
        alerts: Vec<PostedAlert>,
        directories: &TenantDirectories,
        now_ms: i64,
    ) -> BTreeMap<TenantId, Vec<FiringAlert>> {
        let mut firings = BTreeMap::<_, Vec<_>>::new();
        for alert in alerts {
            let clues = Clues::new(&alert.labels);
            if let Ok((tenant, subject)) = directories.find_subject(&clues, self.choose(&clues)) {
                firings.entry(tenant.clone()).or_default().push(to_firing(&alert, subject, now_ms));
            }
        }
        firings
    }
}

impl FindingsService {
    /// Stores the new firings among the `alerts`, and queues their answers. With a `permit`, they can reach the tenants of teams.
    pub(crate) async fn take_alerts(
        &self,
        sender: &TenantId,
        permit: Option<&TenantPermit>,
        mut alerts: Vec<PostedAlert>,
    ) -> Result<AlertReceipt, StatusError> {
        let posted = alerts.len();
        alerts.retain(needs_answer);
        let recipients = Arc::new(self.list_recipients(sender, permit).await?);
        let shared = Arc::clone(&recipients);
        let (concerned, alerts) = run_blocking(move || (shared.list_concerned(&alerts), alerts)).await?;

        let mut directories = self.read_directories(&concerned).await;
        let mut failure = directories.failure.take();
        let shared = Arc::clone(&recipients);
        let now_ms = self.now_ms();
        let mut firings = run_blocking(move || shared.to_firings(alerts, &directories, now_ms)).await?;

        let matched: usize = firings.values().map(Vec::len).sum();
        let mut receipt = AlertReceipt { passed_over: posted - matched, ..AlertReceipt::default() };
        while !firings.is_empty() {
            let some = std::iter::from_fn(|| firings.pop_first()).take(TENANTS_AT_ONCE);
            let stores: Vec<_> = some.map(|(tenant, own)| self.take_firings(&recipients, tenant, own)).collect();
            for stored in join_all(stores).await {
                match stored {
                    Ok(own) => receipt += own,
                    Err(error) => failure = Some(error),
                }
            }
        }
        // Alertmanager then posts the group again, and the stored firings count as known.
        failure.map_or(Ok(receipt), Err)
    }

    async fn list_recipients(
        &self,
        sender: &TenantId,
        permit: Option<&TenantPermit>,
    ) -> Result<Recipients, StatusError> {
        let limits = self.deps.limits.for_tenant(sender);
        let mut recipients = Recipients {
            sender: sender.clone(),
            label: limits.tenant_from_label.clone(),
            prefix: limits.tenant_prefix.as_str().to_owned(),
            teams: BTreeMap::new(),
        };
        let Some(permit) = permit.filter(|_| !recipients.label.is_empty()) else { return Ok(recipients) };
        for team in permit.list_with_prefix(&recipients.prefix).await? {
            match permit.check(&team) {
                Ok(lives) => drop(recipients.teams.insert(team, lives)),
                // A suspended team must not keep the others from their answers.
                Err(error) if error.code == ErrorCode::PermissionDenied => {}
                Err(error) => return Err(error),
            }
        }
        Ok(recipients)
    }

    async fn take_firings(
        &self,
        recipients: &Recipients,
        tenant: TenantId,
        mut firings: Vec<FiringAlert>,
    ) -> Result<AlertReceipt, StatusError> {
        let matched = firings.len();
        let limits = self.deps.limits.for_tenant(&tenant);
        firings.retain(|firing| is_watched(&limits, &firing.subject.service));
        let watched = firings.len();
        let firings = keep_first_and_last(firings);
        let mut receipt =
            AlertReceipt { passed_over: matched - watched, known: watched - firings.len(), ..AlertReceipt::default() };
        for some in firings.chunks(FIRINGS_AT_ONCE) {
            let store = pin!(self.store_firings(&tenant, some.to_vec()));
            receipt += match recipients.teams.get(&tenant) {
                Some(lives) => lives.run_while_tenants_exist(store).await??,
                None => store.await?,
            };
        }
        Ok(receipt)
    }

    async fn store_firings(&self, tenant: &TenantId, firings: Vec<FiringAlert>) -> Result<AlertReceipt, StatusError> {
        Ok(Box::pin(self.submit(tenant, Change::Firings(firings))).await?.into_alert_receipt())
    }

    /// Gives the answer that a chat would get for an alert with these `labels`, which are written as `name=value,name=value`.
    pub(crate) async fn explain_alert(
        &self,
        tenants: ListedTenants<'_>,
        labels: &str,
        since_ms: Option<i64>,
    ) -> Result<AlertExplanation, StatusError> {
        let window = ChangeWindow::new(since_ms, None, self.now_ms())?;
        let pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
        let labels: BTreeMap<_, _> = pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
        let name = name_alert(&labels);
        let clues = Clues::new(&labels);
        let directories = self.read_directories(tenants.names).await;
        let (tenant, subject) = match (directories.find_subject(&clues, None), &directories.failure) {
            (Ok(found), _) => found,
            (Err(_), Some(failure)) => return Err(failure.clone()),
            (Err(mismatch), None) => {
                let text = format!("{name} {}. {}", describe_mismatch(&mismatch), clues.describe());
                return Ok(AlertExplanation { text, ..AlertExplanation::default() });
            }
        };
        let explanation = self.explain_subject(tenant, &subject, &name, window).await?;
        let tenant = if tenants.are_shown { tenant.to_string() } else { String::new() };
        Ok(AlertExplanation { tenant, ..explanation })
    }

    async fn explain_subject(
        &self,
        tenant: &TenantId,
        subject: &AlertSubject,
        name: &str,
        window: ChangeWindow,
    ) -> Result<AlertExplanation, StatusError> {
        let ranking = self.rank_subject(tenant, subject, window).await?.present();
        let document = self.load_retained(tenant).await?;
        Ok(AlertExplanation {
            service: subject.service.clone(),
            text: describe_ranking(name, &subject.service, Some(&ranking)),
            finding: document.find_coinciding(subject, &ranking).map(|it| it.finding.id.clone()).unwrap_or_default(),
            ranking: Some(ranking),
            ..AlertExplanation::default()
        })
    }
}

fn describe_mismatch(mismatch: &Mismatch) -> String {
    match mismatch {
        Mismatch::NoService => {
            format!("fits no service that has sent profiles in the last {} hours", LISTED_MS / HOUR_MS)
        }
        Mismatch::Elsewhere(service) => format!("fits {service}, but all its profiles are from other environments"),
        Mismatch::Several(services) => format!("fits several services: {}", join_names(services)),
    }
}

fn name_alert(labels: &BTreeMap<String, String>) -> String {
    shorten(labels.get("alertname").map_or("An alert", String::as_str), NAME_CHARS_MAX)
}

/// An alert that has ended or is our own gets no answer.
fn needs_answer(alert: &PostedAlert) -> bool {
    let is_own = alert.labels.get("alertname").is_some_and(|name| name == ALERT_NAME);
    !is_own && !alert.status.trim().eq_ignore_ascii_case("resolved")
}

fn to_firing(alert: &PostedAlert, subject: AlertSubject, now_ms: i64) -> FiringAlert {
    let PostedAlert { labels, starts_at, .. } = alert;
    FiringAlert {
        name: name_alert(labels),
        fingerprint: finding_id(FindingKind::Incident, &subject.service, &format!("{labels:?}")),
        subject,
        // Go writes a missing time as the year 1.
        starts_ms: parse_time_to_unix_ms(starts_at, now_ms).ok().filter(|starts_ms| *starts_ms > 0),
        received_ms: now_ms,
        ..FiringAlert::default()
    }
}

/// The pods of one service share one answer. Of their firings, the first has the onset, and the last shows whether the alert has fired again.
fn keep_first_and_last(mut firings: Vec<FiringAlert>) -> Vec<FiringAlert> {
    firings.sort_by(|a, b| (&a.name, &a.subject, a.starts_ms).cmp(&(&b.name, &b.subject, b.starts_ms)));
    let mut kept = Vec::new();
    for alike in firings.chunk_by(|a, b| a.name == b.name && a.subject == b.subject) {
        kept.push(alike[0].clone());
        kept.extend(alike[1..].last().cloned());
    }
    kept
}
