//! Tests commands behind a balancer that redirects every request to the server.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use super::{Server, profile};

/// Starts a balancer that answers with `status`, and the location that `locate` returns for the path. Returns its URL.
#[expect(clippy::disallowed_methods, reason = "the balancer runs beside the test until its process ends")]
fn start_balancer(status: u16, locate: impl Fn(&str) -> String + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let head: Vec<_> =
                reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            reader.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            let location = locate(head[0].split(' ').nth(1).unwrap());
            let answer = format!(
                "HTTP/1.1 {status} X\r\nlocation: {location}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
            );
            (&stream).write_all(answer.as_bytes()).unwrap();
        }
    });
    url
}

fn redirect_to(server: &Server, status: u16) -> String {
    let target = server.url.clone();
    start_balancer(status, move |path| format!("{target}{path}"))
}

/// Returns the standard error of a command if it fails.
fn run(url: &str, arguments: &[&str]) -> Result<(), String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    let output = command.args(arguments).args(["--url", url]).stdin(Stdio::null()).output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

#[test]
fn a_request_arrives_or_its_error_names_the_redirect() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let file = folder.path().join("cpu.pb");
    std::fs::write(&file, profile()).unwrap();
    let push = |url: &str, status: u16| {
        run(url, &["push", file.to_str().unwrap(), "--now", "-l", &format!("service_name=s{status}")])
    };
    for status in [301, 302, 303] {
        let url = redirect_to(&server, status);
        // As a GET, the request for a delete would list the deletes, and succeed.
        for result in [push(&url, status), run(&url, &["admin", "delete", "create", "shop", "--yes"])] {
            let said = result.unwrap_err();
            assert!(
                said.contains(&format!("redirect ({status} ")) && said.contains(&format!("to {},", server.url)),
                "{said}"
            );
        }
        assert_eq!(run(&url, &["admin", "delete", "list"]), Ok(()), "a request that reads follows the redirect");
    }
    for status in [307, 308] {
        assert_eq!(push(&redirect_to(&server, status), status), Ok(()));
    }
    assert_eq!(server.run(&["query", "labels", "service_name"]), "s307\ns308\n");

    let page = format!("{}/?state=secret", server.url);
    let said = run(&start_balancer(302, move |_| page.clone()), &["admin", "delete", "list"]).unwrap_err();
    assert!(said.contains("with a web page") && !said.contains("secret"), "{said}");
    let said = push(&start_balancer(307, str::to_owned), 307).unwrap_err();
    assert!(said.contains("too many redirects"), "{said}");
    server.stop();
}

#[test]
fn a_token_that_a_redirect_drops_is_not_called_missing() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    let output = command.args(["token", "--for", "*", "--right", "query", "--name", "me"]).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let tokens = folder.path().join("tokens");
    std::fs::write(&tokens, printed.lines().last().unwrap()).unwrap();
    let server =
        Server::start_with(&folder.path().join("data"), &[&format!("--auth.tokens-file={}", tokens.display())]);
    let query = ["query", "types", "--token", printed.lines().next().unwrap()];
    assert_eq!(run(&server.url, &query), Ok(()));
    let said = run(&redirect_to(&server, 308), &query).unwrap_err();
    assert!(said.contains(&format!("redirects to {}, which answered 401", server.url)), "{said}");
    server.stop();
}
