//! A table of functions in the form in which it is merged, cached and sent between processes.
//!
//! Neighbours in sorted order mostly differ only in their last few bytes. So a row holds only what it does not share with the row before
//! it. That makes a table several times smaller, and two tables can be merged without restoring their names.
//!
//! ```text
//! per row: varint(shared bytes) varint(length of the rest) rest sizes self-value total
//! ```
//!
//! The two sums are little-endian, without their high zero bytes. The low and the high half of the byte `sizes` are their lengths. Unlike
//! varints, they are read and skipped without a branch that the CPU cannot predict.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use flamelake_model::StatusError;
use flamelake_model::varint::{put_varint, read_varint};

use super::{SelfAndTotalPair, UnpackedRows, add};

/// The rows of a [`UnpackedRows`], which can be read only from the first to the last. Each row shares all that it can with
/// the one before it, which merging relies on.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PackedRows {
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
        let (shared, unread) = read_length(bytes)?;
        let (length, unread) = read_length(unread)?;
        let (rest, unread) = unread.split_at_checked(length)?;
        let (sizes, unread) = unread.split_first()?;
        let (own, unread) = read_sum(unread, sizes & 15)?;
        let (total, unread) = read_sum(unread, sizes >> 4)?;
        *bytes = unread;
        Some(Self { shared, rest, sums: [own, total] })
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

impl PackedRows {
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
        let mut is_ascii = true;
        let mut unread = &bytes[..];
        while !unread.is_empty() {
            let Row { shared, rest, sums } = Row::take_from(&mut unread).ok_or_else(malformed_table)?;
            let replaced = name.get(shared..).ok_or_else(malformed_table)?;
            let ascends = table.is_empty() || rest.first() > replaced.first();
            name.truncate(shared);
            name.extend_from_slice(rest);
            is_ascii = (is_ascii && rest.is_ascii()) || name.is_ascii();
            if !ascends || sums == [0; 2] || !(is_ascii || str::from_utf8(&name).is_ok()) {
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
        let [own_size, total_size] = [own, total].map(|sum| 8 - sum.leading_zeros() as usize / 8);
        let mut sums = [0; 17];
        sums[0] = (own_size | total_size << 4) as u8;
        sums[1..9].copy_from_slice(&own.to_le_bytes());
        sums[1 + own_size..][..8].copy_from_slice(&total.to_le_bytes());
        // A copy of a fixed length needs no call.
        let end = self.bytes.len() + 1 + own_size + total_size;
        self.bytes.extend_from_slice(&sums);
        self.bytes.truncate(end);
        self.row_count += 1;
        self.text_bytes += shared + rest.len();
    }

    /// Moves rows from the start of `unread` to this table, as they are, while they share at least `shared_min` bytes.
    #[inline(always)]
    fn copy_rows(&mut self, unread: &mut &[u8], shared_min: usize) {
        let mut rest = *unread;
        let mut next = rest;
        while let Some(row) = Row::take_from(&mut next).filter(|row| row.shared >= shared_min) {
            self.row_count += 1;
            self.text_bytes += row.shared + row.rest.len();
            rest = next;
        }
        self.bytes.extend_from_slice(&unread[..unread.len() - rest.len()]);
        *unread = rest;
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
    pub fn unpack(&self) -> UnpackedRows {
        self.unpack_where(|_, _| true)
    }

    /// Calls `keep` with the name and the sums of each function, and returns those for which it is true.
    #[inline]
    pub(crate) fn unpack_where(&self, mut keep: impl FnMut(&[u8], SelfAndTotalPair) -> bool) -> UnpackedRows {
        let mut table = UnpackedRows::with_capacity(self.row_count, self.text_bytes);
        let mut name = Vec::new();
        let mut unread = &self.bytes[..];
        while let Some(Row { shared, rest, sums }) = Row::take_from(&mut unread) {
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
        let mut left_bytes = &self.bytes[..];
        let mut right_bytes = &part.bytes[..];
        // Both of these rows always follow the last row of `all`.
        let mut left = Row::take_from(&mut left_bytes);
        let mut right = Row::take_from(&mut right_bytes);
        while let (Some(one), Some(other)) = (&mut left, &mut right) {
            match one.put_in_order(other) {
                Ordering::Less => {
                    all.push(*one);
                    all.copy_rows(&mut left_bytes, other.shared + 1);
                    left = Row::take_from(&mut left_bytes);
                }
                Ordering::Greater => {
                    all.push(*other);
                    all.copy_rows(&mut right_bytes, one.shared + 1);
                    right = Row::take_from(&mut right_bytes);
                }
                Ordering::Equal => {
                    let sums = add(one.sums, other.sums);
                    has_zero |= sums == [0; 2];
                    all.push(Row { sums, ..*one });
                    left = Row::take_from(&mut left_bytes);
                    right = Row::take_from(&mut right_bytes);
                }
            }
        }
        if let Some(row) = left.or(right) {
            all.push(row);
        }
        all.copy_rows(&mut left_bytes, 0);
        all.copy_rows(&mut right_bytes, 0);
        all.bytes.shrink_to_fit();
        // A row cannot just be skipped, because the next one may need a part of its name.
        if has_zero { Self::from(&all.unpack()) } else { all }
    }
}

impl From<&UnpackedRows> for PackedRows {
    fn from(table: &UnpackedRows) -> Self {
        Self::from_sorted(table.iter().map(|(name, sums)| (name.as_bytes(), sums)))
    }
}

impl<'a> FromIterator<(&'a str, SelfAndTotalPair)> for PackedRows {
    /// Packs rows in any order. Those of one name are added up.
    fn from_iter<I: IntoIterator<Item = (&'a str, SelfAndTotalPair)>>(rows: I) -> Self {
        let mut by_name = BTreeMap::<&str, SelfAndTotalPair>::new();
        for (name, sums) in rows {
            let known = by_name.entry(name).or_default();
            *known = add(*known, sums);
        }
        Self::from_sorted(by_name.into_iter().map(|(name, sums)| (name.as_bytes(), sums)))
    }
}

impl std::fmt::Debug for PackedRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.unpack().iter()).finish()
    }
}

