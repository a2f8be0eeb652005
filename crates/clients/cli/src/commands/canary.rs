//! `flamelake canary`: repeatedly pushes a profile, reads it back, and counts the outcomes.
//!
//! Every profile has its own timestamp and value, so a query shows whether it was stored, and whether it was stored exactly once. By
//! default, each profile is read again an hour later. By then it has moved from the memory of an ingester into a block, and perhaps into a
//! merged block.

mod closed_ports;

use std::collections::VecDeque;
use std::future::ready;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use clap::Args;
use flamelake_api::google::v1::{Function, Line, Location, Profile, Sample, ValueType};
use flamelake_api::push::v1::PushRequest;
use flamelake_api::querier::v1::{SelectMergeStacktracesRequest, SelectMergeStacktracesResponse};
use flamelake_client::push;
use flamelake_client::{CallError, Client, ClientOptions};
use flamelake_config::parse_duration;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_runtime::listen_for_sigterm_or_sigint;
use flamelake_telemetry::encode_metrics_as_text;
use prometheus::Registry;
use prost::Message as _;
use tokio::net::TcpListener;

use crate::output::terminal::{print_error, print_to_stdout};
use crate::target::Target;

const QUERY: &str = "querier.v1.QuerierService/SelectMergeStacktraces";
const PROFILE_TYPE: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
/// Delay before a failed push or query is retried.
const PAUSE: Duration = Duration::from_millis(250);
/// The deadline if `--wait` is 0. It equals the default of that flag.
const WAIT_DEFAULT: Duration = Duration::from_secs(30);
/// Maximum number of test profiles that wait to be queried a second time (`--again-after`). Above it, the oldest are dropped from the
/// queue. That happens only with unusual flag values.
const WAITING_MAX: usize = 10_000;

#[derive(Debug, Args)]
pub(crate) struct Canary {
    /// Server to push to, if it is not the one that answers queries.
    #[arg(long, env = "FLAMELAKE_PUSH_URL", value_name = "URL")]
    push_url: Option<String>,
    /// Time between profiles.
    #[arg(long, default_value = "1m", value_parser = duration, value_name = "DURATION")]
    every: Duration,
    /// Deadline for pushing a profile and finding it, including all retries. 0 = one attempt each, within the default.
    #[arg(long, default_value = "30s", value_parser = duration_or_zero, value_name = "DURATION")]
    wait: Duration,
    /// Age at which each profile is queried a second time. 0 = never.
    #[arg(long, default_value = "1h", value_parser = duration_or_zero, value_name = "DURATION")]
    again_after: Duration,
    /// Value of the label service_name in the profiles.
    #[arg(long, default_value = "flamelake-canary", value_name = "NAME")]
    service: String,
    /// Serve /metrics and /healthz on this address. Without a host (`:4043`): on all interfaces.
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// End after one profile, with exit code 1 if the query did not find it.
    #[arg(long)]
    once: bool,
    /// Push nothing, and test a firewall instead. Every address of the host in --url must accept a connection on the port of that URL, and
    /// on none of these ports. The exit code is 1 if that is not so within --wait.
    #[arg(long, value_delimiter = ',', value_name = "PORTS")]
    closed_ports: Vec<u16>,
    /// Send an empty POST request to this URL at the end, for example to stop the sidecar proxy of a service mesh.
    #[arg(long, value_name = "URL")]
    then_post: Option<String>,
    #[command(flatten)]
    target: Target,
}

