//! TLS (`docs/security.md`) in a cluster where every connection is encrypted, and internal ones are mutually authenticated. Certificates
//! and CAs are replaced while it runs, and a process with an untrusted certificate is rejected.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, server, wait_until};
use flamelake_testkit::certificates::TestCertificateAuthority;

/// The TLS files that all processes of a test are configured with. The tests replace their contents.
const FILES: [&str; 3] = ["ca.pem", "own.pem", "own.key"];

/// Writes the CA certificate, and a newly issued certificate with its key, to `FILES` in `folder`.
fn install(folder: &Path, authority: &TestCertificateAuthority, name: &str) -> anyhow::Result<()> {
    let own = authority.issue_certificate(name);
    for (file, from) in FILES.iter().zip([authority.certificate_path(), own.certificate, own.key]) {
        std::fs::copy(from, folder.join(file))?;
    }
    Ok(())
}

fn public_options(folder: &Path) -> ServerOptions {
    let [ca, own, key] = FILES.map(|file| folder.join(file));
    let certificate = format!("server.http-tls-cert-path={}", own.display());
    ServerOptions::new().flag(&certificate).flag(&format!("server.http-tls-key-path={}", key.display())).https(&ca)
}

fn options(folder: &Path) -> ServerOptions {
    let [ca, own, key] = FILES.map(|file| folder.join(file).display().to_string());
    let flags = [
        format!("server.grpc-tls-cert-path={own}"),
        format!("server.grpc-tls-key-path={key}"),
        format!("server.grpc-tls-client-ca={ca}"),
        "server.grpc-tls-client-auth=require".to_owned(),
        format!("rpc.tls-ca-path={ca}"),
        format!("rpc.tls-cert-path={own}"),
        format!("rpc.tls-key-path={key}"),
    ];
    public_options(folder).flags(flags.iter().map(String::as_str))
}

async fn sum(client: &Client) -> anyhow::Result<i64> {
    Ok(tree_total(&query_cpu_tree(client, "{}", TimeRange::around_now()).await?))
}

#[tokio::test]
async fn a_cluster_speaks_tls_everywhere_and_takes_new_authorities_while_it_runs() -> anyhow::Result<()> {
    let who = "a_cluster_speaks_tls_everywhere";
    let Some(first) = TestCertificateAuthority::new(who) else { return Ok(()) };
    let Some(second) = TestCertificateAuthority::new(who) else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    install(folder.path(), &first, "first")?;
    let Some(mut cluster) = Cluster::prepare_with_tls(who, options(folder.path()), &first)? else { return Ok(()) };
    cluster.add("ingester-0", "ingester").await?;
    cluster.add("rest", "distributor,querier,store-gateway,compactor").await?;
    let client = cluster.client("rest");
    push_cpu(&client, "s", "main;a 1", now_ns()).await?;
    ensure!(sum(&client).await? == 1);
    cluster.flush(&["ingester-0"]).await?;
    push_cpu(&client, "s", "main;a 2", now_ns()).await?;
    ensure!(sum(&client).await? == 3);

    // Switch to a second CA. Open connections keep working, and new ones must trust the new CA.
    let url = cluster.server("rest").url();
    install(folder.path(), &second, "second")?;
    let old = first.certificate_path();
    let new = second.certificate_path();
    while Client::with_ca_certificates(&url, &new)?.get_status("/ready").await.is_err() {
        ensure!(sum(&client).await? == 3, "an open connection was cut");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(
        Client::with_ca_certificates(&url, &old)?.get_status("/ready").await.is_err(),
        "the old certificate is still shown"
    );
    let client = Client::with_ca_certificates(&url, &new)?;
    push_cpu(&client, "s", "main;a 4", now_ns()).await?;
    // A restarted process must be able to talk to one that reloaded the files while running.
    cluster.server("ingester-0").restart().await?;
    push_cpu(&client, "s", "main;a 8", now_ns()).await?;
    ensure!(sum(&client).await? == 15);

    // A process with an untrusted certificate can join the ring, but the other members reject its requests.
    let stranger = tempfile::tempdir()?;
    install(stranger.path(), &first, "stranger")?;
    let flags = ["rpc.tls-cert-path", "rpc.tls-key-path"].into_iter().zip(&FILES[1..]);
    let flags: Vec<_> = flags.map(|(key, file)| format!("{key}={}", stranger.path().join(file).display())).collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    cluster.add_with_flags("stranger", "distributor", &flags).await?;
    let refused = push_cpu(&cluster.client("stranger"), "s", "main;a 16", now_ns()).await;
    let refused = format!("{:#}", refused.err().unwrap_or_else(|| anyhow::anyhow!("it was taken")));
    ensure!(refused.contains("unavailable"), "{refused}");
    ensure!(sum(&client).await? == 15);
    Ok(())
}

#[tokio::test]
async fn a_broken_certificate_changes_nothing_and_shows() -> anyhow::Result<()> {
    let Some(authority) = TestCertificateAuthority::new("a_broken_certificate") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    install(folder.path(), &authority, "first")?;
    let server = Server::start(public_options(folder.path())).await?;
    let bad = async || {
        let text = server.client().get_text("/metrics").await?;
        anyhow::Ok(text.contains("flamelake_reloaded_file_good{file=\"tls-http\"} 0"))
    };
    ensure!(!bad().await?);
    // Install a key that does not match the certificate, as the server may see it between the writes of the two files.
    std::fs::copy(authority.issue_certificate("second").key, folder.path().join("own.key"))?;
    while !bad().await? {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // The server sets the metric before it logs the error.
    let message = "its last valid version stays in use until you fix the file";
    wait_until("the error is logged", async || Ok(server.log().contains(message))).await?;
    ensure!(!server.log().contains("PRIVATE KEY"));

    // A plain HTTP request immediately gets an error that says to use TLS.
    let plain = Client::new(&server.url().replace("https://", "http://"));
    ensure!(plain.get_text("/ready").await?.contains("speaks TLS only"));
    ensure!(plain.get_status("/ready").await? == 400);

    install(folder.path(), &authority, "third")?;
    while bad().await? {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(server.client().get_status("/ready").await? == 200);
    Ok(())
}

#[tokio::test]
async fn the_commands_speak_tls() -> anyhow::Result<()> {
    let Some(authority) = TestCertificateAuthority::new("the_commands_speak_tls") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    install(folder.path(), &authority, "first")?;
    let own = authority.issue_certificate("person");
    let both = folder.path().join("person.pem");
    std::fs::write(&both, [std::fs::read(own.certificate)?, std::fs::read(own.key)?].concat())?;
    let flags = [format!("server.http-tls-client-ca={}", folder.path().join("ca.pem").display())];
    let options = public_options(folder.path())
        .flags(flags.iter().map(String::as_str))
        .flag("server.http-tls-client-auth=request");
    let server = Server::start(options).await?;
    let ca = folder.path().join("ca.pem");
    let run = |arguments: &[&Path]| -> anyhow::Result<(bool, String)> {
        let output = std::process::Command::new(server::binary_path()?)
            .args(["query", "labels", "--url", &server.url()])
            .args(arguments)
            .output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        Ok((output.status.success(), text))
    };
    for arguments in [&[Path::new("--tls-ca"), &ca][..], &[Path::new("--tls-ca"), &ca, Path::new("--tls-cert"), &both]]
    {
        let (ok, text) = run(arguments)?;
        ensure!(ok, "{text}");
    }
    let (ok, text) = run(&[])?;
    ensure!(!ok && text.contains("cannot reach https://"), "{text}");
    Ok(())
}
