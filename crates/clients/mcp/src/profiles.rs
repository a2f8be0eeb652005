//! The profiles that a tool call selects, and the requests to `/api/v1/readings` for their rates, averages and tables.

use flamelake_client::readings::ProfileReportRequest;
use flamelake_model::selector::Selector;
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_readings::type_name::short_profile_type_name;

use crate::error::ToolError;
use crate::quote::escape;
use crate::times::show_range;

/// A selection of profiles by type, labels and time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Profiles {
    /// The profile type: a full ID, or a short name such as `memory` that the server resolves to one or more IDs. Empty means every type.
    pub(crate) type_id: String,
    /// The full IDs of the stored profile types that `type_id` refers to. They are needed for API routes that do not accept a short name
    /// such as `memory`.
    pub(crate) stored_types: Vec<String>,
    /// The label selector, in braces.
    pub(crate) selector: String,
    /// The name of the selected service. It is stored apart from the other label matchers in `labels`, because links to the web UI have a
    /// separate parameter for it.
    pub(crate) service: String,
    pub(crate) labels: String,
    /// Start and end in Unix milliseconds.
    pub(crate) range: [i64; 2],
    /// The stack filter, in its text form.
    pub(crate) stacks: String,
}

impl Profiles {
    /// Describes the selection: `process_cpu:cpu of {service_name="shop"}, 2026-11-22T15:00:00Z to 16:00:00Z`.
    pub(crate) fn title(&self) -> String {
        let selection = format!("{} {}", self.selector, self.stacks);
        format!(
            "{} of {}, {}",
            escape(&short_profile_type_name(&self.type_id)),
            escape(selection.trim_end()),
            show_range(self.range)
        )
    }

    pub(crate) fn length_ms(&self) -> i64 {
        self.range[1] - self.range[0]
    }

    /// Describes the selection as [`Self::title`] does, but shows the time range that the server reports having read instead of the
    /// requested one.
    pub(crate) fn title_of(&self, report: &AggregatedProfileReport) -> String {
        Self { range: [report.from_ms, report.until_ms], ..self.clone() }.title()
    }

    /// Starts a request for a report about the selection.
    pub(crate) fn request(&self) -> ProfileReportRequest {
        ProfileReportRequest {
            stacks: self.stacks.clone(),
            ..ProfileReportRequest::new(&self.type_id, &self.selector, self.range)
        }
    }

    /// Like [`Self::request`], for the profiles with one value of a label. An empty value selects those without the label.
    pub(crate) fn request_for(&self, label: &str, value: &str) -> Result<ProfileReportRequest, ToolError> {
        let selector = Selector::parse(&self.selector).map_err(|error| ToolError(error.message))?;
        Ok(ProfileReportRequest { selector: selector.with_equal(label, value).to_string(), ..self.request() })
    }
}

/// Formats a share: `12.3 %`.
pub(crate) fn percent(part: f64, whole: f64) -> String {
    if whole <= 0.0 {
        return "0 %".to_owned();
    }
    let share = part * 100.0 / whole;
    if share > 0.0 && share < 0.05 { "<0.1 %".to_owned() } else { format!("{share:.1} %") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_shares_are_not_zero() {
        assert_eq!((percent(1.0, 3.0), percent(1.0, 1e5)), ("33.3 %".to_owned(), "<0.1 %".to_owned()));
    }
}
