//! Checks how a bucket handles S3 responses that none of the real test stores sends. The responses go through the real
//! client, whose error texts this crate parses.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flamelake_config::{ConfigSection as _, ConfiguredValues, EnvVariableSource, Secret};
use flamelake_object_storage::{Bucket, BucketDependencies, S3Config, StorageConfig, StorageError};
use flamelake_runtime::format_error_chain;
use flamelake_testkit::FakeClock;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

/// A mock response: the status, optionally followed by header lines, and the body.
type Response = (&'static str, &'static str);

/// Starts a mock server and returns its URL. `respond` gets the head and the body of each request.
async fn serve(respond: impl Fn(&str, &str) -> Response + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap().into());
            }
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let mut request_body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            stream.read_exact(&mut request_body).await.unwrap();
            let (status, body) = respond(&head, &String::from_utf8_lossy(&request_body));
            let headers = format!("etag: e\r\nconnection: close\r\ncontent-length: {}", body.len());
            stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    url
}

/// Returns a bucket on a mock server that responds according to the method of the request.
async fn responding(respond: impl Fn(&str) -> Response + Send + 'static) -> Bucket {
    let s3 = S3Config {
        endpoint: serve(move |head, _| respond(head.split(' ').next().unwrap())).await,
        bucket_name: "b".to_owned(),
        access_key_id: Secret::new("id"),
        secret_access_key: Secret::new("secret"),
        ..S3Config::default()
    };
    let request_timeout = Duration::from_secs(5);
    let config =
        StorageConfig { backend: "s3".into(), attempts_max: 1, request_timeout, s3, ..StorageConfig::default() };
    Bucket::open(&config, BucketDependencies::default()).unwrap()
}

/// Opens a bucket on the mock server at `endpoint`. `credentials` are keys of `storage.s3` in YAML.
fn open_s3(endpoint: &str, credentials: &str) -> Bucket {
    let yaml = format!(
        "storage: {{backend: s3, attempts-max: 1, s3: {{endpoint: '{endpoint}', bucket-name: b, {credentials}}}}}"
    );
    let mut values = ConfiguredValues::new(StorageConfig::keys());
    values.add_yaml(&yaml, "the test", &EnvVariableSource::Process).unwrap();
    Bucket::open(&StorageConfig::load(&mut values).unwrap(), BucketDependencies::default()).unwrap()
}

