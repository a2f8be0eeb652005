//! A fault-injecting proxy in front of a real S3 server. It delays requests, responds with 500 or 503, and drops responses to requests that
//! succeeded. It can also imitate the deviating behaviour of other S3-compatible stores.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// The size limit for request and response bodies. No test stores a larger object.
const BODY_BYTES_MAX: usize = 256 << 20;

/// The faults to inject. Probabilities are per request, from 0 to 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// Probability that the proxy responds with 500 or 503 without forwarding the request.
    pub rejection_probability: f64,
    /// Probability that the server executes the request, but the connection closes before the response.
    pub lost_response_probability: f64,
    /// Probability that the server executes the request, but the proxy responds with 500.
    pub false_error_probability: f64,
    /// Each request is delayed by a random time up to this long.
    pub delay_max: Duration,
}

/// A behaviour of a real object store that the S3 server behind the proxy does not have, and that the proxy can imitate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quirk {
    /// Cloudflare R2 answers 501 to a part that has a SHA-256 checksum.
    RefusesChecksumsOfParts,
    /// Some older stores answer 400 to every request with a checksum header.
    RefusesAllChecksums,
    /// S3 responds with 409 and stores nothing if a conditional create races with another request. The proxy does so for the first create
    /// of each key.
    Conflicts,
    /// A store whose clock agrees with a faked one. The real server refuses a signature from another time, so the proxy removes it. The
    /// bucket must [allow unsigned requests](flamelake_testkit::s3_server::S3Server::allow_unsigned_requests).
    AcceptsAnyClock,
}

/// An HTTP proxy that injects faults into the requests to an S3 server. It stops accepting connections when dropped.
#[derive(Debug)]
pub struct FaultyS3Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    upstream: String,
    client: Client<HttpConnector, Full<Bytes>>,
    faults: Mutex<Faults>,
    quirk: Mutex<Option<Quirk>>,
    /// The object paths whose first conditional create has already been rejected with 409.
    conflicted: Mutex<BTreeSet<String>>,
    rng: Mutex<StdRng>,
    failed_requests: AtomicU64,
}

/// What the proxy does with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Served,
    Refused(StatusCode),
    AnswerLost,
    AnswerWrong,
}

impl FaultyS3Proxy {
    /// Starts a proxy in front of `upstream`, which is given as `host:port`. It injects no faults until [`set_faults`](Self::set_faults) is
    /// called.
    pub async fn start(upstream: &str, seed: u64) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("bind the S3 proxy to a loopback port")?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            upstream: upstream.to_owned(),
            client: Client::builder(TokioExecutor::new()).build_http(),
            faults: Mutex::default(),
            quirk: Mutex::default(),
            conflicted: Mutex::default(),
            rng: Mutex::new(StdRng::seed_from_u64(seed)),
            failed_requests: AtomicU64::new(0),
        });
        let task_shared = Arc::clone(&shared);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let _ = stream.set_nodelay(true);
                let shared = Arc::clone(&task_shared);
                let service = service_fn(move |request: Request<Incoming>| serve(Arc::clone(&shared), request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(Self { address, shared, task })
    }

    /// The proxy's address as `host:port`.
    pub fn endpoint(&self) -> String {
        self.address.to_string()
    }

    /// Sets the faults for all later requests.
    pub fn set_faults(&self, faults: Faults) {
        *self.shared.faults.lock() = faults;
    }

    /// Makes the proxy imitate the given store behaviour for all later requests.
    pub fn imitate(&self, quirk: Quirk) {
        *self.shared.quirk.lock() = Some(quirk);
    }

    /// The number of requests that have been made to fail so far.
    pub fn failed_requests(&self) -> u64 {
        self.shared.failed_requests.load(Ordering::Relaxed)
    }
}

