//! Input that people's tools write every day is understood, or the answer says what is doubtful about it.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;

const SECOND: i64 = 1_000_000_000;

/// Runs a command against the server, and returns all that it prints.
pub(super) fn run(server: &Server, arguments: &[&str]) -> anyhow::Result<String> {
    let output = flamelake_command()?.args(arguments).args(["--url", &server.url()]).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "{arguments:?}: {text}");
    Ok(text)
}

/// Pushes a file, and returns what `flamelake push` and then `flamelake top` print.
pub(super) fn push_and_read(
    server: &Server,
    service: &str,
    content: &[u8],
    flags: &[&str],
) -> anyhow::Result<[String; 2]> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, content)?;
    let label = format!("service_name={service}");
    let pushed = run(server, &[&["push", &file.path().to_string_lossy(), "--label", &label], flags].concat())?;
    Ok([pushed, run(server, &["top", service])?])
}

async fn push_profile(server: &Server, name: &str, profile: ProfileBuilder) -> anyhow::Result<()> {
    let profile = profile.time_ns(now_ns() - 60 * SECOND).duration_ns(10 * SECOND);
    let request = push_request(&[("__name__", name), ("service_name", "shop")], vec![(profile.gzip(), "")]);
    Ok(push(&server.client(), &request).await??)
}

#[tokio::test]
async fn more_cpu_time_than_a_machine_has_is_questioned_in_every_format() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    // stackcollapse-perf.pl writes this for 300 samples of cpu-clock at 99 Hz.
    let periods = b"shop;main;price 2121212100\nshop;main;tax 909090900\n".to_vec();
    let austin = b"# austin: 3.6.0\n# mode: cpu\n\nP1;T1;a.py:main:1 864000000000\n".to_vec();
    let pprof = ProfileBuilder::cpu().time_ns(now_ns() - 60 * SECOND).duration_ns(10 * SECOND);
    let pprof = pprof.add_sample("main;price", &[50_000 * SECOND]).gzip();
    for (service, file, flags, words) in [
        ("folded", &periods, &[][..], "claims 351 days of CPU time"),
        ("timed", &periods, &["--duration", "3s"], "claims 10101010 busy cores"),
        ("austin", &austin, &[], "claims 10 days of CPU time"),
        ("pprof", &pprof, &[], "claims 5000 busy cores"),
    ] {
        for text in push_and_read(&server, service, file, flags)? {
            ensure!(text.contains(words) && text.contains("periods"), "{service}: {text}");
        }
    }
    let [pushed, read] = push_and_read(&server, "right", &periods, &["--sample-rate", "1000000000"])?;
    ensure!(!pushed.contains("claims") && !read.contains("claims") && read.contains("3.03s"), "{pushed}{read}");
    let texts = push_and_read(&server, "bytes", &periods, &["--kind", "alloc_space"])?;
    ensure!(!texts.concat().contains("claims"), "{texts:?}");
    Ok(())
}

#[tokio::test]
async fn mutex_shows_the_locks_of_dotnet() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let profile =
        ProfileBuilder::new(&[("wall", "nanoseconds"), ("lock_count", "count"), ("lock_time", "nanoseconds")])
            .add_sample("Shop.Cart.Price", &[2 * SECOND, 0, 0])
            .add_sample("Shop.Cart.Reserve", &[0, 30, 3 * SECOND]);
    push_profile(&server, "wall", profile).await?;
    let text = run(&server, &["top", "shop", "-t", "mutex"])?;
    ensure!(text.contains("Shop.Cart.Reserve") && text.contains("3.00s") && !text.contains("Price"), "{text}");
    Ok(())
}

#[tokio::test]
async fn a_line_of_spring_boot_finds_the_samples_of_its_span() -> anyhow::Result<()> {
    const SPAN: &str = "b7ad6b7169203331";
    let server = Server::start(ServerOptions::new()).await?;
    let profile = ProfileBuilder::cpu().add_sample("main;idle", &[SECOND]);
    let profile = profile.add_sample_with_labels("main;price", &[2 * SECOND], |sample| {
        sample.label("span_id", SPAN);
    });
    push_profile(&server, "process_cpu", profile).await?;
    let line = format!("WARN 8 --- [shop] [nio-8080-exec-5] [0af7651916cd43dd8448eb211c80319c-{SPAN}] Cart : slow");
    let text = run(&server, &["trace", &line, "shop"])?;
    ensure!(text.contains("price") && !text.contains("idle"), "{text}");
    Ok(())
}

#[tokio::test]
async fn two_names_in_windows_1251_stay_two_functions() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let folded = "main;AAAA 1\nmain;BBBB 2\n";
    let pprof = ProfileBuilder::cpu().time_ns(now_ns()).folded_stacks(folded).encode_uncompressed();
    // With `--now`, the command encodes the profile again.
    for (service, mut file, flags) in
        [("folded", Vec::from(folded), &[][..]), ("pprof", pprof.clone(), &[]), ("moved", pprof, &["--now"])]
    {
        for (placeholder, name) in [(b"AAAA", b"\xf6\xe5\xed\xe0"), (b"BBBB", b"\xe4\xe0\xf2\xe0")] {
            let at = file.windows(4).position(|window| window == placeholder).context("a placeholder")?;
            file[at..at + 4].copy_from_slice(name);
        }
        let [_, table] = push_and_read(&server, service, &file, flags)?;
        ensure!(table.contains("%F6%E5%ED%E0") && table.contains("%E4%E0%F2%E0"), "{service}: {table}");
    }
    Ok(())
}

// The file system of macOS does not allow such a name.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_file_name_in_latin_1_is_pushed_and_other_such_arguments_are_explained() -> anyhow::Result<()> {
    use std::os::unix::ffi::OsStrExt as _;

    let server = Server::start(ServerOptions::new()).await?;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join(std::ffi::OsStr::from_bytes(b"gr\xf6\xdfe.folded"));
    std::fs::write(&file, "main;price 3")?;
    for (words, code) in [("push -l service_name=shop", 0), ("top", 2), ("--config.check --config.file", 2)] {
        let mut command = flamelake_command()?;
        let output = command.args(words.split(' ')).arg(&file).env("FLAMELAKE_URL", server.url()).output()?;
        let text = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(code) && (code == 0 || text.contains("UTF-8")), "{words}: {text}");
    }
    ensure!(run(&server, &["top", "shop"])?.contains("price"));
    Ok(())
}
