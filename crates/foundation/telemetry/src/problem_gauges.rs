//! Gauges that count problems by tenant, so that their alerts name the tenant.

use std::collections::{HashMap, HashSet};

use flamelake_model::TenantId;
use prometheus::IntGaugeVec;
use prometheus::core::Collector as _;

use crate::OTHER_TENANTS_LABEL_VALUE;

/// Replaces all values of a gauge whose only label is `tenant`. Only affected tenants have a series, and those beyond `named_max` share
/// one. If all are well, one series has the value 0 and an empty label.
pub fn set_problems_by_tenant(
    gauge: &IntGaugeVec,
    named_max: usize,
    counts: impl IntoIterator<Item = (TenantId, usize)>,
) {
    let families = gauge.collect();
    let labels = families.iter().flat_map(|family| family.get_metric()).flat_map(|series| series.get_label());
    let earlier: HashSet<&str> = labels.map(|label| label.value()).collect();
    let mut affected: Vec<_> = counts.into_iter().filter(|(_, count)| *count > 0).collect();
    // A tenant keeps its series while its problem lasts. Otherwise its alert would start over.
    affected.sort_by_key(|(tenant, _)| !earlier.contains(tenant.as_str()));
    let mut values = HashMap::<&str, usize>::new();
    for (position, (tenant, count)) in affected.iter().enumerate() {
        let name = if position < named_max { tenant.as_str() } else { OTHER_TENANTS_LABEL_VALUE };
        *values.entry(name).or_default() += count;
    }
    if values.is_empty() {
        values.insert("", 0);
    }
    for (name, count) in &values {
        gauge.with_label_values(&[name]).set(i64::try_from(*count).unwrap_or(i64::MAX));
    }
    // Resetting the whole gauge would let a scrape miss a tenant, which would resolve its alert.
    for name in earlier.into_iter().filter(|name| !values.contains_key(name)) {
        gauge.remove_label_values(&[name]).ok();
    }
}

#[cfg(test)]
mod tests {
    use prometheus::Opts;
    use prometheus::proto::Metric;

    use super::*;

    #[test]
    fn a_gauge_names_its_tenants_while_their_problems_last() {
        let gauge = IntGaugeVec::new(Opts::new("problems", "x"), &["tenant"]).unwrap();
        for (counts, expected) in [
            (vec![("c", 1), ("d", 2)], "c=1 d=2"),
            (vec![("a", 4), ("b", 8), ("c", 1), ("d", 2)], "c=1 d=2 other=12"),
            (vec![("a", 1), ("c", 0)], "a=1"),
            (vec![], "=0"),
        ] {
            set_problems_by_tenant(
                &gauge,
                2,
                counts.iter().map(|(name, count)| (TenantId::parse(name).unwrap(), *count)),
            );
            let show =
                |series: &Metric| format!("{}={}", series.get_label()[0].value(), series.get_gauge().get_value());
            let mut shown: Vec<_> = gauge.collect()[0].get_metric().iter().map(show).collect();
            shown.sort();
            assert_eq!(shown.join(" "), expected);
        }
    }
}
