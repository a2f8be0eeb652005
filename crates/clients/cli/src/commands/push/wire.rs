//! Sends files in formats other than pprof. They go either to the OTLP route, or to `POST /ingest` with the missing metadata in the query
//! string.

use std::io::Write as _;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use flamelake_client::{CallError, Client};
use flamelake_formats::{ProfileFileFormat, is_compressed, is_short_profile_type_name, quote_label_value};
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::pushes::IngestResponse;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;
use serde_json::Value;
use url::form_urlencoded::Serializer;

use super::Push;

/// Files larger than this are sent compressed, to keep the request small. If a request is far over the server's size limit, the server
/// closes the connection, and the user never sees the error message.
const PLAIN_BYTES_MAX: usize = 8 << 20;
const OTLP_PATH: &str = "v1development/profiles";

/// A prepared POST request.
#[derive(Clone, Debug)]
pub(super) struct Post {
    path: String,
    content_type: &'static str,
    body: Bytes,
    answer: ResponseFormat,
}

/// The format of the server's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ResponseFormat {
    /// The response of `/ingest`, which is empty if everything was stored.
    Ingest,
    Protobuf,
    Json,
}

/// OTLP's `ExportProfilesServiceResponse`.
#[derive(Clone, PartialEq, prost::Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected_profiles: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}

/// Prepares the POST request for a file. `file` has its original bytes, and `plain` its decompressed bytes.
pub(super) fn post(push: &Push, format: ProfileFileFormat, file: &Bytes, plain: Bytes) -> anyhow::Result<Post> {
    let (path, content_type, answer) = match format {
        // An OTLP file contains its own labels and times, and goes to the OTLP route. If the user overrides them with flags, the file goes
        // to `/ingest` like the other formats.
        ProfileFileFormat::Otlp if is_plain(push) => {
            (OTLP_PATH.to_owned(), "application/x-protobuf", ResponseFormat::Protobuf)
        }
        ProfileFileFormat::OtlpJson if is_plain(push) => {
            (OTLP_PATH.to_owned(), "application/json", ResponseFormat::Json)
        }
        _ => (ingest_path(push, format)?, "application/octet-stream", ResponseFormat::Ingest),
    };
    let body = match plain.len() {
        _ if answer != ResponseFormat::Ingest => plain,
        ..PLAIN_BYTES_MAX => plain,
        _ if is_compressed(file) => file.clone(),
        _ => {
            let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
            packer.write_all(&plain)?;
            packer.finish()?.into()
        }
    };
    Ok(Post { path, content_type, body, answer })
}

fn is_plain(push: &Push) -> bool {
    push.labels.is_empty() && !push.now
}

/// Builds the path and query string for `/ingest`. The parameter `name` has the form `service.kind{label=value,…}`.
fn ingest_path(push: &Push, format: ProfileFileFormat) -> anyhow::Result<String> {
    let service = push.label("service_name").unwrap_or("unknown_service");
    let kind = kind(push, format)?;
    let is_app = |c: char| c.is_ascii_alphanumeric() || "_./-".contains(c);
    let ends_in_kind = || service.rsplit_once('.').is_some_and(|(_, end)| is_short_profile_type_name(end));
    // For these formats, the server reads a suffix such as `.cpu` as the kind of profile. It would therefore misread a service that is
    // named `shop.cpu`.
    let is_misleading = accepts_kind(format) && kind.is_none() && ends_in_kind();
    // The `name` parameter of `/ingest` starts with an application name, normally the service name. If the service name has characters that
    // are not allowed there, or would be misread, send the placeholder `push` instead. The label `service_name` still carries the real
    // name.
    let is_name = service.chars().all(is_app) && !is_misleading;
    let mut name = if is_name { service.to_owned() } else { "push".to_owned() };
    if let Some(kind) = kind {
        name = format!("{name}.{kind}");
    }
    let mut labels = Vec::new();
    for (label, value) in &push.labels {
        if label == "__name__" {
            bail!(
                "the label `__name__` can be set only for pprof files, but this file has the format {}: remove the label. For formats that do not record what they measure, such as folded, use `--kind` instead",
                format.name()
            );
        }
        labels.push(format!("{label}={}", quote_label_value(value)));
    }
    if push.no_subtract && matches!(format, ProfileFileFormat::GoText | ProfileFileFormat::Jemalloc) {
        labels.push("__delta__=false".to_owned());
    }
    let name = format!("{name}{{{}}}", labels.join(","));
    let mut query = Serializer::new(String::new());
    query.append_pair("name", &name).append_pair("format", format.name());
    query.extend_pairs(push.sample_rate.map(|rate| ("sampleRate", rate.to_string())));
    query.append_pair("spyName", "flamelake-push");
    if let Some(duration) = push.duration {
        let until_ms = SystemClock::shared().unix_nanos() / 1_000_000;
        query
            .append_pair("from", &until_ms.saturating_sub(duration.as_millis() as i64).to_string())
            .append_pair("until", &until_ms.to_string());
    } else if push.now {
        query.append_pair("now", "true");
    }
    Ok(format!("ingest?{}", query.finish()))
}

