//! Sends a chat one message with the pending notifications of all its tenants. A chat shows every repeat, so the sender claims, posts,
//! and then stores the notification log (docs/design/life.md#sending).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_model::{MINUTE_MS, StatusError, TenantId};
use tracing::warn;

use super::message::{Entry, Message};
use super::notification::ReceiverView;
use super::post::Failure;
use super::receipt::Receipt;
use super::receiver::{Address, Receiver};
use super::round::{SendRound, run_in_batches};
use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;

/// A claim outlasts a request that times out, and one retry of its receipt.
const CLAIM_MS: i64 = 2 * MINUTE_MS;
/// Mattermost takes 16,383 characters, and Slack cuts a message at 40,000.
const LENGTH_MAX: usize = 16_000;
/// Discord takes 2,000 characters, which is the lowest limit among the chats that take Slack's format.
const LENGTH_MIN: usize = 2_000;
/// The pause before a shorter message is tried. Slack allows one request a second.
const SHORTER_AFTER: Duration = Duration::from_secs(1);
/// The pause after a round in which the bucket failed, or another querier had the claim.
const BLOCKED_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct ChatSender {
    /// The length that the chat is expected to accept.
    length_max: usize,
    /// The receipts that the bucket has not taken yet. Their tenants get no message until it has.
    receipts: Vec<Receipt>,
}

/// One tenant at one chat.
#[derive(Clone, Copy)]
struct TenantChat<'a> {
    service: &'a FindingsService,
    tenant: &'a TenantId,
}

impl Default for ChatSender {
    fn default() -> Self {
        Self { length_max: LENGTH_MAX, receipts: Vec::new() }
    }
}

impl ChatSender {
    pub(super) async fn send(
        &mut self,
        service: &FindingsService,
        address: &Address,
        mut tenants: BTreeSet<TenantId>,
    ) -> SendRound {
        let mut round = SendRound::default();
        self.store_receipts(service, &mut round).await;
        tenants.retain(|tenant| !round.unfinished.contains(tenant));

        // Only the tenants that fit into the message are claimed, because a claim costs two writes.
        let (mut receivers, pending) = read_pending(service, address, &tenants, &mut round).await;
        let draft = Message::compose(pending, self.length_max);
        round.unfinished.extend(draft.rest.iter().map(|entry| entry.tenant.clone()));
        receivers.retain(|tenant, _| draft.entries.iter().any(|entry| entry.tenant == *tenant));
        let waiting_elsewhere = draft.rest.iter().filter(|entry| !receivers.contains_key(&entry.tenant)).count();
        let message = Message::compose(claim_pending(service, &mut receivers, &mut round).await, self.length_max);
        round.unfinished.extend(message.rest.iter().map(|entry| entry.tenant.clone()));
        if message.entries.is_empty() {
            round.pause =
                if round.unfinished.is_empty() { Duration::ZERO } else { BLOCKED_PAUSE.min(service.outbox.pace) };
            return round;
        }

        let text = message.write(waiting_elsewhere);
        let outcome = service.post_findings(address, &Message::to_body(&text), message.entries.len()).await;
        round.pause = if self.learn_limit(&text, &outcome) { SHORTER_AFTER } else { service.outbox.pace };
        for (tenant, receiver) in receivers {
            let own = message.entries.iter().filter(|entry| entry.tenant == tenant).map(|entry| entry.delivery.clone());
            let outcome = outcome.as_ref().map(|()| own.collect()).map_err(|failure| failure.reason.clone());
            // The finding may have ended during the request, when the check could not know that the chat needs its end.
            round.unfinished.insert(tenant.clone());
            self.receipts.push(Receipt { tenant, receiver, outcome });
        }
        self.store_receipts(service, &mut round).await;
        SendRound { outcome: Some(outcome), ..round }
    }

    /// Halves the length if the chat may have refused `text` for it. Returns whether it did. Chats have no common way to state their limit.
    fn learn_limit(&mut self, text: &str, outcome: &Result<(), Failure>) -> bool {
        let length = text.len().min(self.length_max);
        let is_too_long = length > LENGTH_MIN && outcome.as_ref().is_err_and(|failure| failure.blames_body);
        if is_too_long {
            self.length_max = (length / 2).max(LENGTH_MIN);
        }
        is_too_long
    }

