//! Builds JSON schemas for the Rust types of the API's requests and responses.

use flamelake_comparison::compare::Comparison;
use flamelake_detection::finding::{FindingList, ReleasesResponse};
use flamelake_detection::incident::changes::{AlertExplanation, ChangeRanking};
use flamelake_detection::overview::{BadgeList, EmptyResultReason, ServiceOverviewResponse, TraceReport};
use flamelake_readings::report::{AggregatedProfileReport, ProfileTypeListResponse};
use flamelake_wire::moment::ParsedRange;
use flamelake_wire::receivers::{OwnReceiverList, OwnReceiverRequest, ReceiverTest};
use flamelake_wire::request_id::RequestIds;
use flamelake_wire::{ApiErrorBody, admin, alerts, billing, cluster, compare, deletes, functions, parameters, pushes};
use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Map, Value, json};

/// Returns the schemas of the given types, and of all types that they contain.
macro_rules! describe {
    ($contract:ident: $($name:ty),*) => {{
        let settings = SchemaSettings::draft2020_12().$contract().with_transform(RecursiveTransform(simplify));
        let mut generator = settings.with(|it| it.definitions_path = "/components/schemas".into()).into_generator();
        $(generator.subschema_for::<$name>();)*
        generator.take_definitions(true)
    }};
}

pub(crate) fn describe_types() -> Map<String, Value> {
    // Describe requests and responses separately. A field with a default is optional in a request, but always present
    // in a response.
    let mut schemas = describe!(for_deserialize:
        compare::CompareRequest, deletes::DeleteProfilesRequestBody, admin::TenantPatch, billing::PlanPatch, admin::CreateTokenRequest, cluster::RemoveClusterMemberRequest, admin::AdminQueryParameters,
        admin::PutTenantOrTokenParameters, admin::RevokeTokenParameters, flamelake_wire::queries::QueryListParameters, parameters::ProfileReportParameters, parameters::SampleFilterParameters, parameters::FunctionSearchParameters,
        parameters::FindingsApiParameters, OwnReceiverRequest, alerts::AlertGroup, alerts::ExplanationParameters, admin::CreateSessionRequest
    );
    schemas.extend(describe!(for_serialize:
        ApiErrorBody, AggregatedProfileReport, ProfileTypeListResponse, Comparison, FindingList, ReceiverTest, OwnReceiverList, ReleasesResponse, ServiceOverviewResponse, BadgeList, ChangeRanking, TraceReport, RequestIds, ParsedRange, EmptyResultReason,
        alerts::AlertReceipt, AlertExplanation, functions::FunctionSearchResponse, functions::FunctionTimeline,
        pushes::IngestResponse, pushes::RefusalList, pushes::IngestionTotalsByService, pushes::IngestionCardinalityReport, deletes::DeleteRequestList, admin::TenantList,
        admin::TenantDetails, admin::AccessTokenDetails, admin::CreatedToken, admin::TokenList, admin::UsageReport, admin::TenantLimitValues, admin::AccessDenialReport,
        admin::AdminChangeList, billing::Plan, billing::PlanList, billing::MonthClosing, flamelake_wire::queries::QueryList, admin::AdminRepairResponse, admin::CreatedSessionToken, cluster::RingReport, cluster::CompactorStatus, cluster::ShutdownStatus, cluster::DownscaleStatus
    ));
    schemas
}

/// Rewrites the parts of a schema that are specific to Rust, or that client generators handle badly.
fn simplify(schema: &mut Schema) {
    // Remove defaults, because generated clients would send them explicitly or treat the field as required.
    schema.remove("default");
    let mut text = schema.get("description").and_then(Value::as_str).unwrap_or_default().replace('\n', " ");
    // schemars turns documented enum variants into a union of constants, but client generators need a plain `enum`
    // list.
    let variants = schema.get("oneOf").and_then(Value::as_array).cloned().unwrap_or_default();
    let list_names =
        |variant: &Value| variant["enum"].as_array().cloned().unwrap_or_else(|| vec![variant["const"].clone()]);
    if !variants.is_empty() && variants.iter().all(|variant| variant["type"] == "string") {
        let explain =
            |variant: &Value| Some(format!(" `{}`: {}", variant["const"].as_str()?, variant["description"].as_str()?));
        text.extend(variants.iter().filter_map(explain));
        *schema = schemars::json_schema!({"type": "string", "enum": variants.iter().flat_map(list_names).collect::<Vec<_>>()});
    }
    if !text.is_empty() {
        let text = text.replace("`None`", "`null`").replace("[`", "`").replace("`]", "`").replace('\n', " ");
        schema.insert("description".to_owned(), json!(text));
    }
}
