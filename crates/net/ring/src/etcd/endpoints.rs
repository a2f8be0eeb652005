//! Failover between etcd endpoints.
//!
//! Calls go to the endpoint that answered last. If it fails or times out, the call moves on to the next one within its overall timeout. The
//! failed endpoint is not used again until the others have failed too.
//!
//! One client for all endpoints would pick a random endpoint for each request, including an unresponsive one. With one of three etcd
//! members frozen, this process would then lose its lease again and again.

use std::time::Duration;

use etcd_client::{Client, Error};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;

use super::connect::Settings;
use super::{has_message, store_error};
use crate::error::MemberStoreError;

/// Maximum number of attempts per call if there are several endpoints. During a leader election, all of them fail for a while.
const ATTEMPTS_MAX: u32 = 16;
/// The pause before the first retry of a call to etcd. Each further pause is longer by this amount.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Errors of etcd that a new login can fix: users were changed, authentication was switched on or off, or the token is no longer valid.
const LOGIN_ERRORS: [&str; 4] =
    ["revision of auth store is old", "invalid auth token", "user name is empty", "authentication is not enabled"];

pub(super) struct Endpoints {
    settings: Settings,
    clock: SharedClock,
    state: Mutex<State>,
}

struct State {
    /// The index of the endpoint in use.
    current: usize,
    /// One client per endpoint; `None` if not connected.
    clients: Vec<Option<Client>>,
}

impl Endpoints {
    /// Sets up the endpoints without connecting yet. The first one to use is chosen at random, so that the members spread over all etcd
    /// nodes.
    pub(super) fn new(settings: Settings, clock: SharedClock) -> Self {
        let count = settings.endpoint_count();
        let first = usize::try_from(clock.random() % count as u128).unwrap_or_default();
        let state = Mutex::new(State { current: first, clients: vec![None; count] });
        Self { settings, clock, state }
    }

    /// Runs `call` against etcd, trying other endpoints if one fails, within the configured timeout. Retrying a transaction is safe even if
    /// an endpoint applied it and then timed out. Its preconditions then no longer hold, so it is not applied twice.
    pub(super) async fn call<T, Reply: Future<Output = Result<T, Error>>>(
        &self,
        action: &'static str,
        call: impl Fn(Client) -> Reply,
    ) -> Result<T, MemberStoreError> {
        let work = async {
            let mut attempts = if self.settings.endpoint_count() == 1 { 1 } else { ATTEMPTS_MAX };
            for attempt in 1.. {
                let (at, outcome, needs_login) = self.attempt(action, &call).await;
                // If etcd requires a new login, allow a second attempt even with a single endpoint. That attempt reconnects and logs in
                // again.
                attempts = attempts.max(if needs_login { 2 } else { 1 });
                let refused =
                    matches!(outcome, Err(MemberStoreError::Unavailable { .. } | MemberStoreError::Denied { .. }));
                if refused {
                    self.fail_over(at);
                }
                if attempt >= attempts || !matches!(outcome, Err(MemberStoreError::Unavailable { .. })) {
                    return outcome;
                }
                self.clock.sleep(RETRY_PAUSE * attempt).await;
            }
            Err(timed_out(action, self.settings.timeout()))
        };
        self.within(action, self.settings.timeout(), work).await
    }

    /// Makes one attempt at a call to etcd. Returns the index of the endpoint, the outcome and whether a new login is needed. The timeout
    /// is divided equally among the endpoints, so that there is time left to try the last one.
    async fn attempt<T, Reply: Future<Output = Result<T, Error>>>(
        &self,
        action: &'static str,
        call: &impl Fn(Client) -> Reply,
    ) -> (usize, Result<T, MemberStoreError>, bool) {
        let at = self.state.lock().current;
        let mut needs_login = false;
        // Boxed because the future for connecting is large.
        let work = Box::pin(async {
            let outcome = async { call(self.client(at).await?).await }.await;
            outcome.map_err(|error| {
                needs_login = self.settings.has_user() && LOGIN_ERRORS.iter().any(|text| has_message(&error, text));
                match store_error(action, &error) {
                    MemberStoreError::Denied { action, message } if needs_login => {
                        MemberStoreError::Unavailable { action, message }
                    }
                    error => error,
                }
            })
        });
        let share = self.settings.timeout() / u32::try_from(self.settings.endpoint_count()).unwrap_or(u32::MAX);
        let outcome = self.within(action, share, work).await;
        (at, outcome, needs_login)
    }

    async fn within<T>(
        &self,
        action: &'static str,
        time: Duration,
        work: impl Future<Output = Result<T, MemberStoreError>>,
    ) -> Result<T, MemberStoreError> {
        tokio::select! {
            biased;
            outcome = work => outcome,
            () = self.clock.sleep(time) => Err(timed_out(action, time)),
        }
    }

    async fn client(&self, at: usize) -> Result<Client, Error> {
        if let Some(client) = self.state.lock().clients[at].clone() {
            return Ok(client);
        }
        let client = self.settings.connect(at).await?;
        self.state.lock().clients[at] = Some(client.clone());
        Ok(client)
    }

    /// Moves on to the next endpoint. The failed one gets a new connection and login when its turn comes again.
    fn fail_over(&self, at: usize) {
        let mut state = self.state.lock();
        state.clients[at] = None;
        if state.current == at {
            state.current = (at + 1) % state.clients.len();
        }
    }
}

fn timed_out(action: &'static str, time: Duration) -> MemberStoreError {
    MemberStoreError::Unavailable { action, message: format!("etcd did not respond within {time:?}") }
}

impl std::fmt::Debug for Endpoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoints").field("settings", &self.settings).finish_non_exhaustive()
    }
}
