//! A table of functions in the form in which it is merged, cached and sent between processes.
//!
//! Neighbours in sorted order mostly differ only in their last few bytes. So a row holds only what it does not share with the row before
//! it. That makes a table several times smaller, and two tables can be merged without restoring their names.
//!
//! ```text
//! per row: varint(shared bytes) varint(length of the rest) rest zigzag(self value) zigzag(total)
//! ```

use std::cmp::Ordering;

use super::{SelfAndTotalByFunction, SelfAndTotalPair, add, malformed_table};
use crate::StatusError;
use crate::varint::{put_varint, read_varint, unzigzag, zigzag};

/// The rows of a [`SelfAndTotalByFunction`], which can be read only from the first to the last. Equal tables have equal bytes, because a
/// row shares all that it can.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PackedFunctionSums {
    bytes: Vec<u8>,
    row_count: usize,
    /// The length of all names together, once they are restored.
    text_bytes: usize,
}

/// A function whose name is the first `shared` bytes of the name before it, followed by `rest`.
#[derive(Clone, Copy)]
struct Row<'a> {
    shared: usize,
    rest: &'a [u8],
    sums: SelfAndTotalPair,
}

impl<'a> Row<'a> {
    /// Takes a row from the start of `bytes`. Returns `None` if they have no whole row.
    #[inline(always)]
    fn take_from(bytes: &mut &'a [u8]) -> Option<Self> {
        let (shared, unread) = read_varint(bytes).ok()?;
        let (length, unread) = read_varint(unread).ok()?;
        let (rest, unread) = unread.split_at_checked(length as usize)?;
        let (own, unread) = read_varint(unread).ok()?;
        let (total, unread) = read_varint(unread).ok()?;
        *bytes = unread;
        Some(Self { shared: shared as usize, rest, sums: [unzigzag(own), unzigzag(total)] })
    }

    /// Orders two rows that follow the same name. The later row is changed so that it follows the earlier one.
    #[inline(always)]
    fn put_in_order(&mut self, other: &mut Self) -> Ordering {
        // The row that departs sooner from the name before them is the later one. It departs from the other row at the same byte.
        if self.shared != other.shared {
            return other.shared.cmp(&self.shared);
        }
        let common = count_common_bytes(self.rest, other.rest);
        let order = self.rest.get(common).cmp(&other.rest.get(common));
        let later = if order.is_gt() { self } else { other };
        later.shared += common;
        later.rest = &later.rest[common..];
        order
    }
}

impl PackedFunctionSums {
    /// Packs rows whose names ascend. A row whose sums are both 0 is left out.
    pub(super) fn from_sorted<'a>(rows: impl Iterator<Item = (&'a [u8], SelfAndTotalPair)>) -> Self {
        let mut table = Self::default();
        let mut previous: &[u8] = &[];
        for (name, sums) in rows.filter(|(_, sums)| *sums != [0; 2]) {
            let shared = count_common_bytes(previous, name);
            table.push(Row { shared, rest: &name[shared..], sums });
            previous = name;
        }
        table.bytes.shrink_to_fit();
        table
    }

    /// Reads a table that another process sent. Fails with `internal` unless [`into_bytes`](Self::into_bytes) could have returned its rows.
    pub fn try_from_bytes(bytes: Vec<u8>) -> Result<Self, StatusError> {
        let mut table = Self::default();
        let mut name = Vec::new();
        let mut unread = &bytes[..];
        while !unread.is_empty() {
            let Row { shared, rest, sums } = Row::take_from(&mut unread).ok_or_else(malformed_table)?;
            let replaced = name.get(shared..).ok_or_else(malformed_table)?;
            let ascends = table.is_empty() || rest.first() > replaced.first();
            name.truncate(shared);
            name.extend_from_slice(rest);
            if !ascends || sums == [0; 2] || str::from_utf8(&name).is_err() {
                return Err(malformed_table());
            }
            table.row_count += 1;
            table.text_bytes += name.len();
        }
        Ok(Self { bytes, ..table })
    }

    /// Returns the encoded rows.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    #[inline(always)]
    fn push(&mut self, Row { shared, rest, sums: [own, total] }: Row<'_>) {
        put_varint(&mut self.bytes, shared as u64);
        put_varint(&mut self.bytes, rest.len() as u64);
        self.bytes.extend_from_slice(rest);
        put_varint(&mut self.bytes, zigzag(own));
        put_varint(&mut self.bytes, zigzag(total));
        self.row_count += 1;
        self.text_bytes += shared + rest.len();
    }

    #[inline]
    fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let mut unread = &self.bytes[..];
        std::iter::from_fn(
            #[inline(always)]
            move || Row::take_from(&mut unread),
        )
    }

    /// Number of functions.
    pub fn len(&self) -> usize {
        self.row_count
    }

    /// Whether no function has a value.
    pub fn is_empty(&self) -> bool {
        self.row_count == 0
    }

    /// The memory that the table uses, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The memory that the result of [`unpack`](Self::unpack) uses, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.text_bytes + self.row_count * size_of::<(usize, SelfAndTotalPair)>()
    }

    /// Restores the names of all functions.
    pub fn unpack(&self) -> SelfAndTotalByFunction {
        self.unpack_where(|_, _| true)
    }

    /// Calls `keep` with the name and the sums of each function, and returns those for which it is true.
    #[inline]
    pub(crate) fn unpack_where(&self, mut keep: impl FnMut(&[u8], SelfAndTotalPair) -> bool) -> SelfAndTotalByFunction {
        let mut table = SelfAndTotalByFunction::with_capacity(self.row_count, self.text_bytes);
        let mut name = Vec::new();
        for Row { shared, rest, sums } in self.rows() {
            name.truncate(shared);
            name.extend_from_slice(rest);
            if keep(&name, sums) {
                table.push(str::from_utf8(&name).expect("only valid names are packed"), sums);
            }
        }
        table.shrink_to_fit();
        table
    }

    /// Adds another table. The order of the parts does not matter.
    pub fn merge(&mut self, part: Self) {
        if self.is_empty() {
            *self = part;
        } else if !part.is_empty() {
            *self = self.add_rows_of(&part);
        }
    }

    fn add_rows_of(&self, part: &Self) -> Self {
        let mut all = Self { bytes: Vec::with_capacity(self.bytes.len() + part.bytes.len()), ..Self::default() };
        let mut has_zero = false;
        let mut left_rows = self.rows();
        let mut right_rows = part.rows();
        // Both of these rows always follow the last row of `all`.
        let mut left = left_rows.next();
        let mut right = right_rows.next();
        while let (Some(one), Some(other)) = (&mut left, &mut right) {
            let order = one.put_in_order(other);
            let row = match order {
                Ordering::Less => *one,
                Ordering::Greater => *other,
                Ordering::Equal => Row { sums: add(one.sums, other.sums), ..*one },
            };
            has_zero |= row.sums == [0; 2];
            all.push(row);
            if order.is_le() {
                left = left_rows.next();
            }
            if order.is_ge() {
                right = right_rows.next();
            }
        }
        left.into_iter().chain(left_rows).for_each(|row| all.push(row));
        right.into_iter().chain(right_rows).for_each(|row| all.push(row));
        all.bytes.shrink_to_fit();
        // A row cannot just be skipped, because the next one may need a part of its name.
        if has_zero { Self::from(&all.unpack()) } else { all }
    }
}

