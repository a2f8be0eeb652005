//! Tests that a rejection gives an OTLP client the cause and whether to retry the request, in the same way on every transport.

use std::time::Duration;

use anyhow::bail;
use flamelake_integration_tests::answers::tree_total;
use futures::future::try_join_all;
use tonic::Code;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

use super::*;

#[derive(Clone, Copy, Debug)]
enum Transport {
    Grpc,
    Protobuf,
    Json,
}

const TRANSPORTS: [Transport; 3] = [Transport::Grpc, Transport::Protobuf, Transport::Json];

/// An error as a client that follows the OTLP specification understands it.
#[derive(Debug)]
struct Refusal {
    code: Code,
    message: String,
    is_repeated: bool,
    wait: Option<Duration>,
}

/// A request with one profile for each of `services` services.
#[derive(Clone, Copy)]
struct Request {
    services: usize,
    time_ns: i64,
}

impl Request {
    fn now(services: usize) -> Self {
        Self { services, time_ns: flamelake_integration_tests::pushes::now_ns() }
    }

    fn protobuf(self) -> Export {
        let resources = (0..self.services).flat_map(|at| export_at(&format!("s{at}"), self.time_ns).resource_profiles);
        Export { resource_profiles: resources.collect(), ..export("") }
    }

    fn json(self) -> Value {
        let resource = |at: usize| {
            let mut resource = export_json(&format!("s{at}"))["resourceProfiles"][0].take();
            resource["scopeProfiles"][0]["profiles"][0]["timeUnixNano"] = json!(self.time_ns.to_string());
            resource
        };
        let resources: Vec<Value> = (0..self.services).map(resource).collect();
        json!({ "resourceProfiles": resources, "dictionary": export_json("")["dictionary"] })
    }
}

impl Transport {
    /// Returns the tenant for this transport. Each transport has its own tenant, so that they do not share limits.
    fn tenant(self) -> String {
        format!("{self:?}")
    }

    async fn send(self, server: &Server, request: Request) -> anyhow::Result<Option<Refusal>> {
        match self {
            Self::Grpc => self.call(server, request.protobuf()).await,
            Self::Protobuf => self.post(server, "application/x-protobuf", request.protobuf().encode_to_vec()).await,
            Self::Json => self.post(server, "application/json", request.json().to_string().into_bytes()).await,
        }
    }

    async fn call(self, server: &Server, export: Export) -> anyhow::Result<Option<Refusal>> {
        // Limit the trailers to 8 KiB, which is the default of gRPC for Java and C++.
        let channel = Channel::from_shared(server.url())?.http2_max_header_list_size(8 << 10);
        let mut grpc = tonic::client::Grpc::new(channel.connect().await?);
        let mut request = tonic::Request::new(export);
        request.metadata_mut().insert("x-scope-orgid", self.tenant().parse()?);
        grpc.ready().await?;
        let path = PathAndQuery::try_from(format!("/{EXPORT}"))?;
        let codec = tonic_prost::ProstCodec::default();
        let answer: Result<tonic::Response<Nothing>, _> = grpc.unary(request, path, codec).await;
        Ok(answer.err().map(|status| {
            let code = status.code();
            let wait = status.get_details_retry_info().and_then(|info| info.retry_delay);
            let is_repeated = matches!(code, Code::Unavailable | Code::DeadlineExceeded)
                || (code == Code::ResourceExhausted && wait.is_some());
            Refusal { code, message: status.message().to_owned(), is_repeated, wait }
        }))
    }

    async fn post(self, server: &Server, content_type: &str, body: Vec<u8>) -> anyhow::Result<Option<Refusal>> {
        let request = reqwest::Client::new().post(format!("{}/v1development/profiles", server.url()));
        let request = request.header("content-type", content_type).header("x-scope-orgid", self.tenant());
        let response = request.body(body).send().await?;
        ensure!(response.headers()["content-type"] == content_type, "{self:?}: {response:?}");
        if response.status().is_success() {
            return Ok(None);
        }
        let is_repeated = matches!(response.status().as_u16(), 429 | 502..=504);
        let seconds = response.headers().get("retry-after").map(|text| anyhow::Ok(text.to_str()?.parse()?));
        let wait = seconds.transpose()?.map(Duration::from_secs);
        let (code, message) = if let Self::Json = self {
            let status: Value = response.json().await?;
            (serde_json::from_value(status["code"].clone())?, serde_json::from_value(status["message"].clone())?)
        } else {
            let status = Status::decode(response.bytes().await?)?;
            (status.code, status.message)
        };
        Ok(Some(Refusal { code: Code::from_i32(code), message, is_repeated, wait }))
    }

    /// The number of profiles that a query finds.
    async fn stored(self, server: &Server) -> anyhow::Result<i64> {
        Ok(tree_total(&query_cpu_tree(&server.tenant(&self.tenant()), "{}", TimeRange::around_now()).await?) / 20)
    }
}

