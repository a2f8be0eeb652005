//! Records which pushes were sent and which were acknowledged, in order to check promises P1 and P2 of `ARCHITECTURE.md`.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::ensure;
use flamelake_api::push::v1::PushRequest;
use tokio::task::JoinHandle;

use crate::answers::{TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use crate::pushes::push;
use crate::{CallTree, Client, Server, cpu_profile, now_ns, push_request};

/// The number of clients that push concurrently.
const CLIENTS: usize = 6;
/// How long a failing query is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a [paced](BackgroundPushers::paced) client rests between two pushes.
const PAUSE: Duration = Duration::from_millis(100);
/// How long paced clients push at full speed before a fault, and again after it. This exceeds [`PAUSE`], so that no client still rests.
const FULL_SPEED_AROUND_FAULT: Duration = Duration::from_millis(150);

/// A record of which profiles were sent and which were acknowledged. Each profile has a unique function with the value 1, so a flame graph
/// shows how often the server counted that profile.
#[derive(Debug)]
pub struct PushLedger {
    range: TimeRange,
    /// Each request has one profile per entry. An empty entry stands for a profile without the label `namespace`.
    namespaces: &'static [&'static str],
    sent: Mutex<HashSet<String>>,
    acknowledged: Mutex<HashSet<String>>,
    stop: AtomicBool,
    /// The time from which the clients rest between pushes. `None`: they push at full speed.
    paced_from: Mutex<Option<Instant>>,
}

/// Background clients that push until they are stopped.
#[derive(Debug)]
pub struct BackgroundPushers {
    ledger: Arc<PushLedger>,
    clients: Vec<JoinHandle<()>>,
}

impl BackgroundPushers {
    /// Starts the clients. The first `retrying` of them resend a failed push until it is acknowledged, while the others move on.
    pub fn start(server: &Server, retrying: usize) -> Self {
        Self::start_on(&[server.client()], retrying)
    }

    /// Like [`start`](Self::start), but spreads the clients round-robin over several servers.
    pub fn start_on(servers: &[Client], retrying: usize) -> Self {
        Self::start_for_namespaces(servers, retrying, &[""])
    }

    /// Like [`start_on`](Self::start_on), but each request has one profile for each value of the label `namespace`. The name of a
    /// profile's function ends with that value.
    pub fn start_for_namespaces(servers: &[Client], retrying: usize, namespaces: &'static [&'static str]) -> Self {
        let ledger = Arc::new(PushLedger {
            namespaces,
            range: TimeRange::around_now(),
            sent: Mutex::default(),
            acknowledged: Mutex::default(),
            stop: AtomicBool::new(false),
            paced_from: Mutex::default(),
        });
        let start_ns = now_ns() - 1_200_000_000_000;
        let client = |n: usize| {
            let server = servers[n % servers.len()].clone();
            tokio::spawn(Arc::clone(&ledger).push(server, n, n < retrying, start_ns))
        };
        let clients = (0..CLIENTS).map(client).collect();
        Self { ledger, clients }
    }

    /// Makes the clients rest between pushes. Use this in tests that mostly wait for timers, where pushes at full speed would only cost CPU
    /// time. Call [`wait_before_fault`](Self::wait_before_fault) before each fault.
    pub fn paced(self) -> Self {
        *lock(&self.ledger.paced_from) = Some(Instant::now());
        self
    }

    /// Sleeps for `delay`, but at least until all paced clients push at full speed. A fault that follows therefore hits pushes in flight.
    /// The clients slow down again shortly afterwards.
    pub async fn wait_before_fault(&self, delay: Duration) {
        tokio::time::sleep(delay.saturating_sub(FULL_SPEED_AROUND_FAULT)).await;
        *lock(&self.ledger.paced_from) = None;
        tokio::time::sleep(FULL_SPEED_AROUND_FAULT).await;
        *lock(&self.ledger.paced_from) = Some(Instant::now() + FULL_SPEED_AROUND_FAULT);
    }

    /// The record of sent and acknowledged pushes, which the running clients keep updating.
    pub fn ledger(&self) -> &PushLedger {
        &self.ledger
    }

    /// Stops the clients and returns the final ledger.
    pub async fn stop(self) -> anyhow::Result<Arc<PushLedger>> {
        self.ledger.stop.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.await?;
        }
        Ok(self.ledger)
    }
}

