//! Tests promise P5 of `ARCHITECTURE.md` with a memory limit of 512 MiB. Requests that are small on the wire but huge once decoded are
//! rejected quickly with a suitable code, and the process neither exceeds the limit nor exits.

use std::io::Write as _;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flamelake_integration_tests::client::gzip;
use flamelake_integration_tests::pushes::push_cpu;
use flamelake_integration_tests::{Server, ServerOptions, now_ns};
use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde_json::json;

const MIB: usize = 1 << 20;
/// The highest resident memory that the process may reach: one eighth below its limit.
const PEAK_BYTES_MAX: u64 = 448 << 20;
/// How many new memory pages of 4 KiB the server may touch while it rejects one request. Decoding such a request completely would touch
/// gigabytes.
const PAGES_MAX: u64 = (512 << 20) / 4096;

const PUSH: &str = "/push.v1.PusherService/Push";
const EXPORT: &str = "/v1development/profiles";
const LABEL_NAMES: &str = "/querier.v1.QuerierService/LabelNames";
const HEALTH: &str = "/grpc.health.v1.Health/Check";
const UPLOAD: &str = "/adhocprofiles.v1.AdHocProfileService/Upload";

const PROTO: &str = "application/proto";
const JSON: &str = "application/json";

/// A request that is small when compressed, but needs a lot of memory to decode.
struct ExpandingRequest {
    what: &'static str,
    path: &'static str,
    content_type: &'static str,
    /// The uncompressed body.
    body: Vec<u8>,
}

/// Repeats an empty message in field 1 until the encoding is `bytes` long.
fn empty_messages(bytes: usize) -> Vec<u8> {
    [0x0a, 0].repeat(bytes / 2)
}

fn varint(mut value: usize) -> Vec<u8> {
    let mut out = Vec::new();
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
    out
}

/// Encodes a length-delimited field: bytes or a message.
fn field(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag << 3 | 2], &varint(content.len())[..], content].concat()
}

fn upload(file: &[u8]) -> Vec<u8> {
    json!({"name": "large", "profile": STANDARD.encode(gzip(file))}).to_string().into_bytes()
}

/// Builds a profile whose samples differ only in their outermost frame. It compresses very well, but its stacks share no tree node.
fn deep_profile() -> Vec<u8> {
    let id = |field: u8, id: usize| [&[field << 3], &varint(id)[..]].concat();
    let strings = ["", "cpu", "nanoseconds"].iter().flat_map(|text| field(6, text.as_bytes()));
    let tail = vec![1_u8; 20_000];
    let mut profile = field(1, &[id(1, 1), id(2, 2)].concat());
    profile.extend(strings);
    for at in 1..2000 {
        profile.extend(field(6, at.to_string().as_bytes()));
        profile.extend(field(5, &[id(1, at), id(2, at + 2)].concat()));
        profile.extend(field(4, &[id(1, at), field(4, &id(1, at))].concat()));
        profile.extend(field(2, &[field(1, &[&tail[..], &varint(at)].concat()), field(2, &[1])].concat()));
    }
    profile
}

