//! Tests of uploading, listing and viewing ad hoc profiles.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use flamelake_config::Limits;
use flamelake_formats::{
    AppName, DecodeLimits, IncomingSeries, IngestQueryParams, ProfileFileFormat, decode_profile_body,
};
use flamelake_model::ErrorCode;
use flamelake_rpc::TenancyMode;
use flamelake_testkit::{FakeClock, ProfileBuilder};
use serde_json::Value;
use tower::ServiceExt as _;

use super::*;

/// Decodes a flame graph document as the server does.
fn flame_graph(file: &Bytes) -> Result<Vec<UploadedPprofProfile>, String> {
    let limits = DecodeLimits::with_size_limit(1 << 30);
    let app = AppName::parse("adhoc").unwrap();
    let source = IngestQueryParams {
        app,
        from_ns: 1,
        until_ns: 2,
        is_now: true,
        has_time: true,
        sample_rate: 0,
        is_default_rate: false,
        spy: String::new(),
    };
    let decoded = decode_profile_body(file, "", Some(ProfileFileFormat::Flamebearer), &source, limits)
        .map_err(|refused| refused.to_string())?;
    let pprof = |mut series: IncomingSeries| series.profiles.remove(0).content.into_pprof();
    Ok(decoded
        .series
        .into_iter()
        .map(|one| UploadedPprofProfile {
            is_estimated: false,
            is_from_wall_clock: false,
            name: "process_cpu".to_owned(),
            pprof: pprof(one),
        })
        .collect())
}

struct World {
    profiles: AdHocProfiles,
    clock: FakeClock,
    tenant: TenantId,
}

impl World {
    fn new() -> Self {
        let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
        let limits: Arc<dyn LimitsSource> = Arc::new(Arc::new(Limits::default()));
        let formats = |file: &Bytes| match &file[..2] {
            b"no" => Err("no profile".to_owned()),
            b"{\"" => flame_graph(file),
            _ => Ok(vec![UploadedPprofProfile {
                is_estimated: false,
                is_from_wall_clock: false,
                name: "process_cpu".to_owned(),
                pprof: file.clone(),
            }]),
        };
        let profiles = AdHocProfiles::new(
            Bucket::in_memory(),
            Arc::new(NoQuota),
            clock.to_shared_clock(),
            limits,
            Arc::new(formats),
        );
        Self { profiles, clock, tenant: TenantId::parse("a").unwrap() }
    }

    async fn upload(&self, name: &str, file: &[u8]) -> Result<v1::AdHocProfilesGetResponse, StatusError> {
        self.clock.advance(Duration::from_secs(1));
        let request =
            v1::AdHocProfilesUploadRequest { name: name.to_owned(), profile: STANDARD.encode(file), max_nodes: None };
        self.profiles.upload(&self.tenant, request).await
    }

    async fn get(&self, id: &str, kind: Option<&str>) -> Result<v1::AdHocProfilesGetResponse, StatusError> {
        let profile_type = kind.map(str::to_owned);
        let request = v1::AdHocProfilesGetRequest { id: id.to_owned(), profile_type, ..Default::default() };
        self.profiles.get(&self.tenant, request).await
    }
}

fn cpu(folded: &str) -> Vec<u8> {
    ProfileBuilder::cpu().time_ns(5).folded_stacks(folded).gzip()
}

fn names(document: &str) -> Vec<String> {
    let document: Value = serde_json::from_str(document).unwrap();
    let mut names: Vec<String> = serde_json::from_value(document["flamebearer"]["names"].clone()).unwrap();
    names.sort();
    names
}

#[tokio::test]
async fn what_is_uploaded_can_be_seen_again() {
    let world = World::new();
    let response = world.upload("my cpu.pprof", &cpu("main;a 3\nmain;b 4")).await.unwrap();
    assert_eq!(
        (&response.name[..], response.uploaded_at, &response.profile_type[..]),
        ("my cpu.pprof", 1_700_000_001_000, "cpu")
    );
    assert_eq!(response.profile_types, ["cpu"]);
    assert_eq!(names(&response.flamebearer_profile), ["a", "b", "main", "total"]);
    assert_eq!(world.get(&response.id, None).await.unwrap(), response);
    let heap = ProfileBuilder::heap().time_ns(5).add_sample("main;c", &[1, 2, 3, 4]).gzip();
    let heap = world.upload("heap", &heap).await.unwrap();
    assert_eq!((heap.profile_type.as_str(), heap.profile_types.len()), ("inuse_space", 4));
    assert_eq!(world.get(&heap.id, Some("alloc_space")).await.unwrap().profile_type, "alloc_space");
    let listed = world.profiles.list(&world.tenant).await.unwrap().profiles;
    assert_eq!(listed.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["heap", "my cpu.pprof"]);
    assert!(world.profiles.list(&TenantId::parse("b").unwrap()).await.unwrap().profiles.is_empty());
}

