//! `flamelake login`: the user signs in with the browser, and later commands use the session.
//!
//! The browser delivers a code to a local port. The code is useless to other processes, because exchanging it for a session requires a
//! verifier that only this process knows. This is PKCE, as between the server and the identity provider.

use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use flamelake_auth::{pkce_challenge, random_url_safe_text};
use flamelake_wire::admin::{CreateSessionRequest, CreatedSessionToken};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::desktop::open_browser;
use crate::output::terminal::print_to_stdout;
use crate::session;
use crate::target::Target;

/// How long the user has to sign in.
const SIGN_IN_WITHIN: Duration = Duration::from_secs(15 * 60);
const HEAD_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Args)]
pub(crate) struct Login {
    /// Only print the address to open.
    #[arg(long)]
    no_browser: bool,
    /// Delete the saved session instead.
    #[arg(long)]
    forget: bool,
    #[command(flatten)]
    target: Target,
}

impl Login {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let url = self.target.url.trim_end_matches('/').to_owned();
        if self.forget {
            session::save(&url, None)?;
            return print_to_stdout("The saved session was deleted.\n");
        }
        let verifier = random_url_safe_text()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let page = format!("{url}/auth/login?port={port}&challenge={}", pkce_challenge(&verifier));
        print_to_stdout(&format!("Sign in at {page}\n"))?;
        if !self.no_browser {
            open_browser(&page);
        }
        let code = tokio::time::timeout(SIGN_IN_WITHIN, receive_code(&listener))
            .await
            .context("timed out after 15 minutes of waiting for the sign-in in the browser")??;
        let body = json!(CreateSessionRequest { code, verifier }).to_string();
        let answer = self.target.client()?.post_json("auth/token", body).await?;
        let session: CreatedSessionToken =
            serde_json::from_str(&answer).context("cannot read the server's response")?;
        let file = session::save(&url, Some(session.token))?;
        print_to_stdout(&format!("Signed in. Commands for {url} use the session in {}.\n", file.display()))
    }
}

/// Waits for the browser to deliver the code. Other requests get a 404 and are ignored.
async fn receive_code(listener: &TcpListener) -> anyhow::Result<String> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        let head = read_request_head(&mut stream).await;
        let path = head.split_whitespace().nth(1).unwrap_or_default();
        let query = path.strip_prefix("/?").unwrap_or_default();
        let code = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "code");
        let (status, text) = match &code {
            Some(_) => ("200 OK", "You are signed in. Return to the terminal; you can close this page."),
            None => ("404 Not Found", "Not found."),
        };
        let answer = format!(
            "HTTP/1.1 {status}\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}",
            text.len()
        );
        // Ignore write errors, because the browser may already have disconnected.
        let _ = stream.write_all(answer.as_bytes()).await;
        let _ = stream.shutdown().await;
        if let Some((_, code)) = code {
            return Ok(code.into_owned());
        }
    }
}

async fn read_request_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    let mut piece = [0; 1024];
    while head.len() < HEAD_BYTES_MAX && !head.windows(4).any(|end| end == b"\r\n\r\n") {
        match tokio::time::timeout(Duration::from_secs(5), stream.read(&mut piece)).await {
            Ok(Ok(read)) if read > 0 => head.extend_from_slice(&piece[..read]),
            _ => break,
        }
    }
    String::from_utf8_lossy(&head).into_owned()
}
