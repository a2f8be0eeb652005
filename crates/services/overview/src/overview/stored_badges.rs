//! Answers a request for the badges of the present from what the background check has stored (docs/design/overview.md#badges).

use std::collections::BTreeSet;

use flamelake_detection::overview::{Badge, BadgeList};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, label_name};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::tenants::TENANTS_AT_ONCE;
use futures::future::try_join_all;

use super::StoredFindings;
use super::shared_badges::is_present;
use crate::Overviews;

impl Overviews {
    /// Returns the stored badges, and the request for the tenants whose badges must still be computed, if there are any.
    pub(crate) async fn read_stored_badges(
        &self,
        request: &Request,
        selector: &str,
        end_ms: i64,
        findings: &dyn StoredFindings,
    ) -> Result<(BadgeList, Option<Request>), StatusError> {
        // The check judges whole services, so its results do not apply to a part of their pods.
        let is_of_tenants = |it: &Selector| it.matchers().iter().all(|it| it.name() == label_name::TENANT_ID);
        let selector = Selector::parse(selector).ok().filter(is_of_tenants);
        let Some(selector) = selector.filter(|_| is_present(end_ms, self.frontend.now().0.0)) else {
            return Ok((BadgeList::default(), Some(request.clone())));
        };

        let mut lists = Vec::new();
        let mut unjudged = BTreeSet::new();
        for some in request.list_read_limits(&selector).chunks(TENANTS_AT_ONCE) {
            let reads: Vec<_> = some.iter().map(|own| findings.read_badges(&own.tenant)).collect();
            for (own, stored) in some.iter().zip(try_join_all(reads).await?) {
                let Some(stored) = stored else {
                    unjudged.insert(own.tenant.clone());
                    continue;
                };
                let tenant = request.shows_tenant.then(|| own.tenant.to_string());
                let badges = stored.badges.into_iter().map(|badge| Badge { tenant: tenant.clone(), ..badge });
                lists.push(BadgeList { badges: badges.collect(), ..stored });
            }
        }
        Ok((
            BadgeList::join(lists),
            (!unjudged.is_empty()).then(|| request.keep_tenants(|own| unjudged.contains(&own.tenant))),
        ))
    }
}
