//! Checks and resolves indexes into an OTLP request's dictionary: its shared tables of strings, functions, locations and so on. Index 0
//! means "not set".

/// Checks that an index is in range. 0 is valid even for an empty table.
#[inline]
pub(super) fn check_index(what: &str, index: i32, length: usize) -> Result<(), String> {
    match usize::try_from(index) {
        Ok(index) if index == 0 || index < length => Ok(()),
        _ => Err(describe_bad_index(what, index, length)),
    }
}

#[cold]
fn describe_bad_index(what: &str, index: i32, length: usize) -> String {
    format!("{what} {index} is out of range: the table that it refers to in the OTLP request has {length} entries")
}

pub(super) fn check_indexes(what: &str, indexes: &[i32], length: usize) -> Result<(), String> {
    indexes.iter().try_for_each(|index| check_index(what, *index, length))
}

pub(super) fn at<T>(table: &[T], index: i32) -> Option<&T> {
    table.get(usize::try_from(index).ok()?)
}
