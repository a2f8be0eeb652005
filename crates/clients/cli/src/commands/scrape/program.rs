//! Scrapes one program: discovers which profiles it serves, and then fetches each kind in a separate loop, so that a
//! slow kind does not delay the others.
//!
//! CPU profiles follow each other without a gap, so their sum is the CPU time that the program used. Profiles are
//! timestamped with this machine's clock, not the program's. Each problem is reported once, when it first occurs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_api::google::v1::Profile;
use flamelake_config::format_duration;
use flamelake_formats::{ProfileFileFormat, decompress};
use flamelake_model::label_name;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use futures::future::join_all;
use prost::Message as _;

use super::increase::History;
use super::kind::Kind;
use super::outbox::Outbox;
use super::targets::ScrapeTarget;
use crate::commands::push::text_counters::convert;
use crate::output::terminal::{print_to_stderr, print_to_stdout};
use crate::pprof_endpoint::{Endpoint, FetchError, RESPONSE_BYTES_MAX};

/// The time between attempts while a program is down or busy. It is short, so that little is missed after a restart.
const RETRY: Duration = Duration::from_secs(1);
/// Delay before retrying a path that the program does not serve. A newly deployed version may serve it.
const RETRY_MISSING: Duration = Duration::from_secs(300);
/// Duration of the first CPU profile. It is short, so that the first flame graph appears quickly.
const FIRST_SECONDS: u64 = 1;
/// Timeout for the first requests, which find out which profiles a program serves. A path that times out is retried later with the normal
/// timeout.
const FIRST_WAIT: Duration = Duration::from_secs(5);

/// Which profiles to fetch, how often, and until when.
#[derive(Debug)]
pub(super) struct Schedule {
    pub(super) kinds: Vec<Kind>,
    pub(super) interval: Duration,
    pub(super) clock: SharedClock,
    /// When scraping ends, on the monotonic clock. `None` means never.
    pub(super) end: Option<Duration>,
}

impl Schedule {
    fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Sleeps until `until` or the end of the schedule, whichever comes first. Returns false if the schedule had
    /// already ended.
    async fn wait(&self, until: Duration) -> bool {
        let has_ended = self.end.is_some_and(|end| self.now() >= end);
        if !has_ended {
            self.clock.sleep(self.end.map_or(until, |end| end.min(until)).saturating_sub(self.now())).await;
        }
        !has_ended
    }

    /// Returns the duration for the next CPU profile: `wanted` seconds, or less if the schedule ends sooner.
    fn seconds(&self, wanted: u64) -> u64 {
        let left = |end: Duration| end.saturating_sub(self.now()).as_secs_f64().round() as u64;
        self.end.map_or(wanted, |end| left(end).min(wanted))
    }
}

/// The result of a fetch: the profile, and whether it is already a delta since the previous request.
type FetchResult = Result<(Profile, bool), FetchError>;

pub(super) struct Program<'a> {
    endpoint: Endpoint,
    folder: String,
    labels: BTreeMap<String, String>,
    schedule: &'a Schedule,
    outbox: &'a Outbox,
    /// Whether the program has been reported as unreachable and has not yet recovered.
    is_down: Cell<bool>,
    /// The last time at which the program could not be reached.
    down_ns: Cell<i64>,
    /// The last error for each kind of profile, so that a repeated error is reported only once.
    problems: RefCell<BTreeMap<&'static str, FetchError>>,
}

impl<'a> Program<'a> {
    /// Discovers the profiles that the target serves, and scrapes them until the schedule ends.
    pub(super) async fn scrape(target: ScrapeTarget, schedule: &'a Schedule, outbox: &'a Outbox) {
        let ScrapeTarget { endpoint, mut labels } = target;
        let Some((folder, first)) = discover(&endpoint, schedule).await else { return };
        labels.retain(|_, value| !value.is_empty());
        if !labels.contains_key(label_name::SERVICE_NAME) {
            labels.insert(label_name::SERVICE_NAME.to_owned(), endpoint.program_name(&folder).await);
        }
        labels.entry("instance".to_owned()).or_insert_with(|| endpoint.instance());
        let _ = print_to_stdout(&describe(&labels[label_name::SERVICE_NAME], &endpoint.show(&folder), &first));
        let is_down = Cell::new(false);
        let down_ns = Cell::new(0);
        let problems = RefCell::default();
        let program = Self { endpoint, folder, labels, schedule, outbox, is_down, down_ns, problems };
        let began = schedule.now().saturating_sub(Duration::from_secs(FIRST_SECONDS));
        join_all(first.into_iter().map(|(kind, fetched)| program.follow(kind, fetched, began))).await;
    }