#[tokio::test]
async fn a_renewed_key_is_used_and_a_wrong_one_changes_nothing() {
    let endpoint = serve(|head, _| {
        (
            match (head.contains("Credential=new/"), head.starts_with("GET")) {
                (false, _) => "403 Forbidden",
                (true, true) => "404 Not Found",
                (true, false) => "200 OK",
            },
            "",
        )
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("id");
    std::fs::write(&file, "old\n").unwrap();
    let bucket = open_s3(&endpoint, &format!("access-key-id-file: '{}', secret-access-key: s", file.display()));
    assert!(!bucket.reload_credentials().await.unwrap());
    bucket.put("a", Bytes::new()).await.unwrap_err();

    std::fs::write(&file, "new\n").unwrap();
    assert!(bucket.reload_credentials().await.unwrap());
    bucket.put("a", Bytes::new()).await.unwrap();

    std::fs::write(&file, "unknown").unwrap();
    assert!(bucket.reload_credentials().await.unwrap_err().to_string().contains("the new credentials do not work"));
    std::fs::write(&file, "").unwrap();
    assert!(bucket.reload_credentials().await.unwrap_err().to_string().contains("storage.s3.access-key-id-file"));
    bucket.put("a", Bytes::new()).await.unwrap();
}

#[tokio::test]
async fn a_store_that_cannot_list_from_a_key_is_listed_in_full() {
    let listing = "<ListBucketResult>\
        <Contents><Key>a/2</Key><Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
        <Contents><Key>a/1</Key><Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
        </ListBucketResult>";
    let refusals = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&refusals);
    let endpoint = serve(move |head, _| {
        if !head.contains("start-after") {
            return ("200 OK", listing);
        }
        counted.fetch_add(1, Ordering::Relaxed);
        ("400 Bad Request", "<Error><Code>InvalidRequest</Code></Error>")
    });
    let bucket = open_s3(&endpoint.await, "access-key-id: id, secret-access-key: s");
    for _ in 0..2 {
        let later = bucket.list_after("a/", Some("a/1")).await.unwrap();
        assert_eq!(later.iter().map(|entry| entry.key.as_str()).collect::<Vec<_>>(), ["a/2"]);
    }
    assert_eq!(refusals.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn requests_that_a_store_does_not_have_come_with_a_remedy() {
    // The wording of Google Cloud Storage: <https://github.com/minio/mc/issues/4778>.
    let google =
        "<Error><Code>NotImplemented</Code><Details>POST ?delete is not implemented for objects.</Details></Error>";
    let error = responding(move |_| ("400 Bad Request", google)).await.delete("a").await.unwrap_err().to_string();
    assert!(
        error.contains("AWS_DISABLE_BULK_DELETE=true") && error.contains("POST ?delete is not implemented"),
        "{error}"
    );

    let google = "<Error><Code>InvalidArgument</Code><Details>Cannot create buckets using a POST.</Details></Error>";
    let error = responding(move |_| ("400 Bad Request", google)).await.delete_all(&["a".to_owned()]).await.unwrap_err();
    assert!(error.to_string().contains("storage.backend=gcs"), "{error}");

    let header =
        "<Error><Code>NotImplemented</Code><Message>Header 'x-amz-checksum-sha256' not implemented</Message></Error>";
    let bucket = responding(move |_| ("501 Not Implemented", header)).await;
    let error = bucket.put_if_absent("a", Bytes::new()).await.unwrap_err();
    assert!(error.to_string().contains("AWS_REQUEST_CHECKSUM_CALCULATION=when_required"), "{error}");

    let bucket = responding(|_| ("501 Not Implemented", "")).await;
    let error = bucket.put_if_absent("a", Bytes::new()).await.unwrap_err();
    assert!(error.to_string().contains("log.arbiter: etcd"), "{error}");
    assert!(matches!(bucket.put("a", Bytes::new()).await, Err(StorageError::Other { .. })));
}

#[tokio::test]
async fn a_web_server_is_not_taken_for_a_bucket_without_the_object() {
    let page: &'static str = "<p>Not here.</p>\n".repeat(1000).leak();
    let bucket = responding(move |_| ("404 Not Found", page)).await;
    let text = format_error_chain(&bucket.probe_put_if_absent().await.unwrap_err());
    assert!(text.contains("check the endpoint") && text.len() < 1000, "{text}");
}

#[tokio::test]
async fn patience_with_status_429_ends_at_the_timeout() {
    let bucket = responding(|_| ("429 Too Many Requests", "")).await;
    let text = format_error_chain(&bucket.put("a", Bytes::new()).await.unwrap_err());
    assert!(text.contains("limits the rate of requests") && text.ends_with("/b/a: 429 Too Many Requests)"), "{text}");
}

/// Cloudflare R2 reports a version id for a put although it has no versioning:
/// <https://github.com/rustfs/rustfs/issues/7999>.
#[tokio::test]
async fn a_version_id_that_only_the_put_reports_is_not_versioning() {
    let bucket = responding(|method| match method {
        "PUT" => ("200 OK\r\nx-amz-version-id: 7e6a", ""),
        "GET" => ("200 OK", ""),
        _ => ("200 OK", "<DeleteResult><Deleted><Key>version</Key></Deleted></DeleteResult>"),
    });
    assert!(!bucket.await.keeps_old_object_versions().await.unwrap());
}

fn federated(url: &str, credentials: &Value, clock: &FakeClock) -> Result<Bucket, StorageError> {
    let mut account = json!({"type": "external_account", "audience": "pool", "subject_token_type": "jwt"});
    account["token_url"] = format!("{url}/token").into();
    account.as_object_mut().unwrap().extend(credentials.as_object().unwrap().clone());
    let mut config = StorageConfig { backend: "gcs".into(), attempts_max: 1, ..StorageConfig::default() };
    config.gcs.bucket_name = "b".to_owned();
    config.gcs.endpoint = url.to_owned();
    config.gcs.service_account = Secret::new(account.to_string());
    Bucket::open(&config, BucketDependencies { clock: clock.to_shared_clock(), ..BucketDependencies::default() })
}

/// The requests and responses follow <https://google.aip.dev/auth/4117>.
#[tokio::test]
async fn an_external_account_is_exchanged_for_a_token_of_google() {
    let exchanges = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&exchanges);
    let url = serve(move |head, body| match head.split(' ').nth(1).unwrap() {
        "/subject" if head.contains("metadata: true") => ("200 OK", r#"{"id": "outside"}"#),
        "/token" if body.ends_with("audience=pool&subject_token_type=jwt&subject_token=outside") => {
            counted.fetch_add(1, Ordering::Relaxed);
            ("200 OK", r#"{"access_token": "pool", "expires_in": 600}"#)
        }
        "/impersonate" if head.contains("Bearer pool") => ("200 OK", r#"{"accessToken": "account"}"#),
        "/b/direct" if head.contains("Bearer pool") => ("200 OK", ""),
        "/b/impersonated" if head.contains("Bearer account") => ("200 OK", ""),
        _ => ("400 Bad Request", "invalid_grant"),
    })
    .await;
    let clock = FakeClock::default();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "outside\n").unwrap();
    let bucket = federated(&url, &json!({"credential_source": {"file": file.path()}}), &clock).unwrap();
    for _ in 0..2 {
        bucket.put("direct", Bytes::new()).await.unwrap();
    }
    assert_eq!(exchanges.load(Ordering::Relaxed), 1);
    std::fs::write(&file, "revoked").unwrap();
    clock.advance(Duration::from_secs(301));
    bucket.put("direct", Bytes::new()).await.expect("the old token is still valid");
    clock.advance(Duration::from_secs(300));
    let error = format_error_chain(&bucket.put("direct", Bytes::new()).await.unwrap_err());
    assert!(error.contains("refused to issue a token") && error.contains("invalid_grant"), "{error}");

    let format = json!({"type": "json", "subject_token_field_name": "id"});
    let source = json!({"url": format!("{url}/subject"), "headers": {"Metadata": "true"}, "format": format});
    let account =
        json!({"credential_source": source, "service_account_impersonation_url": format!("{url}/impersonate")});
    federated(&url, &account, &clock).unwrap().put("impersonated", Bytes::new()).await.unwrap();

    let error = federated(&url, &json!({"credential_source": {"executable": {"command": "x"}}}), &clock).unwrap_err();
    assert!(error.to_string().contains("must be a file or a URL"), "{error}");
}

#[tokio::test]
async fn the_project_and_the_lifetime_of_an_external_account_reach_google() {
    let impersonations = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&impersonations);
    let url = serve(move |head, body| match head.split(' ').nth(1).unwrap() {
        "/token" if body.ends_with("&options=%7B%22userProject%22%3A%22billed%22%7D") => {
            ("200 OK", r#"{"access_token": "pool"}"#)
        }
        "/impersonate" if body.contains(r#""lifetime":"600s""#) => {
            counted.fetch_add(1, Ordering::Relaxed);
            ("200 OK", r#"{"accessToken": "account"}"#)
        }
        "/b/key" if head.contains("Bearer account") => ("200 OK", ""),
        _ => ("400 Bad Request", "invalid_request"),
    })
    .await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "outside").unwrap();
    let account = |seconds: u64| {
        json!({
            "credential_source": {"file": file.path()},
            "workforce_pool_user_project": "billed",
            "service_account_impersonation_url": format!("{url}/impersonate"),
            "service_account_impersonation": {"token_lifetime_seconds": seconds},
        })
    };
    let clock = FakeClock::default();
    let bucket = federated(&url, &account(600), &clock).unwrap();
    for renewals in 1..=2 {
        bucket.put("key", Bytes::new()).await.unwrap();
        assert_eq!(impersonations.load(Ordering::Relaxed), renewals);
        clock.advance(Duration::from_secs(301));
    }
    let error = federated(&url, &account(60), &clock).unwrap_err();
    assert!(error.to_string().contains("token_lifetime_seconds must be from 600 to 43200"), "{error}");
}