impl PushLedger {
    /// The loop of one client: pushes unique profiles until it is stopped.
    async fn push(self: Arc<Self>, client: Client, number: usize, retries: bool, start_ns: i64) {
        for k in 0_i64.. {
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let names: Vec<_> =
                self.namespaces.iter().map(|namespace| format!("c{number}_{k:06}{namespace}")).collect();
            let time_ns = start_ns + (k % 500) * 1_000_000_000 + number as i64 * 1_000_000 + k;
            let service = format!("svc{}", number % 3);
            let pod = format!("p{number}");
            let mut request = PushRequest::default();
            for (name, namespace) in names.iter().zip(self.namespaces) {
                let mut labels =
                    vec![("__name__", "process_cpu"), ("pod", pod.as_str()), ("service_name", service.as_str())];
                labels.extend((!namespace.is_empty()).then_some(("namespace", *namespace)));
                request
                    .series
                    .extend(push_request(&labels, vec![(cpu_profile(&format!("main;{name} 1"), time_ns), "")]).series);
            }
            lock(&self.sent).extend(names.iter().cloned());
            loop {
                if matches!(push(&client, &request).await, Ok(Ok(()))) {
                    lock(&self.acknowledged).extend(names);
                    break;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
                if !retries || self.stop.load(Ordering::Relaxed) {
                    break;
                }
            }
            if self.is_paced() {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    fn is_paced(&self) -> bool {
        lock(&self.paced_from).is_some_and(|from| from <= Instant::now())
    }

    /// The number of profiles that have been sent, whether or not the server acknowledged them.
    pub fn sent_count(&self) -> usize {
        lock(&self.sent).len()
    }

    /// The number of profiles that have been acknowledged.
    pub fn acknowledged_count(&self) -> usize {
        lock(&self.acknowledged).len()
    }

    /// Checks that a query finds every acknowledged profile, none more than once, and none that was never sent. The clients may keep
    /// pushing meanwhile.
    pub async fn verify(&self, client: &Client) -> anyhow::Result<()> {
        self.verify_snapshot(client, &self.snapshot()).await
    }

    /// The names of the profiles that have been acknowledged so far.
    pub fn snapshot(&self) -> HashSet<String> {
        lock(&self.acknowledged).clone()
    }

    /// Like [`verify`](Self::verify), but only the profiles in `acknowledged`, an earlier [`snapshot`](Self::snapshot), must be present.
    pub async fn verify_snapshot(&self, client: &Client, acknowledged: &HashSet<String>) -> anyhow::Result<()> {
        self.compare(&retry(|| query_cpu_tree(client, "{}", self.range)).await?, acknowledged)
    }

    /// Like [`verify`](Self::verify), but does not retry a query that fails.
    pub async fn verify_once(&self, client: &Client) -> anyhow::Result<()> {
        let acknowledged = lock(&self.acknowledged).clone();
        let tree = query_cpu_tree(client, "{}", self.range).await?;
        self.compare(&tree, &acknowledged)
    }

    /// Like [`verify`](Self::verify), and also checks that the time series has the same total as the flame graph. The clients must have
    /// stopped.
    ///
    /// A push that has timed out can still be stored at any moment, because its ingester keeps retrying the write. So the total of the
    /// time series must lie between those of a flame graph before it and one after it. The two are usually equal.
    pub async fn verify_with_time_series(&self, client: &Client) -> anyhow::Result<()> {
        let before = self.verify_and_count(client).await?;
        let series = retry(|| query_cpu_sum(client, "{}", self.range)).await?;
        let after = self.verify_and_count(client).await?;
        ensure!(
            (before as f64..=after as f64).contains(&series),
            "the time series sums to {series}, but the flame graph to {before} before it and to {after} after it"
        );
        Ok(())
    }

    /// Like [`verify`](Self::verify), and returns the number of profiles that the query found.
    async fn verify_and_count(&self, client: &Client) -> anyhow::Result<i64> {
        let acknowledged = self.snapshot();
        let tree = retry(|| query_cpu_tree(client, "{}", self.range)).await?;
        self.compare(&tree, &acknowledged)?;
        Ok(tree_total(&tree))
    }

    #[expect(clippy::print_stdout, reason = "the account is what a reader of the test wants to see")]
    fn compare(&self, tree: &CallTree, acknowledged: &HashSet<String>) -> anyhow::Result<()> {
        let sent = lock(&self.sent);
        let seen: Vec<(&str, i64)> =
            tree.iter().filter_map(|(path, sums)| Some((path.strip_prefix("main;")?, sums.1))).collect();
        let names: HashSet<&str> = seen.iter().map(|(name, _)| *name).collect();
        let lost: Vec<_> = acknowledged.iter().filter(|name| !names.contains(name.as_str())).collect();
        let doubled: Vec<_> = seen.iter().filter(|(_, count)| *count != 1).collect();
        let never_sent: Vec<_> = names.iter().filter(|name| !sent.contains(**name)).collect();
        println!(
            "sent {}, acknowledged {}, present {}, lost {}, doubled {}, ghosts {}",
            sent.len(),
            acknowledged.len(),
            seen.len(),
            lost.len(),
            doubled.len(),
            never_sent.len()
        );
        ensure!(!acknowledged.is_empty(), "the server did not acknowledge any push");
        ensure!(lost.is_empty(), "acknowledged profiles are missing from the result: {lost:?}");
        ensure!(doubled.is_empty(), "profiles are counted more than once: {doubled:?}");
        ensure!(never_sent.is_empty(), "the result contains profiles that were never sent: {never_sent:?}");
        Ok(())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Retries a query until it succeeds or the time is up, because the test may be injecting faults into the server's storage.
async fn retry<T, F: Future<Output = anyhow::Result<T>>>(ask: impl Fn() -> F) -> anyhow::Result<T> {
    let begun = Instant::now();
    loop {
        match ask().await {
            Err(_) if begun.elapsed() < RETRY_TIMEOUT => tokio::time::sleep(Duration::from_millis(100)).await,
            answer => return answer,
        }
    }
}
