//! Tests of which members can call each other: with the cluster's secret, with their own certificates, and while they change from one to
//! the other.

use std::sync::Arc;

use flamelake_rpc::TenancyMode;
use flamelake_rpc::peer::{PeerChannels, PeerConfig, is_connect_error};
use flamelake_rpc::tls::{ClusterSecret, GrpcTlsConfig, MemberTls, PeerTlsConfig, SecretCertificate};
use flamelake_testkit::certificates::{CertificateFiles, TestCertificateAuthority};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::support::TestServer;
use crate::tls::{get, text};

/// A port and a caller. Without `tls`, both use plain text, as in release 0.8.0.
struct Member {
    tls: Option<MemberTls>,
    server: TestServer,
}

impl Member {
    async fn plain() -> Self {
        Self { tls: None, server: TestServer::start(TenancyMode::Single).await }
    }

    async fn new(port: &GrpcTlsConfig, calls: &PeerTlsConfig, secret: &ClusterSecret) -> Self {
        let tls = MemberTls::open(port, calls).unwrap();
        tls.set_secret(secret).unwrap();
        let server = TestServer::start_with_tls(TenancyMode::Single, Arc::clone(&tls.acceptor)).await;
        Self { tls: Some(tls), server }
    }

    async fn with_secret(secret: &ClusterSecret) -> Self {
        Self::new(&GrpcTlsConfig::default(), &PeerTlsConfig::default(), secret).await
    }

    fn tls(&self) -> &MemberTls {
        self.tls.as_ref().unwrap()
    }

    /// Calls `other` over a new connection.
    async fn call(&self, other: &Self) -> Result<(), tonic::Status> {
        let connector = self.tls.as_ref().map(|tls| Arc::clone(&tls.connector));
        let channels = PeerChannels::new(PeerConfig::default()).with_tls(connector);
        let channel = channels.channel(&other.server.address.to_string()).unwrap();
        HealthClient::new(channel).check(HealthCheckRequest::default()).await.map(drop)
    }
}

/// Lets each member call each member. Returns one word per caller, with `y` for a call that has succeeded.
async fn call_all(members: &[&Member]) -> Vec<String> {
    let mut rows = Vec::new();
    for caller in members {
        let mut row = String::new();
        for other in members {
            row.push(if caller.call(other).await.is_ok() { 'y' } else { '-' });
        }
        rows.push(row);
    }
    rows
}

fn port_files(own: &CertificateFiles, client_ca: &TestCertificateAuthority) -> GrpcTlsConfig {
    GrpcTlsConfig {
        cert_path: text(&own.certificate),
        key_path: text(&own.key),
        client_ca: text(&client_ca.certificate_path()),
        client_auth: "require".into(),
    }
}

fn call_files(own: &CertificateFiles, trusted: &TestCertificateAuthority) -> PeerTlsConfig {
    PeerTlsConfig {
        ca_path: text(&trusted.certificate_path()),
        cert_path: text(&own.certificate),
        key_path: text(&own.key),
        ..PeerTlsConfig::default()
    }
}

#[tokio::test]
async fn only_members_with_the_same_secret_call_each_other() {
    let secret = ClusterSecret::generate().unwrap();
    let (a, b) = (Member::with_secret(&secret).await, Member::with_secret(&secret).await);
    let other = Member::with_secret(&ClusterSecret::generate().unwrap()).await;
    // This one has the certificate, which every caller is shown, and trusts it. But it lacks the key.
    let mut copied = ClusterSecret::generate().unwrap();
    copied.trusted.clone_from(&secret.trusted);
    let impostor = Member::with_secret(&copied).await;
    let plain = Member::plain().await;
    assert_eq!(call_all(&[&a, &b, &other, &impostor, &plain]).await, ["yy---", "yy---", "--y--", "-----", "----y"]);
    assert!(is_connect_error(&a.call(&other).await.unwrap_err()), "no request was sent");
    assert!(!a.tls().acceptor.has_files() && !a.tls().connector.has_files());
}

#[tokio::test]
async fn a_secret_is_replaced_in_three_steps() {
    let [old, new] = [(); 2].map(|()| SecretCertificate::generate().unwrap());
    let steps = [(&old, vec![&old]), (&old, vec![&old, &new]), (&new, vec![&old, &new]), (&new, vec![&new])];
    let mut members = Vec::new();
    for (presented, trusted) in steps {
        let secret = ClusterSecret { presented: presented.clone(), trusted: trusted.into_iter().cloned().collect() };
        members.push(Member::with_secret(&secret).await);
    }
    assert_eq!(call_all(&members.iter().collect::<Vec<_>>()).await, ["yy--", "yyy-", "-yyy", "--yy"]);

    let mismatched = SecretCertificate { key: new.key, ..old.clone() };
    assert!(members[0].tls().set_secret(&ClusterSecret { presented: mismatched, trusted: vec![old] }).is_err());
    members[0].call(&members[1]).await.expect("the last valid secret stays in use");
}

