//! Ad hoc profiles: files that users upload for viewing (`adhocprofiles.v1.AdHocProfileService`;
//! `docs/formats/documents.md#ad-hoc-profiles`).

mod download;
mod store;
#[cfg(test)]
mod tests;
mod trees;

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flamelake_api::adhocprofiles::v1;
use flamelake_api::flamebearer::FlamebearerDocument;
use flamelake_api::roles::UploadQuota;
use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::flamegraph_diff::FlameGraphDiff;
use flamelake_config::{FlameGraphNodeLimit, LimitsSource};
use flamelake_detection::waste::list_cpu_waste_advice;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_readings::call_graph::{CallGraph, CallGraphLimits};
use flamelake_readings::inverted_tree::invert_tree;
use flamelake_readings::kind::{are_related_profile_types, conventional_profile_type_id};
use flamelake_readings::reading::{QueryResultCaveat, note_cpu_time_from_wall_clock};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{MethodIdempotence, RequestMemoryAccount, RpcRouter};
use flamelake_runtime::clock::SharedClock;

use self::store::{Store, StoredFile};
use self::trees::TypeTree;

/// The name of this feature in error messages.
const WHAT: &str = "ad hoc profiles";
/// Maximum size of a file, both as uploaded and after decompression.
const FILE_BYTES_MAX: usize = 64 << 20;
/// Maximum size of an upload request: the file in base64, plus room for the JSON and the name.
const MESSAGE_BYTES_MAX: usize = FILE_BYTES_MAX / 3 * 4 + (1 << 20);

/// One profile from an uploaded file.
#[derive(Clone, Debug)]
pub struct UploadedPprofProfile {
    /// The value of the label `__name__`, such as `process_cpu`.
    pub name: String,
    /// The pprof message, optionally compressed with gzip.
    pub pprof: Bytes,
    /// Whether the profile's stacks were estimated from a call graph, because the file has no real stacks.
    pub is_estimated: bool,
    /// Whether the profiler sampled only the wall clock, so that any CPU time is an estimate.
    pub is_from_wall_clock: bool,
}

/// Converts a file of any supported format to pprof messages. The error text is returned to the user.
pub type UploadToPprofConverter = dyn Fn(&Bytes) -> Result<Vec<UploadedPprofProfile>, String> + Send + Sync;

/// The service that stores and renders ad hoc profiles. Cheap to clone.
#[derive(Clone)]
pub struct AdHocProfiles {
    store: Store,
    quota: Arc<dyn UploadQuota>,
    limits: Arc<dyn LimitsSource>,
    formats: Arc<UploadToPprofConverter>,
    clock: SharedClock,
}

impl fmt::Debug for AdHocProfiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdHocProfiles").field("store", &self.store).finish_non_exhaustive()
    }
}

impl AdHocProfiles {
    /// Creates the service, which stores files in `bucket`.
    pub fn new(
        bucket: Bucket,
        quota: Arc<dyn UploadQuota>,
        clock: SharedClock,
        limits: Arc<dyn LimitsSource>,
        file_converter: Arc<UploadToPprofConverter>,
    ) -> Self {
        Self { store: Store::new(bucket, Arc::clone(&clock)), quota, limits, formats: file_converter, clock }
    }

