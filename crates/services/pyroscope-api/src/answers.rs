//! One method per kind of query. Each validates the request, calls `execute` to get the merged result, and then truncates and renders.
//!
//! If the range is older than the look-back limit, validation returns `None`, and the answer is empty without reading any data.

use std::collections::BTreeSet;

use flamelake_api::querier::v1;
use flamelake_api::types::v1 as types;
use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::top_k::{HeaviestCallTreeNodes, HeaviestFlameGraphNodes, TopKDemand};
use flamelake_call_tree::tree::{Tree, TreeView};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileType, StatusError, TimeRange, label_name};
use flamelake_query_frontend::budget::{ChargedTree, hold_until_sent};
use flamelake_query_frontend::check::{CheckedTree, Checker, HeatmapInput, SeriesInput, StacktracesInput};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::service::WeightedSelections;
use flamelake_query_frontend::tenants::TENANTS_AT_ONCE;
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_rpc::large_answers::run_blocking;
use futures::future::try_join_all;

use crate::{PyroscopeApi, heatmap, labels, render, series};

impl PyroscopeApi {
    /// Lists the profile types in the range.
    pub(crate) async fn profile_types(
        &self,
        request: &Request,
        start: i64,
        end: i64,
    ) -> Result<Vec<ProfileType>, StatusError> {
        let selection = self.frontend.check(request, start, |checker| checker.profile_types(start, end)).await?;
        let Some(selection) = selection else { return Ok(Default::default()) };
        let name = label_name::PROFILE_TYPE.to_owned();
        let ids = self.frontend.execute(request, Query::new(selection, kind::LabelValues { name })).await?;
        Ok(labels::profile_types(&ids))
    }

    /// Lists the label names of the matching series.
    pub(crate) async fn label_names(
        &self,
        request: &Request,
        message: types::LabelNamesRequest,
    ) -> Result<Vec<String>, StatusError> {
        let types::LabelNamesRequest { start, end, ref matchers, .. } = message;
        let request = &request.narrow_to_all(matchers);
        let selection =
            self.frontend.check(request, start, |checker| checker.labels(start, end, matchers, || Ok(()))).await?;
        let Some(selection) = selection else { return Ok(Default::default()) };
        let names = self.frontend.execute(request, Query::new(selection, kind::LabelNames)).await?;
        Ok(labels::names_for_client(names, request.utf8_label_names))
    }

    /// Lists the values of one label in the matching series.
    pub(crate) async fn label_values(
        &self,
        request: &Request,
        message: types::LabelValuesRequest,
    ) -> Result<Vec<String>, StatusError> {
        let types::LabelValuesRequest { start, end, ref matchers, name, .. } = message;
        let named = || match name.is_empty() {
            true => Err(StatusError::invalid_argument(
                "name is required: set the request field `name` to a label name, such as service_name",
            )),
            false => Ok(()),
        };
        let request = &request.narrow_to_all(matchers);
        let selection =
            self.frontend.check(request, start, |checker| checker.labels(start, end, matchers, named)).await?;
        let Some(selection) = selection else { return Ok(Default::default()) };
        let values: BTreeSet<String> =
            self.frontend.execute(request, Query::new(selection, kind::LabelValues { name })).await?;
        run_blocking(|| values.into_iter().collect()).await
    }

    /// Lists the label sets of the matching series.
    pub(crate) async fn series_labels(
        &self,
        request: &Request,
        message: v1::SeriesRequest,
    ) -> Result<Vec<types::Labels>, StatusError> {
        let v1::SeriesRequest { start, end, ref matchers, label_names, .. } = message;
        let request = &request.narrow_to_all(matchers);
        let selection =
            self.frontend.check(request, start, |checker| checker.labels(start, end, matchers, || Ok(()))).await?;
        let Some(selection) = selection else { return Ok(Default::default()) };
        // If the client asks for specific label names, assume that it supports them, even if they contain UTF-8 characters.
        let utf8 = request.utf8_label_names || !label_names.is_empty();
        let sets: BTreeSet<Labels> =
            self.frontend.execute(request, Query::new(selection, kind::LabelSets { names: label_names })).await?;
        run_blocking(move || labels::sets_for_client(sets, utf8).iter().map(Into::into).collect()).await
    }

