//! Replays the recorded scenarios of `../shared/golden` against a server. `check.py` in that folder sends the queries and compares the results.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flamelake_testkit::{shared_test_data_path_or_skip, tools};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::Server;

/// The table of recorded queries whose recorded responses are known to be wrong, each with the reason. These queries are not replayed.
const WRONG: &str = include_str!("../golden-wrong.tsv");

/// The folder of recorded scenarios, and the scenarios to replay.
#[derive(Clone, Debug)]
pub struct GoldenScenarios {
    folder: PathBuf,
    scenarios: Vec<String>,
}

impl GoldenScenarios {
    /// Finds the scenarios, or reports a skip if the folder or Python is absent. `FLAMELAKE_GOLDEN=a,b` selects scenarios by name.
    ///
    /// Fails if a line of `golden-wrong.tsv` matches no recorded query.
    pub fn find(test_name: &str) -> anyhow::Result<Option<Self>> {
        let Some(folder) = shared_test_data_path_or_skip(test_name, "golden") else { return Ok(None) };
        if tools::find_program_or_skip_test(test_name, "python3", &["--version"]).is_none() {
            return Ok(None);
        }
        let folder = folder.canonicalize()?;
        let mut scenarios = Vec::new();
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            if entry.path().join("pushes.jsonl").is_file() {
                scenarios.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        scenarios.sort();
        check_exclusions(WRONG, &folder)?;
        if let Ok(picked) = std::env::var("FLAMELAKE_GOLDEN") {
            scenarios.retain(|name| picked.split(',').any(|p| p == name));
        }
        ensure!(!scenarios.is_empty(), "no scenario to replay in {}", folder.display());
        Ok(Some(Self { folder, scenarios }))
    }

    /// Sends all recorded pushes and checks their status codes. `after_each` runs after every push.
    pub async fn push(
        &self,
        server: &Server,
        mut after_each: impl AsyncFnMut(&Server) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        for scenario in &self.scenarios {
            let client = server.tenant(scenario);
            let rows = fs::read_to_string(self.folder.join(scenario).join("pushes.jsonl"))?;
            for (at, row) in rows.lines().enumerate() {
                let row: Value = serde_json::from_str(row)?;
                let path = row["path"].as_str().context("a recorded push has no path")?;
                let (body, content_type) = match row.get("request") {
                    Some(request) => (request.to_string().into_bytes(), "application/json"),
                    None => (STANDARD.decode(text(&row, "body"))?, text(&row, "contentType")),
                };
                let headers = [("content-type", content_type)];
                let headers = if content_type.is_empty() { &headers[..0] } else { &headers[..] };
                let (status, _, answer) = client.post(path, headers, body).await?;
                let accepted = row["accept_status"].as_array().cloned().unwrap_or_default();
                let fits = row["status"] == status || accepted.iter().any(|a| *a == status);
                let answer = String::from_utf8_lossy(&answer).into_owned();
                ensure!(fits, "push {at} of {scenario} got {status} instead of {}: {answer}", row["status"]);
                after_each(server).await?;
            }
        }
        Ok(())
    }

    /// Runs `check.py` with only the queries, against data that was already pushed. `FLAMELAKE_GOLDEN_EXCEPT=word,word` is passed to its
    /// `--except` to leave out queries.
    pub async fn check_queries(&self, server: &Server) -> anyhow::Result<()> {
        let bare = tempfile::tempdir()?;
        self.copy(bare.path(), |_| Ok(String::new()))?;
        // Some recorded queries call the push service. They would change the results of the next run, so leave them out.
        self.check(server, bare.path(), ",PusherService").await
    }

    /// Runs `check.py` in full: it sends the pushes and then the queries of each scenario.
    pub async fn replay(&self, server: &Server) -> anyhow::Result<()> {
        let rows = tempfile::tempdir()?;
        self.copy(rows.path(), |pushes| Ok(fs::read_to_string(pushes)?))?;
        self.check(server, rows.path(), "").await
    }

    /// Copies the scenarios without the queries that [`WRONG`] excludes. `pushes` gets the path of the recorded pushes and returns the
    /// content for the copy.
    fn copy(&self, to: &Path, pushes: impl Fn(&Path) -> anyhow::Result<String>) -> anyhow::Result<()> {
        for scenario in &self.scenarios {
            let from = self.folder.join(scenario);
            let to = to.join(scenario);
            fs::create_dir(&to)?;
            fs::write(to.join("pushes.jsonl"), pushes(&from.join("pushes.jsonl"))?)?;
            let mut kept = String::new();
            let own: Vec<_> = exclusions(WRONG).filter(|exclusion| exclusion.scenario == scenario.as_str()).collect();
            for row in fs::read_to_string(from.join("queries.jsonl"))?.lines() {
                let query = if own.is_empty() { String::new() } else { query_text(row)? };
                if !own.iter().any(|exclusion| exclusion.matches(&query)) {
                    kept.extend([row, "\n"]);
                }
            }
            fs::write(to.join("queries.jsonl"), kept)?;
        }
        Ok(())
    }

    async fn check(&self, server: &Server, rows: &Path, more_words: &str) -> anyhow::Result<()> {
        let mut command = tokio::process::Command::new("python3");
        command.arg("-B").arg(self.folder.join("check.py"));
        let words = std::env::var("FLAMELAKE_GOLDEN_EXCEPT").unwrap_or_default() + more_words;
        let words = words.trim_matches(',');
        if !words.is_empty() {
            command.args(["--except", words]);
        }
        let output = command.arg(server.url()).arg(rows).args(&self.scenarios).kill_on_drop(true).output().await?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "check.py:\n{text}");
        Ok(())
    }
}

