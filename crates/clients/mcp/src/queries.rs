//! The queries that the tools need, for their selections of profiles.

use std::collections::BTreeMap;

use flamelake_analysis::compare::{CompareOptions, Comparison};
use flamelake_analysis::report::Report;
use flamelake_client::Client;
use flamelake_client::functions::{FunctionIndex, FunctionSearch};
use flamelake_client::readings::{Part, ReadingsRequest};
use futures::future::try_join_all;

use crate::error::ToolError;
use crate::profiles::Profiles;
use crate::source_locations::SourceLocations;

/// Maximum number of functions whose places are fetched. It is enough for all that an answer can name.
const PLACES_MAX: usize = 4_096;
/// Maximum number of reports that one tool call requests at once, so that it does not fill the tenant's queue.
const REPORTS_AT_ONCE: usize = 4;

/// Runs the queries of one tool call.
pub(crate) struct Queries {
    /// Its warnings are those of this call alone.
    pub(crate) client: Client,
}

impl Queries {
    pub(crate) fn new(client: Client) -> Self {
        Self { client: client.with_own_warnings() }
    }

    /// Returns the distinct combinations of values of these labels, sorted. If `names` is empty, all labels are included.
    pub(crate) async fn label_sets(
        &self,
        profiles: &Profiles,
        names: &[&str],
    ) -> Result<Vec<BTreeMap<String, String>>, ToolError> {
        let sets = self.client.series(&profiles.selector, names, profiles.range).await?;
        let pairs = sets.into_iter().map(|set| set.labels.into_iter().map(|pair| (pair.name, pair.value)));
        let mut sets: Vec<BTreeMap<String, String>> = pairs.map(Iterator::collect).collect();
        sets.sort();
        sets.dedup();
        Ok(sets)
    }

    /// Returns the rates, averages and tables that the server computes.
    pub(crate) async fn report(&self, request: &ReadingsRequest) -> Result<Report, ToolError> {
        Ok(self.client.readings(request).await?)
    }

    /// Returns the report for each request, in the same order.
    pub(crate) async fn reports(&self, requests: Vec<ReadingsRequest>) -> Result<Vec<Report>, ToolError> {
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
    ) -> Result<FunctionIndex, ToolError> {
        let search =
            FunctionSearch { text: regex, is_regex: true, limit, selector: &profiles.selector, range: profiles.range };
        Ok(self.client.functions(&search, &profiles.stored_types).await?)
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
        sides: [&Profiles; 2],
        options: CompareOptions,
    ) -> Result<Comparison, ToolError> {
        let Profiles { type_id, stacks, .. } = sides[1];
        let sides = sides.map(|side| (&*side.selector, std::slice::from_ref(&side.range)));
        Ok(self.client.compare(type_id, sides, stacks, &options).await?)
    }
}