/// Whether a format leaves open what it measures.
fn accepts_kind(format: ProfileFileFormat) -> bool {
    use ProfileFileFormat::{Callgrind, Folded, Lines, Pstats, Speedscope, Tree, Trie};
    matches!(format, Folded | Lines | Tree | Trie | Speedscope | Pstats | Callgrind)
}

/// Returns the profile kind for the `name` parameter of `/ingest`. Without one, the server chooses the default.
pub(super) fn kind(push: &Push, format: ProfileFileFormat) -> anyhow::Result<Option<&str>> {
    let kind = push.kind.as_deref().filter(|_| accepts_kind(format));
    if let Some(unknown) = kind.filter(|kind| !is_short_profile_type_name(kind)) {
        bail!(
            "--kind {unknown:?} is unknown: {} files measure cpu, wall, off_cpu, inuse_space, alloc_space, mutex_duration, block_duration or \
             another kind listed in docs/ingest.md",
            format.name()
        );
    }
    Ok(kind)
}

impl Post {
    /// Sends the request, and returns the server's messages about parts that it skipped.
    pub(super) async fn send(&self, client: &Client) -> Result<Vec<String>, CallError> {
        let answer = client.post_body(&self.path, self.content_type, self.body.clone()).await?;
        let refused = |message| Err(CallError::Refused { code: "invalid_argument".to_owned(), message });
        if self.answer == ResponseFormat::Ingest {
            return match parse_ingest_response(&answer).context("cannot read the server's response")? {
                IngestResponse { stored: 0, skipped, .. } => {
                    refused(format!("the server stored nothing: {}", skipped.join("; ")))
                }
                IngestResponse { skipped, warnings, .. } => Ok([skipped, warnings].concat()),
            };
        }
        match self.answer.rejected(answer).context("cannot read the server's response")? {
            (0, warning) => Ok(Some(warning).filter(|warning| !warning.is_empty()).into_iter().collect()),
            (profiles, why) => refused(format!("the server rejected {profiles} of its profiles: {why}")),
        }
    }
}

/// Parses the response of `/ingest`. An empty body means that everything was stored.
fn parse_ingest_response(answer: &[u8]) -> anyhow::Result<IngestResponse> {
    if answer.is_empty() {
        return Ok(IngestResponse { stored: 1, skipped: Vec::new(), warnings: Vec::new() });
    }
    Ok(serde_json::from_slice(answer)?)
}