    /// Returns the RPC methods of the service for ad hoc profiles, to be served on the public port.
    pub fn rpc_routes(&self) -> RpcRouter {
        const UPLOAD: &str = "/adhocprofiles.v1.AdHocProfileService/Upload";
        let upload = self.clone();
        let get = self.clone();
        let list = self.clone();
        let diff = self.clone();
        let delete = self.clone();
        RpcRouter::new()
            .with_unary_method(UPLOAD, MethodIdempotence::No, move |context, request| {
                let profiles = upload.clone();
                async move { profiles.upload(context.tenants.require_single_tenant(WHAT)?, request).await }
            })
            .with_body_size_limit(UPLOAD, MESSAGE_BYTES_MAX)
            .with_unary_method(
                "/adhocprofiles.v1.AdHocProfileService/Get",
                MethodIdempotence::Yes,
                move |context, request| {
                    let profiles = get.clone();
                    async move { profiles.get(context.tenants.require_single_tenant(WHAT)?, request).await }
                },
            )
            .with_unary_method(
                "/adhocprofiles.v1.AdHocProfileService/List",
                MethodIdempotence::Yes,
                move |context, _: v1::AdHocProfilesListRequest| {
                    let profiles = list.clone();
                    async move { profiles.list(context.tenants.require_single_tenant(WHAT)?).await }
                },
            )
            .with_unary_method(
                "/adhocprofiles.v1.AdHocProfileService/Diff",
                MethodIdempotence::Yes,
                move |context, request| {
                    let profiles = diff.clone();
                    async move { profiles.diff(context.tenants.require_single_tenant(WHAT)?, request).await }
                },
            )
            .with_unary_method(
                "/adhocprofiles.v1.AdHocProfileService/Delete",
                MethodIdempotence::No,
                move |context, request| {
                    let profiles = delete.clone();
                    async move { profiles.delete(context.tenants.require_single_tenant(WHAT)?, request).await }
                },
            )
    }

    async fn upload(
        &self,
        tenant: &TenantId,
        request: v1::AdHocProfilesUploadRequest,
    ) -> Result<v1::AdHocProfilesGetResponse, StatusError> {
        let nodes = self.nodes(tenant, request.max_nodes)?;
        let text = request.profile.trim();
        RequestMemoryAccount::current().reserve_bytes(text.len() / 4 * 3)?;
        let file = STANDARD.decode(text).map_err(|error| {
            StatusError::invalid_argument(format!("the uploaded profile is not base64 (RFC 4648, padded): {error}"))
        })?;
        if file.len() > FILE_BYTES_MAX {
            let why = format!("the file has {} bytes, but the limit is {FILE_BYTES_MAX}", file.len());
            return Err(StatusError::invalid_argument(why));
        }
        let file = Bytes::from(file);
        let text_bytes = request.profile.len();
        drop(request.profile);
        RequestMemoryAccount::current().release_bytes(text_bytes);
        self.quota.check(tenant, file.len() as u64).await?;
        let types = self.read(file.clone(), "").await?;
        let stored = self.store.add(tenant, &request.name, file).await?;
        run_blocking(move || build_response(stored, &types, &v1::AdHocProfilesGetRequest::default(), nodes)).await?
    }

    async fn get(
        &self,
        tenant: &TenantId,
        request: v1::AdHocProfilesGetRequest,
    ) -> Result<v1::AdHocProfilesGetResponse, StatusError> {
        let nodes = self.nodes(tenant, request.max_nodes)?;
        let (stored, file) = self.store.get(tenant, &request.id).await?;
        let read = self.reader(file, &request.stacks)?;
        run_blocking(move || build_response(stored, &read()?, &request, nodes)).await?
    }

    async fn list(&self, tenant: &TenantId) -> Result<v1::AdHocProfilesListResponse, StatusError> {
        let profile = |StoredFile { id, name, uploaded_at_ms }| v1::AdHocProfilesProfileMetadata {
            id,
            name,
            uploaded_at: uploaded_at_ms,
        };
        let profiles = self.store.list(tenant).await?.into_iter().map(profile).collect();
        Ok(v1::AdHocProfilesListResponse { profiles })
    }

    async fn delete(
        &self,
        tenant: &TenantId,
        request: v1::AdHocProfilesDeleteRequest,
    ) -> Result<v1::AdHocProfilesDeleteResponse, StatusError> {
        self.store.delete(tenant, &request.id).await?;
        Ok(v1::AdHocProfilesDeleteResponse {})
    }