impl Canary {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let registry = Registry::new();
        let clock = SystemClock::shared();
        let prober = Prober {
            pushes: self.push_url.as_ref().map_or_else(
                || self.target.client(),
                |url| Target { url: url.clone(), ..self.target.clone() }.client(),
            )?,
            queries: self.target.client()?,
            service: self.service.clone(),
            wait: self.wait,
            metrics: Metrics::new(&registry),
            clock,
        };
        let signal = listen_for_sigterm_or_sigint().context("cannot install the signal handlers")?;
        if let Some(address) = &self.listen {
            let listener = listen(address).await?;
            let routes = Router::new().route("/healthz", get(async || "ok\n")).route(
                "/metrics",
                get(move || ready(encode_metrics_as_text(&registry).unwrap_or_else(|error| format!("# {error}\n")))),
            );
            tokio::spawn(async move { axum::serve(listener, routes).await });
        }
        let outcome = tokio::select! {
            outcome = self.rounds(&prober) => outcome,
            _ = signal => Ok(()),
        };
        if let Some(url) = &self.then_post {
            // If the `--then-post` request fails, only print the error. The exit code must show whether the test profile was read back.
            let posted = prober.run_until(prober.deadline(), post(url)).await;
            if let Err(error) = posted.unwrap_or_else(|| Err(prober.timeout_error().into())) {
                print_error(&error.context(format!("--then-post {url}")));
            }
        }
        outcome
    }

    async fn rounds(&self, prober: &Prober) -> anyhow::Result<()> {
        if !self.closed_ports.is_empty() {
            let count = closed_ports::check(&self.target.url, &self.closed_ports, self.wait, &prober.clock).await?;
            return print_to_stdout(&format!("the ports are closed on every server ({count} checked)\n"));
        }
        if self.once {
            let deadline = prober.deadline();
            let pushed = prober.push(deadline).await?;
            prober.read(&pushed, Age::New, deadline).await?;
            return print_to_stdout("pushed a profile and found it with a query\n");
        }
        let mut waiting: VecDeque<PushedProfile> = VecDeque::new();
        loop {
            let began = prober.clock.monotonic();
            let deadline = prober.deadline();
            match prober.push(deadline).await {
                Ok(pushed) => {
                    report_failure(prober.read(&pushed, Age::New, deadline).await);
                    waiting.push_back(pushed);
                }
                Err(error) => report_failure(Err(error)),
            }
            let now_ms = prober.clock.unix_nanos() / 1_000_000;
            let age_ms = i64::try_from(self.again_after.as_millis()).unwrap_or(i64::MAX);
            while let Some(old) = waiting.pop_front_if(|old| now_ms.saturating_sub(old.at_ms) >= age_ms) {
                if age_ms > 0 {
                    report_failure(prober.read(&old, Age::Old, prober.deadline()).await);
                }
            }
            if waiting.len() > WAITING_MAX {
                waiting.pop_front();
            }
            let spent = prober.clock.monotonic().saturating_sub(began);
            prober.clock.sleep(self.every.saturating_sub(spent)).await;
        }
    }
}

/// Prints a failure, which has already been counted. The canary continues with the next round.
fn report_failure(outcome: Result<(), Fault>) {
    if let Err(fault) = outcome {
        print_error(&fault.into());
    }
}

/// The timestamp and value of an acknowledged profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PushedProfile {
    at_ms: i64,
    value: i64,
}

/// Whether a profile is read right after its push, or for the second time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Age {
    New,
    Old,
}

impl Age {
    fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Old => "old",
        }
    }
}

/// Why a profile could not be read back.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("the canary could not push its test profile")]
    Push(#[source] CallError),
    #[error("the canary's query for its test profile failed")]
    Query(#[source] CallError),
    #[error("the server accepted the {} test profile with timestamp {}, but a query does not find it: the server may have lost the profile", .age.word(), crate::time::format_utc(*.at_ms))]
    Missing { age: Age, at_ms: i64 },
    #[error("the canary's {} test profile from {} was read back with a wrong value: the canary pushed {value}, but the query returned {found}", .age.word(), crate::time::format_utc(*.at_ms))]
    Wrong { age: Age, at_ms: i64, value: i64, found: i64 },
}

impl Fault {
    /// Whether another attempt can succeed.
    fn may_recover(&self) -> bool {
        match self {
            // A rejection by the server is final. But an unreachable server may come back, and a service mesh proxy may still be starting.
            Self::Push(error) | Self::Query(error) => error.is_transient() || matches!(error, CallError::Other(_)),
            Self::Missing { .. } => true,
            // A wrong value will not correct itself. For example, the value is doubled if the profile was stored twice.
            Self::Wrong { .. } => false,
        }
    }

    /// Whether the server, or a proxy in front of it, was unavailable. A refusal, such as that of a wrong token, is not an outage.
    fn is_outage(&self) -> bool {
        matches!(self, Self::Push(_) | Self::Query(_)) && self.may_recover()
    }

    /// The value of the label `outcome` in `flamelake_canary_profiles_total`.
    fn outcome(&self) -> &'static str {
        match self {
            Self::Push(_) => "push_failed",
            Self::Query(_) => "query_failed",
            Self::Missing { .. } => "missing",
            Self::Wrong { .. } => "wrong",
        }
    }
}