    async fn follow(&self, kind: Kind, mut fetched: FetchResult, mut began: Duration) {
        let interval = self.schedule.interval.as_secs();
        let mut history = History::default();
        let mut seconds = self.endpoint.seconds().unwrap_or(interval).max(1);
        let pause = interval.saturating_sub(seconds);
        let mut is_first = true;
        let mut is_served = false;
        loop {
            self.report(kind, fetched.as_ref().err(), is_served);
            is_served |= !matches!(fetched, Err(FetchError::Missing(_)));
            // Store the profile if the fetch succeeded. The outcome of the fetch also decides when the next request is sent.
            let next = match fetched {
                Ok(profile) => {
                    self.store(kind, profile, &mut history);
                    if kind.is_timed() {
                        began + Duration::from_secs(pause + if is_first { FIRST_SECONDS } else { seconds })
                    } else {
                        began + self.schedule.interval
                    }
                }
                Err(FetchError::TooLong) if seconds > 1 => {
                    // The requested CPU profile was too long. Halve its duration until the program and its proxies accept it.
                    seconds /= 2;
                    began
                }
                Err(FetchError::Down(_) | FetchError::Busy) => self.schedule.now() + RETRY,
                Err(FetchError::Missing(_)) if !is_served => began + RETRY_MISSING,
                Err(FetchError::Slow(_)) if is_first => began,
                Err(_) => began + self.schedule.interval,
            };
            if !self.schedule.wait(next).await || (kind.is_timed() && self.schedule.seconds(seconds) == 0) {
                return;
            }
            began = self.schedule.now();
            is_first = false;
            fetched = fetch(&self.endpoint, &self.folder, kind, self.schedule.seconds(seconds).max(1)).await;
            if kind.is_timed()
                && seconds > 1
                && matches!(fetched, Err(FetchError::Down(_)))
                && self.was_cut(began).await
            {
                fetched = Err(FetchError::TooLong);
            }
        }
    }

    /// Whether a failed request was probably cut off by a proxy's timeout: it failed only after some time, and the
    /// program is still reachable.
    async fn was_cut(&self, began: Duration) -> bool {
        let path = format!("{}/cmdline", self.folder);
        self.schedule.now() >= began + RETRY
            && !matches!(self.endpoint.fetch(&path, None, false).await, Err(FetchError::Down(_) | FetchError::Slow(_)))
    }

    fn store(&self, kind: Kind, (profile, is_difference): (Profile, bool), history: &mut History) {
        let step = history.advance(profile, self.down_ns.get());
        if is_difference {
            history.reset_counters();
        }
        if step.is_restart && kind == Kind::Heap {
            print_to_stderr(&format!("{} has restarted", self.endpoint.show("")));
        }
        for profile in &step.profiles {
            self.outbox.add(kind.name(), &self.labels, profile);
        }
    }

    /// Prints a message when a fetch starts failing or recovers. `is_served` is true if the program has served this
    /// kind of profile before.
    fn report(&self, kind: Kind, problem: Option<&FetchError>, is_served: bool) {
        let address = self.endpoint.show("");
        let mut problems = self.problems.borrow_mut();
        match problem {
            // Print "unreachable" only once per outage. Each kind of profile (CPU, heap, …) is fetched separately, and a successful fetch
            // of any kind clears `is_down`. So also stay silent if the previous fetch of this kind already failed to reach the program.
            Some(problem @ FetchError::Down(_)) => {
                self.down_ns.set(self.schedule.clock.unix_nanos());
                let before = problems.insert(kind.display_name(), problem.clone());
                if !matches!(before, Some(FetchError::Down(_))) && !self.is_down.replace(true) {
                    print_to_stderr(&format!("{address}: {problem}; trying again every second"));
                }
            }
            Some(FetchError::Missing(_)) if !is_served => {}
            Some(problem) => {
                if problems.insert(kind.display_name(), problem.clone()).as_ref() != Some(problem) {
                    print_to_stderr(&format!("{} profile: {address}: {problem}; trying again", kind.display_name()));
                }
            }
            None => {
                if self.is_down.take() {
                    print_to_stderr(&format!("{address} is back"));
                }
                if problems.remove(kind.display_name()).is_some_and(|before| !matches!(before, FetchError::Down(_))) {
                    print_to_stderr(&format!("{} profile: {address} answers again", kind.display_name()));
                }
            }
        }
    }
}