    async fn diff(
        &self,
        tenant: &TenantId,
        request: v1::AdHocProfilesDiffRequest,
    ) -> Result<v1::AdHocProfilesDiffResponse, StatusError> {
        let nodes = self.nodes(tenant, request.max_nodes)?;
        let (_, left) = self.store.get(tenant, &request.left_id).await?;
        let (_, right) = self.store.get(tenant, &request.right_id).await?;
        let left = self.read(left, &request.stacks).await?;
        let right = self.read(right, &request.stacks).await?;
        let work = move || {
            let mut shared = left;
            shared.retain(|one| right.iter().any(|two| two.api_name == one.api_name));
            if shared.is_empty() {
                return Err(StatusError::invalid_argument(
                    "cannot compare the uploads: the two files have no profile type in common",
                ));
            }
            let wanted = request.profile_type.as_deref().filter(|api_name| !api_name.is_empty());
            let left = trees::choose(&shared, wanted)?;
            let right = trees::choose(&right, Some(&left.api_name))?;
            let graph = FlameGraphDiff::new(&left.tree, &right.tree, nodes.0)?;
            let document = json(&FlamebearerDocument::from_diff(graph.into(), &left.profile_type))?;
            Ok(v1::AdHocProfilesDiffResponse {
                profile_type: left.api_name.clone(),
                profile_types: shared.iter().map(|one| one.api_name.clone()).collect(),
                flamebearer_profile: document,
                stacks: request.stacks,
            })
        };
        run_blocking(work).await?
    }

    async fn read(&self, file: Bytes, stacks: &str) -> Result<Vec<TypeTree>, StatusError> {
        run_blocking(self.reader(file, stacks)?).await?
    }

    /// Returns a closure that decodes the file, to be run on a blocking thread.
    fn reader(
        &self,
        file: Bytes,
        stacks: &str,
    ) -> Result<impl FnOnce() -> Result<Vec<TypeTree>, StatusError> + Send + use<>, StatusError> {
        let formats = Arc::clone(&self.formats);
        let filter = StackFilter::parse(stacks)?;
        let clock = Arc::clone(&self.clock);
        Ok(move || trees::build(formats(&file).map_err(StatusError::invalid_argument)?, &filter, &clock))
    }

    fn nodes(&self, tenant: &TenantId, requested: Option<i64>) -> Result<FlameGraphNodeLimit, StatusError> {
        let limits = self.limits.for_tenant(tenant);
        let default = limits.max_flamegraph_nodes_default;
        let max = limits.max_flamegraph_nodes_max;
        FlameGraphNodeLimit::from_requested_limit(requested.unwrap_or_default(), default, max)
    }
}

fn build_response(
    stored: StoredFile,
    types: &[TypeTree],
    request: &v1::AdHocProfilesGetRequest,
    nodes: FlameGraphNodeLimit,
) -> Result<v1::AdHocProfilesGetResponse, StatusError> {
    let chosen = trees::choose(types, request.profile_type.as_deref().filter(|api_name| !api_name.is_empty()))?;
    let graph = if request.inverted {
        FlameGraph::new(&invert_tree(&chosen.tree, nodes.0).truncated_view(None))
    } else {
        FlameGraph::new(&chosen.tree.truncated_view(nodes.0))
    };
    let call_graph = if request.with_call_graph {
        json(&CallGraph::new(&chosen.tree, 1.0, CallGraphLimits::default()))?
    } else {
        String::new()
    };
    let mut notes: Vec<_> =
        chosen.is_estimated.then(|| QueryResultCaveat::for_estimated_stacks().text).into_iter().collect();
    if are_related_profile_types(conventional_profile_type_id("cpu"), &chosen.profile_type.to_string()) {
        notes.extend(chosen.is_from_wall_clock.then(|| note_cpu_time_from_wall_clock().text));
        notes.extend(list_cpu_waste_advice(&chosen.tree));
    }
    Ok(v1::AdHocProfilesGetResponse {
        notes,
        id: stored.id,
        stacks: request.stacks.clone(),
        call_graph,
        name: stored.name,
        uploaded_at: stored.uploaded_at_ms,
        profile_type: chosen.api_name.clone(),
        profile_types: types.iter().map(|one| one.api_name.clone()).collect(),
        flamebearer_profile: json(&FlamebearerDocument::without_timeline(graph.into(), &chosen.profile_type))?,
    })
}

fn json(document: &impl serde::Serialize) -> Result<String, StatusError> {
    serde_json::to_string(document).map_err(|error| StatusError::internal(error.to_string()))
}
