//! Loads the series of each tenant on their own, by that tenant's limits. Two tenants can have series with equal labels, so the label
//! `__tenant_id__` tells them apart.

use flamelake_model::label_name::TENANT_ID;
use flamelake_model::selector::Selector;
use flamelake_model::{LabelsBuilder, StatusError};
use flamelake_promql::{LabelsToKeep, SampleLoadRequest, SeriesWithSamples};
use flamelake_query_frontend::limits::name_tenant;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::tenants::TENANTS_AT_ONCE;
use futures::future::try_join_all;

use super::ProfileSource;
use crate::call::check_length;

impl ProfileSource<'_> {
    pub(super) async fn load_by_tenant(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let mut load = load.clone();
        // The label is added afterwards, so it is not among those to read.
        if let LabelsToKeep::Only(names) = &mut load.labels {
            names.retain(|name| name != TENANT_ID);
        }
        if !self.request.shows_tenant {
            return Box::pin(self.load_of_tenant(&load)).await;
        }
        let selector = Selector::from_matchers(load.matchers.clone());
        self.request.notices.record_cut(self.request.narrow(&selector).find_cut(load.after, load.until));
        let mut all = Vec::new();
        for some in self.request.split_by_tenant(&selector).chunks(TENANTS_AT_ONCE) {
            let loads: Vec<_> = some.iter().map(|own| Box::pin(self.load_labelled(own, &load))).collect();
            self.add(&mut all, try_join_all(loads).await?.into_iter().flatten().collect())?;
        }
        Ok(all)
    }

    async fn load_labelled(
        &self,
        own: &Request,
        load: &SampleLoadRequest,
    ) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let tenant = &own.tenants[0];
        let length_ms = load.window_ms().max(load.ends.last_ms() - load.ends.start);
        check_length(length_ms, own.limits.widest.length).map_err(|error| name_tenant(tenant, error))?;
        let source = ProfileSource::new(self.api, own);
        let mut all = Box::pin(source.load_of_tenant(load)).await.map_err(|error| name_tenant(tenant, error))?;
        for warning in source.warnings() {
            self.warn(warning);
        }
        for series in &mut all {
            let mut labels = LabelsBuilder::from_labels(&series.labels);
            labels.set(TENANT_ID, tenant.as_str());
            series.labels = labels.build();
        }
        Ok(all)
    }
}