impl ResponseFormat {
    /// Returns the number of rejected profiles and the reason.
    fn rejected(self, answer: Bytes) -> anyhow::Result<(i64, String)> {
        match self {
            Self::Ingest => Ok((0, String::new())),
            Self::Protobuf => {
                let partial = ExportResponse::decode(answer)?.partial_success.unwrap_or_default();
                Ok((partial.rejected_profiles, partial.error_message))
            }
            Self::Json => {
                let answer: Value = serde_json::from_slice(&answer)?;
                let profiles = &answer["partialSuccess"]["rejectedProfiles"];
                let why = &answer["partialSuccess"]["errorMessage"];
                // Protobuf's JSON mapping writes 64-bit integers as strings.
                let profiles = profiles.as_i64().or_else(|| profiles.as_str()?.parse().ok()).unwrap_or_default();
                Ok((profiles, why.as_str().unwrap_or_default().to_owned()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::pprof_endpoint::Credentials;
    use crate::target::Target;

    fn path(labels: &[(&str, &str)], format: ProfileFileFormat) -> Result<String, String> {
        let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let push = Push {
            files: Vec::new(),
            format: None,
            kind: Some("wall".to_owned()),
            sample_rate: Some(99),
            duration: None,
            labels,
            now: false,
            no_subtract: false,
            dry_run: false,
            credentials: Credentials::default(),
            target: Target::default(),
        };
        post(&push, format, &Bytes::new(), Bytes::new()).map(|post| post.path).map_err(|error| error.to_string())
    }

    #[test]
    fn what_a_format_does_not_say_stands_in_the_query() {
        for (labels, format, wanted) in [
            (&[("service_name", "a")][..], ProfileFileFormat::Folded, "a.wall{service_name=a}&format=folded"),
            (&[("service_name", "a"), ("k", "v w")], ProfileFileFormat::Jfr, "a{service_name=a,k=v+w}&format=jfr"),
            (&[("service_name", "ö")], ProfileFileFormat::Trie, "push.wall{service_name=ö}&format=trie"),
            (&[], ProfileFileFormat::Speedscope, "unknown_service.wall{}&format=speedscope"),
            (&[("service_name", "a")], ProfileFileFormat::Otlp, "a{service_name=a}&format=otlp"),
            (
                &[("k", "b,c}"), ("l", " "), ("m", r#""\""#)],
                ProfileFileFormat::Jfr,
                r#"unknown_service{k="b,c}",l=" ",m="\"\\\""}&format=jfr"#,
            ),
        ] {
            let path = path(labels, format).unwrap();
            let name: String = form(&path);
            assert_eq!(name, format!("name={}&sampleRate=99&spyName=flamelake-push", wanted.replace('+', " ")));
        }
    }

    fn form(path: &str) -> String {
        let query = path.strip_prefix("ingest?").unwrap();
        let pairs = url::form_urlencoded::parse(query.as_bytes()).map(|(key, value)| format!("{key}={value}"));
        pairs.collect::<Vec<_>>().join("&")
    }

    #[test]
    fn a_speedscope_file_says_itself_what_it_measures() {
        for (service, format, wanted) in [
            ("a", ProfileFileFormat::Speedscope, "a{"),
            ("a.cpu", ProfileFileFormat::Speedscope, "push{"),
            ("a.b", ProfileFileFormat::Speedscope, "a.b{"),
            ("a", ProfileFileFormat::Folded, "a{"),
            ("a.wall", ProfileFileFormat::Folded, "push{"),
        ] {
            let push = Push::for_current_profile(Path::new("x"), service, Target::default());
            let post = post(&push, format, &Bytes::new(), Bytes::new()).unwrap();
            let name = form(&post.path);
            assert!(name.starts_with(&format!("name={wanted}")), "{service}: {name}");
        }
    }

    #[test]
    fn what_cannot_be_said_is_refused() {
        let told = path(&[("__name__", "x")], ProfileFileFormat::Jfr).unwrap_err();
        assert_eq!(
            told,
            "the label `__name__` can be set only for pprof files, but this file has the format jfr: remove the label. For formats that do not record what they measure, such as folded, use `--kind` instead"
        );
    }

    #[test]
    fn an_unknown_kind_is_no_cpu_time() {
        let push =
            Push { kind: Some("heap".to_owned()), ..Push::for_current_profile(Path::new("x"), "a", Target::default()) };
        let error = post(&push, ProfileFileFormat::Folded, &Bytes::new(), Bytes::new()).unwrap_err().to_string();
        assert!(error.starts_with("--kind \"heap\" is unknown: folded files measure cpu, wall"), "{error}");
        assert!(post(&push, ProfileFileFormat::Jfr, &Bytes::new(), Bytes::new()).is_ok());
    }

    #[test]
    fn what_is_left_out_is_told() {
        let told = |answer: &str| parse_ingest_response(answer.as_bytes()).map(|told| (told.stored, told.skipped)).ok();
        assert_eq!(told(""), Some((1, Vec::new())));
        assert_eq!(told(r#"{"stored":2,"skipped":["line 3"]}"#), Some((2, vec!["line 3".to_owned()])));
        assert_eq!(told("<html>"), None);
    }

    #[test]
    fn partial_success_is_told() {
        let partial = PartialSuccess { rejected_profiles: 2, error_message: "old".to_owned() };
        let protobuf = ExportResponse { partial_success: Some(partial) }.encode_to_vec();
        let json = br#"{"partialSuccess":{"rejectedProfiles":"2","errorMessage":"old"}}"#.to_vec();
        for (answer, body) in [(ResponseFormat::Protobuf, protobuf), (ResponseFormat::Json, json)] {
            assert_eq!(answer.rejected(body.into()).unwrap(), (2, "old".to_owned()));
        }
        for (answer, body) in
            [(ResponseFormat::Protobuf, ""), (ResponseFormat::Json, "{}"), (ResponseFormat::Ingest, "")]
        {
            assert_eq!(answer.rejected(body.into()).unwrap().0, 0);
        }
    }
}
