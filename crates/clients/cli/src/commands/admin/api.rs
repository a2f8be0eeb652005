//! Calls the admin API, and prints its responses as tables, CSV or JSON.

use anyhow::bail;
use axum::http::{Method, StatusCode};
use clap::Args;
use flamelake_client::{Client, has_json_content_type};
use serde_json::Value;
use url::Url;

use crate::output::rows::{CliOutputFormat, Rows};
use crate::output::terminal::print_to_stdout;
use crate::target::Target;

#[derive(Debug, Args)]
pub(crate) struct ApiArgs {
    /// Output format.
    #[arg(long, global = true, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    pub(super) output: CliOutputFormat,
    #[command(flatten)]
    pub(super) target: Target,
}

impl ApiArgs {
    pub(super) fn open(&self) -> anyhow::Result<Api> {
        self.target.client().map(Api)
    }

    /// Prints the given columns of a JSON object or list of objects. JSON output always includes all fields.
    pub(super) fn print(&self, answer: &Value, columns: &[&'static str]) -> anyhow::Result<()> {
        if self.output == CliOutputFormat::Json {
            return print_to_stdout(&format!("{answer:#}\n"));
        }
        let mut rows = Rows::new(columns);
        for object in answer.as_array().map_or(std::slice::from_ref(answer), Vec::as_slice) {
            let join = |words: &Vec<Value>| words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",").into();
            rows.push(
                columns.iter().map(|name| object[name].as_array().map_or_else(|| object[name].clone(), join)).collect(),
            );
        }
        print_to_stdout(&rows.text(self.output).unwrap_or_else(|| rows.draw()))
    }
}

pub(super) struct Api(Client);

/// URL query parameters. A parameter whose value is `None` is omitted.
type Params<'a> = &'a [(&'a str, Option<&'a str>)];

impl Api {
    pub(super) async fn get(&self, path: &[&str], params: Params<'_>) -> anyhow::Result<Value> {
        self.call(Method::GET, path, params, None).await
    }

    pub(super) async fn call(
        &self,
        method: Method,
        path: &[&str],
        params: Params<'_>,
        body: Option<Value>,
    ) -> anyhow::Result<Value> {
        if let Some(name) = path.iter().find(|name| ["", ".", ".."].contains(name)) {
            bail!("{name:?} is not a valid name for a tenant or token: a name cannot be empty, `.` or `..`");
        }
        let mut url = Url::parse("http://server/api/v1/admin")?;
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.extend(path);
        }
        url.query_pairs_mut().extend_pairs(params.iter().filter_map(|(name, value)| Some((name, (*value)?))));
        let path = &url[url::Position::BeforePath..][1..];
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let response = self.0.send(method, path, &[("content-type", "application/json")], body.into()).await?;
        if response.status() == StatusCode::NOT_FOUND && !has_json_content_type(&response) {
            bail!(
                "{} does not serve the admin API: give the admin port in --url, which is 4041 in Kubernetes",
                self.0.base_url()
            );
        }
        Ok(self.0.decode_json_response(response)?)
    }
}
