//! Finds the marks of a request for several tenants. Each tenant is searched alone, because two tenants can have services of the same name,
//! and because the shortest retention would otherwise cut the history of all.

use flamelake_analysis::overview::{FirstLead, FirstLeadList};
use flamelake_analysis::reading::QueryResultCaveat;
use flamelake_model::{StatusError, TenantId};
use futures::future::try_join_all;

use super::ServiceFindingsCallback;
use crate::QueryApi;
use crate::service::Request;

/// Maximum number of tenants that are searched, `TENANTS_AT_ONCE` of them concurrently.
const TENANTS_MAX: usize = 200;
const TENANTS_AT_ONCE: usize = 4;

impl QueryApi {
    /// Like [`Self::list_first_leads`], but names the tenant of each mark if the request has several.
    pub(crate) async fn list_first_leads_by_tenant(
        &self,
        request: &Request,
        selector: &str,
        range: (i64, i64),
        findings: &ServiceFindingsCallback,
    ) -> Result<FirstLeadList, StatusError> {
        let count = request.tenants.len();
        if count == 1 {
            return Box::pin(self.list_first_leads(request, selector, range, findings)).await;
        }
        let mut all = FirstLeadList::default();
        if count > TENANTS_MAX {
            let text = format!(
                "Only the first {TENANTS_MAX} of {count} tenants were searched for trouble. Choose fewer tenants to search the others."
            );
            all.notes.push(QueryResultCaveat::new("tenants_left_out", text));
        }
        for some in request.tenants[..count.min(TENANTS_MAX)].chunks(TENANTS_AT_ONCE) {
            let searches = Vec::from_iter(
                some.iter()
                    .map(|tenant| Box::pin(self.list_first_leads_of(tenant, request, selector, range, findings))),
            );
            for (tenant, own) in some.iter().zip(try_join_all(searches).await?) {
                let name = Some(tenant.to_string());
                all.marks.extend(own.marks.into_iter().map(|mark| FirstLead { tenant: name.clone(), ..mark }));
                for mut note in own.notes {
                    if all.notes.iter().all(|known| known.kind != note.kind) {
                        note.text = format!("Tenant {tenant}: {}", note.text);
                        all.notes.push(note);
                    }
                }
            }
        }
        all.marks.sort_by_key(|mark| !mark.is_fault);
        Ok(all)
    }

    async fn list_first_leads_of(
        &self,
        tenant: &TenantId,
        request: &Request,
        selector: &str,
        range: (i64, i64),
        findings: &ServiceFindingsCallback,
    ) -> Result<FirstLeadList, StatusError> {
        let own = self.begin_part_of_request(request, tenant);
        Box::pin(self.list_first_leads(&own, selector, range, findings)).await
    }
}