/// Pushes and reads single profiles, and records the outcomes in metrics.
struct Prober {
    pushes: Client,
    queries: Client,
    service: String,
    wait: Duration,
    metrics: Metrics,
    clock: SharedClock,
}

impl Prober {
    /// Returns the time of the monotonic clock at which a check that begins now must have ended.
    fn deadline(&self) -> Duration {
        self.clock.monotonic().saturating_add(self.time_allowed())
    }

    fn time_allowed(&self) -> Duration {
        if self.wait.is_zero() { WAIT_DEFAULT } else { self.wait }
    }

    async fn push(&self, deadline: Duration) -> Result<PushedProfile, Fault> {
        let began = self.clock.monotonic();
        let at_ms = self.clock.unix_nanos() / 1_000_000;
        let pushed = PushedProfile { at_ms, value: 10_000_000 + at_ms.rem_euclid(1_000_000) };
        let labels = [("__name__", "process_cpu"), ("service_name", self.service.as_str())];
        let id = uuid::Uuid::from_u128(self.clock.random());
        let request =
            PushRequest { series: vec![push::build_push_series(labels, profile(pushed).encode_to_vec(), id)] };
        let attempt = async || self.pushes.push(&request).await.map_err(Fault::Push);
        let outcome = self.retry_until("push", deadline, Fault::Push(self.timeout_error()), attempt).await;
        outcome.map_err(|fault| self.count_failure(Age::New, fault))?;
        self.metrics.push_seconds.observe(self.since(began));
        Ok(pushed)
    }

    async fn read(&self, pushed: &PushedProfile, age: Age, deadline: Duration) -> Result<(), Fault> {
        let PushedProfile { at_ms, value } = *pushed;
        let request = SelectMergeStacktracesRequest {
            profile_type_id: PROFILE_TYPE.to_owned(),
            label_selector: format!("{{service_name={:?}}}", self.service),
            start: at_ms,
            end: at_ms,
            ..SelectMergeStacktracesRequest::default()
        };
        let began = self.clock.monotonic();
        let attempt = async || {
            let answer = self.queries.call_connect_method::<SelectMergeStacktracesResponse>(QUERY, &request).await;
            match answer.map_err(Fault::Query)?.flamegraph.unwrap_or_default().total {
                found if found == value => Ok(()),
                0 => Err(Fault::Missing { age, at_ms }),
                found => Err(Fault::Wrong { age, at_ms, value, found }),
            }
        };
        let outcome = self.retry_until("query", deadline, Fault::Query(self.timeout_error()), attempt).await;
        outcome.map_err(|fault| self.count_failure(age, fault))?;
        self.metrics.query_seconds.observe(self.since(began));
        self.metrics.profiles.with_label_values(&[age.word(), "found"]).inc();
        self.metrics.failing.with_label_values(&[age.word()]).set(0);
        self.metrics.last_found.set(self.clock.unix_nanos() / 1_000_000_000);
        Ok(())
    }

    /// Repeats `attempt` until it succeeds or fails for good. At the deadline, it returns the last fault, or `timeout` if no attempt has
    /// ended. The first attempt is counted under `request`, because that is what another client would have seen.
    async fn retry_until(
        &self,
        request: &str,
        deadline: Duration,
        timeout: Fault,
        attempt: impl AsyncFn() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut last = timeout;
        let mut is_first_served = None;
        let attempts = async {
            loop {
                let outcome = attempt().await;
                is_first_served.get_or_insert(!outcome.as_ref().is_err_and(Fault::is_outage));
                match outcome {
                    Err(fault) if fault.may_recover() && !self.wait.is_zero() => last = fault,
                    outcome => return outcome,
                }
                self.clock.sleep(PAUSE).await;
            }
        };
        let outcome = self.run_until(deadline, attempts).await;
        let first = if is_first_served == Some(true) { "served" } else { "failed" };
        self.metrics.requests.with_label_values(&[request, first]).inc();
        outcome.unwrap_or(Err(last))
    }