fn malformed_table() -> StatusError {
    StatusError::internal(
        "internal error: the functions in a partial query result are malformed, or not sorted by name; please report this",
    )
}

/// Reads a varint that nearly always has one byte.
#[inline(always)]
fn read_length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    match bytes {
        [length @ ..0x80, unread @ ..] => Some((usize::from(*length), unread)),
        _ => read_varint(bytes).ok().map(|(length, unread)| (length as usize, unread)),
    }
}

/// Reads a sum of `size` bytes.
#[inline(always)]
fn read_sum(bytes: &[u8], size: u8) -> Option<(i64, &[u8])> {
    const MASKS: [i64; 9] =
        [0, 0xff, 0xffff, (1 << 24) - 1, (1 << 32) - 1, (1 << 40) - 1, (1 << 48) - 1, (1 << 56) - 1, -1];
    let mask = MASKS.get(usize::from(size))?;
    let unread = bytes.get(usize::from(size)..)?;
    let word = match bytes.first_chunk() {
        Some(word) => i64::from_le_bytes(*word),
        None => bytes.iter().rev().fold(0, |word, byte| word << 8 | i64::from(*byte)),
    };
    Some((word & mask, unread))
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

    fn list<'a>(rows: impl Iterator<Item = (&'a str, SelfAndTotalPair)>) -> UnpackedRows {
        let mut table = UnpackedRows::default();
        for (name, sums) in rows {
            table.push(name, sums);
        }
        table
    }

    #[test]
    fn a_row_holds_only_what_it_does_not_share() {
        let rows = [("main.parse", [1, 2]), ("main.print", [0, 256])];
        let table = list(rows.into_iter());
        let packed = PackedRows::from(&table);
        assert_eq!(packed.unpacked_bytes(), table.memory_bytes());
        assert_eq!(packed.into_bytes(), b"\0\x0amain.parse\x11\x01\x02\x06\x04rint\x20\x00\x01");
    }

    #[test]
    fn malformed_rows_are_refused() {
        let cases: [(&str, &[u8]); 8] = [
            ("cut", b"\0\x02ab\x20\x01"),
            ("a sum of nine bytes", b"\0\x01a\x90123456789"),
            ("shares more than there is", b"\0\x01a\x10\x01\x02\x01b\x10\x01"),
            ("shares less than it could", b"\0\x01a\x10\x01\0\x02ab\x10\x01"),
            ("repeated", b"\0\x01a\x10\x01\x01\0\x10\x01"),
            ("descending", b"\0\x01b\x10\x01\0\x01a\x10\x01"),
            ("without a value", b"\0\x01a\0"),
            ("half a character", b"\0\x02\xc3\xa4\x10\x01\x01\x01\xff\x10\x01"),
        ];
        for (case, bytes) in cases {
            assert!(PackedRows::try_from_bytes(bytes.to_vec()).is_err(), "{case}");
        }
    }

    proptest! {
        #[test]
        fn a_table_is_read_as_it_was_packed(rows in prop::collection::btree_map("(aaaaaaa|ä|ö){0,5}", [i64::MIN..i64::MAX, 1..i64::MAX], 0..30)) {
            let table = list(rows.iter().map(|(name, sums)| (name.as_str(), *sums)));
            let packed = PackedRows::from(&table);
            let received = PackedRows::try_from_bytes(packed.clone().into_bytes()).unwrap();
            prop_assert_eq!(received.unpack(), table);
            prop_assert_eq!(received, packed);
        }
    }
}
