//! One server under measurement: how to reach it, where to read its resource use, and the figures measured so far.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use prost::bytes::Bytes;

use crate::process::{CpuReading, ServerProcess, folder_bytes};
use crate::report::Measurements;

pub(crate) const PROTOBUF: &str = "application/proto";
pub(crate) const JSON: &str = "application/json";

/// A server under test. It can be any implementation of the push and query API.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) url: String,
    pub(crate) tenant: String,
    pub(crate) process: Option<ServerProcess>,
    pub(crate) data: Option<PathBuf>,
    pub(crate) figures: Measurements,
}

impl Server {
    /// Opens a client that keeps a single connection.
    pub(crate) fn connect(&self) -> anyhow::Result<Connection> {
        let builder = reqwest::Client::builder().pool_max_idle_per_host(1).timeout(Duration::from_secs(300));
        Ok(Connection { http: builder.no_proxy().build()?, url: self.url.clone(), tenant: self.tenant.clone() })
    }

    /// Returns the CPU time that the server has used so far, or `None` if its process ids were not given.
    pub(crate) fn read_cpu_time(&self) -> anyhow::Result<Option<CpuReading>> {
        self.process.as_ref().map(ServerProcess::read_cpu_time).transpose()
    }

    /// Measures the server's memory with the function `bytes`, and adds the result to the report. Does nothing if the server's process ids
    /// were not given.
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

    /// Adds the size of the data folder to the report, if the folder was given.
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
    /// Sends a POST request and returns the response body. If the status is not a success, the error includes the status and the body.
    pub(crate) async fn post(&self, path: &str, content_type: &str, body: Bytes) -> anyhow::Result<Bytes> {
        let url = format!("{}{path}", self.url.trim_end_matches('/'));
        let request = self.http.post(&url).header("content-type", content_type).header("x-scope-orgid", &self.tenant);
        let response = request.body(body).send().await?;
        let status = response.status();
        let bytes = response.bytes().await?;
        ensure!(status.is_success(), "{url} returned status {status}: {}", String::from_utf8_lossy(&bytes));
        Ok(bytes)
    }
}
