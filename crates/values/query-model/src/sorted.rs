//! Merges two sorted lists. Partial results use this to merge their groups and points.

use std::cmp::Ordering;

/// Merges two sorted lists into one. For equal items, `add` adds the second to the first and returns whether to keep the sum.
pub(crate) fn merge_sorted<T>(
    mut left: Vec<T>,
    mut right: Vec<T>,
    order: impl Fn(&T, &T) -> Ordering,
    mut add: impl FnMut(&mut T, T) -> bool,
) -> Vec<T> {
    // Fast path for two lists with one item each, which are merged without allocating. This is common in queries for a table of functions,
    // where each function's time series has a single point.
    if let ([one], [other]) = (&mut left[..], &right[..])
        && order(one, other) == Ordering::Equal
    {
        return if add(one, right.remove(0)) { left } else { Vec::new() };
    }
    let is_after = |early: &[T], late: &[T]| {
        early.last().zip(late.first()).is_none_or(|(early, late)| order(early, late) == Ordering::Less)
    };
    // Fast path: partial results usually cover consecutive time ranges, so one list can simply be appended to the other.
    if is_after(&left, &right) {
        left.append(&mut right);
        return left;
    }
    if is_after(&right, &left) {
        right.append(&mut left);
        return right;
    }
    let mut all = Vec::with_capacity(left.len() + right.len());
    let mut left = left.into_iter().peekable();
    let mut right = right.into_iter().peekable();
    loop {
        let order = match (left.peek(), right.peek()) {
            (Some(left), Some(right)) => order(left, right),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return all,
        };
        let next = match order {
            Ordering::Less => left.next(),
            Ordering::Greater => right.next(),
            Ordering::Equal => {
                let mut both = left.next();
                let other = right.next();
                let stays = both.as_mut().zip(other).is_some_and(|(both, other)| add(both, other));
                both.filter(|_| stays)
            }
        };
        all.extend(next);
    }
}
