//! Tests of connections: waiting between requests, renewal, a full port, and refusals of requests whose body was not read.

use std::time::Duration;

use bytes::Bytes;
use flamelake_rpc::{ServerConfig, TenancyMode};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use crate::support::*;

const PLAIN: &str = "GET /plain HTTP/1.1\r\nHost: x\r\n\r\n";
const CLOSE: &str = "connection: close";
const HEALTH: &str = "/grpc.health.v1.Health/Check";

/// An HTTP/1.1 client that sends exactly the bytes that it is given.
struct RawClient(BufReader<TcpStream>);

impl RawClient {
    async fn connect(server: &TestServer) -> Self {
        Self(BufReader::new(TcpStream::connect(server.address).await.unwrap()))
    }

    async fn send(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    /// Reads one response, and returns its headers and its body as one text.
    async fn receive(&mut self) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(self.0.read_line(&mut head).await.unwrap(), 0, "closed after {head:?}");
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        self.0.read_exact(&mut body).await.unwrap();
        head + &String::from_utf8(body).unwrap()
    }

    async fn ask(&mut self, request: &str) -> String {
        self.send(request).await;
        self.receive().await
    }

    async fn expect_end(&mut self) {
        let mut rest = String::new();
        self.0.read_to_string(&mut rest).await.unwrap();
        assert_eq!(rest, "");
    }
}

fn post_head(path: &str, length: usize) -> String {
    format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n")
}

fn post(path: &str, body: &str) -> String {
    post_head(path, body.len()) + body
}