    async fn store_receipts(&mut self, service: &FindingsService, round: &mut SendRound) {
        let writes: Vec<_> = self.receipts.iter().map(|receipt| receipt.store(service)).collect();
        let mut are_stored = run_in_batches(writes).await.into_iter();
        self.receipts.retain(|_| are_stored.next() != Some(true));
        round.unfinished.extend(self.receipts.iter().map(|receipt| receipt.tenant.clone()));
    }
}

async fn read_pending(
    service: &FindingsService,
    address: &Address,
    tenants: &BTreeSet<TenantId>,
    round: &mut SendRound,
) -> (BTreeMap<TenantId, Receiver>, Vec<Entry>) {
    let reads: Vec<_> = tenants.iter().map(|tenant| TenantChat { service, tenant }.read(address)).collect();
    let mut receivers = BTreeMap::new();
    let mut pending = Vec::new();
    for (tenant, read) in tenants.iter().zip(run_in_batches(reads).await) {
        match read {
            Ok(Some((receiver, entries))) => {
                receivers.insert(tenant.clone(), receiver);
                pending.extend(entries);
            }
            Ok(None) => {}
            Err(error) => {
                warn!(%tenant, %error, "cannot read the findings that are to be sent; will retry");
                round.unfinished.insert(tenant.clone());
            }
        }
    }
    (receivers, pending)
}

/// Returns the pending notifications of the `receivers` that could be claimed, and removes the others.
async fn claim_pending(
    service: &FindingsService,
    receivers: &mut BTreeMap<TenantId, Receiver>,
    round: &mut SendRound,
) -> Vec<Entry> {
    let claims: Vec<_> =
        receivers.iter().map(|(tenant, receiver)| TenantChat { service, tenant }.claim(receiver)).collect();
    let pending = run_in_batches(claims).await.concat();
    let unclaimed = receivers.extract_if(.., |tenant, _| pending.iter().all(|entry| entry.tenant != *tenant));
    round.unfinished.extend(unclaimed.map(|(tenant, _)| tenant));
    pending
}

impl TenantChat<'_> {
    async fn read(self, address: &Address) -> Result<Option<(Receiver, Vec<Entry>)>, StatusError> {
        let Some((receiver, document)) = Box::pin(self.service.load_for(self.tenant, address)).await? else {
            return Ok(None);
        };
        let entries = self.list_entries(&receiver, &document);
        Ok(Some((receiver, entries)))
    }

    /// Returns the notifications that this process alone may now post.
    async fn claim(self, receiver: &Receiver) -> Vec<Entry> {
        let Self { service, tenant } = self;
        let claim = |document: &mut FindingsDocument| {
            let now_ms = service.now_ms();
            // A claim from a clock that was far ahead must not block the chat.
            document.claims.retain(|_, until_ms| (now_ms + 1..=now_ms + 2 * CLAIM_MS).contains(until_ms));
            if document.claims.contains_key(&receiver.name) {
                return Ok(Vec::new());
            }
            let entries = self.list_entries(receiver, &service.without_expired(tenant, document.clone()));
            if !entries.is_empty() {
                document.claims.insert(receiver.name.clone(), now_ms + CLAIM_MS);
            }
            Ok(entries)
        };
        let claimed = Box::pin(service.store.change(tenant, claim)).await;
        let claimed =
            claimed.inspect_err(|error| warn!(%tenant, %error, "cannot prepare findings for sending; will retry"));
        claimed.map(|(_, entries)| entries).unwrap_or_default()
    }

    fn list_entries(self, receiver: &Receiver, document: &FindingsDocument) -> Vec<Entry> {
        let Self { service, tenant } = self;
        let now_ms = service.now_ms();
        let view = ReceiverView { receiver, limits: &service.deps.limits.for_tenant(tenant), document, now_ms };
        let to_entry =
            |(pending, stored)| Entry::new(tenant, pending, stored, service.write_row(tenant, stored), now_ms);
        let to_answer =
            |firing| Entry::from_answer(tenant, firing, document, &service.write_answer(tenant, firing, document));
        view.list_pending().map(to_entry).chain(view.list_unanswered().map(to_answer)).collect()
    }
}
