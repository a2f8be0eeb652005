//! Columns of values that a sender lists twice: they would be one series, and add up there.

use std::borrow::Cow;

use hashbrown::HashMap;

use crate::error::DecodeError;
use crate::scan::RawProfile;
use crate::series_labels::type_word;
use crate::texts::Texts;

type Type<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Which columns to keep: of those with the same type and unit, and the same values, the first. `None`: all differ.
///
/// # Errors
/// Two columns that say to be the same and are not.
pub(crate) fn distinct(profile: &RawProfile, texts: Texts<'_>) -> Result<Option<Vec<bool>>, DecodeError> {
    let columns = profile.sample_types.len();
    if columns < 2 {
        return Ok(None);
    }
    let text = |at: i64| {
        let span = usize::try_from(at).ok().and_then(|at| profile.strings.get(at)).copied().unwrap_or_default();
        match texts.str(span) {
            Cow::Borrowed(text) => type_word(text),
            Cow::Owned(text) => Cow::Owned(type_word(&text).into_owned()),
        }
    };
    let mut first_of: HashMap<Type<'_>, usize, foldhash::fast::RandomState> =
        HashMap::with_capacity_and_hasher(columns, foldhash::fast::RandomState::default());
    let mut keep = vec![true; columns];
    for (column, value_type) in profile.sample_types.iter().enumerate() {
        let own = (text(value_type.kind), text(value_type.unit));
        let Some(first) = first_of.get(&own).copied() else {
            first_of.insert(own, column);
            continue;
        };
        let mut values = profile.samples.iter().map(|sample| &profile.values[sample.values()]);
        if !values.all(|values| values[first] == values[column]) {
            let (kind, unit) = own;
            let what = format!("sample type {kind:?} in {unit:?} is listed twice, with different values");
            return Err(DecodeError::Malformed(what));
        }
        keep[column] = false;
    }
    Ok(keep.contains(&false).then_some(keep))
}