/// Returns the client's side of an HTTP/2 connection, and a task that ends with the connection.
async fn connect_http2(server: &TestServer) -> (SendRequest<Full<Bytes>>, JoinHandle<hyper::Result<()>>) {
    let stream = TokioIo::new(TcpStream::connect(server.address).await.unwrap());
    let (sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    (sender, tokio::spawn(connection))
}

async fn get_http2(mut sender: SendRequest<Full<Bytes>>, path: &str) -> Bytes {
    let request = Request::get(format!("http://x{path}")).body(Full::default()).unwrap();
    sender.send_request(request).await.unwrap().collect().await.unwrap().to_bytes()
}

async fn start(config: ServerConfig) -> TestServer {
    TestServer::start_with(TenancyMode::Single, config).await
}

async fn wait_for_metric(server: &TestServer, series: &str, value: f64) {
    while server.metric(series) != value {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_connection_serves_requests_however_their_bytes_are_split() {
    let server = start(ServerConfig::default()).await;
    let mut client = RawClient::connect(&server).await;
    let chunked = format!(
        "POST {ECHO} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{{}}\r\n0\r\n\r\n"
    );
    let large = post(ECHO, &format!(r#"{{"text":"{}"}}"#, "x".repeat(8 << 20)));
    for first in [PLAIN, &post(ECHO, "{}"), &chunked, &post("/nowhere", "unread")] {
        // The start of the next request arrives with this one, and its rest only after the response.
        for split in 0..PLAIN.len() {
            let answer = client.ask(&format!("{first}{}", &PLAIN[..split])).await;
            assert!(!answer.contains(CLOSE), "{answer}");
            assert!(client.ask(&PLAIN[split..]).await.ends_with("fine"));
        }
    }
    // This response does not fit into the buffers of the socket.
    assert!(client.ask(&large).await.len() > 8 << 20);
    assert!(client.ask(PLAIN).await.ends_with("fine"));
}

#[tokio::test]
async fn a_connection_without_a_complete_request_is_closed() {
    let server =
        start(ServerConfig { header_read_timeout: Duration::from_millis(500), ..ServerConfig::default() }).await;
    let mut clients = Vec::new();
    for (is_used, too_little) in [(false, ""), (false, "P"), (false, "GET /"), (true, ""), (true, "GET /")] {
        let mut client = RawClient::connect(&server).await;
        if is_used {
            client.ask(PLAIN).await;
        }
        client.send(too_little).await;
        clients.push(client);
    }
    for client in &mut clients {
        client.expect_end().await;
    }
}

#[tokio::test]
async fn the_idle_timeout_does_not_end_a_request() {
    let server =
        start(ServerConfig { header_read_timeout: Duration::from_millis(250), ..ServerConfig::default() }).await;
    let answer = RawClient::connect(&server).await.ask("GET /plain/slow HTTP/1.1\r\nHost: x\r\n\r\n").await;
    assert!(answer.ends_with("slow but done"), "{answer}");
}

#[tokio::test]
async fn incomplete_headers_count_as_memory_until_they_are_answered() {
    const MEMORY: &str = r#"flamelake_tcp_connections_memory_bytes{port="public"}"#;
    let server = start(ServerConfig::default()).await;
    let mut client = RawClient::connect(&server).await;
    client.send(&format!("GET /plain HTTP/1.1\r\nHost: x\r\nLong: {}", "x".repeat(100_000))).await;
    while server.metric(MEMORY) < 100_000.0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(client.ask("\r\n\r\n").await.ends_with("fine"));
    wait_for_metric(&server, MEMORY, 4096.0).await;
}

#[tokio::test]
async fn an_old_connection_ends_after_its_requests_are_answered() {
    let server = start(ServerConfig { connection_age_max: Some(Duration::ZERO), ..ServerConfig::default() }).await;
    let mut client = RawClient::connect(&server).await;
    let answer = client.ask(PLAIN).await;
    assert!(answer.contains(CLOSE) && answer.ends_with("fine"), "{answer}");
    client.expect_end().await;

    let (sender, connection) = connect_http2(&server).await;
    let answers = tokio::join!(get_http2(sender.clone(), "/plain/slow"), get_http2(sender.clone(), "/plain"));
    assert_eq!(answers, ("slow but done".into(), "fine".into()));
    connection.await.unwrap().unwrap();
    drop(sender);
}

#[tokio::test]
async fn an_old_connection_stays_if_its_client_would_fail_at_a_goaway() {
    let server = start(ServerConfig { connection_age_max: Some(Duration::ZERO), ..ServerConfig::default() }).await;
    let (mut sender, connection) = connect_http2(&server).await;
    // GOAWAY comes before the response, so a request after it would fail.
    for user_agent in ["Java-http-client/17.0.15", "python-httpx/0.28.1", "Go-http-client/2.0"] {
        let request = Request::get("http://x/plain").header("user-agent", user_agent).body(Full::default()).unwrap();
        assert_eq!(sender.send_request(request).await.unwrap().collect().await.unwrap().to_bytes(), "fine");
    }
    connection.await.unwrap().unwrap();
    drop(sender);
}

#[tokio::test]
async fn idle_connections_of_every_kind_make_room() {
    let server = start(ServerConfig { connections_max: 16, ..ServerConfig::default() }).await;
    let mut used = RawClient::connect(&server).await;
    used.ask(PLAIN).await;
    let (sender, http2) = connect_http2(&server).await;
    get_http2(sender.clone(), "/plain").await;
    let mut unfinished = RawClient::connect(&server).await;
    unfinished.send("GET /pl").await;
    let mut silent = RawClient::connect(&server).await;

    // Busy connections displace the idle ones.
    let mut busy = Vec::new();
    for _ in 0..14 {
        let mut client = RawClient::connect(&server).await;
        client.send(&post(HANG, "{}")).await;
        busy.push(client);
    }
    for _ in 0..2 {
        busy.push(RawClient::connect(&server).await);
    }
    for client in [&mut used, &mut unfinished, &mut silent] {
        client.expect_end().await;
    }
    http2.await.unwrap().unwrap();
    drop(sender);
}

#[tokio::test]
async fn a_port_full_of_stalled_requests_answers_health_checks_and_explains_its_refusals() {
    let server = start(ServerConfig { connections_max: 16, ..ServerConfig::default() }).await;
    let mut stalled = Vec::new();
    for _ in 0..30 {
        let mut client = RawClient::connect(&server).await;
        client.send(&post_head(ECHO, 100)).await;
        stalled.push(client);
    }
    assert_eq!(server.send(TestRequest::json(HEALTH, "{}")).await.status, 200);
    let (status, code, message) = server.send(TestRequest::json(ECHO, "{}")).await.error();
    assert_eq!((status, code.as_str()), (503, "unavailable"));
    assert!(message.contains("too many connections"), "{message}");
    assert!(server.metric(r#"flamelake_tcp_connections_limited_total{effect="refused",port="public"}"#) >= 1.0);

    drop(stalled);
    wait_for_metric(&server, "flamelake_tcp_connections", 0.0).await;
    assert_eq!(server.send(TestRequest::json(ECHO, "{}")).await.status, 200);
}

#[tokio::test]
async fn a_client_that_sends_all_before_it_reads_gets_its_refusal() {
    let server = start(ServerConfig { bodies_bytes_max: 2 << 20, ..ServerConfig::default() }).await;
    // The server reads 16 MiB before its response, and the rest after it.
    for bytes in [4 << 20, 24 << 20] {
        for (path, status) in [("/nowhere", 404), ("/plain", 405), ("/plain/error", 422), (SMALL, 429), (ECHO, 429)] {
            let answer = RawClient::connect(&server).await.ask(&post(path, &"x".repeat(bytes))).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{path}, {bytes} bytes: {answer}");
        }
    }
    let long_headers = format!("GET /plain HTTP/1.1\r\nLong: {}\r\n\r\n", "x".repeat(8 << 20));
    assert!(RawClient::connect(&server).await.ask(&long_headers).await.starts_with("HTTP/1.1 431"));

    let refused = server.send(TestRequest::post("/plain/error", "text/plain", vec![0; 4 << 20]).http2()).await;
    assert_eq!(refused.status, 422);
}

#[tokio::test]
async fn the_unread_rest_of_a_body_is_never_taken_for_a_request() {
    let server = start(ServerConfig::default()).await;
    let head = post_head("/plain/error", PLAIN.len());
    let asks_first = head.replace("Host: x", "Host: x\r\nExpect: 100-continue");
    for head in [head, asks_first] {
        let mut client = RawClient::connect(&server).await;
        let answer = client.ask(&head).await;
        assert!(answer.starts_with("HTTP/1.1 422") && answer.contains(CLOSE), "{answer}");
        client.send(PLAIN).await;
        client.expect_end().await;
    }
    assert!(!server.metrics().contains(r#"route="/plain","#));
}
