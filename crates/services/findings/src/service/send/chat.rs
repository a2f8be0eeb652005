//! Sends a chat one message with the pending notifications of all its tenants. A chat shows every repeat, so only the querier that a
//! tenant's document names as its owner posts, and it then stores the notification log (docs/design/life.md#sending).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_model::{StatusError, TenantId};
use tracing::warn;

use super::message::{Entry, Message};
use super::notification::ReceiverView;
use super::post::Failure;
use super::receipt::TenantReceipt;
use super::receiver::{Address, Receiver};
use super::round::{SendRound, run_in_batches};
use crate::service::FindingsService;
use crate::service::keep::change::Change;
use crate::service::keep::document::FindingsDocument;

/// Mattermost takes 16,383 characters, and Slack cuts a message at 40,000.
const LENGTH_MAX: usize = 16_000;
/// Discord takes 2,000 characters, which is the lowest limit among the chats that take Slack's format.
const LENGTH_MIN: usize = 2_000;
/// The pause before a shorter message is tried. Slack allows one request a second.
const SHORTER_AFTER: Duration = Duration::from_secs(1);
/// The pause after a round in which the bucket failed, or a tenant was being handed over.
const BLOCKED_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct ChatSender {
    /// The length that the chat is expected to accept.
    length_max: usize,
    /// The receipts that the bucket has not taken yet. Their tenants get no message until it has.
    receipts: Vec<TenantReceipt>,
}

/// One tenant at one chat.
#[derive(Clone, Copy)]
struct TenantChat<'a> {
    service: &'a FindingsService,
    tenant: &'a TenantId,
}

/// What this querier may post for one tenant.
enum Pending {
    Nothing,
    /// The previous owner may still be posting.
    Later,
    Entries(Box<Receiver>, Vec<Entry>),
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

        let (mut receivers, pending) = read_pending(service, address, &tenants, &mut round).await;
        let message = Message::compose(pending, self.length_max);
        receivers.retain(|tenant, _| message.entries.iter().any(|entry| entry.tenant == *tenant));
        round.unfinished.extend(message.rest.iter().map(|entry| entry.tenant.clone()));
        if message.entries.is_empty() {
            round.pause =
                if round.unfinished.is_empty() { Duration::ZERO } else { BLOCKED_PAUSE.min(service.outbox.pace) };
            return round;
        }

        let text = message.write();
        let outcome = service.post_findings(address, &Message::to_body(&text), message.entries.len()).await;
        round.pause = if self.learn_limit(&text, &outcome) { SHORTER_AFTER } else { service.outbox.pace };
        for (tenant, receiver) in receivers {
            let own = message.entries.iter().filter(|entry| entry.tenant == tenant).map(|entry| entry.delivery.clone());
            let outcome = outcome.as_ref().map(|()| own.collect()).map_err(|failure| failure.reason.clone());
            // The finding may have ended during the request, when the check could not know that the chat needs its end.
            round.unfinished.insert(tenant.clone());
            self.receipts.push(TenantReceipt::new(tenant, receiver, outcome));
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
            Ok(Pending::Entries(receiver, entries)) => {
                receivers.insert(tenant.clone(), *receiver);
                pending.extend(entries);
            }
            Ok(Pending::Nothing) => {}
            Ok(Pending::Later) => _ = round.unfinished.insert(tenant.clone()),
            Err(error) => {
                warn!(%tenant, %error, "cannot read the findings that are to be sent; will retry");
                round.unfinished.insert(tenant.clone());
            }
        }
    }
    (receivers, pending)
}

impl TenantChat<'_> {
    async fn read(self, address: &Address) -> Result<Pending, StatusError> {
        let Self { service, tenant } = self;
        if !(service.deps.owns)(tenant) {
            return Ok(Pending::Nothing);
        }
        let Some((receiver, document)) = Box::pin(service.load_for(tenant, address)).await? else {
            return Ok(Pending::Nothing);
        };
        let entries = self.list_entries(&receiver, &document);
        if entries.is_empty() {
            return Ok(Pending::Nothing);
        }
        if service.must_take_over(tenant, &document) {
            service.submit(tenant, Change::Upkeep).await?;
        }
        let is_admitted = document.owner.is_some_and(|it| it.admits(service.deps.peers.own_name(), service.now_ms()));
        // Remove in 0.10.0: the last querier of 0.8.0 may still be posting.
        let is_claimed = document.claims.contains_key(&receiver.name);
        Ok(if is_admitted && !is_claimed { Pending::Entries(Box::new(receiver), entries) } else { Pending::Later })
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
