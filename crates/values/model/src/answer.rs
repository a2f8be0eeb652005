//! The result of a query, with a list of the data that is missing from it.

/// The result of a query, together with a list of the damaged or unreachable data that is missing from it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PossiblyIncompleteAnswer<T> {
    /// The result itself.
    pub value: T,
    /// Names of damaged or unreachable data that the result does not contain. Empty: the result is complete.
    pub excluded: Vec<String>,
}

impl<T> PossiblyIncompleteAnswer<T> {
    /// Converts the result and keeps the list of missing data.
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> PossiblyIncompleteAnswer<U> {
        PossiblyIncompleteAnswer { value: change(self.value), excluded: self.excluded }
    }
}
