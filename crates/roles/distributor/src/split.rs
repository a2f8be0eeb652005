//! Splits a request among tenants by the label that the sender's limit `tenant_from_label` names (docs/design/teams.md).
//!
//! The sender's relabelling rules run first, on a copy of the labels of each series. Labels inside a profile never count. Each part is then
//! a push of its tenant, in which the sender's rules run before the tenant's own.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use flamelake_config::Limits;
use flamelake_model::{ErrorCode, StatusError, TenantId, label_name};
use flamelake_rpc::{RpcError, TenantPermit, TenantRemovalDetector};
use futures::future::join_all;

use crate::error::{DiscardReason, PushError};
use crate::labels::{self, LabelPairs};
use crate::push::PreparedPush;
use crate::refusals::{DiscardReport, service_name};
use crate::relabel::PushRules;
use crate::report::PushReport;
use crate::{Distributor, IncomingSeries};

/// The tenant that a request names, and the further tenants that its credentials allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<'a> {
    pub(crate) tenant: &'a TenantId,
    /// `None` if the request must not be split.
    pub(crate) permit: Option<&'a TenantPermit>,
}

/// A tenant that may receive profiles of a request.
#[derive(Debug)]
pub(crate) struct Recipient {
    pub(crate) tenant: TenantId,
    /// Stops the push if the tenant is erased meanwhile. The access check does that for the sender's own tenant.
    pub(crate) lives: TenantRemovalDetector,
}

/// Where the labels are that the sender has put around its profiles. Only those may choose a tenant.
#[derive(Debug)]
pub(crate) enum OuterLabels {
    /// They are the labels of each series.
    OfSeries,
    /// They are those of the parameter `name`. A series adds only its `__name__`, because its other labels can come from the file.
    OfRequest(LabelPairs),
}

impl OuterLabels {
    fn list_for(&self, series: &IncomingSeries) -> LabelPairs {
        let Self::OfRequest(labels) = self else { return series.labels.clone() };
        let name = (label_name::NAME.to_owned(), series.label(label_name::NAME).to_owned());
        labels.iter().cloned().chain([name]).collect()
    }
}

/// A request whose series are assigned to their tenants.
#[derive(Debug)]
pub(crate) struct SplitRequest {
    /// The limits of the sender. The same version of its rules chooses the tenants and relabels the profiles.
    sender: Arc<Limits>,
    parts: Vec<(Recipient, Part)>,
    /// The failures so far. `None` if no series has the label, so that the only part is the request as it was sent.
    report: Option<PushReport>,
}

/// The series of a request that have the same value of the label.
#[derive(Debug, Default)]
struct Part {
    series: Vec<IncomingSeries>,
    /// The index in the request of each entry of `series`.
    positions: Vec<usize>,
    /// See [`Distributor::push_decoded`].
    idle: Vec<IncomingSeries>,
}

/// A part after its series have been handed on.
struct PendingPart {
    recipient: Recipient,
    positions: Vec<usize>,
    profiles: usize,
}

impl Part {
    fn count_profiles(&self) -> usize {
        self.series.iter().map(|series| series.profiles.len()).sum()
    }
}

impl SplitRequest {
    /// A request that goes to `tenant` as a whole. The caller watches for the erasure of that tenant.
    pub(crate) fn whole(
        sender: Arc<Limits>,
        tenant: &TenantId,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> Self {
        let recipient = Recipient { tenant: tenant.clone(), lives: TenantRemovalDetector::default() };
        let whole = Part { series, positions: Vec::new(), idle };
        Self { sender, parts: vec![(recipient, whole)], report: None }
    }

    /// All series of all parts, including the idle ones.
    pub(crate) fn series_mut(&mut self) -> impl Iterator<Item = &mut IncomingSeries> {
        self.parts.iter_mut().flat_map(|(_, part)| part.series.iter_mut().chain(&mut part.idle))
    }
}

impl Sender<'_> {
    fn record_refusal(self, error: &PushError) {
        if let (Some(permit), PushError::Rejected { message, .. }) = (self.permit, error) {
            permit.record_refusal(self.tenant, message);
        }
    }

    fn to_recipient(self) -> Recipient {
        Recipient { tenant: self.tenant.clone(), lives: TenantRemovalDetector::default() }
    }
}