#[tokio::test]
async fn the_inverted_graph_and_the_call_graph_see_stacks_that_the_flame_graph_cuts() {
    let world = World::new();
    let file = cpu("main;a;log 3\nmain;b;log 4\nmain;price 5");
    let id = world.upload("cpu.pb.gz", &file).await.unwrap().id;
    let request = v1::AdHocProfilesGetRequest {
        id,
        max_nodes: Some(2),
        inverted: true,
        with_call_graph: true,
        ..Default::default()
    };
    let answer = world.profiles.get(&world.tenant, request).await.unwrap();
    assert_eq!(names(&answer.flamebearer_profile), ["log", "other", "price", "total"]);
    let graph: CallGraph = serde_json::from_str(&answer.call_graph).unwrap();
    let log = graph.functions.iter().find(|row| row.function == "log").unwrap();
    assert_eq!(log.own / graph.total, 7.0 / 12.0);
}

#[tokio::test]
async fn two_files_are_compared() {
    let world = World::new();
    let left = world.upload("left", &cpu("main;a 3")).await.unwrap().id;
    let right = world.upload("right", &cpu("main;b 4")).await.unwrap().id;
    let request = |right_id: &str, kind: Option<&str>| v1::AdHocProfilesDiffRequest {
        stacks: String::new(),
        left_id: left.clone(),
        right_id: right_id.to_owned(),
        profile_type: kind.map(str::to_owned),
        max_nodes: None,
    };
    let response = world.profiles.diff(&world.tenant, request(&right, None)).await.unwrap();
    assert_eq!(
        (response.profile_types, names(&response.flamebearer_profile)),
        (vec!["cpu".to_owned()], ["a", "b", "main", "total"].map(str::to_owned).to_vec())
    );
    let document: Value = serde_json::from_str(&response.flamebearer_profile).unwrap();
    assert_eq!((&document["leftTicks"], &document["rightTicks"]), (&3.into(), &4.into()));
    let heap = ProfileBuilder::heap().time_ns(5).add_sample("main;c", &[1, 2, 3, 4]).gzip();
    let heap = world.upload("heap", &heap).await.unwrap().id;
    let error = world.profiles.diff(&world.tenant, request(&heap, None)).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidArgument);
}

#[tokio::test]
async fn two_files_are_compared_in_the_type_with_which_each_opens() {
    let world = World::new();
    let heap = |values: &[i64]| ProfileBuilder::heap().time_ns(5).add_sample("main;c", values).gzip();
    let left = world.upload("left", &heap(&[1, 2, 3, 4])).await.unwrap();
    let right = world.upload("right", &heap(&[10, 20, 30, 40])).await.unwrap();
    let request = v1::AdHocProfilesDiffRequest { left_id: left.id, right_id: right.id, ..Default::default() };
    let response = world.profiles.diff(&world.tenant, request).await.unwrap();
    assert_eq!(response.profile_type, left.profile_type);
    let document: Value = serde_json::from_str(&response.flamebearer_profile).unwrap();
    assert_eq!((&document["leftTicks"], &document["rightTicks"]), (&4.into(), &40.into()));
}

#[tokio::test]
async fn only_its_own_tenant_deletes_a_file() {
    let world = World::new();
    let kept = world.upload("kept", &cpu("main 1")).await.unwrap().id;
    let id = world.upload("deleted", &cpu("main 1")).await.unwrap().id;
    let delete = async |tenant: &str, id: &str| {
        let request = v1::AdHocProfilesDeleteRequest { id: id.to_owned() };
        world.profiles.delete(&TenantId::parse(tenant).unwrap(), request).await.map(drop).map_err(|error| error.code)
    };
    assert_eq!(delete("b", &kept).await, Ok(()));
    assert_eq!(delete("b", &format!("../../a/adhoc/{kept}")).await, Err(ErrorCode::NotFound));
    assert_eq!([delete("a", &id).await, delete("a", &id).await], [Ok(()), Ok(())]);
    let listed = world.profiles.list(&world.tenant).await.unwrap().profiles;
    assert_eq!(listed.into_iter().map(|one| one.id).collect::<Vec<_>>(), [kept]);
}

