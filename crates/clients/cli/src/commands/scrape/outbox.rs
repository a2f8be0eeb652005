//! Queues scraped profiles until the server has stored them.
//!
//! While the server is unavailable, profiles wait in memory, and the oldest are dropped when the size limit is reached.
//! Each profile keeps its ID, so a retry cannot store it twice. A profile that the server rejects never blocks the
//! others.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::io::Write as _;
use std::time::Duration;

use anyhow::anyhow;
use flamelake_api::google::v1::Profile;
use flamelake_api::push::v1::PushRequest;
use flamelake_client::{CallError, Client, push};
use flamelake_config::mask_url_credentials;
use flamelake_model::label_name;
use flamelake_runtime::clock::SharedClock;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use prost::Message as _;
use tokio::sync::Notify;
use tokio::time::timeout;
use uuid::Uuid;

use crate::output::terminal::print_to_stderr;

/// Maximum total size of the queued profiles, after compression.
const BYTES_MAX: usize = 256 << 20;
/// Number of profiles that are sent concurrently.
const CONCURRENCY: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between attempts while the server is unavailable.
const PAUSE: Duration = Duration::from_secs(2);
/// Maximum number of attempts for a profile that the server keeps rejecting. The delays between attempts double, and
/// add up to about eight minutes.
const ATTEMPTS_MAX: u32 = 9;

type Outcome = Result<(), CallError>;

#[derive(Debug)]
struct QueuedProfile {
    request: PushRequest,
    service: String,
    attempts: u32,
    /// The earliest time of the next attempt, on the monotonic clock.
    not_before: Duration,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<QueuedProfile>,
    bytes: usize,
    /// The number of profiles that are being sent.
    sending: usize,
    stored: usize,
    dropped: usize,
    is_unavailable: bool,
    is_full: bool,
    /// The services for which the server has stored at least one profile.
    services: HashSet<String>,
    /// The pairs of service and error code that were already reported, so that the same rejection is not printed for
    /// every profile.
    reported: HashSet<(String, String)>,
}

#[derive(Debug)]
pub(super) struct Outbox {
    clock: SharedClock,
    state: RefCell<State>,
    added: Notify,
    sent: Notify,
}

impl Outbox {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self { clock, state: RefCell::default(), added: Notify::new(), sent: Notify::new() }
    }

    pub(super) fn add(&self, name: &str, labels: &BTreeMap<String, String>, profile: &Profile) {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        let packed =
            packed.write_all(&profile.encode_to_vec()).and_then(|()| packed.finish()).expect("writing to memory");
        let pairs =
            labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).chain([(label_name::NAME, name)]);
        let request = PushRequest { series: vec![push::build_push_series(pairs, packed, Uuid::new_v4())] };
        let service = labels.get(label_name::SERVICE_NAME).cloned().unwrap_or_default();
        let mut state = self.state.borrow_mut();
        state.bytes += request.encoded_len();
        state.waiting.push_back(QueuedProfile { request, service, attempts: 0, not_before: Duration::ZERO });
        state.shrink_to(BYTES_MAX);
        self.added.notify_one();
    }

    /// Returns the number of profiles that the server has stored, and the number that were dropped or are still queued.
    pub(super) fn counts(&self) -> (usize, usize) {
        let state = self.state.borrow();
        (state.stored, state.dropped + state.sending + state.waiting.len())
    }

    pub(super) async fn wait_until_empty(&self) {
        while self.state.borrow().bytes > 0 {
            self.sent.notified().await;
        }
    }

    /// Sends profiles as they arrive, and calls `announce` when a service's first profile is stored. Returns only if
    /// the server rejects the credentials before any profile was stored, because retrying would not help.
    pub(super) async fn send_forever(&self, client: &Client, announce: impl Fn(&str)) -> anyhow::Error {
        loop {
            let parcels = self.state.borrow_mut().take_due(self.clock.monotonic());
            if parcels.is_empty() {
                let _ = timeout(PAUSE, self.added.notified()).await;
                continue;
            }
            let send = async |parcel: &QueuedProfile| {
                let late = || Err(anyhow!("the server {} did not answer within a minute", client.base_url()).into());
                timeout(TIMEOUT, client.push(&parcel.request)).await.unwrap_or_else(|_| late())
            };
            let outcomes = join_all(parcels.iter().map(send)).await;
            let sent = parcels.into_iter().zip(outcomes).collect();
            if let Err(error) = self.state.borrow_mut().settle_all(sent, self.clock.monotonic(), &announce) {
                return error;
            }
            self.sent.notify_one();
            if self.state.borrow().is_unavailable {
                self.clock.sleep(PAUSE).await;
            }
        }
    }
}

