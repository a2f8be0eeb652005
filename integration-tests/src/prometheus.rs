//! A real Prometheus that accepts remote writes, on a free loopback port and with a temporary data folder.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_testkit::{free_port, tools};
use serde_json::Value;

const READY_POLLS_MAX: usize = 600;

/// A Prometheus process, which is killed on drop.
#[derive(Debug)]
pub struct Prometheus {
    program: PathBuf,
    folder: tempfile::TempDir,
    port: u16,
    child: Option<Child>,
}

/// Maps each series to its samples as (Unix milliseconds, value). The key is the comma-separated list of `name=value` labels, without the
/// metric name.
pub type Samples = BTreeMap<String, Vec<(i64, f64)>>;

impl Prometheus {
    /// Starts a Prometheus without scrape targets. If it is not installed, reports a skip and returns `None`.
    pub async fn start(test_name: &str) -> anyhow::Result<Option<Self>> {
        let Some(program) = tools::find_program_or_skip_test(test_name, "prometheus", &["--version"]) else {
            return Ok(None);
        };
        let folder = tempfile::Builder::new().prefix("flamelake-prometheus-").tempdir()?;
        std::fs::write(folder.path().join("prometheus.yml"), "scrape_configs: []\n")?;
        let port = free_port();
        let mut prometheus = Self { program, folder, port, child: None };
        prometheus.launch().await?;
        Ok(Some(prometheus))
    }

    /// Starts the Prometheus process and waits until it is ready. After [`kill`](Self::kill), it gets the same folder and port again.
    pub async fn launch(&mut self) -> anyhow::Result<()> {
        let log = File::create(self.folder.path().join("log"))?;
        let child = Command::new(&self.program)
            .arg(format!("--web.listen-address=127.0.0.1:{}", self.port))
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.enable-remote-write-receiver"])
            .current_dir(self.folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::from(log.try_clone()?))
            .stderr(Stdio::from(log))
            .spawn()?;
        self.child = Some(child);
        for _ in 0..READY_POLLS_MAX {
            if client()?.get(format!("{}/-/ready", self.url())).send().await.is_ok_and(|answer| answer.status() == 200)
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        anyhow::bail!("Prometheus is not ready: {}", std::fs::read_to_string(self.folder.path().join("log"))?)
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// The base URL, without a path.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// The URL of the remote-write endpoint.
    pub fn write_url(&self) -> String {
        format!("{}/api/v1/write", self.url())
    }

    /// Returns the raw samples of a metric from the last hour. It queries a range vector, which contains each stored sample exactly once.
    pub async fn samples(&self, metric: &str) -> anyhow::Result<Samples> {
        let query = format!("{metric}[1h]");
        let url = reqwest::Url::parse_with_params(&format!("{}/api/v1/query", self.url()), [("query", query)])?;
        let answer: Value = client()?.get(url).send().await?.json().await?;
        ensure!(answer["status"] == "success", "{answer}");
        let mut samples = Samples::new();
        for series in answer["data"]["result"].as_array().context("the Prometheus response has no result list")? {
            let labels = series["metric"].as_object().context("a series has no labels")?;
            let labels = labels.iter().filter(|(name, _)| *name != "__name__");
            let labels: Vec<String> =
                labels.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
            let values = series["values"].as_array().context("a series has no values")?.iter().map(|pair| {
                let at_ms = (pair[0].as_f64().context("a sample has no time")? * 1000.0).round() as i64;
                Ok((at_ms, pair[1].as_str().context("a sample has no value")?.parse()?))
            });
            samples.insert(labels.join(","), values.collect::<anyhow::Result<_>>()?);
        }
        Ok(samples)
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        self.kill();
    }
}

fn client() -> anyhow::Result<reqwest::Client> {
    Ok(crate::client::plain_http_builder().timeout(Duration::from_secs(30)).build()?)
}
