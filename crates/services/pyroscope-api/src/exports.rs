//! Exports the merge of the selected profiles as pprof or as Graphviz text (docs/design/queries.md#exports-with-a-limit-on-nodes).

use std::convert::identity;
use std::sync::Arc;

use flamelake_api::google::v1 as pprof;
use flamelake_call_tree::top_k::PartialTopK;
use flamelake_model::{ErrorCode, HOUR_MS, StatusError, TimestampMs, label_name};
use flamelake_pprof::{FlameGraphCutoff, PartialProfile, PprofBuilder};
use flamelake_query_frontend::budget::hold_until_sent;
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

/// From this length of the range and this limit on nodes, the export of one service starts from whole stacks. See [`prefers_whole_stacks`].
const WHOLE_STACKS_RANGE_MS_MIN: i64 = 3 * HOUR_MS;
const WHOLE_STACKS_NODES_MIN: usize = 4096;

/// What becomes of an encoded profile before the client has it. That decides how much memory the response needs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Delivery {
    /// The bytes are sent as they are, or compressed.
    Encoded,
    /// The client may have asked for JSON text, which is about four times as long.
    Json,
    /// The profile is decoded into a message with 64-bit ids, and may then be converted to JSON.
    Decoded,
}

impl Delivery {
    fn memory_per_encoded_byte(self) -> usize {
        match self {
            Self::Encoded => 2,
            Self::Json => 6,
            Self::Decoded => 10,
        }
    }
}

impl PyroscopeApi {
    /// Returns the merge of the selected profiles, in the form that tools such as `go tool pprof` expect of a pprof file.
    pub(crate) async fn pprof(
        &self,
        request: &Request,
        input: &StacktracesInput,
    ) -> Result<pprof::Profile, StatusError> {
        let encoded = self.encoded_pprof(request, input, ProfileConsumer::File, Delivery::Decoded).await?;
        run_blocking(move || render::decode_message(&encoded)).await?
    }

    /// Returns a merged profile, which is empty if nothing matched.
    pub(crate) async fn encoded_pprof(
        &self,
        request: &Request,
        input: &StacktracesInput,
        reader: ProfileConsumer,
        delivery: Delivery,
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
                let (profile, mut charge) = match max_nodes {
                    Some(max_nodes) => {
                        let (cut, charge) = self.truncated_profile(request, checked, max_nodes, reader).await?;
                        (PartialProfile::from(cut), charge)
                    }
                    None => self.merged_profile(request, checked.clone(), None).await?,
                };
                let work_bytes = profile.memory_bytes() + profile.estimate_work_bytes();
                charge.resize_to_bytes(work_bytes + profile.estimate_encoded_bytes()).await;
                let encode = move || {
                    let _charge = charge;
                    render::encode_whole_profile(profile, &profile_type, end, reader)
                };
                let encoded = run_blocking(encode).await??;
                hold_until_sent(request.memory.reserve(encoded.len() * delivery.memory_per_encoded_byte()).await);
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

    /// Returns the merged profile, truncated to `max_nodes`. Usually it first finds the heaviest call paths, so that ingesters and
    /// store-gateways need to send only those.
    async fn truncated_profile(
        &self,
        request: &Request,
        checked: &CheckedPprof,
        max_nodes: usize,
        reader: ProfileConsumer,
    ) -> Result<(PprofBuilder, MemoryReservation), StatusError> {
        if prefers_whole_stacks(checked, max_nodes) && !request.memory.should_minimise_memory_use() {
            match self.truncate_whole_stacks(request, checked, max_nodes, reader).await {
                // Stacks that are cut at their sources may still fit.
                Err(error) if error.code == ErrorCode::ResourceExhausted => {}
                outcome => return outcome,
            }
        }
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
            let merged = self.merged_profile(request, checked.clone(), Some(Arc::new(list))).await?;
            let finish = move |(merged, charge)| {
                let mut builder = render::into_builder(merged)?;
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
        self.truncate_whole_stacks(request, checked, max_nodes, reader).await
    }

    async fn truncate_whole_stacks(
        &self,
        request: &Request,
        checked: &CheckedPprof,
        max_nodes: usize,
        reader: ProfileConsumer,
    ) -> Result<(PprofBuilder, MemoryReservation), StatusError> {
        let merged = self.merged_profile(request, checked.clone(), None).await?;
        let cut =
            move |(merged, charge)| Ok((render::truncate(render::into_builder(merged)?, max_nodes, reader), charge));
        run_blocking(move || cut(merged)).await?
    }

    /// Returns the merged profile, and reserves the memory needed to truncate it.
    ///
    /// `shown` lists the call paths that will remain after truncation. If it is set, ingesters and store-gateways may replace the other
    /// stack frames with placeholders.
    async fn merged_profile(
        &self,
        request: &Request,
        checked: CheckedPprof,
        shown: Option<Arc<PartialTopK>>,
    ) -> Result<(PartialProfile, MemoryReservation), StatusError> {
        let CheckedPprof { selection, filter, go_pgo, .. } = checked;
        let query = Query::new(selection, kind::Pprof { go_pgo, shown }).with_filter(filter);
        let merged: PartialProfile = self.frontend.execute(request, query).await?;
        let charge = request.memory.reserve(merged.memory_bytes() + merged.estimate_work_bytes()).await;
        Ok((merged, charge))
    }
}

/// Whether merging whole stacks costs less than finding the heaviest paths first. The blocks of one service have mostly the same stacks,
/// and a high limit keeps a large part of them. Store-gateways cache the whole stacks of a long range, but not those cut to certain paths.
fn prefers_whole_stacks(checked: &CheckedPprof, max_nodes: usize) -> bool {
    let selection = &checked.selection;
    selection.selector.find_required_value(label_name::SERVICE_NAME).is_some()
        && selection.range.length_ms() >= WHOLE_STACKS_RANGE_MS_MIN
        && max_nodes >= WHOLE_STACKS_NODES_MIN
}