impl From<&SelfAndTotalByFunction> for PackedFunctionSums {
    fn from(table: &SelfAndTotalByFunction) -> Self {
        Self::from_sorted(table.iter().map(|(name, sums)| (name.as_bytes(), sums)))
    }
}

impl std::fmt::Debug for PackedFunctionSums {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.unpack().iter()).finish()
    }
}

/// Counts the equal bytes at the start of two names, eight at a time.
#[inline(always)]
fn count_common_bytes(one: &[u8], other: &[u8]) -> usize {
    let mut common = 0;
    for (left, right) in one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*left) ^ u64::from_le_bytes(*right);
        if difference != 0 {
            return common + difference.trailing_zeros() as usize / 8;
        }
        common += 8;
    }
    common + one[common..].iter().zip(&other[common..]).take_while(|(left, right)| left == right).count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_row_holds_only_what_it_does_not_share() {
        let rows = [("main.parse", [1, 2]), ("main.print", [0, -1])];
        let table = SelfAndTotalByFunction::try_from_sorted(rows.into_iter()).unwrap();
        let packed = PackedFunctionSums::from(&table);
        assert_eq!(packed.unpacked_bytes(), table.memory_bytes());
        assert_eq!(packed.into_bytes(), b"\0\x0amain.parse\x02\x04\x06\x04rint\0\x01");
    }

    #[test]
    fn malformed_rows_are_refused() {
        let cases: [(&str, &[u8]); 7] = [
            ("cut", b"\0\x02ab\x02"),
            ("shares more than there is", b"\0\x01a\x02\x02\x02\x01b\x02\x02"),
            ("shares less than it could", b"\0\x01a\x02\x02\0\x02ab\x02\x02"),
            ("repeated", b"\0\x01a\x02\x02\x01\0\x02\x02"),
            ("descending", b"\0\x01b\x02\x02\0\x01a\x02\x02"),
            ("without a value", b"\0\x01a\0\0"),
            ("half a character", b"\0\x02\xc3\xa4\x02\x02\x01\x01\xff\x02\x02"),
        ];
        for (case, bytes) in cases {
            assert!(PackedFunctionSums::try_from_bytes(bytes.to_vec()).is_err(), "{case}");
        }
    }

    proptest! {
        #[test]
        fn a_table_is_read_as_it_was_packed(rows in prop::collection::btree_map("(aaaaaaa|ä|ö){0,5}", [i64::MIN..i64::MAX, 1..i64::MAX], 0..30)) {
            let table = SelfAndTotalByFunction::try_from_sorted(rows.iter().map(|(name, sums)| (name.as_str(), *sums))).unwrap();
            let packed = PackedFunctionSums::from(&table);
            let received = PackedFunctionSums::try_from_bytes(packed.clone().into_bytes()).unwrap();
            prop_assert_eq!(received.unpack(), table);
            prop_assert_eq!(received, packed);
        }
    }
}
