//! Describes the request messages of the query service, for the log line of a query and for the limit `blocked_queries`.

use flamelake_api::querier::v1;
use flamelake_api::types::v1 as types;
use flamelake_query_frontend::QueryDescription;

/// A request message of the query service.
pub(super) trait QueryMessage {
    /// Adds the selectors and the ranges of the message to a description.
    fn add_to(&self, description: QueryDescription) -> QueryDescription;
}

/// Describes a message that the RPC method of this name has received.
pub(super) fn describe(method: &'static str, message: &impl QueryMessage) -> QueryDescription {
    message.add_to(QueryDescription::of_method(method))
}

/// Implements [`QueryMessage`] for messages with the fields `start` and `end`, whose selector `$selector` returns.
macro_rules! with_selector {
    ($($message:ty),* => |$own:pat_param| $selector:expr) => {
        $(impl QueryMessage for $message {
            fn add_to(&self, description: QueryDescription) -> QueryDescription {
                let $own = self;
                description.and($selector, (self.start, self.end))
            }
        })*
    };
}

with_selector!(
    v1::SelectMergeStacktracesRequest, v1::SelectMergeSpanProfileRequest, v1::SelectMergeProfileRequest, v1::SelectSeriesRequest,
    v1::SelectHeatmapRequest => |message| format_args!("{}{}", message.profile_type_id, message.label_selector)
);
with_selector!(types::LabelNamesRequest, types::LabelValuesRequest, v1::SeriesRequest => |message| message.matchers.join(" "));
with_selector!(v1::AnalyzeQueryRequest => |message| &message.query);
with_selector!(v1::ProfileTypesRequest => |_| "");

impl QueryMessage for types::GetProfileStatsRequest {
    fn add_to(&self, description: QueryDescription) -> QueryDescription {
        description
    }
}

impl QueryMessage for v1::DiffRequest {
    fn add_to(&self, description: QueryDescription) -> QueryDescription {
        self.left.iter().chain(&self.right).fold(description, |description, side| side.add_to(description))
    }
}
