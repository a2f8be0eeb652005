//! One server under measurement: how to reach it, where to read its resource use, and the figures measured so far.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use prost::bytes::Bytes;

use crate::process::{CpuReading, ServerProcess, folder_bytes};
use crate::report::Figures;

pub(crate) const PROTOBUF: &str = "application/proto";
pub(crate) const JSON: &str = "application/json";

/// Any server that implements the push and query API.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) url: String,
    pub(crate) tenant: String,
    pub(crate) process: Option<ServerProcess>,
    pub(crate) data: Option<PathBuf>,
    pub(crate) figures: Figures,
}

impl Server {
    /// Opens a client that keeps a single connection.
    pub(crate) fn connect(&self) -> anyhow::Result<Connection> {
        let builder = reqwest::Client::builder().pool_max_idle_per_host(1).timeout(Duration::from_secs(300));
        Ok(Connection { http: builder.no_proxy().build()?, url: self.url.clone(), tenant: self.tenant.clone() })
    }

    /// The CPU time so far, or `None` if the processes are not known.
    pub(crate) fn cpu(&self) -> anyhow::Result<Option<CpuReading>> {
        self.process.as_ref().map(ServerProcess::cpu).transpose()
    }

    /// Reports an amount of memory, if the processes are known.
    pub(crate) fn report_memory(
        &mut self,
        name: &str,
        bytes: fn(&ServerProcess) -> anyhow::Result<u64>,
    ) -> anyhow::Result<()> {
        if let Some(process) = &self.process {
            self.figures.add(name, bytes(process)? as f64 / 1e6, "MB");
        }
        Ok(())
    }

    /// Reports the size of the data folder, if it is known.
    pub(crate) fn report_bytes_at_rest(&mut self, profiles: usize) -> anyhow::Result<()> {
        if let Some(folder) = &self.data {
            let bytes = folder_bytes(folder)? as f64;
            self.figures.add("bytes at rest", bytes / 1e6, "MB");
            self.figures.add("bytes at rest per profile", bytes / profiles as f64, "B");
        }
        Ok(())
    }
}

/// A client of one server and tenant.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    http: reqwest::Client,
    url: String,
    tenant: String,
}

impl Connection {
    /// Returns the body of the response, or an error with its status and text.
    pub(crate) async fn post(&self, path: &str, content_type: &str, body: Bytes) -> anyhow::Result<Bytes> {
        let url = format!("{}{path}", self.url.trim_end_matches('/'));
        let request = self.http.post(&url).header("content-type", content_type).header("x-scope-orgid", &self.tenant);
        let response = request.body(body).send().await?;
        let status = response.status();
        let bytes = response.bytes().await?;
        ensure!(status.is_success(), "{status} from {url}: {}", String::from_utf8_lossy(&bytes));
        Ok(bytes)
    }
}
