//! Parses the counts of sampling heap profilers, which Go and jemalloc both write as `objects:
//! bytes [objects: bytes]`.
//!
//! Both take one sample per `rate` bytes on average, so an object of `size` bytes is sampled with
//! the probability 1 − e^(−size / rate). The text files hold the sampled counts. Dividing by that
//! probability gives the estimate that `go tool pprof` and `jeprof` show.

use flamelake_pprof::ProfileHeader;

/// The sample types of a heap profile, as Go names and orders them.
const TYPES: [(&str, &str); 4] =
    [("alloc_objects", "count"), ("alloc_space", "bytes"), ("inuse_objects", "count"), ("inuse_space", "bytes")];

/// Parses `objects: bytes [objects: bytes]` at the start of `text`, and scales these sampled counts up to estimated totals. Returns
/// `[alloc_objects, alloc_space, inuse_objects, inuse_space]` and the rest of the text.
pub(crate) fn parse(text: &str, rate: i64) -> Option<([i64; 4], &str)> {
    let (in_use, rest) = text.split_once('[')?;
    let (allocated, rest) = rest.split_once(']')?;
    let [alloc_objects, alloc_space] = pair(allocated, rate)?;
    let [inuse_objects, inuse_space] = pair(in_use, rate)?;
    Some(([alloc_objects, alloc_space, inuse_objects, inuse_space], rest))
}

fn pair(text: &str, rate: i64) -> Option<[i64; 2]> {
    let (objects, bytes) = text.split_once(':')?;
    // A counter can be negative if it was updated while the dump was written.
    let number = |text: &str| text.trim().parse::<i64>().ok().map(|number| number.max(0));
    let objects = number(objects)?;
    let bytes = number(bytes)?;
    if objects == 0 || bytes == 0 || rate <= 1 {
        return Some([objects, bytes]);
    }
    let probability = -(-(bytes as f64 / objects as f64) / rate as f64).exp_m1();
    Some([objects, bytes].map(|seen| (seen as f64 / probability) as i64))
}

/// Returns the header of a heap profile, with its sample types. If `has_allocations` is false, it lists only the objects and bytes in use,
/// which are the last two values of [`parse`].
pub(crate) fn head(rate: i64, has_allocations: bool) -> ProfileHeader {
    let types = &TYPES[if has_allocations { 0 } else { 2 }..];
    ProfileHeader {
        sample_types: types.iter().map(|(kind, unit)| ((*kind).to_owned(), (*unit).to_owned())).collect(),
        period_type: ("space".to_owned(), "bytes".to_owned()),
        period: rate,
        ..ProfileHeader::default()
    }
}
