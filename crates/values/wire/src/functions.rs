//! The responses of `/api/v1/functions` and `/api/v1/functions/series`.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FunctionList")]
pub struct FunctionSearchResponse {
    /// The matching functions, sorted by name.
    pub functions: Vec<FunctionSearchMatch>,
    /// True if more functions match than the limit allows.
    pub more: bool,
    /// The timestamps of the time series that give each function's share of its service's total. Empty unless the request sets `shares`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timestamps: Vec<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexedFunction")]
pub struct FunctionSearchMatch {
    pub name: String,
    pub services: Vec<FunctionOccurrenceInService>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IndexedService")]
pub struct FunctionOccurrenceInService {
    pub service_name: String,
    pub profile_types: BTreeSet<String>,
    /// The source files of the function, at most eight.
    pub files: BTreeSet<String>,
    /// When the function was first seen, in Unix milliseconds. Like `last_ms`, it is only as precise as the time ranges of stored blocks,
    /// so it can be outside the requested range.
    pub first_ms: i64,
    pub last_ms: i64,
    /// The function's self value as a share of the service's total at each timestamp, or `null` where the service has no total.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub own: Option<Vec<Option<f64>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<Vec<Option<f64>>>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FunctionTimeline {
    pub unit: String,
    pub step_ms: i64,
    pub timestamps: Vec<i64>,
    /// At each timestamp, the sum over all functions and all label values, including those that the response does not list. Divide a
    /// function's value by this sum to get its share.
    pub totals: Vec<i64>,
    /// The totals for each combination of group-by label values. Empty unless the request groups by a label.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<LabelGroupTotals>,
    pub functions: Vec<FunctionValuesOverTime>,
    /// How many functions were found before the list was truncated to the requested limit.
    pub found: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GroupTotals")]
pub struct LabelGroupTotals {
    pub group: BTreeMap<String, String>,
    pub totals: Vec<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FunctionValues")]
pub struct FunctionValuesOverTime {
    pub function: String,
    pub group: BTreeMap<String, String>,
    /// The function's self value at each timestamp: the sum of the samples whose innermost frame is the function. Inlined frames count.
    #[serde(rename = "self")]
    pub own: Vec<i64>,
    /// The function's total at each timestamp: the sum of the samples whose stack contains the function. A recursive stack counts once.
    pub total: Vec<i64>,
}

impl FunctionSearchResponse {
    /// Merges the search result for another profile type, or for another part of the time range, into this one.
    pub fn merge(&mut self, other: Self) {
        self.more |= other.more;
        for function in other.functions {
            let Some(known) = self.functions.iter_mut().find(|known| known.name == function.name) else {
                self.functions.push(function);
                continue;
            };
            for service in function.services {
                let Some(known) = known.services.iter_mut().find(|known| known.service_name == service.service_name)
                else {
                    known.services.push(service);
                    continue;
                };
                known.first_ms = known.first_ms.min(service.first_ms);
                known.last_ms = known.last_ms.max(service.last_ms);
                known.files.extend(service.files);
                known.profile_types.extend(service.profile_types);
            }
        }
    }
}