    /// Returns `None` if `work` has not ended at the deadline.
    async fn run_until<T>(&self, deadline: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            outcome = work => Some(outcome),
            () = self.clock.sleep(deadline.saturating_sub(self.clock.monotonic())) => None,
        }
    }

    fn timeout_error(&self) -> CallError {
        anyhow!("the server did not respond within {:?} (--wait)", self.time_allowed()).into()
    }

    fn count_failure(&self, age: Age, fault: Fault) -> Fault {
        self.metrics.profiles.with_label_values(&[age.word(), fault.outcome()]).inc();
        self.metrics.failing.with_label_values(&[age.word()]).set(1);
        fault
    }

    fn since(&self, began: Duration) -> f64 {
        self.clock.monotonic().saturating_sub(began).as_secs_f64()
    }
}

fn profile(pushed: PushedProfile) -> Profile {
    let kind = ValueType { r#type: 1, unit: 2 };
    Profile {
        string_table: ["", "cpu", "nanoseconds", "flamelake.canary"].map(str::to_owned).to_vec(),
        sample_type: vec![kind],
        period_type: Some(kind),
        period: 10_000_000,
        time_nanos: pushed.at_ms * 1_000_000,
        duration_nanos: 1_000_000_000,
        function: vec![Function { id: 1, name: 3, ..Function::default() }],
        location: vec![Location { id: 1, line: vec![Line { function_id: 1, line: 1 }], ..Location::default() }],
        sample: vec![Sample { location_id: vec![1], value: vec![pushed.value], ..Sample::default() }],
        ..Profile::default()
    }
}

flamelake_runtime::metrics! {
    struct Metrics {
        profiles: IntCounterVec = "flamelake_canary_profiles_total",
            "Profiles that the canary looked for, by age (new, old) and outcome: found, missing, wrong, push_failed, query_failed.",
            &["age", "outcome"];
        requests: IntCounterVec = "flamelake_canary_requests_total",
            "First attempts of the canary's requests (push, query), by outcome: served, or failed if the server or a proxy was unavailable.",
            &["request", "outcome"];
        push_seconds: Histogram = "flamelake_canary_push_duration_seconds", "Time until a push was acknowledged, repetitions included.";
        query_seconds: Histogram = "flamelake_canary_query_duration_seconds", "Time until a query found a profile, repetitions included.";
        failing: IntGaugeVec = "flamelake_canary_failing", "1 if the last check of a profile of this age (new, old) has failed, else 0.", &["age"];
        last_found: IntGauge = "flamelake_canary_last_found_timestamp_seconds", "When a profile was last found.";
    }
}

impl Metrics {
    fn new(registry: &Registry) -> Self {
        let metrics = Self::register(registry);
        // Initialise the counter of every outcome to 0, so that Prometheus sees even the first failure as an increase.
        for age in [Age::New, Age::Old] {
            metrics.failing.with_label_values(&[age.word()]);
            for outcome in ["found", "missing", "wrong", "query_failed"] {
                metrics.profiles.with_label_values(&[age.word(), outcome]);
            }
        }
        metrics.profiles.with_label_values(&[Age::New.word(), "push_failed"]);
        for request in ["push", "query"] {
            for outcome in ["served", "failed"] {
                metrics.requests.with_label_values(&[request, outcome]);
            }
        }
        metrics
    }
}

/// Binds the address. Without a host, it listens on both IPv6 and IPv4, or on IPv4 alone if IPv6 is unavailable.
async fn listen(address: &str) -> anyhow::Result<TcpListener> {
    let bound = match address.strip_prefix(':') {
        None => TcpListener::bind(address).await,
        Some(port) => match TcpListener::bind(format!("[::]:{port}")).await {
            Ok(listener) => Ok(listener),
            Err(_) => TcpListener::bind(format!("0.0.0.0:{port}")).await,
        },
    };
    bound.with_context(|| format!("--listen {address}"))
}

async fn post(url: &str) -> anyhow::Result<()> {
    let (server, path) =
        url.rsplit_once('/').context("this value is not a full URL: write it as http://HOST:PORT/PATH")?;
    let client = Client::new(&ClientOptions { url: server.to_owned(), ..ClientOptions::default() })?;
    client.post_body(path, "text/plain", Bytes::new()).await?;
    Ok(())
}

fn duration(text: &str) -> Result<Duration, String> {
    duration_or_zero(text).and_then(|found| {
        if found.is_zero() { Err("expected a duration such as 15s or 1m".to_owned()) } else { Ok(found) }
    })
}

fn duration_or_zero(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| "expected a duration such as 15s or 1m".to_owned())
}

#[cfg(test)]
mod tests;
