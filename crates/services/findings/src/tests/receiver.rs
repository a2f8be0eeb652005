//! A receiver on the loopback address that keeps what it accepts. `scripts/real/alertmanager-test.py` uses real Alertmanagers.

use axum::Json;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};

use super::*;

pub(super) const ALERTS: &str = "/api/v2/alerts";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mood {
    #[default]
    Up,
    /// It refuses, and repeats the path as many error pages do.
    Down,
    Hanging,
    RetryAfter(&'static str),
    LengthMax(usize),
}

#[derive(Default)]
pub(super) struct Received {
    mood: Mood,
    pub(super) requests: usize,
    pub(super) last: (Uri, HeaderMap),
    pub(super) bodies: Vec<Value>,
    /// Runs when the next request has arrived.
    pub(super) on_request: Option<Box<dyn FnOnce() + Send>>,
}

pub(super) struct TestReceiver {
    pub(super) url: String,
    pub(super) received: Arc<Mutex<Received>>,
}

impl TestReceiver {
    pub(super) async fn start() -> Self {
        let received = Arc::<Mutex<Received>>::default();
        let own = Arc::clone(&received);
        let receive = move |uri: Uri, headers: HeaderMap, Json(body): Json<Value>| {
            let response = own.lock().answer(uri, headers, body);
            async move {
                match response {
                    Some(response) => response,
                    None => std::future::pending().await,
                }
            }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(receive)).await });
        Self { url, received }
    }

    pub(super) fn set(&self, mood: Mood) {
        self.received.lock().mood = mood;
    }

    pub(super) fn list_bodies(&self) -> Vec<Value> {
        self.received.lock().bodies.clone()
    }

    pub(super) fn list_messages(&self) -> Vec<String> {
        self.list_bodies().iter().map(|body| body["text"].as_str().unwrap().to_owned()).collect()
    }

    /// Returns the numbers of rows and of ends in each message.
    pub(super) fn count_lines(&self) -> Vec<[usize; 2]> {
        self.list_messages().iter().map(|text| ["•", "Resolved"].map(|mark| text.matches(mark).count())).collect()
    }

    /// Lists the last version of each alert that was ever sent.
    pub(super) fn list_alerts(&self) -> Vec<Value> {
        let alerts = self.list_bodies().into_iter().flat_map(|body| body.as_array().unwrap().clone());
        alerts.map(|alert| (alert["labels"].to_string(), alert)).collect::<BTreeMap<_, _>>().into_values().collect()
    }
}

impl Received {
    fn answer(&mut self, uri: Uri, headers: HeaderMap, body: Value) -> Option<Response> {
        self.requests += 1;
        self.last = (uri.clone(), headers);
        if let Some(action) = self.on_request.take() {
            action();
        }
        Some(match self.mood {
            Mood::Hanging => return None,
            Mood::Down => (StatusCode::GONE, format!("channel_is_archived at {uri}")).into_response(),
            Mood::RetryAfter(time) => (StatusCode::TOO_MANY_REQUESTS, [("retry-after", time)]).into_response(),
            Mood::LengthMax(limit) if body["text"].as_str()?.chars().count() > limit => {
                StatusCode::BAD_REQUEST.into_response()
            }
            Mood::Up | Mood::LengthMax(_) => {
                self.bodies.push(body);
                "ok".into_response()
            }
        })
    }
}
