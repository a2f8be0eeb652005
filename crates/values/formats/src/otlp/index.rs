//! Indexes into the tables of a dictionary. 0 means nothing.

/// 0 may point at nothing.
pub(super) fn within(what: &str, index: i32, length: usize) -> Result<(), String> {
    match usize::try_from(index) {
        Ok(index) if index == 0 || index < length => Ok(()),
        _ => Err(format!("{what} {index} is out of range: the table has {length} entries")),
    }
}

pub(super) fn all_within(what: &str, indexes: &[i32], length: usize) -> Result<(), String> {
    indexes.iter().try_for_each(|index| within(what, *index, length))
}

pub(super) fn at<T>(table: &[T], index: i32) -> Option<&T> {
    table.get(usize::try_from(index).ok()?)
}