    /// Returns a flame graph. The tree is truncated only once, after all parts are merged.
    pub(crate) async fn flamegraph(
        &self,
        request: &Request,
        input: &StacktracesInput,
    ) -> Result<v1::FlameGraph, StatusError> {
        Ok(self.draw(request, input, HeaviestCallTreeNodes::flame_graph, FlameGraph::new).await?.into())
    }

    /// Like [`Self::flamegraph`], but returns the tree in its binary encoding.
    pub(crate) async fn tree_bytes(&self, request: &Request, input: &StacktracesInput) -> Result<Vec<u8>, StatusError> {
        self.draw(request, input, |top_k| top_k.view().to_bytes(), |view| view.to_bytes()).await
    }

    /// Renders the nodes of the call tree with the largest values, up to the request's node limit. Nodes that tie with the smallest kept
    /// node are kept too.
    ///
    /// It first tries to fetch only those nodes, and renders them with `of_top_k`. If that is not possible, it fetches the whole tree and
    /// renders it with `of_whole`.
    async fn draw<T: Send + 'static>(
        &self,
        request: &Request,
        input: &StacktracesInput,
        of_top_k: fn(&HeaviestFlameGraphNodes) -> T,
        of_whole: fn(&TreeView<'_>) -> T,
    ) -> Result<T, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let checked = self.frontend.check(request, input.start, |checker| checker.tree(input)).await?;
        let max_nodes = max_nodes(checked.as_ref());
        let checked = &checked;
        self.frontend
            .in_budget(request, |request| async move {
                let request = &request;
                if let Some(drawn) =
                    self.frontend.top_k(request, [side(checked)], max_nodes, move |top_k| of_top_k(&top_k)).await?
                {
                    return Ok(drawn);
                }
                let tree = self.tree(request, checked.clone(), max_nodes, 1).await?;
                run_blocking(move || of_whole(&tree.truncated_view(max_nodes))).await
            })
            .await
    }

    /// Returns a diff flame graph of the profiles selected by `left` and `right`. The node limit applies to the combined graph, not to each
    /// call tree separately.
    pub(crate) async fn diff(
        &self,
        request: &Request,
        left: &StacktracesInput,
        right: &StacktracesInput,
    ) -> Result<v1::FlameGraphDiff, StatusError> {
        let request = &request.narrow_to_any(&[&left.label_selector, &right.label_selector]);
        let check = |checker: &Checker<'_>| {
            Checker::diff_types(left, right)?;
            let mut left = left.clone();
            let mut right = right.clone();
            if (&left.profile_type, &left.label_selector) == (&right.profile_type, &right.label_selector) {
                checker.sums.separate([(&mut left.start, &mut left.end), (&mut right.start, &mut right.end)])?;
            }
            Ok((checker.diff_nodes(&left, &right)?.0, checker.tree(&left)?, checker.tree(&right)?))
        };
        let (max_nodes, left, right) = self.frontend.check(request, left.start.min(right.start), check).await?;
        let (left, right) = (&left, &right);
        self.frontend
            .in_budget(request, |request| async move {
                let request = &request;
                if let Some(drawn) = self
                    .frontend
                    .top_k(request, [side(left), side(right)], max_nodes, |top_k| top_k.to_flame_graph_diff())
                    .await?
                {
                    return Ok(drawn?.into());
                }
                let whole = |checked: &Option<CheckedTree>| self.tree(request, checked.clone(), max_nodes, 2);
                let (left, right) = futures::try_join!(whole(left), whole(right))?;
                run_blocking(move || render::diff(&left, &right, max_nodes)).await?
            })
            .await
    }

    /// Fetches the complete call tree, and reserves query memory for it with [`ChargedTree::new`]. The tree is empty if `checked` is
    /// `None`.
    async fn tree(
        &self,
        request: &Request,
        checked: Option<CheckedTree>,
        max_nodes: Option<usize>,
        copies: usize,
    ) -> Result<ChargedTree, StatusError> {
        let Some(CheckedTree { selection, filter, .. }) = checked else {
            return ChargedTree::new(&request.memory, Tree::default(), max_nodes, copies).await;
        };
        let sums = self.frontend.sum_set(request, selection, filter, TopKDemand::default()).await?;
        let charge = request.memory.reserve(sums.memory_bytes()).await;
        let (tree, charge) = run_blocking(move || (sums.into_merged_tree(), charge)).await?;
        drop(charge);
        ChargedTree::new(&request.memory, tree, max_nodes, copies).await
    }

    /// Returns the totals of profiles over time, in the form of the public API.
    pub(crate) async fn series(
        &self,
        request: &Request,
        input: &SeriesInput,
    ) -> Result<Vec<types::Series>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let checked = self.frontend.check(request, input.start, |checker| checker.series(input)).await?;
        let Some(checked) = checked else { return Ok(Default::default()) };
        let merged: Vec<_> = self.frontend.execute(request, Query::from(checked.query.clone())).await?;
        let bytes = series::estimate_exemplar_bytes(&merged, &checked);
        if bytes > 0 {
            let reserve = |request: Request| async move { Ok(request.memory.reserve(bytes).await) };
            hold_until_sent(self.frontend.in_budget(request, reserve).await?);
        }
        run_blocking(move || series::render(merged, &checked)).await
    }

    /// Counts profiles or spans by time and value.
    pub(crate) async fn heatmap(
        &self,
        request: &Request,
        input: &HeatmapInput,
    ) -> Result<Vec<types::HeatmapSeries>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]).for_single_profiles();
        let checked = self.frontend.check(request, input.start, |checker| checker.heatmap(input)).await?;
        let Some(checked) = checked else { return Ok(Default::default()) };
        let query = &checked.query;
        let count =
            |request| Box::pin(async move { heatmap::count_dots(&self.frontend, &request, query.clone()).await });
        let counts = self.frontend.in_budget(request, count).await?;
        run_blocking(move || heatmap::render(&counts, &checked)).await?
    }

    /// Returns the times of the first and the last profile within the retention, or `None` if there are no such profiles.
    pub(crate) async fn time_span(&self, request: &Request) -> Result<Option<TimeRange>, StatusError> {
        let mut whole = None;
        for some in request.split_by_tenant(&Selector::all()).chunks(TENANTS_AT_ONCE) {
            let spans = try_join_all(some.iter().map(|own| self.time_span_of_tenant(own)).collect::<Vec<_>>()).await?;
            whole = spans.into_iter().fold(whole, TimeRange::covering_both);
        }
        Ok(whole)
    }

    async fn time_span_of_tenant(&self, request: &Request) -> Result<Option<TimeRange>, StatusError> {
        let range = self.frontend.now().retained_range(self.frontend.limits(request).retention);
        let selection = Selection { profile_type: None, selector: Selector::default(), range };
        let merged: Option<TimeRange> = self.frontend.execute(request, Query::new(selection, kind::TimeSpan)).await?;
        // Expired data may not have been deleted yet, but must not be visible.
        Ok(merged.map(|span| TimeRange { from_ms: span.from_ms.max(range.from_ms), ..span }))
    }
}

/// Converts a validated flame graph request to the input of the search for the largest nodes. All its profiles get the weight 1. The result
/// is empty if `checked` is `None`.
fn side(checked: &Option<CheckedTree>) -> WeightedSelections {
    checked.iter().map(|tree| (tree.selection.clone(), tree.filter.clone(), 1)).collect()
}

/// Returns the node limit of the request. `None` means that the tree is not truncated.
fn max_nodes(checked: Option<&CheckedTree>) -> Option<usize> {
    checked.and_then(|checked| checked.max_nodes.0)
}