impl Distributor {
    /// Assigns the series to their tenants, and counts those whose tenant is refused.
    pub(crate) async fn split(
        &self,
        sender: Sender<'_>,
        outer: &OuterLabels,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> SplitRequest {
        let limits = self.limits.for_tenant(sender.tenant);
        let Some(label) = self.find_choosing_label(sender, &limits) else {
            return SplitRequest::whole(limits, sender.tenant, series, idle);
        };
        let has_label =
            |one: &IncomingSeries| !one.profiles.is_empty() && !label.list_values(outer.list_for(one)).is_empty();
        if !series.iter().chain(&idle).any(has_label) {
            return SplitRequest::whole(limits, sender.tenant, series, idle);
        }
        let groups = group_by_label(series, idle, outer, &label);
        let choices: Vec<_> = groups.keys().map(|values| choose_tenant(sender, &limits, values)).collect();
        let choices = join_all(choices).await;
        // One entry per request is enough to find the agent, and many namespaces then cannot displace other senders from the list.
        if let Some(error) = choices.iter().find_map(|choice| choice.as_ref().err()) {
            sender.record_refusal(error);
        }
        let mut parts = Vec::new();
        let mut report = PushReport::default();
        for (part, choice) in groups.into_values().zip(choices) {
            match choice {
                Ok(recipient) => parts.push((recipient, part)),
                Err(error) => self.refuse_part(sender.tenant, &part, error, &mut report),
            }
        }
        SplitRequest { sender: limits, parts, report: Some(report) }
    }

    /// Returns `None` if the sender's requests are not split. `limits` are the sender's.
    fn find_choosing_label(&self, sender: Sender<'_>, limits: &Limits) -> Option<ChoosingLabel> {
        let is_split = sender.permit.is_some() && !limits.tenant_from_label.is_empty();
        is_split.then(|| ChoosingLabel {
            name: limits.tenant_from_label.clone(),
            rules: PushRules::new(limits, limits, &self.default_rules),
        })
    }

    /// Whether the tenant can depend on `__name__`, which `/ingest` learns only from the body.
    pub(crate) fn chooses_by_profile_name(&self, sender: Sender<'_>) -> bool {
        let label = self.find_choosing_label(sender, &self.limits.for_tenant(sender.tenant));
        label.is_some_and(|label| label.rules.may_derive_from_profile_name(&label.name))
    }

    /// Chooses the tenant of a request that has one set of labels, before its body is read. `labels` are those of its parameter `name`.
    pub(crate) async fn choose_for_whole_request(
        &self,
        sender: Sender<'_>,
        service: &str,
        labels: LabelPairs,
    ) -> Result<Recipient, StatusError> {
        let limits = self.limits.for_tenant(sender.tenant);
        let Some(label) = self.find_choosing_label(sender, &limits) else { return Ok(sender.to_recipient()) };
        let values = label.list_values(labels);
        choose_tenant(sender, &limits, &values).await.map_err(|error| {
            sender.record_refusal(&error);
            self.record_refused_tenant(sender.tenant, &error, service, 1, 0);
            StatusError::from_error_with_code(&error)
        })
    }

    fn refuse_part(&self, sender: &TenantId, part: &Part, error: PushError, report: &mut PushReport) {
        // A part that has only idle series loses nothing that the client sent.
        let Some((first, position)) = part.series.first().zip(part.positions.first()) else { return };
        let bytes = part.series.iter().flat_map(|series| &series.profiles).map(|profile| profile.content.size_bytes());
        let profiles = part.count_profiles();
        self.record_refused_tenant(sender, &error, service_name(&first.labels), profiles as u64, bytes.sum());
        report.add_failed_part(*position, profiles, error);
    }

    /// Counts the refusal for the sender, because the chosen tenant may not exist.
    fn record_refused_tenant(&self, sender: &TenantId, error: &PushError, service: &str, profiles: u64, bytes: u64) {
        if let PushError::Rejected { reason, message } = error {
            self.metrics.record_discarded(sender, DiscardReport { reason: *reason, profiles, bytes, service, message });
        }
    }

    /// Stores all parts. Every part is prepared before any is sent, so that they share one write to the ingester's log.
    pub(crate) async fn push_parts(&self, request: SplitRequest) -> Result<PushReport, RpcError> {
        let SplitRequest { sender, mut parts, report } = request;
        let Some(mut report) = report else {
            let (recipient, whole) = parts.swap_remove(0);
            return self.push_decoded(&sender, &recipient.tenant, whole.series, whole.idle).await;
        };
        let preparing: Vec<_> =
            parts.into_iter().map(|(recipient, part)| self.prepare_part(&sender, recipient, part)).collect();
        let prepared = join_all(preparing).await;
        let storing: Vec<_> = prepared.into_iter().map(|(part, push)| self.store_part(part, push)).collect();
        for (PendingPart { recipient, positions, profiles }, outcome) in join_all(storing).await {
            match (outcome, positions.first()) {
                (Ok(own), _) => report.add_part(&recipient.tenant, &positions, own),
                (Err(error), Some(first)) => {
                    report.add_failed_part(*first, profiles, error.for_split_request(&recipient.tenant))
                }
                (Err(_), None) => {}
            }
        }
        Ok(report)
    }

    async fn prepare_part(
        &self,
        sender: &Limits,
        recipient: Recipient,
        part: Part,
    ) -> (PendingPart, Result<PreparedPush, PushError>) {
        let profiles = part.count_profiles();
        let Part { series, positions, idle } = part;
        let push = {
            let work = pin!(self.prepare_push(sender, &recipient.tenant, series, idle));
            recipient.lives.run_while_tenants_exist(work).await
        };
        let push = match push {
            Ok(Ok(push)) => Ok(push),
            // Only a busy server asks for a retry at this step.
            Ok(Err(RpcError { status, retry_after: Some(_) })) => Err(PushError::Storage(status)),
            Ok(Err(RpcError { status, .. })) | Err(status) => Err(PushError::PartRefused(status)),
        };
        (PendingPart { recipient, positions, profiles }, push)
    }

    async fn store_part(
        &self,
        part: PendingPart,
        push: Result<PreparedPush, PushError>,
    ) -> (PendingPart, Result<PushReport, PushError>) {
        let outcome = match push {
            Ok(push) => {
                let work = pin!(self.store_push(push));
                part.recipient.lives.run_while_tenants_exist(work).await.map_err(PushError::PartRefused)
            }
            Err(error) => Err(error),
        };
        (part, outcome)
    }
}

/// The label that chooses the tenant, and the sender's rules, which may set it.
struct ChoosingLabel {
    name: String,
    rules: PushRules,
}

impl ChoosingLabel {
    /// Returns the different values that the label has after the rules. A series that they drop has none, so it creates no tenant. It
    /// stays with the sender, where the same rules drop and count it.
    fn list_values(&self, sent: LabelPairs) -> Vec<String> {
        let mut labels = labels::normalise(sent, 0);
        if !self.rules.relabel_outer(&mut labels) {
            return Vec::new();
        }
        labels.into_iter().filter(|(name, _)| *name == self.name).map(|(_, value)| value).collect()
    }
}

fn group_by_label(
    series: Vec<IncomingSeries>,
    idle: Vec<IncomingSeries>,
    outer: &OuterLabels,
    label: &ChoosingLabel,
) -> BTreeMap<Vec<String>, Part> {
    let mut groups = BTreeMap::<_, Part>::new();
    for (position, one) in series.into_iter().enumerate().filter(|(_, one)| !one.profiles.is_empty()) {
        let part = groups.entry(label.list_values(outer.list_for(&one))).or_default();
        part.series.push(one);
        part.positions.push(position);
    }
    for one in idle {
        groups.entry(label.list_values(outer.list_for(&one))).or_default().idle.push(one);
    }
    groups
}

/// Returns the tenant for the `values` of the label, if the sender may push to it. `limits` are the sender's.
async fn choose_tenant(sender: Sender<'_>, limits: &Limits, values: &[String]) -> Result<Recipient, PushError> {
    let (Some(permit), [value, others @ ..]) = (sender.permit, values) else { return Ok(sender.to_recipient()) };
    let label = &limits.tenant_from_label;
    let prefix = limits.tenant_prefix.as_str();
    let refuse = |reason, why: String| {
        let value = &value[..value.floor_char_boundary(TenantId::BYTES_MAX)];
        PushError::Rejected {
            reason,
            message: format!("the label {label}={value:?} cannot choose a tenant (tenant_from_label): {why}"),
        }
    };
    if !others.is_empty() {
        return Err(refuse(DiscardReason::InvalidTenant, "the series has several values for this label".to_owned()));
    }
    let tenant = TenantId::parse(&format!("{prefix}{value}"))
        .map_err(|error| refuse(DiscardReason::InvalidTenant, error.to_string()))?;
    let lives = permit.check(&tenant).map_err(|error| match error.code {
        ErrorCode::PermissionDenied => refuse(DiscardReason::TenantRefused, error.message),
        _ => PushError::Storage(error),
    })?;
    let max = limits.max_tenants_from_label;
    if tenant != *sender.tenant && !permit.add_within_limit(&tenant, prefix, max).await {
        let why = format!(
            "the tenant {tenant} would be new, and the limit of {max} tenants is reached (max_tenants_from_label)"
        );
        return Err(refuse(DiscardReason::TenantLimit, why));
    }
    Ok(Recipient { tenant, lives })
}