fn requests() -> Vec<ExpandingRequest> {
    let small = |what, path, content_type, body| ExpandingRequest { what, path, content_type, body };
    let proto = |what, path, body| small(what, path, PROTO, body);
    let many = |one: &str, count: usize| one.repeat(count);
    let stacks: String = (0..2_000_000).map(|at| format!("a;{at} 1\n")).collect();
    let levels = format!("[[0,9,0,0]{}]", many(",[0,9,0,0]", 3_000_000));
    // The dictionary of a request without profiles is never read.
    let one_profile = field(1, &field(2, &field(2, &[])));
    vec![
        proto("a push of empty series", PUSH, empty_messages(64 * MIB)),
        proto("a push of one series with empty labels", PUSH, field(1, &empty_messages(64 * MIB))),
        proto("OTLP with empty resources", EXPORT, empty_messages(250 * MIB)),
        proto("OTLP with fewer empty resources", EXPORT, empty_messages(60 * MIB)),
        proto("OTLP with empty texts", EXPORT, [one_profile, field(2, &[0x2a, 0].repeat(30 * MIB))].concat()),
        small("a push in JSON", PUSH, JSON, format!(r#"{{"series":[{}{{}}]}}"#, many("{},", 10_000_000)).into()),
        small(
            "what is no push in JSON",
            PUSH,
            JSON,
            format!(r#"{{"x":[{}1]}}"#, many(r#"{"a":1},"#, 7_000_000)).into(),
        ),
        proto("label names with a query token", LABEL_NAMES, empty_messages(64 * MIB)),
        proto("health without a token", HEALTH, empty_messages(64 * MIB)),
        small("a file of empty mappings", UPLOAD, JSON, upload(&[0x1a, 0].repeat(31 * MIB))),
        small("a file of distinct stacks", UPLOAD, JSON, upload(stacks.as_bytes())),
        small("a file of deep stacks", UPLOAD, JSON, upload(&deep_profile())),
        small("a file of zeros", UPLOAD, JSON, upload(&vec![0; 250 * MIB])),
        small(
            "a flame graph of many levels",
            UPLOAD,
            JSON,
            json!({
                "name": "large",
                "profile": STANDARD.encode(format!(r#"{{"flamebearer":{{"names":["a"],"levels":{levels}}}}}"#)),
            })
            .to_string()
            .into_bytes(),
        ),
    ]
}

async fn start_limited(options: ServerOptions) -> anyhow::Result<Server> {
    Server::start(options.flag("memory.limit=512MiB")).await
}

/// Checks that the server stayed below its memory bound, is still ready, and has released the request's memory.
async fn expect_within_bounds(server: &Server, what: &str) -> anyhow::Result<()> {
    let peak = server.peak_memory_bytes()?;
    ensure!(peak < PEAK_BYTES_MAX, "{what}: the process held {} MiB", peak >> 20);
    ensure!(server.client().get_status("/ready").await? == 200, "{what}: not ready");
    // The server may release the memory just after it has sent the response.
    let is_released = async || Ok(server.metric("flamelake_request_memory_bytes").await? < MIB as f64);
    flamelake_integration_tests::wait_until(&format!("{what}: the request's memory is released"), is_released).await
}

#[tokio::test]
async fn small_requests_that_become_large_are_refused_at_once() -> anyhow::Result<()> {
    let server = start_limited(ServerOptions::new()).await?;
    let client = server.client();
    for ExpandingRequest { what, path, content_type, body } in requests() {
        let packed = gzip(&body);
        drop(body);
        let headers = [("content-type", content_type), ("content-encoding", "gzip")];
        let before = server.page_faults()?;
        let (status, _, answer) = client.post(path, &headers, packed).await.with_context(|| what)?;
        let pages = server.page_faults()? - before;
        let answer = String::from_utf8_lossy(&answer);
        ensure!([429, 503].contains(&status), "{what}: {status} {answer}");
        ensure!(answer.chars().any(|char| char.is_ascii_digit()), "{what}: no limit is named: {answer}");
        expect_within_bounds(&server, what).await?;
        ensure!(pages < PAGES_MAX, "{what}: the refusal touched {pages} pages");
    }
    ensure!(server.metric("flamelake_memory_refusals_total").await? > 0.0, "no refusal was counted");
    push_cpu(&client, "after", "main 1", now_ns()).await?;
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

/// Builds an ELF file with a compressed `.debug_info` section that expands to `unpacked` zero bytes.
fn elf(unpacked: usize) -> Vec<u8> {
    let half = |value: u16| value.to_le_bytes().to_vec();
    let word = |value: u32| value.to_le_bytes().to_vec();
    let long = |value: usize| (value as u64).to_le_bytes().to_vec();
    let mut packed = ZlibEncoder::new([word(1), word(0), long(unpacked), long(1)].concat(), Compression::fast());
    let zeros = vec![0; MIB];
    for _ in 0..unpacked / MIB {
        packed.write_all(&zeros).expect("a Vec takes every byte");
    }
    let packed = packed.finish().expect("a Vec takes every byte");
    let names = b"\0.debug_info\0.shstrtab\0";
    let head = 64;
    let sections = 64 + packed.len() + names.len();
    let ident = [&b"\x7fELF\x02\x01\x01"[..], &[0; 9]].concat();
    let header = [
        ident,
        [half(3), half(62), word(1), long(0), long(0), long(sections), word(0)].concat(),
        [half(64), half(56), half(0), half(64), half(3), half(2)].concat(),
    ];
    let section = |name, kind, flags, offset, bytes| {
        [word(name), word(kind), long(flags), long(0), long(offset), long(bytes), word(0), word(0), long(1), long(0)]
            .concat()
    };
    let table = [
        section(0, 0, 0, 0, 0),
        section(1, 1, 0x800, head, packed.len()),
        section(13, 3, 0, head + packed.len(), names.len()),
    ];
    [header.concat(), packed, names.to_vec(), table.concat()].concat()
}

#[tokio::test]
async fn debug_information_that_unpacks_to_gigabytes_is_refused() -> anyhow::Result<()> {
    const SERVICE: &str = "debuginfo.v1alpha1.DebuginfoService";
    let server = start_limited(ServerOptions::new()).await?;
    let client = server.client();
    let begun =
        client.json(&format!("{SERVICE}/ShouldInitiateUpload"), &json!({"file": {"gnuBuildId": "abcd"}})).await?;
    ensure!(begun.1["shouldInitiateUpload"] == true, "{begun:?}");
    // The decompressed section is larger than the server's memory budget allows, but below the size limit for sections.
    let uploaded = client.post("/debuginfo.v1alpha1.DebuginfoService/Upload/abcd", &[], elf(250 * MIB)).await?;
    ensure!(uploaded.0 == 200, "{uploaded:?}");
    let before = server.page_faults()?;
    let (status, answer) = client.json(&format!("{SERVICE}/UploadFinished"), &json!({"gnuBuildId": "abcd"})).await?;
    let pages = server.page_faults()? - before;
    ensure!(pages < PAGES_MAX / 8, "the section was unpacked: the refusal touched {pages} pages");
    ensure!((status, &answer["code"]) == (429, &json!("resource_exhausted")), "{status} {answer}");
    ensure!(answer["message"].as_str().is_some_and(|text| text.contains("memory")), "{answer}");
    expect_within_bounds(&server, "debug information").await
}

/// The agents and users of a large fleet can cause a burst of large uploads at the same time.
#[tokio::test]
async fn many_large_uploads_at_once_are_taken_or_refused() -> anyhow::Result<()> {
    let server = start_limited(ServerOptions::new().high_rate_limits()).await?;
    let client = server.client();
    // Random bytes do not compress, so the body is just as large on the wire.
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut noise = Vec::with_capacity(30 * MIB);
    for _ in 0..30 * MIB / 8 {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        noise.extend_from_slice(&state.to_le_bytes());
    }
    let body =
        field(1, &[field(1, &[field(1, b"__name__"), field(2, b"x")].concat()), field(2, &field(1, &noise))].concat());
    let send = || client.post(PUSH, &[("content-type", PROTO)], body.clone());
    let answers = futures::future::join_all((0..40).map(|_| send())).await;
    // Transport errors are ignored, because the server may close the connection while the client is still sending.
    for (status, _, answer) in answers.into_iter().flatten() {
        ensure!([400, 429, 503].contains(&status), "{status} {}", String::from_utf8_lossy(&answer));
    }
    expect_within_bounds(&server, "uploads").await?;
    push_cpu(&client, "after", "main 1", now_ns()).await
}