/// Waits until the program serves any profile. Returns the base path of its profiles and the first result of each kind,
/// or `None` if the schedule ends first.
async fn discover(endpoint: &Endpoint, schedule: &Schedule) -> Option<(String, Vec<(Kind, FetchResult)>)> {
    let mut reported = None;
    loop {
        let mut first_problem = None;
        for folder in endpoint.folders() {
            // If the previous attempt timed out on every path, the whole program is slow, so skip the short discovery
            // timeout.
            let is_slow = matches!(reported, Some(FetchError::Slow(_)));
            let one = async |kind: &Kind| {
                tokio::select! {
                    fetched = fetch(endpoint, &folder, *kind, FIRST_SECONDS) => (*kind, fetched),
                    () = schedule.clock.sleep(FIRST_WAIT), if !is_slow => (*kind, Err(FetchError::Slow(format_duration(FIRST_WAIT)))),
                }
            };
            let results = join_all(schedule.kinds.iter().map(one)).await;
            if results.iter().any(|(_, fetched)| matches!(fetched, Ok(_) | Err(FetchError::Busy))) {
                return Some((folder, results));
            }
            let problems = results.into_iter().filter_map(|(_, fetched)| fetched.err());
            let problem = problems.min_by_key(|problem| matches!(problem, FetchError::Missing(_)));
            first_problem = first_problem.or(problem.map(|problem| (folder, problem)));
        }
        let (folder, problem) = first_problem?;
        if reported.as_ref() != Some(&problem) {
            let advice = if matches!(problem, FetchError::Missing(_)) {
                ": a Go program must import net/http/pprof"
            } else {
                ""
            };
            print_to_stderr(&format!("{}: {problem}{advice}; trying again", endpoint.show(&folder)));
        }
        let pause =
            if matches!(problem, FetchError::Down(_) | FetchError::Slow(_)) { RETRY } else { schedule.interval };
        reported = Some(problem);
        if !schedule.wait(schedule.now() + pause).await {
            return None;
        }
    }
}

/// Fetches a profile from the first of its paths that the program has.
async fn fetch(endpoint: &Endpoint, folder: &str, kind: Kind, seconds: u64) -> FetchResult {
    let mut fetched = Err(FetchError::Missing(String::new()));
    for path in kind.paths() {
        if matches!(fetched, Err(FetchError::Missing(_))) {
            fetched = fetch_path(endpoint, &format!("{folder}/{path}"), kind.is_timed().then_some(seconds)).await;
        }
    }
    match fetched {
        // Treat a 401 or 403 for the wall-clock profiler fgprof as "the program does not serve this profile". The path of fgprof is outside
        // `/debug/pprof`, so the refusal probably comes from the program's ordinary access control.
        Err(FetchError::Denied(status)) if kind == Kind::Fgprof => Err(FetchError::Missing(status.to_string())),
        other => other,
    }
}

async fn fetch_path(endpoint: &Endpoint, path: &str, seconds: Option<u64>) -> FetchResult {
    let clock = SystemClock::shared();
    let began_ns = clock.unix_nanos();
    let body = endpoint.fetch(path, seconds, false).await?;
    let damaged = |error: String| FetchError::Failed(format!("the program sent a damaged profile: {error}"));
    let plain = decompress(&body, RESPONSE_BYTES_MAX).map_err(|error| damaged(error.to_string()))?;
    let plain = match ProfileFileFormat::detect(&plain).map_err(|other| FetchError::Missing(other.to_string()))? {
        ProfileFileFormat::Pprof => plain,
        other => match convert(other, &plain, RESPONSE_BYTES_MAX) {
            Some((_, pprof)) => pprof,
            None => {
                return Err(FetchError::Missing(format!("the response has the format {}, not pprof", other.name())));
            }
        },
    };
    let mut profile = Profile::decode(plain).map_err(|error| damaged(error.to_string()))?;
    profile.time_nanos = if seconds.is_some() { began_ns } else { clock.unix_nanos() };
    if let Some(seconds) = seconds.filter(|_| profile.duration_nanos <= 0) {
        profile.duration_nanos = seconds as i64 * 1_000_000_000;
    }
    Ok((profile, path.rsplit('/').next().is_some_and(|name| name.starts_with("delta_"))))
}

/// Returns the startup message that lists the profiles that a program serves, and explains why others are missing.
fn describe(service: &str, address: &str, first: &[(Kind, FetchResult)]) -> String {
    let mut found = Vec::new();
    let mut notes = String::new();
    for (kind, fetched) in first {
        match (fetched, kind.enabling_function()) {
            (Err(FetchError::Missing(_)), _) if kind.is_rare() => {}
            (Err(FetchError::Missing(why)), _) => notes += &format!("  no {} profile ({why})\n", kind.display_name()),
            (Ok((profile, _)), Some(switch)) if profile.sample.is_empty() => {
                notes += &format!("  the {} profile is empty until the program calls {switch}\n", kind.display_name());
            }
            _ => found.push(kind.display_name()),
        }
    }
    let found = if found.is_empty() { "no samples yet".to_owned() } else { found.join(", ") };
    format!("found {service} at {address}: {found}\n{notes}")
}