/// Checks that every transport rejects the request with this code, and with a message that contains `text`.
async fn check(server: &Server, request: Request, code: Code, is_repeated: bool, text: &str) -> anyhow::Result<()> {
    for transport in TRANSPORTS {
        let refusal =
            transport.send(server, request).await?.with_context(|| format!("{transport:?} accepts {text}"))?;
        let is_right = (refusal.code, refusal.is_repeated) == (code, is_repeated) && refusal.message.contains(text);
        ensure!(is_right, "{transport:?}: expected {code:?} with {text:?}, got {refusal:?}");
    }
    Ok(())
}

/// Sends requests until one hits the rate limit, then retries that request after the delay that the server specified.
async fn meet_the_rate_limit(server: &Server, transport: Transport) -> anyhow::Result<()> {
    for accepted in 0..100 {
        let request = Request::now(3);
        let Some(refusal) = transport.send(server, request).await? else { continue };
        ensure!(refusal.is_repeated && refusal.message.contains("push rate limit"), "{transport:?}: {refusal:?}");
        ensure!(transport.stored(server).await? == 3 * accepted, "{transport:?}: a refused request is stored in part");
        let wait = refusal.wait.context("a time to wait")?;
        tokio::time::sleep(wait).await;
        let again = transport.send(server, request).await?;
        ensure!(again.is_none(), "{transport:?}, after {wait:?}: {again:?}");
        // Send the accepted request again, as a client that missed the response would. Its profiles must count only once.
        if let Some(refusal) = transport.send(server, request).await? {
            tokio::time::sleep(refusal.wait.context("a time to wait")?).await;
            ensure!(transport.send(server, request).await?.is_none());
        }
        ensure!(transport.stored(server).await? == 3 * (accepted + 1), "{transport:?}");
        return Ok(());
    }
    bail!("{transport:?} has no rate limit")
}

#[tokio::test]
async fn a_request_above_the_rate_limit_passes_later_and_counts_once() -> anyhow::Result<()> {
    // Each request is larger than the burst size, and uses up about one second of the rate limit.
    let limits = ["distributor.ingestion-rate-limit-mb=0.001", "distributor.ingestion-burst-size-mb=0.0001"];
    let server = Server::start(ServerOptions::new().multitenant().flags(limits)).await?;
    try_join_all(TRANSPORTS.map(|transport| meet_the_rate_limit(&server, transport))).await?;
    Ok(())
}

#[tokio::test]
async fn an_ingester_without_room_is_asked_again() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant().flag("ingester.tenants-max=1")).await?;
    let (status, _, _) = server.tenant("first").post("/ingest?name=first", &[], b"main 1".to_vec()).await?;
    ensure!(status == 200);
    // The error message names each rejected profile, and must still fit into gRPC's trailers.
    check(&server, Request::now(300), Code::ResourceExhausted, true, "ingester.tenants-max").await?;
    ensure!(server.client().post_status("/ingester/prepare-instance-ring-downscale").await? == 200);
    check(&server, Request::now(1), Code::Unavailable, true, "read-only").await
}

#[tokio::test]
async fn what_cannot_succeed_is_not_repeated() -> anyhow::Result<()> {
    let limits = ["distributor.max-services-per-tenant=1", "distributor.ingestion-body-limit-mb=0.01"];
    let server = Server::start(ServerOptions::new().multitenant().flags(limits)).await?;
    check(&server, Request { services: 1, time_ns: 1 }, Code::InvalidArgument, false, "ingestion window").await?;
    check(&server, Request::now(1000), Code::ResourceExhausted, false, "exceeds limit").await?;
    for transport in TRANSPORTS {
        let client = server.tenant(&transport.tenant());
        ensure!(client.post("/ingest?name=first", &[], b"main 1".to_vec()).await?.0 == 200);
    }
    check(&server, Request::now(2), Code::ResourceExhausted, false, "max_services_per_tenant").await
}

#[tokio::test]
async fn the_guard_answers_in_the_same_form() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("server.allowed-hosts=flamelake.test")).await?;
    let headers = [("content-type", "application/x-protobuf"), ("host", "other.test")];
    let (status, kind, body) = server.client().post("/v1development/profiles", &headers, Vec::new()).await?;
    ensure!((status, &kind[..]) == (403, "application/x-protobuf"), "{status} {kind}");
    let Status { code, message, .. } = Status::decode(&body[..])?;
    ensure!(Code::from_i32(code) == Code::PermissionDenied && message.contains("server.allowed-hosts"), "{message}");
    Ok(())
}

#[tokio::test]
async fn a_body_above_the_limit_gets_413() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("distributor.ingestion-body-limit-mb=0.01")).await?;
    for (encoding, body) in
        [("identity", vec![0; 20_000]), ("gzip", flamelake_testkit::profile::gzip(&vec![0; 20_000], 1))]
    {
        let headers = [("content-type", "application/x-protobuf"), ("content-encoding", encoding)];
        let (status, _, answer) = server.client().post("/v1development/profiles", &headers, body).await?;
        ensure!(status == 413, "{encoding}: {status} {}", String::from_utf8_lossy(&answer));
    }
    Ok(())
}
