//! Notices a mistyped name of a service, which would otherwise look like a service without findings.

use flamelake_api::roles::QueryPriority;
use flamelake_config::find_most_similar;
use flamelake_model::{DAY_MS, TenantId, TimeRange};
use flamelake_readings::reading::QueryResultCaveat;
use futures::future::try_join_all;

use super::directories::TENANTS_AT_ONCE;
use crate::service::FindingsService;

impl FindingsService {
    /// Returns a note if none of the `tenants` has the service. A failed query proves nothing, and gives no note.
    pub(super) async fn note_unknown_service(&self, tenants: &[TenantId], service: &str) -> Option<QueryResultCaveat> {
        let now_ms = self.now_ms();
        let list_names = |tenant: &TenantId| {
            let reader = self.reader(tenant, QueryPriority::Interactive);
            async move { reader.list_names(TimeRange::half_open(now_ms - DAY_MS, now_ms + 1)).await }
        };
        let mut known = Vec::new();
        for some in tenants.chunks(TENANTS_AT_ONCE) {
            let reads: Vec<_> = some.iter().map(list_names).collect();
            for names in try_join_all(reads).await.ok()? {
                if names.contains(service) {
                    return None;
                }
                known.extend(names);
            }
        }
        let in_other_case = known.iter().map(String::as_str).find(|name| name.eq_ignore_ascii_case(service.trim()));
        let near = in_other_case.or_else(|| find_most_similar(service, known.iter().map(String::as_str)));
        let advice = near.map_or_else(|| "Check its name.".to_owned(), |near| format!("Did you mean {near:?}?"));
        let text = format!("No service {service:?} has sent profiles in the last day. {advice}");
        Some(QueryResultCaveat::new("unknown_service", text))
    }
}
