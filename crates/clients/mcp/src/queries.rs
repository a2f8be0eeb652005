//! The queries that the tools need, as requests to the public API.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use flamelake_analysis::compare::Comparison;
use flamelake_analysis::finding::FindingList;
use flamelake_analysis::report::Report;
use flamelake_api::querier::v1::{SeriesRequest, SeriesResponse};
use flamelake_client::findings::FindingsRequest;
use flamelake_client::functions::FunctionIndex;
use flamelake_client::readings::{Part, ReadingsRequest};
use flamelake_client::refusals::{DISCARDED_PATH, Refusals};
use flamelake_model::function_series::FunctionValue;
use futures::future::try_join_all;
use prost::Message;
use serde::de::DeserializeOwned;
use serde_json::json;
use url::form_urlencoded::Serializer;

use crate::api::{Api, ApiError, Call, Reply};
use crate::profiles::Profiles;
use crate::source_locations::SourceLocations;

/// Maximum number of functions whose places are fetched. It is enough for all that an answer can name.
const PLACES_MAX: usize = 4_096;
/// Maximum number of reports that one tool call requests at once, so that it does not fill the tenant's queue.
const REPORTS_AT_ONCE: usize = 4;

/// Runs the queries of one tool call.
pub(crate) struct Queries {
    api: Arc<dyn Api>,
    /// The data that the first partial result omitted.
    missing: OnceLock<String>,
    /// The server's sentence about the first range that a limit has cut.
    range_cut: OnceLock<String>,
}

impl Queries {
    pub(crate) fn new(api: Arc<dyn Api>) -> Self {
        Self { api, missing: OnceLock::new(), range_cut: OnceLock::new() }
    }

    /// The data that was reported as missing, if any result so far was partial.
    pub(crate) fn missing(&self) -> Option<&str> {
        self.missing.get().map(String::as_str)
    }

    /// The server's sentence, if a limit has cut the range of any query so far.
    pub(crate) fn range_cut(&self) -> Option<&str> {
        self.range_cut.get().map(String::as_str)
    }

    /// The tenant's recent refusals. They only add to a message, so any failure gives an empty list.
    pub(crate) async fn refusals(&self) -> Refusals {
        self.json("the refusals", Call::Get(DISCARDED_PATH.to_owned())).await.unwrap_or_default()
    }

    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let reply = self.api.call(call).await?;
        if let Some(missing) = &reply.missing {
            let _ = self.missing.set(missing.clone());
        }
        if let Some(cut) = &reply.range_cut {
            let _ = self.range_cut.set(cut.clone());
        }
        Ok(reply)
    }

    async fn querier<A: Message + Default>(&self, method: &'static str, request: &impl Message) -> Result<A, ApiError> {
        let reply = self.call(Call::Querier(method, request.encode_to_vec())).await?;
        A::decode(reply.body).map_err(|_| decode_error(method))
    }

    async fn json<A: DeserializeOwned>(&self, what: &str, call: Call) -> Result<A, ApiError> {
        serde_json::from_slice(&self.call(call).await?.body).map_err(|_| decode_error(what))
    }

    /// Returns the distinct combinations of values of these labels, sorted. If `names` is empty, all labels are included.
    pub(crate) async fn label_sets(
        &self,
        profiles: &Profiles,
        names: &[&str],
    ) -> Result<Vec<BTreeMap<String, String>>, ApiError> {
        let request = SeriesRequest {
            matchers: vec![profiles.selector.clone()],
            label_names: names.iter().map(|name| (*name).to_owned()).collect(),
            start: profiles.range[0],
            end: profiles.range[1],
        };
        let answer: SeriesResponse = self.querier("Series", &request).await?;
        let pairs = answer.labels_set.into_iter().map(|set| set.labels.into_iter().map(|pair| (pair.name, pair.value)));
        let mut sets: Vec<BTreeMap<String, String>> = pairs.map(Iterator::collect).collect();
        sets.sort();
        sets.dedup();
        Ok(sets)
    }

    /// Returns the rates, averages and tables that the server computes.
    pub(crate) async fn report(&self, request: &ReadingsRequest) -> Result<Report, ApiError> {
        let report = self.json("the readings", Call::Readings(request.form())).await?;
        request.check(report).map_err(|error| ApiError(error.to_string()))
    }

    /// Returns what the server has found by itself.
    pub(crate) async fn findings(&self, request: &FindingsRequest) -> Result<FindingList, ApiError> {
        self.json("the findings", Call::Get(request.path())).await
    }

    /// Returns the report for each request, in the same order.
    pub(crate) async fn reports(&self, requests: Vec<ReadingsRequest>) -> Result<Vec<Report>, ApiError> {
        let mut reports = Vec::new();
        for some in requests.chunks(REPORTS_AT_ONCE) {
            reports.extend(try_join_all(some.iter().map(|request| self.report(request))).await?);
        }
        Ok(reports)
    }

    /// Finds functions by name, with the services that run them.
    pub(crate) async fn index(
        &self,
        profiles: &Profiles,
        regex: &str,
        limit: usize,
    ) -> Result<FunctionIndex, ApiError> {
        let mut index = FunctionIndex::default();
        for type_id in &profiles.stored_types {
            let pairs = [
                ("regex", regex.to_owned()),
                ("query", format!("{type_id}{}", profiles.selector)),
                ("from", profiles.range[0].to_string()),
                ("until", profiles.range[1].to_string()),
                ("limit", limit.to_string()),
            ];
            index.merge(self.json("functions by name", Call::Get(with_query("/api/v1/functions?", &pairs))).await?);
        }
        Ok(index)
    }

    /// Returns the files and lines of the functions in the most expensive stacks. An answer is still useful without them, so a failed
    /// request is ignored.
    pub(crate) async fn locations(&self, profiles: &Profiles) -> SourceLocations {
        let request = ReadingsRequest { include: vec![Part::Places], limit: Some(PLACES_MAX), ..profiles.request() };
        SourceLocations(self.report(&request).await.map(|report| report.places).unwrap_or_default())
    }

    /// Finds the functions that changed, with the statistical test of `/api/v1/compare`.
    pub(crate) async fn compare(
        &self,
        [before, after]: [&Profiles; 2],
        by: FunctionValue,
        limit: usize,
        same_load: bool,
    ) -> Result<Comparison, ApiError> {
        let side = |of: &Profiles| json!({ "query": of.selector, "from": of.range[0].to_string(), "until": of.range[1].to_string() });
        let mut body = json!({
            "profile_type": after.type_id, "baseline": side(before), "candidate": side(after), "by": by, "limit": limit,
            "same_load": same_load,
        });
        if !after.stacks.is_empty() {
            body["stacks"] = json!(after.stacks);
        }
        self.json("the comparison", Call::Post("/api/v1/compare", body.to_string())).await
    }
}

/// Appends an encoded query string to a path.
fn with_query(path: &str, pairs: &[(&str, String)]) -> String {
    Serializer::for_suffix(path.to_owned(), path.len()).extend_pairs(pairs).finish()
}

fn decode_error(what: &str) -> ApiError {
    ApiError(format!("the server's answer is not understood ({what}): is it of another version?"))
}
