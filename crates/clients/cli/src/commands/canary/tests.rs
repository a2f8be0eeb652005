//! Tests the canary against a fake server that stores, loses, duplicates or rejects profiles.

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post as on_post;
use flamelake_api::push::v1::PushResponse;
use flamelake_api::querier::v1::FlameGraph;
use flamelake_testkit::clock::FakeClock;

use super::*;

/// The behaviour of the fake server, and the timestamps (in milliseconds) and values that it has stored.
#[derive(Debug, Default)]
struct Server {
    /// Number of pushes to reject as `unavailable` before accepting any.
    refusals: usize,
    /// How many times a query counts each profile.
    copies: i64,
    stored: Vec<(i64, i64)>,
}

type Shared = Arc<Mutex<Server>>;

fn proto(message: &impl prost::Message) -> Response {
    ([(header::CONTENT_TYPE, "application/proto")], message.encode_to_vec()).into_response()
}

async fn take(State(server): State<Shared>, body: Bytes) -> Response {
    let mut server = server.lock().unwrap();
    if server.refusals > 0 {
        server.refusals -= 1;
        return (StatusCode::SERVICE_UNAVAILABLE, r#"{"code":"unavailable","message":"later"}"#).into_response();
    }
    let request = PushRequest::decode(body).unwrap();
    let profile = Profile::decode(request.series[0].samples[0].raw_profile.clone()).unwrap();
    server.stored.push((profile.time_nanos / 1_000_000, profile.sample[0].value[0]));
    proto(&PushResponse::default())
}

async fn answer(State(server): State<Shared>, body: Bytes) -> Response {
    let request = SelectMergeStacktracesRequest::decode(body).unwrap();
    assert_eq!(
        (request.profile_type_id.as_str(), request.label_selector.as_str()),
        (PROFILE_TYPE, r#"{service_name="bird"}"#)
    );
    let server = server.lock().unwrap();
    let range = request.start..=request.end;
    let total =
        server.stored.iter().filter(|(at_ms, _)| range.contains(at_ms)).map(|(_, value)| value * server.copies).sum();
    proto(&SelectMergeStacktracesResponse {
        flamegraph: Some(FlameGraph { total, ..FlameGraph::default() }),
        ..Default::default()
    })
}

struct Case {
    prober: Prober,
    server: Shared,
    clock: FakeClock,
    registry: Registry,
}

impl Case {
    async fn new(server: Server) -> Self {
        let server = Arc::new(Mutex::new(server));
        let routes = Router::new()
            .route(&format!("/{}", push::PUSH_METHOD), on_post(take))
            .route(&format!("/{QUERY}"), on_post(answer))
            .with_state(Arc::clone(&server));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        let client = || Client::new(&ClientOptions { url: url.clone(), ..ClientOptions::default() }).unwrap();
        let clock = FakeClock::at_unix_nanos(1_795_359_600_123_000_000);
        let registry = Registry::new();
        let prober = Prober {
            pushes: client(),
            queries: client(),
            service: "bird".to_owned(),
            wait: Duration::ZERO,
            metrics: Metrics::new(&registry),
            clock: clock.to_shared_clock(),
        };
        Self { prober, server, clock, registry }
    }

    /// Runs one round, and returns its outcome and the non-zero counters.
    async fn round(&self) -> (Result<(), String>, Vec<String>) {
        let deadline = self.prober.deadline();
        let outcome = match self.prober.push(deadline).await {
            Ok(pushed) => self.prober.read(&pushed, Age::New, deadline).await,
            Err(fault) => Err(fault),
        };
        let text = encode_metrics_as_text(&self.registry).unwrap();
        let counted =
            text.lines().filter(|line| line.starts_with("flamelake_canary_profiles_total") && !line.ends_with(" 0"));
        (outcome.map_err(|fault| fault.to_string()), counted.map(str::to_owned).collect())
    }
}

fn counted(outcome: &str) -> Vec<String> {
    vec![format!(r#"flamelake_canary_profiles_total{{age="new",outcome="{outcome}"}} 1"#)]
}

#[tokio::test]
async fn a_profile_comes_back_once_or_it_is_told() {
    let of = async |copies| Case::new(Server { copies, ..Server::default() }).await.round().await;
    assert_eq!(of(1).await, (Ok(()), counted("found")));
    let missing = "the server accepted the new test profile with timestamp 2026-11-22 15:00:00, but a query does not find it: the server may have lost the profile";
    assert_eq!(of(0).await, (Err(missing.to_owned()), counted("missing")));
    let doubled = "the canary's new test profile from 2026-11-22 15:00:00 was read back with a wrong value: the canary pushed 10600123, but the query returned 21200246";
    assert_eq!(of(2).await, (Err(doubled.to_owned()), counted("wrong")));
}

#[tokio::test]
async fn what_passes_is_repeated_as_long_as_there_is_time() {
    let server = || Server { refusals: 1, copies: 1, ..Server::default() };
    let case = Case::new(server()).await;
    assert_eq!(
        case.round().await,
        (Err("the canary could not push its test profile".to_owned()), counted("push_failed"))
    );

    let Case { prober, server, clock, .. } = Case::new(server()).await;
    let prober = Prober { wait: Duration::from_secs(1), ..prober };
    let time = async {
        // One sleep is the deadline, and the other is the pause.
        while clock.pending_sleep_count() < 2 {
            tokio::task::yield_now().await;
        }
        clock.advance(PAUSE);
    };
    let (pushed, ()) = tokio::join!(prober.push(prober.deadline()), time);
    assert_eq!(server.lock().unwrap().stored, [(pushed.unwrap().at_ms, 10_600_123)]);
}

#[tokio::test]
async fn a_server_that_never_responds_fails_at_the_deadline() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let silent_client = || Client::new(&ClientOptions { url: url.clone(), ..ClientOptions::default() }).unwrap();
    for outcome in ["push_failed", "query_failed"] {
        let mut case = Case::new(Server { copies: 1, ..Server::default() }).await;
        case.prober.queries = silent_client();
        if outcome == "push_failed" {
            case.prober.pushes = silent_client();
        }
        let time = async {
            let connection = silent.accept().await.unwrap();
            case.clock.advance(WAIT_DEFAULT);
            connection
        };
        let ((_, counters), _connection) = tokio::join!(case.round(), time);
        assert_eq!(counters, counted(outcome));
        assert_eq!(case.prober.metrics.failing.with_label_values(&["new"]).get(), 1);
    }
}

#[tokio::test]
async fn a_success_ends_the_failing() {
    let case = Case::new(Server { refusals: 1, copies: 1, ..Server::default() }).await;
    for expected in [1, 0] {
        let _ = case.round().await;
        assert_eq!(case.prober.metrics.failing.with_label_values(&["new"]).get(), expected);
    }
}

#[tokio::test]
async fn a_port_without_a_host_is_open() {
    let listener = listen("127.0.0.1:0").await.unwrap();
    assert!(listener.local_addr().unwrap().ip().is_loopback());
    assert!(listen("nonsense").await.unwrap_err().to_string().contains("--listen nonsense"));
}