impl State {
    fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some(oldest) = self.waiting.pop_front()
        {
            self.bytes -= oldest.request.encoded_len();
            self.dropped += 1;
            if !std::mem::replace(&mut self.is_full, true) {
                print_to_stderr(&format!(
                    "{} MiB of profiles are waiting for the server: dropping the oldest",
                    bytes_max >> 20
                ));
            }
        }
    }

    fn take_due(&mut self, now: Duration) -> Vec<QueuedProfile> {
        let mut due = Vec::new();
        let mut at = 0;
        while due.len() < CONCURRENCY && at < self.waiting.len() {
            if self.waiting[at].not_before <= now {
                due.extend(self.waiting.remove(at));
            } else {
                at += 1;
            }
        }
        self.sending = due.len();
        due
    }

    fn settle_all(
        &mut self,
        sent: Vec<(QueuedProfile, Outcome)>,
        now: Duration,
        announce: impl Fn(&str),
    ) -> anyhow::Result<()> {
        self.sending = 0;
        let denied = sent.iter().find(|(_, outcome)| is_denied(outcome)).filter(|_| self.stored == 0);
        if let Some((_, outcome)) = denied {
            anyhow::bail!(describe(outcome));
        }
        // Treat the server as unavailable only if every push of the batch failed. One failure is not enough, because a proxy may reject a
        // single large profile while the server works.
        let is_unavailable = sent.iter().all(|(_, outcome)| code(outcome) == "unavailable" || is_denied(outcome));
        match (std::mem::replace(&mut self.is_unavailable, is_unavailable), sent.first()) {
            (false, Some((_, outcome))) if is_unavailable => {
                let advice = if self.stored == 0 { " (flamelake ui URL starts a temporary one)" } else { "" };
                print_to_stderr(&format!(
                    "{}; profiles are kept until the server accepts them{advice}",
                    describe(outcome)
                ));
            }
            (true, _) if !is_unavailable => print_to_stderr("the server is back"),
            _ => {}
        }
        // Iterate in reverse, so that profiles that are put back at the front of the queue keep their order.
        for (parcel, outcome) in sent.into_iter().rev() {
            if is_unavailable {
                self.waiting.push_front(parcel);
            } else {
                self.settle(parcel, &outcome, now, &announce);
            }
        }
        Ok(())
    }

    fn settle(&mut self, mut parcel: QueuedProfile, outcome: &Outcome, now: Duration, announce: impl Fn(&str)) {
        let code = code(outcome);
        let why = describe(outcome);
        if outcome.is_ok() {
            self.stored += 1;
            self.is_full = false;
            if self.services.insert(parcel.service.clone()) {
                announce(&parcel.service);
            }
        } else {
            if self.reported.insert((parcel.service.clone(), code.to_owned())) {
                print_to_stderr(&format!(
                    "the server refused a profile of {}: {why}; the web UI lists further refusals",
                    parcel.service
                ));
            }
            parcel.attempts += 1;
            if code != "invalid_argument" && parcel.attempts < ATTEMPTS_MAX {
                parcel.not_before = now + Duration::from_secs(1 << parcel.attempts);
                self.waiting.push_front(parcel);
                return;
            }
            self.dropped += 1;
        }
        self.bytes -= parcel.request.encoded_len();
    }
}

