//! One queue for each address, and the task that empties all of them side by side.
//!
//! A queue holds the names of tenants, not messages. So it is bounded by the number of tenants, and its sender posts the newest state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::alertmanager::AlertSender;
use super::chat::ChatSender;
use super::notification::ReceiverView;
use super::post::Failure;
use super::receiver::{Address, Format, Receiver, Receivers};
use super::round::Pacer;
use crate::service::keep::document::FindingsDocument;
use crate::service::{CLOCK_POLL, FindingsService};

/// A stopping process waits this long for its requests, so that the next one does not repeat their messages.
const STOP_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Queues {
    by_address: Mutex<BTreeMap<Address, Queue>>,
    has_pending: Notify,
}

#[derive(Debug)]
struct Queue {
    /// The tenants that may have pending notifications.
    waiting: BTreeSet<TenantId>,
    /// Whether one of them is urgent.
    has_urgent: bool,
    /// `None` while it sends.
    sender: Option<Sender>,
    pacer: Pacer,
    /// The reason for which the last request failed.
    failure: Option<String>,
}

#[derive(Debug)]
enum Sender {
    Chat(ChatSender),
    Alerts(AlertSender),
}

impl Queue {
    fn new(format: Format) -> Self {
        let sender = match format {
            Format::Slack => Sender::Chat(ChatSender::default()),
            Format::Alertmanager => Sender::Alerts(AlertSender::default()),
        };
        Self {
            waiting: BTreeSet::new(),
            has_urgent: false,
            sender: Some(sender),
            pacer: Pacer::default(),
            failure: None,
        }
    }

    fn is_due(&self, clock: &SharedClock) -> bool {
        let must_repeat = matches!(&self.sender, Some(Sender::Alerts(sender)) if sender.must_repeat(clock));
        let is_regular = self.pacer.is_pause_over(clock) && (must_repeat || !self.waiting.is_empty());
        is_regular || self.has_urgent && self.pacer.is_urgent_pause_over(clock)
    }

    fn is_done(&self, clock: &SharedClock) -> bool {
        let is_sender_done = match &self.sender {
            Some(Sender::Chat(_)) => true,
            Some(Sender::Alerts(sender)) => sender.is_empty(),
            None => false,
        };
        is_sender_done && self.waiting.is_empty() && self.pacer.is_pause_over(clock)
    }
}

impl FindingsService {
    /// Queues the tenant for each receiver for which its `document` has pending notifications. This never waits for a receiver.
    pub(crate) async fn queue_notifications(&self, tenant: &TenantId, document: &FindingsDocument) {
        if document.has_nothing_to_tell() {
            return;
        }
        let Receivers { valid, mistakes, .. } = self.list_receivers(tenant).await;
        for mistake in mistakes {
            self.metrics.notifications.with_label_values(&["failed"]).inc();
            warn!(%tenant, mistake, "cannot send findings: correct the tenant's settings");
        }
        let limits = &self.deps.limits.for_tenant(tenant);
        let Queues { by_address, has_pending } = &self.outbox.queues;
        for receiver in &valid {
            let view = ReceiverView { receiver, limits, document, now_ms: self.now_ms() };
            // Remove in 0.10.0: a querier of 0.8.0 posts to the chats of all tenants, so it would repeat our messages.
            let is_left_to_others = receiver.address.format == Format::Slack && self.deps.peers.has_previous_querier();
            if view.has_pending() && !is_left_to_others {
                let has_urgent = view.has_urgent();
                let new = || Queue::new(receiver.address.format);
                let mut queues = by_address.lock();
                let queue = queues.entry(receiver.address.clone()).or_insert_with(new);
                queue.waiting.insert(tenant.clone());
                queue.has_urgent |= has_urgent;
                has_pending.notify_one();
            }
        }
    }

    /// Sends what the checks have queued, until `stop` is cancelled.
    #[boxed]
    pub async fn run_senders(self, stop: CancellationToken) {
        let clock = &self.deps.clock;
        let mut rounds = FuturesUnordered::new();
        while !stop.is_cancelled() {
            rounds.extend(self.begin_rounds());
            let has_queues = !self.outbox.queues.by_address.lock().is_empty();
            tokio::select! {
                () = stop.cancelled() => {}
                Some(()) = rounds.next() => {}
                () = self.outbox.queues.has_pending.notified() => {}
                () = clock.sleep(CLOCK_POLL), if has_queues => {}
            }
        }
        tokio::select! {
            () = rounds.collect::<()>() => {}
            () = clock.sleep(STOP_WITHIN) => {}
        }
    }

    /// Returns a round for each queue that is due.
    pub(crate) fn begin_rounds(&self) -> Vec<BoxFuture<'_, ()>> {
        let clock = &self.deps.clock;
        let mut queues = self.outbox.queues.by_address.lock();
        queues.retain(|_, queue| !queue.is_done(clock));
        self.metrics.receivers_failing.set(queues.values().filter(|queue| queue.failure.is_some()).count() as i64);
        let mut rounds = Vec::<BoxFuture<'_, ()>>::new();
        for (address, queue) in queues.iter_mut().filter(|(_, queue)| queue.is_due(clock)) {
            if let Some(sender) = queue.sender.take() {
                queue.pacer.begin_round(std::mem::take(&mut queue.has_urgent), clock);
                rounds.push(Box::pin(self.send(address.clone(), sender, std::mem::take(&mut queue.waiting))));
            }
        }
        rounds
    }

    async fn send(&self, address: Address, mut sender: Sender, tenants: BTreeSet<TenantId>) {
        let first = tenants.first().map(TenantId::to_string);
        let mut round = match &mut sender {
            Sender::Chat(chat) => Box::pin(chat.send(self, &address, tenants)).await,
            Sender::Alerts(alerts) => Box::pin(alerts.send(self, &address, tenants)).await,
        };
        let mut queues = self.outbox.queues.by_address.lock();
        let Some(queue) = queues.get_mut(&address) else { return };
        let host = address.url.host_str();
        match &round.outcome {
            Some(Err(Failure { reason, retry_after, .. })) => {
                if queue.failure.as_ref() != Some(reason) {
                    warn!(tenant = first, host, reason, "cannot deliver findings to a receiver; will retry");
                }
                queue.failure = Some(reason.clone());
                round.pause = round.pause.max(*retry_after);
            }
            Some(Ok(())) if queue.failure.take().is_some() => info!(host, "a receiver accepts findings again"),
            _ => {}
        }
        queue.sender = Some(sender);
        queue.waiting.append(&mut round.unfinished);
        queue.pacer.end_round(&round, &self.deps.clock);
    }

    /// Reads the tenant's receiver at `address`, and its newest findings. Returns `None` if it no longer has that receiver.
    pub(super) async fn load_for(
        &self,
        tenant: &TenantId,
        address: &Address,
    ) -> Result<Option<(Receiver, FindingsDocument)>, StatusError> {
        let Some(receiver) = self.find_receiver(tenant, address).await? else { return Ok(None) };
        Ok(Some((receiver, self.load_with_progress(tenant).await?)))
    }
}