impl Drop for FaultyS3Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    fn choose_outcome(&self) -> (Duration, Outcome) {
        let faults = *self.faults.lock();
        let mut rng = self.rng.lock();
        let delay = faults.delay_max.mul_f64(rng.random_range(0.0..1.0));
        // One random number selects at most one fault, because the probabilities are laid end to end on the interval from 0 to 1.
        let point: f64 = rng.random_range(0.0..1.0);
        let status =
            if rng.random_bool(0.5) { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::SERVICE_UNAVAILABLE };
        let outcome = if point < faults.rejection_probability {
            Outcome::Refused(status)
        } else if point < faults.rejection_probability + faults.lost_response_probability {
            Outcome::AnswerLost
        } else if point
            < faults.rejection_probability + faults.lost_response_probability + faults.false_error_probability
        {
            Outcome::AnswerWrong
        } else {
            Outcome::Served
        };
        (delay, outcome)
    }

    /// Returns the HTTP status, S3 error code and message with which the imitated store would reject this request, or `None` if it would
    /// accept the request.
    fn apply_quirk(&self, request: &Request<Incoming>) -> Option<(u16, &'static str, &'static str)> {
        let headers = request.headers();
        let has_checksum = headers.keys().any(|name| name.as_str().starts_with("x-amz-checksum-"));
        let is_part = request.uri().query().is_some_and(|query| query.contains("partNumber="));
        let is_create = request.method() == "PUT" && headers.contains_key("if-none-match");
        let quirk = (*self.quirk.lock())?;
        match quirk {
            Quirk::RefusesChecksumsOfParts if has_checksum && is_part => {
                Some((501, "NotImplemented", "Header 'x-amz-checksum-sha256' with this value is not implemented"))
            }
            Quirk::RefusesAllChecksums if has_checksum => {
                Some((400, "InvalidArgument", "Unsupported header 'x-amz-checksum-sha256' received for this API call"))
            }
            Quirk::Conflicts if is_create && self.conflicted.lock().insert(request.uri().path().to_owned()) => {
                Some((409, "ConditionalRequestConflict", "A conflicting operation occurred"))
            }
            _ => None,
        }
    }

    /// Forwards the request unchanged, because its signature covers the path and the `Host` header.
    async fn forward(&self, request: Request<Incoming>) -> anyhow::Result<Response<Full<Bytes>>> {
        let (mut parts, body) = request.into_parts();
        let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
        parts.uri = Uri::try_from(format!("http://{}{path}", self.upstream))?;
        if *self.quirk.lock() == Some(Quirk::AcceptsAnyClock) {
            parts.headers.remove("authorization");
            parts.headers.remove("x-amz-date");
        }
        let body = bytes(body).await?;
        let response = self.client.request(Request::from_parts(parts, Full::new(body))).await?;
        let (parts, body) = response.into_parts();
        Ok(Response::from_parts(parts, Full::new(bytes(body).await?)))
    }
}

async fn bytes(body: Incoming) -> anyhow::Result<Bytes> {
    let read = Limited::new(body, BODY_BYTES_MAX).collect().await;
    Ok(read.map_err(|error| anyhow::anyhow!("read a body: {error}"))?.to_bytes())
}

/// Handles one request. Returning an error closes the connection without a response.
async fn serve(shared: Arc<Shared>, request: Request<Incoming>) -> anyhow::Result<Response<Full<Bytes>>> {
    if let Some((status, code, message)) = shared.apply_quirk(&request) {
        shared.failed_requests.fetch_add(1, Ordering::Relaxed);
        bytes(request.into_body()).await?;
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        return Ok(Response::builder().status(status).body(Full::from(body))?);
    }
    let (delay, outcome) = shared.choose_outcome();
    tokio::time::sleep(delay).await;
    shared.failed_requests.fetch_add(u64::from(outcome != Outcome::Served), Ordering::Relaxed);
    if let Outcome::Refused(status) = outcome {
        return answer(status);
    }
    let answered = shared.forward(request).await?;
    match outcome {
        Outcome::AnswerWrong => answer(StatusCode::INTERNAL_SERVER_ERROR),
        Outcome::AnswerLost => bail!("injected fault: the connection is closed without a response"),
        _ => Ok(answered),
    }
}

fn answer(status: StatusCode) -> anyhow::Result<Response<Full<Bytes>>> {
    Ok(Response::builder().status(status).body(Full::default())?)
}
