//! Removes value columns that a client lists twice. They would map to the same series and be
//! counted twice.

use std::borrow::Cow;

use hashbrown::HashMap;

use crate::error::DecodeError;
use crate::scan::ScannedProfile;
use crate::texts::StringBuffers;
use crate::type_id::sanitise_profile_type_part;

type Type<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Returns a flag for each value column that says whether to keep it. Of several columns with the same type and unit, only the first is
/// kept. `None` if there are no such duplicates.
///
/// # Errors
/// If two columns have the same type and unit but different values.
pub(crate) fn distinct_columns(
    profile: &ScannedProfile,
    texts: StringBuffers<'_>,
) -> Result<Option<Vec<bool>>, DecodeError> {
    let columns = profile.sample_types.len();
    if columns < 2 {
        return Ok(None);
    }
    let text = |at: i64| {
        let span = usize::try_from(at).ok().and_then(|at| profile.strings.get(at)).copied().unwrap_or_default();
        match texts.str(span) {
            Cow::Borrowed(text) => sanitise_profile_type_part(text),
            Cow::Owned(text) => Cow::Owned(sanitise_profile_type_part(&text).into_owned()),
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
