//! Describes the inputs that several APIs share, for the log line of a query and for the limit `blocked_queries`.

use flamelake_api::roles::QueryDescription;

use crate::check::{FunctionSeriesInput, StacktracesInput};

/// An input or a request message that selects profiles.
pub trait Describe {
    /// Adds the selector and the range to a description.
    fn add_to(&self, description: QueryDescription) -> QueryDescription;

    /// Describes a request that has only this input.
    fn describe(&self, method: &'static str) -> QueryDescription {
        self.add_to(QueryDescription::of_method(method))
    }
}

impl Describe for StacktracesInput {
    fn add_to(&self, description: QueryDescription) -> QueryDescription {
        description.and(format_args!("{}{}", self.profile_type, self.label_selector), (self.start, self.end))
    }
}

impl Describe for FunctionSeriesInput {
    fn add_to(&self, description: QueryDescription) -> QueryDescription {
        description.and(format_args!("{}{}", self.profile_type, self.label_selector), (self.start, self.end))
    }
}

impl<T: Describe> Describe for [T] {
    fn add_to(&self, description: QueryDescription) -> QueryDescription {
        self.iter().fold(description, |description, input| input.add_to(description))
    }
}
