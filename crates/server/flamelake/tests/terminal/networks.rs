//! Tests commands behind proxies, with self-signed certificates, and on programs with unusual paths.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use flamelake_testkit::ProfileBuilder;

use super::Server;

/// Starts a fake program to scrape. Returns its address, and a channel that receives the path of each request.
#[expect(clippy::disallowed_methods, reason = "the scripted program runs beside the test until its process ends")]
fn program(answer: fn(&str) -> (u16, Vec<u8>)) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, paths) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head: String =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let path = head.split(' ').nth(1).unwrap_or_default();
            let _ = sender.send(path.to_owned());
            let (status, body) = answer(path);
            // The pause simulates the proxy's timeout. An immediate error would not be treated as a timeout.
            if status == 504 {
                std::thread::sleep(Duration::from_millis(1100));
            }
            let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            let _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    (address, paths)
}

/// Runs `flamelake scrape` until `wait` returns. The environment names a proxy, which must not receive any request.
fn scrape(server: &Server, words: &str, wait: impl FnOnce()) {
    let (proxy, seen) = program(|_| (502, Vec::new()));
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    command
        .args(["scrape", "-l", "service_name=shop", "--url", &server.url])
        .args(words.split(' '))
        .stdout(Stdio::null());
    for other in ["NO_PROXY", "no_proxy", "http_proxy", "ALL_PROXY", "all_proxy"] {
        command.env_remove(other);
    }
    let mut child = command.env("HTTP_PROXY", format!("http://{proxy}")).spawn().unwrap();
    wait();
    assert!(
        Command::new("kill").arg(child.id().to_string()).status().unwrap().success() && child.wait().unwrap().success()
    );
    assert_eq!(seen.try_iter().count(), 0);
}

#[test]
fn programs_behind_one_host_give_all_their_profiles() {
    let folder = tempfile::tempdir().unwrap();
    let (address, paths) = program(|path| {
        let profile = match path.split('?').next().unwrap_or_default() {
            "/a/debug/pprof/heap" => {
                return (200, b"heap_v2/1\n  t*: 1: 4096 [0: 0]\n@ 0x11c2\n  t*: 1: 4096 [0: 0]\n".to_vec());
            }
            "/b/debug/pprof/delta_heap" => ProfileBuilder::heap().add_sample("fill", &[1, 500, 1, 64]),
            "/b/debug/pprof/goroutineleak" => {
                ProfileBuilder::new(&[("goroutineleak", "count")]).add_sample("leak", &[7])
            }
            "/b/debug/fgprof" => ProfileBuilder::new(&[("time", "nanoseconds")])
                .period("wallclock", "nanoseconds", 1)
                .add_sample("wait", &[9]),
            _ => return (404, Vec::new()),
        };
        (200, profile.duration_ns(0).encode_uncompressed())
    });
    let server = Server::start(folder.path());
    scrape(&server, &format!("{address}/a {address}/b --interval 1s"), || {
        drop(paths.iter().filter(|it| it.ends_with("delta_heap")).nth(2))
    });
    assert_eq!(server.run(&["query", "labels", "instance"]), format!("{address}/a\n{address}/b\n"));
    for (kind, function) in [("memory", "0x11c"), ("alloc", "fill"), ("goroutineleak", "leak"), ("wall", "wait")] {
        assert!(server.run(&["top", "shop", "-t", kind, "--granularity", "address"]).contains(function), "{kind}");
    }
}

#[test]
fn a_cpu_profile_has_the_length_of_the_address_unless_a_proxy_cuts_it() {
    let folder = tempfile::tempdir().unwrap();
    let (address, paths) = program(|path| {
        (
            if path.ends_with("=4") { 504 } else { 200 },
            ProfileBuilder::cpu().folded_stacks("work 1").encode_uncompressed(),
        )
    });
    let mut lengths = Vec::new();
    scrape(
        &Server::start(folder.path()),
        &format!("{address}/debug/pprof/profile?seconds=4 --profiles cpu --interval 5s"),
        || {
            lengths.extend(paths.iter().filter_map(|path| Some(path.split_once('=')?.1.to_owned())).take(3));
        },
    );
    assert_eq!(lengths, ["1", "4", "2"]);
}

#[test]
fn a_self_signed_certificate_is_trusted_only_for_itself_and_its_name() {
    let (Some(authority), folder) =
        (flamelake_testkit::certificates::TestCertificateAuthority::new("self_signed"), tempfile::tempdir().unwrap())
    else {
        return;
    };
    let run = |program: &str, words: &str| {
        Command::new(program).args(words.split(' ')).current_dir(folder.path()).output().unwrap()
    };
    for name in ["own", "other"] {
        let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -addext subjectAltName=IP:127.0.0.1";
        assert!(run("openssl", &format!("{words} -keyout {name}.key -out {name}.pem")).status.success());
    }
    let files = [
        ("cert-path", folder.path().join("own.pem")),
        ("key-path", folder.path().join("own.key")),
        ("client-ca", authority.certificate_path()),
        ("client-auth", "require".into()),
    ];
    let flags = files.map(|(key, file)| format!("--server.http-tls-{key}={}", file.display()));
    let target = Server::start_with(&folder.path().join("data"), &flags.each_ref().map(String::as_str));
    let client = authority.issue_certificate("client");
    let port = target.url.rsplit(':').next().unwrap();
    let identity =
        format!(" --target-tls-cert {} --target-tls-key {}", client.certificate.display(), client.key.display());
    for (host, trusted, identity, passes) in [
        ("127.0.0.1", "own", &*identity, true),
        ("127.0.0.1", "own", "", false),
        ("127.0.0.1", "other", &identity, false),
        ("localhost", "own", &identity, false),
    ] {
        let words = format!(
            "push https://{host}:{port}/healthz --format lines --dry-run --target-tls-ca {trusted}.pem{identity}"
        );
        let output = run(env!("CARGO_BIN_EXE_flamelake"), &words);
        assert_eq!(output.status.success(), passes, "{words}: {output:?}");
    }
}
