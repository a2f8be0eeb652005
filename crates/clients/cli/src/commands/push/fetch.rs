//! `flamelake push URL`: takes one profile from a running program.

use std::path::PathBuf;

use anyhow::anyhow;
use bytes::Bytes;
use flamelake_model::label_name;

use super::Push;
use crate::output::terminal::print_to_stderr;
use crate::pprof_endpoint::Endpoint;

/// The length of a CPU profile, unless the address states one.
const CPU_SECONDS: u64 = 10;

/// Downloads a profile, and returns its URL (for messages) and its bytes. If `address` is the base URL of a program, `--kind` selects the
/// profile, by default CPU time. The function also adds the labels to `push` that `flamelake scrape` would give the program.
pub(super) async fn profile(address: &str, push: &mut Push) -> anyhow::Result<(PathBuf, Bytes)> {
    let endpoint = Endpoint::new(address, &push.credentials)?;
    let folder = endpoint.folders().remove(0);
    let is_program = endpoint.path().is_empty() || endpoint.path() == folder;
    let path =
        if is_program { format!("{folder}/{}", path_of(push.kind.as_deref())?) } else { endpoint.path().to_owned() };
    let seconds = endpoint.seconds().or(path.ends_with("/profile").then_some(CPU_SECONDS));
    let shown = endpoint.show(&path);
    if let Some(seconds) = seconds {
        print_to_stderr(&format!("profiling for {seconds} s: {shown}"));
    }
    let body = endpoint.fetch(&path, seconds, true).await.map_err(|error| anyhow!("{shown}: {error}"))?;
    if push.label(label_name::SERVICE_NAME).is_none() {
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        // If the URL is under a `pprof` path, ask the program for its name. Otherwise the URL is taken to be a plain file on a web server,
        // so use the host and port as the service name.
        let name = if folder.ends_with("pprof") { endpoint.program_name(folder).await } else { endpoint.instance() };
        push.labels.push((label_name::SERVICE_NAME.to_owned(), name));
    }
    if push.label("instance").is_none() {
        push.labels.push(("instance".to_owned(), endpoint.instance()));
    }
    Ok((shown.into(), body))
}

fn path_of(kind: Option<&str>) -> anyhow::Result<&'static str> {
    let kind = kind.unwrap_or("cpu").to_ascii_lowercase();
    let starts = [("cpu", "profile"), ("heap", "heap"), ("mem", "heap"), ("inuse", "heap"), ("alloc", "allocs")];
    // Names are matched by prefix, so `goroutineleak` must come before `goroutine`.
    let named = ["goroutineleak", "goroutine", "mutex", "block", "threadcreate"].map(|name| (name, name));
    let word = kind.replace(['_', '-'], "");
    let found = starts.into_iter().chain(named).find(|(start, _)| word.starts_with(start)).map(|(_, path)| path);
    found.ok_or_else(|| {
        anyhow!("--kind {kind:?} is not a kind of profile that Go programs serve: choose cpu, heap, goroutine, goroutineleak, mutex or block")
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn leaked_goroutines_are_not_all_goroutines() {
        for (kind, path) in
            [("goroutineleak", "goroutineleak"), ("Goroutine_Leak", "goroutineleak"), ("goroutines", "goroutine")]
        {
            assert_eq!(super::path_of(Some(kind)).unwrap(), path);
        }
    }
}
