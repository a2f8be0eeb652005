//! Shows an operator whether the receivers work: in the check of the configuration, by a test message, and on the start page.

use flamelake_config::Limits;
use flamelake_detection::finding::{Finding, FindingKind, Harm};
use flamelake_model::{ErrorCode, MINUTE_MS, StatusError, TenantId};
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_wire::receivers::{ReceiverAnswer, ReceiverTest};
use futures::future::join_all;
use serde_json::{Value, json};

use super::alertmanager::{Alert, choose_own_labels, list_labels};
use super::message::Message;
use super::receiver::{Credentials, Format, Receiver, Receivers};
use super::row::Row;
use crate::client::SharedClient;
use crate::error::FindingsConfigError;
use crate::service::FindingsService;
use crate::service::keep::change::Change;
use crate::service::keep::document::FindingsDocument;

/// A test alert ends by itself after this time, which is longer than the usual `group_wait` of a route.
const TEST_ALERT_MS: i64 = 5 * MINUTE_MS;

impl FindingsService {
    /// Lists what is wrong with the receivers that `limits` set. It reads their files, and sends no request.
    pub fn list_receiver_mistakes(limits: &Limits) -> Vec<String> {
        let Receivers { valid, mut mistakes, .. } = Receivers::list(limits, Vec::new(), &TenantId::anonymous());
        let http = SharedClient::default();
        for Receiver { name, address, .. } in
            valid.into_iter().filter(|it| it.address.credentials != Credentials::default())
        {
            let problem = address.prepare_request(&http).err();
            mistakes.extend(problem.map(|problem| FindingsConfigError::Receiver { name, problem }.to_string()));
        }
        mistakes.dedup();
        mistakes
    }

    /// Returns a note for each of the tenant's receivers that is set wrongly, or whose last request has failed.
    pub(crate) async fn describe_failing_receivers(
        &self,
        tenant: &TenantId,
        document: &FindingsDocument,
    ) -> Vec<QueryResultCaveat> {
        let Receivers { valid, mistakes, .. } = self.list_receivers(tenant).await;
        let failing = valid.iter().filter_map(|receiver| document.failures.get_key_value(&receiver.title));
        let failing = failing.map(|(title, reason)| format!("Findings do not reach the receiver {title:?}: {reason}"));
        let invalid = mistakes.iter().map(|mistake| format!("Findings cannot be sent, because {mistake}"));
        failing.chain(invalid).map(|text| QueryResultCaveat::new("receiver_failing", text)).collect()
    }

    /// Posts a test message to each of the tenant's receivers, past their queues.
    pub(crate) async fn test_receivers(&self, tenant: &TenantId) -> Result<ReceiverTest, StatusError> {
        let Receivers { valid, mistakes, .. } = self.list_receivers(tenant).await;
        if valid.is_empty() && mistakes.is_empty() {
            let why = "this tenant has no receiver: add one with `flamelake receivers set`, or ask the operator to set findings_receivers";
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let mut receivers = self.run_tests(tenant, &valid, &[]).await?;
        let to_answer = |answer| ReceiverAnswer { receiver: "settings".to_owned(), is_accepted: false, answer };
        receivers.extend(mistakes.into_iter().map(to_answer));
        Ok(ReceiverTest { receivers })
    }

    /// Posts a test message to one receiver, or to each of its replicas.
    pub(crate) async fn test_named_receiver(&self, tenant: &TenantId, name: &str) -> Result<ReceiverTest, StatusError> {
        let Receivers { valid, read_error, .. } = self.list_receivers(tenant).await;
        let (named, others): (Vec<_>, Vec<_>) = valid.into_iter().partition(|receiver| receiver.name == name);
        if named.is_empty() {
            let why = format!("the tenant has no receiver {name:?} that is in use: see `flamelake receivers`");
            return Err(read_error.unwrap_or_else(|| StatusError::new(ErrorCode::NotFound, why)));
        }
        Ok(ReceiverTest { receivers: self.run_tests(tenant, &named, &others).await? })
    }

    /// Tests the `chosen` receivers, and forgets the earlier failures of those that accept the message.
    async fn run_tests(
        &self,
        tenant: &TenantId,
        chosen: &[Receiver],
        others: &[Receiver],
    ) -> Result<Vec<ReceiverAnswer>, StatusError> {
        let now_ms = self.now_ms();
        let tests: Vec<_> = chosen.iter().map(|receiver| self.test_receiver(tenant, receiver, now_ms)).collect();
        let answers = join_all(tests).await;
        let failed = answers.iter().filter(|it| !it.is_accepted).map(|it| it.receiver.clone());
        let untested = others.iter().map(|it| it.title.clone());
        self.submit(tenant, Change::StillFailing(failed.chain(untested).collect())).await?;
        Ok(answers)
    }

    async fn test_receiver(&self, tenant: &TenantId, receiver: &Receiver, now_ms: i64) -> ReceiverAnswer {
        let result = self.post(&receiver.address, &self.write_test(tenant, receiver, now_ms)).await;
        ReceiverAnswer {
            receiver: receiver.title.clone(),
            is_accepted: result.is_ok(),
            answer: result.unwrap_or_else(|failure| failure.reason),
        }
    }

    /// The alert has the most urgent kind that the receiver wants, with harm if that is an incident, so that it takes the route of a real one.
    fn write_test(&self, tenant: &TenantId, receiver: &Receiver, now_ms: i64) -> Value {
        let line = format!("This is a test message from Flamelake for tenant {tenant}. Nothing is wrong.");
        if receiver.address.format == Format::Slack {
            return Message::to_body(&line);
        }
        let limits = self.deps.limits.for_tenant(tenant);
        let to_finding = |kind: FindingKind| Finding {
            id: format!("test-{now_ms}"),
            kind,
            harm: kind.is_incident().then_some(Harm::PileUp),
            service: "flamelake-test".to_owned(),
            ..Finding::default()
        };
        let mut findings = FindingKind::ALL.into_iter().map(to_finding);
        let finding = findings.find(|it| receiver.filter.includes(it, &limits)).unwrap_or_default();
        let row = Row { line, details: Vec::new(), link: self.outbox.link.clone() };
        let alert = Alert { row, starts_ms: now_ms, ends_ms: Some(now_ms + TEST_ALERT_MS) };
        json!([alert.to_json(&list_labels(tenant, &finding, &choose_own_labels(&finding)), now_ms)])
    }
}