/// A line of `golden-wrong.tsv`. It excludes the queries of one scenario that contain all of its words.
struct Exclusion<'a> {
    scenario: &'a str,
    words: &'a str,
}

impl Exclusion<'_> {
    fn matches(&self, query: &str) -> bool {
        self.words.split_whitespace().all(|word| query.contains(word))
    }
}

/// The path and the request of a recorded query, in which exclusions look for their words. The large recorded response is skipped.
fn query_text(row: &str) -> anyhow::Result<String> {
    let fields: HashMap<String, &RawValue> = serde_json::from_str(row)?;
    let parse = |name: &str| fields.get(name).map_or(Ok(Value::Null), |raw| serde_json::from_str::<Value>(raw.get()));
    Ok(format!("{}{}", parse("path")?.as_str().unwrap_or_default(), parse("request")?))
}

fn exclusions(table: &str) -> impl Iterator<Item = Exclusion<'_>> {
    table.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')).map(|line| {
        let mut columns = line.split('\t');
        Exclusion { scenario: columns.next().unwrap_or_default(), words: columns.next().unwrap_or_default() }
    })
}

/// Fails on a line that matches no query: it would silently exclude any query that is recorded later with the same words.
fn check_exclusions(table: &str, folder: &Path) -> anyhow::Result<()> {
    for exclusion in exclusions(table) {
        let Exclusion { scenario, words } = exclusion;
        let rows = fs::read_to_string(folder.join(scenario).join("queries.jsonl"))
            .with_context(|| format!("read the scenario {scenario}, which golden-wrong.tsv names"))?;
        ensure!(
            rows.lines().any(|row| query_text(row).is_ok_and(|query| exclusion.matches(&query))),
            "no query of {scenario} contains {words}: remove that line from golden-wrong.tsv"
        );
    }
    Ok(())
}

fn text<'a>(row: &'a Value, key: &str) -> &'a str {
    row.get(key).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exclusion_that_matches_no_query_is_an_error() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("small"))?;
        fs::write(folder.path().join("small/queries.jsonl"), r#"{"path":"/Series","request":{"name":"pod"}}"#)?;
        check_exclusions("# a comment\n\nsmall\t/Series \"name\":\"pod\"\twhy\n", folder.path())?;
        for stale in ["small\t/Series region\twhy", "missing\t/Series\twhy"] {
            let error = check_exclusions(stale, folder.path()).unwrap_err().to_string();
            assert!(error.contains("golden-wrong.tsv"), "{error}");
        }
        Ok(())
    }
}