#[tokio::test]
async fn our_own_document_can_be_uploaded() {
    let world = World::new();
    let first = world.upload("cpu", &cpu("main;a 3\nmain;b;c 4\nidle 1")).await.unwrap();
    let again = world.upload("cpu.json", first.flamebearer_profile.as_bytes()).await.unwrap();
    let bars = |document: &str| serde_json::from_str::<Value>(document).unwrap()["flamebearer"].clone();
    assert_eq!(bars(&again.flamebearer_profile), bars(&first.flamebearer_profile));
    for damaged in [
        r#"{"flamebearer":{"names":["total"],"levels":[[0,1,0]]}}"#,
        r#"{"flamebearer":{"names":["total"],"levels":[[0,1,0,7]]}}"#,
        r#"{"flamebearer":{"names":["total","a"],"levels":[[0,1,0,0],[5,1,1,1]]}}"#,
        r#"{"version":2,"flamebearer":{"names":[],"levels":[]}}"#,
    ] {
        assert_eq!(
            world.upload("x", damaged.as_bytes()).await.unwrap_err().code,
            ErrorCode::InvalidArgument,
            "{damaged}"
        );
    }
}

#[tokio::test]
async fn what_cannot_be_shown_is_refused() {
    let world = World::new();
    let code = |answer: Result<v1::AdHocProfilesGetResponse, StatusError>| answer.unwrap_err().code;
    assert_eq!(code(world.upload("", &cpu("main 1")).await), ErrorCode::InvalidArgument);
    assert_eq!(code(world.upload(&"n".repeat(129), &cpu("main 1")).await), ErrorCode::InvalidArgument);
    assert_eq!(code(world.upload("x", b"no profile").await), ErrorCode::InvalidArgument);
    assert_eq!(code(world.upload("x", b"\x1f\x8bxx").await), ErrorCode::InvalidArgument);
    let request = v1::AdHocProfilesUploadRequest { name: "x".to_owned(), profile: "*".to_owned(), max_nodes: None };
    assert_eq!(code(world.profiles.upload(&world.tenant, request).await), ErrorCode::InvalidArgument);
    let id = world.upload("x", &cpu("main 1")).await.unwrap().id;
    assert_eq!(code(world.get(&id, Some("wall")).await), ErrorCode::InvalidArgument);
    for unknown in ["", "../x", &id.replace("01", "02"), &id[..26]] {
        assert_eq!(code(world.get(unknown, None).await), ErrorCode::NotFound, "{unknown}");
    }
    assert!(world.profiles.list(&world.tenant).await.unwrap().profiles.len() == 1, "what was refused is not kept");
}

#[tokio::test]
async fn files_can_be_had_as_they_were_sent_by_their_own_tenant() {
    let world = World::new();
    let page = b"{\"flamebearer\":{\"names\":[\"total\",\"<script>\"],\"levels\":[[0,3,0,0],[0,3,3,1]],\"numTicks\":3},\"metadata\":{\"units\":\"samples\"}}";
    let id = world.upload("page.html", page).await.unwrap().id;
    let get = async |tenant: &str, id: &str| {
        let request = Request::get(format!("/api/v1/files/{id}")).header("X-Scope-OrgID", tenant);
        let answer =
            world.profiles.http_routes(TenancyMode::Multi).oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        let (head, body) = answer.into_parts();
        (head, axum::body::to_bytes(body, usize::MAX).await.unwrap())
    };
    let (head, body) = get("a", &id).await;
    assert_eq!((head.status.as_u16(), &body[..]), (200, &page[..]));
    for (name, value) in [("content-type", "application/octet-stream"), ("content-disposition", "attachment")] {
        assert_eq!(head.headers[name], value);
    }
    for (tenant, id) in [("b", id.as_str()), ("a", "01ARZ3NDEKTSV4RRFFQ69G5FAV-61"), ("a", "..%2F..%2Fcatalog")] {
        assert_eq!(get(tenant, id).await.0.status.as_u16(), 404, "{tenant} {id}");
    }
}

#[derive(Debug)]
struct NoQuota;

#[async_trait::async_trait]
impl UploadQuota for NoQuota {
    async fn check(&self, _: &TenantId, _: u64) -> Result<(), StatusError> {
        Ok(())
    }
}