/// Returns the error code of a push, or an empty string on success. An unreachable server counts as `unavailable`.
fn code(outcome: &Outcome) -> &str {
    match outcome {
        Ok(()) => "",
        Err(CallError::Refused { code, .. }) => code,
        Err(CallError::Other(_)) => "unavailable",
    }
}

fn is_denied(outcome: &Outcome) -> bool {
    matches!(code(outcome), "unauthenticated" | "permission_denied")
}

fn describe(outcome: &Outcome) -> String {
    outcome.as_ref().err().map(|error| mask_url_credentials(&format!("{error:#}"))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outbox(services: &[&str]) -> Outbox {
        let outbox = Outbox::new(flamelake_testkit::FakeClock::at_unix_nanos(0).to_shared_clock());
        for service in services {
            outbox.add("memory", &[("service_name".to_owned(), (*service).to_owned())].into(), &Profile::default());
        }
        outbox
    }

    /// Simulates the server's response to all due profiles: the given error code, or success if it is empty. The
    /// service `+` always succeeds. Returns the profiles' service names, concatenated.
    fn answer(outbox: &Outbox, code: &str) -> anyhow::Result<String> {
        let mut state = outbox.state.borrow_mut();
        let parcels = state.take_due(Duration::ZERO);
        let services = parcels.iter().map(|parcel| parcel.service.as_str()).collect();
        let outcome = |parcel: &QueuedProfile| {
            let refused = CallError::Refused { code: code.to_owned(), message: "no".to_owned() };
            if code.is_empty() || parcel.service == "+" { Ok(()) } else { Err(refused) }
        };
        let outcomes: Vec<Outcome> = parcels.iter().map(outcome).collect();
        state.settle_all(parcels.into_iter().zip(outcomes).collect(), Duration::ZERO, |_| {})?;
        Ok(services)
    }

    #[test]
    fn profiles_wait_in_order_while_the_server_is_away() {
        let outbox = outbox(&["a", "b", "c"]);
        assert_eq!(answer(&outbox, "unavailable").unwrap(), "abc");
        for _ in 0..2 * ATTEMPTS_MAX {
            assert_eq!(answer(&outbox, "unavailable").unwrap(), "abc");
        }
        assert_eq!(answer(&outbox, "").unwrap(), "abc");
        assert_eq!((outbox.counts(), outbox.state.borrow().bytes), ((3, 0), 0));
    }

    #[test]
    fn the_oldest_profiles_are_dropped_at_the_limit() {
        let outbox = outbox(&["a", "b", "c"]);
        let bytes = outbox.state.borrow().bytes;
        outbox.state.borrow_mut().shrink_to(bytes - 1);
        assert_eq!((answer(&outbox, "").unwrap().as_str(), outbox.counts()), ("bc", (2, 1)));
    }

    #[test]
    fn refusals_hold_nothing_back() {
        let limited = outbox(&["a"]);
        answer(&limited, "resource_exhausted").unwrap();
        limited.add("memory", &[("service_name".to_owned(), "b".to_owned())].into(), &Profile::default());
        assert_eq!((answer(&limited, "").unwrap().as_str(), limited.counts()), ("b", (1, 1)));
        assert_eq!(limited.state.borrow_mut().take_due(Duration::from_secs(2)).len(), 1);
        let large = outbox(&["a", "+"]);
        answer(&large, "unavailable").unwrap();
        assert_eq!((large.state.borrow().is_unavailable, large.counts()), (false, (1, 1)));
        let invalid = outbox(&["a"]);
        answer(&invalid, "invalid_argument").unwrap();
        assert_eq!((invalid.counts(), invalid.state.borrow().bytes), ((0, 1), 0));
        assert!(answer(&outbox(&["a"]), "unauthenticated").is_err());
    }
}