#[tokio::test]
async fn members_without_a_certificate_are_admitted_for_a_time_and_then_disconnected() {
    let member = Member::with_secret(&ClusterSecret::generate().unwrap()).await;
    let plain = Member::plain().await;
    member.tls().set_admits_unauthenticated(true);
    assert_eq!(call_all(&[&member, &plain]).await, ["yy", "yy"]);

    let mut open = TcpStream::connect(member.server.address).await.unwrap();
    open.write_all(b"GET /plain HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut status = [0; 12];
    open.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    member.tls().set_admits_unauthenticated(false);
    let closed = tokio::time::timeout(std::time::Duration::from_secs(60), open.read_to_end(&mut Vec::new())).await;
    closed.expect("the connection is closed before it would time out").unwrap();
    assert_eq!(call_all(&[&member, &plain]).await, ["y-", "-y"]);
}

#[tokio::test]
async fn peers_call_over_mutual_tls_and_strangers_are_refused() {
    let (Some(authority), Some(other)) =
        (TestCertificateAuthority::new("tls port"), TestCertificateAuthority::new("tls port"))
    else {
        return;
    };
    let secret = ClusterSecret::generate().unwrap();
    let good = authority.issue_certificate("good");
    let port = port_files(&good, &authority);
    let server = Member::new(&port, &call_files(&good, &authority), &secret).await;
    let check = async |calls: PeerTlsConfig| Member::new(&port, &calls, &secret).await.call(&server).await;
    check(call_files(&good, &authority)).await.unwrap();
    check(PeerTlsConfig { server_name: "localhost".to_owned(), ..call_files(&good, &authority) }).await.unwrap();
    // The server does not trust this client certificate.
    assert!(check(call_files(&other.issue_certificate("bad"), &authority)).await.is_err());
    // The client does not trust the server, or the server has another name. In both cases no request was sent.
    let wrong_name = PeerTlsConfig { server_name: "another".to_owned(), ..call_files(&good, &authority) };
    for calls in [call_files(&good, &other), wrong_name] {
        assert!(is_connect_error(&check(calls).await.unwrap_err()));
    }
}

#[tokio::test]
async fn a_port_with_a_certificate_but_no_client_ca_requires_the_secret() {
    let Some(authority) = TestCertificateAuthority::new("tls port") else { return };
    let own = authority.issue_certificate("member");
    let port = GrpcTlsConfig { client_ca: String::new(), client_auth: "none".into(), ..port_files(&own, &authority) };
    let calls = call_files(&own, &authority);
    let member = Member::new(&port, &calls, &ClusterSecret::generate().unwrap()).await;
    let other = Member::new(&port, &calls, &ClusterSecret::generate().unwrap()).await;
    assert_eq!(call_all(&[&member, &other]).await, ["y-", "-y"]);
    let admits_stranger =
        async || get(member.server.address, &authority, None).await.is_ok_and(|it| it.ends_with("fine"));
    assert!(!admits_stranger().await);
    member.tls().set_admits_unauthenticated(true);
    assert!(admits_stranger().await);
}

#[tokio::test]
async fn a_member_with_optional_tls_works_with_members_before_and_after_the_switch() {
    let Some(authority) = TestCertificateAuthority::new("tls port") else { return };
    let secret = ClusterSecret::generate().unwrap();
    let own = authority.issue_certificate("member");
    let port = port_files(&own, &authority);
    let calls = PeerTlsConfig { optional: true, ..call_files(&own, &authority) };
    let plain = Member::plain().await;
    let before = Member::with_secret(&secret).await;
    let optional = Member::new(&port, &calls, &secret).await;
    let after = Member::new(&port, &call_files(&own, &authority), &secret).await;
    let members = [&plain, &before, &optional, &after];
    assert_eq!(call_all(&members).await, ["y---", "-yy-", "-yyy", "--yy"]);
    for member in [&before, &optional, &after] {
        member.tls().set_admits_unauthenticated(true);
    }
    assert_eq!(call_all(&members).await, ["yyy-", "yyy-", "yyyy", "--yy"]);

    let wrong_name = Member::new(&port, &PeerTlsConfig { server_name: "another".to_owned(), ..calls }, &secret).await;
    assert!(wrong_name.call(&before).await.is_ok());
    assert!(wrong_name.call(&optional).await.is_err() && wrong_name.call(&after).await.is_err());
}
