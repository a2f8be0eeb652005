//! Exports the merge of the selected profiles as pprof or as Graphviz text (docs/design/queries.md#exports-with-a-limit-on-nodes).

use std::convert::identity;
use std::sync::Arc;

use flamelake_api::google::v1 as pprof;
use flamelake_call_tree::top_k::PartialTopK;
use flamelake_model::{StatusError, TimestampMs};
use flamelake_pprof::{FlameGraphCutoff, PprofBuilder};
use flamelake_query_frontend::budget::{charge_profile_cut, charge_profile_response};
use flamelake_query_frontend::check::{CheckedPprof, StacktracesInput};
use flamelake_query_frontend::request::Request;
use flamelake_query_model::query::{Query, kind};
use flamelake_readings::call_graph::render_dot_graph;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::MemoryReservation;

use crate::PyroscopeApi;
use crate::render::{self, ProfileConsumer};

/// Before a DOT graph is built, the profile's call tree is truncated to this many nodes, or to the requested number of graph nodes if that
/// is larger.
const MIN_NODE_BUDGET_FOR_DOT: usize = 512;
/// The default number of nodes in a DOT graph.
const DOT_NODES_DEFAULT: usize = 100;

impl PyroscopeApi {
    /// Returns the merge of the selected profiles, in the form that tools such as `go tool pprof` expect of a pprof file.
    pub(crate) async fn pprof(
        &self,
        request: &Request,
        input: &StacktracesInput,
    ) -> Result<pprof::Profile, StatusError> {
        let encoded = self.encoded_pprof(request, input, ProfileConsumer::File).await?;
        run_blocking(move || render::decode_message(&encoded)).await?
    }

    /// Returns a merged profile, which is empty if nothing matched.
    pub(crate) async fn encoded_pprof(
        &self,
        request: &Request,
        input: &StacktracesInput,
        reader: ProfileConsumer,
    ) -> Result<Vec<u8>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let checked = self.frontend.check(request, input.start, |checker| checker.pprof(input)).await?;
        let Some(checked) = checked else { return Ok(Default::default()) };
        let max_nodes =
            (checked.go_pgo.is_none() && input.filter.labels.is_empty()).then_some(checked.max_nodes.0).flatten();
        let end = TimestampMs(input.end);
        let checked = &checked;
        self.frontend
            .in_budget(request, |request| async move {
                let request = &request;
                let profile_type = checked.profile_type.clone();
                let encoded = if let Some(max_nodes) = max_nodes {
                    let cut = self.truncated_profile(request, checked, max_nodes, reader).await?;
                    let encode = move |(cut, _charge)| render::encode_profile(&cut, &profile_type, end, reader);
                    run_blocking(move || encode(cut)).await?
                } else {
                    let merged = self.pprof_bytes(request, checked.clone(), None).await?;
                    let finish =
                        move |(merged, _charge)| render::encode_whole_profile(merged, &profile_type, end, reader);
                    run_blocking(move || finish(merged)).await??
                };
                charge_profile_response(&request.memory, &encoded).await;
                Ok(encoded)
            })
            .await
    }

    /// Returns the merged profile as Graphviz text, which is empty if there are no samples.
    pub(crate) async fn dot(&self, request: &Request, input: &StacktracesInput) -> Result<String, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let checked = self.frontend.check(request, input.start, |checker| checker.pprof(input)).await?;
        let Some(checked) = checked else { return Ok(Default::default()) };
        let max_nodes = checked.max_nodes.0.unwrap_or(DOT_NODES_DEFAULT);
        let checked = &checked;
        self.frontend
            .in_budget(request, |request| async move {
                let request = &request;
                let kind = checked.profile_type.clone();
                let source_nodes = max_nodes.max(MIN_NODE_BUDGET_FOR_DOT);
                let cut = self.truncated_profile(request, checked, source_nodes, ProfileConsumer::File).await?;
                let draw = move |(cut, _charge): (PprofBuilder, MemoryReservation)| {
                    render_dot_graph(&cut.to_call_tree(), &kind.to_string(), &kind.sample_unit, max_nodes)
                };
                run_blocking(move || draw(cut)).await
            })
            .await
    }

    /// Returns the merged profile, truncated to `max_nodes`. It first finds the heaviest call paths, so that ingesters and store-gateways
    /// need to send only those.
    async fn truncated_profile(
        &self,
        request: &Request,
        checked: &CheckedPprof,
        max_nodes: usize,
        reader: ProfileConsumer,
    ) -> Result<(PprofBuilder, MemoryReservation), StatusError> {
        let side = vec![(checked.selection.clone(), checked.filter.clone(), 1)];
        let can_cut = checked.go_pgo.is_none() && checked.filter.stacks.is_none();
        let top_k = self.frontend.top_k(request, [side], can_cut.then_some(max_nodes), identity).await?;
        let top_k = top_k.filter(|top_k| top_k.node_count() >= max_nodes);
        if let Some((list, top_k)) = top_k.and_then(|top_k| Some((top_k.visible_paths_within_size_limit()?, top_k))) {
            let expected = FlameGraphCutoff {
                total: top_k.root_total(),
                threshold: top_k.smallest_visible_node_total(),
                nodes: top_k.node_count(),
            };
            let merged = self.pprof_bytes(request, checked.clone(), Some(Arc::new(list))).await?;
            let finish = move |(merged, charge)| {
                let mut builder = render::decode_builder(merged)?;
                if !builder.has_truncation_marker() {
                    return Ok(Some((render::truncate(builder, max_nodes, reader), charge)));
                }
                let is_truncated = builder.try_truncate_like_flame_graph(expected).is_ok();
                Ok::<_, StatusError>(is_truncated.then_some((builder, charge)))
            };
            if let Some(cut) = run_blocking(move || finish(merged)).await?? {
                return Ok(cut);
            }
            self.frontend.count_whole_tree();
        }
        let merged = self.pprof_bytes(request, checked.clone(), None).await?;
        let cut =
            move |(merged, charge)| Ok((render::truncate(render::decode_builder(merged)?, max_nodes, reader), charge));
        run_blocking(move || cut(merged)).await?
    }

    /// Returns the merged profile as encoded pprof, and reserves the memory needed to truncate it.
    ///
    /// `shown` lists the call paths that will remain after truncation. If it is set, ingesters and store-gateways may replace the other
    /// stack frames with placeholders.
    async fn pprof_bytes(
        &self,
        request: &Request,
        checked: CheckedPprof,
        shown: Option<Arc<PartialTopK>>,
    ) -> Result<(Vec<u8>, MemoryReservation), StatusError> {
        let CheckedPprof { selection, filter, go_pgo, .. } = checked;
        let query = Query::new(selection, kind::Pprof { go_pgo, shown }).with_filter(filter);
        let merged: Vec<u8> = self.frontend.execute(request, query).await?;
        let charge = charge_profile_cut(&request.memory, &merged).await;
        Ok((merged, charge))
    }
}
