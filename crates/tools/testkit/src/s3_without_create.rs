//! Simulates an S3 server without conditional creates, such as Garage. A proxy in front of a real server removes `If-None-Match` from each
//! request and signs the request again, so that every put overwrites.
#![expect(clippy::disallowed_methods, reason = "threads of a server for tests: it needs no runtime")]

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

use aws_lc_rs::{digest, hmac};

use crate::s3_server::TEST_S3_SECRET_KEY;

const HEAD_BYTES_MAX: usize = 64 << 10;
const CONDITION: &str = "if-none-match";

/// The proxy. It listens until the process exits, and handles one request per connection.
#[derive(Debug)]
pub struct AlwaysOverwritingS3Proxy {
    endpoint: String,
}

impl AlwaysOverwritingS3Proxy {
    /// Starts a proxy in front of `server_address`, which is given as `host:port`.
    ///
    /// # Errors
    /// If no port can be bound.
    pub fn start_in_front_of(server_address: &str) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let endpoint = listener.local_addr()?.to_string();
        let server_address = server_address.to_owned();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server_address = server_address.clone();
                // Errors are ignored here, because the client notices the broken connection.
                std::thread::spawn(move || drop(forward(client, &server_address)));
            }
        });
        Ok(Self { endpoint })
    }

    /// The proxy's address as `host:port`.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }
}

fn forward(mut client: TcpStream, server: &str) -> io::Result<()> {
    let (head, rest) = read_head(&mut client)?;
    let mut upstream = TcpStream::connect(server)?;
    upstream.write_all(without_condition(&head).as_bytes())?;
    upstream.write_all(&rest)?;
    let mut from = client.try_clone()?;
    let mut to = upstream.try_clone()?;
    std::thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Write);
    });
    io::copy(&mut upstream, &mut client)?;
    client.shutdown(Shutdown::Both)
}

fn read_head(client: &mut TcpStream) -> io::Result<(String, Vec<u8>)> {
    let mut bytes = Vec::new();
    let mut part = [0; 4096];
    loop {
        if let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") {
            let rest = bytes.split_off(end + 4);
            return Ok((String::from_utf8(bytes).map_err(io::Error::other)?, rest));
        }
        let read = client.read(&mut part)?;
        if read == 0 || bytes.len() > HEAD_BYTES_MAX {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        bytes.extend_from_slice(&part[..read]);
    }
}

/// Rewrites the request line and headers of an HTTP request, leaving out `If-None-Match`. It adds `Connection: close`, because a second
/// request on the connection would pass through unchanged.
fn without_condition(head: &str) -> String {
    let mut lines = head.trim_end().split("\r\n");
    let request = lines.next().unwrap_or_default();
    let headers: Vec<(String, String)> = lines
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .filter(|(name, _)| name != "connection")
        .collect();
    let conditional = headers.iter().any(|(name, _)| name == CONDITION);
    let mut out = format!("{request}\r\nconnection: close\r\n");
    for (name, value) in headers.iter().filter(|(name, _)| name != CONDITION) {
        let value = if conditional && name == "authorization" { sign(request, &headers, value) } else { value.clone() };
        out.push_str(&format!("{name}: {value}\r\n"));
    }
    out + "\r\n"
}

/// Computes the AWS Signature Version 4 of the request without its `If-None-Match` header. The query string is not canonicalised, because a
/// put has none.
fn sign(request: &str, headers: &[(String, String)], authorization: &str) -> String {
    let field = |name: &str| {
        let from = authorization.find(name).map_or(0, |at| at + name.len());
        authorization[from..].split(',').next().unwrap_or_default().trim()
    };
    let scope = field("Credential=");
    let signed = field("SignedHeaders=");
    let header = |name: &str| headers.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value.as_str());
    let signed: Vec<&str> = signed.split(';').filter(|name| *name != CONDITION).collect();
    let mut words = request.split(' ');
    let method = words.next().unwrap_or_default();
    let target = words.next().unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let listed: String = signed.iter().map(|name| format!("{name}:{}\n", header(name))).collect();
    let names = signed.join(";");
    let canonical = format!("{method}\n{path}\n{query}\n{listed}\n{names}\n{}", header("x-amz-content-sha256"));
    let (key_id, scope) = scope.split_once('/').unwrap_or_default();
    let hash = hex::encode(digest::digest(&digest::SHA256, canonical.as_bytes()));
    let text = format!("AWS4-HMAC-SHA256\n{}\n{scope}\n{hash}", header("x-amz-date"));
    let mac = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let mut key = format!("AWS4{TEST_S3_SECRET_KEY}").into_bytes();
    for part in scope.split('/') {
        key = mac(&key, part).as_ref().to_vec();
    }
    let signature = hex::encode(mac(&key, &text));
    format!("AWS4-HMAC-SHA256 Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature}")
}
