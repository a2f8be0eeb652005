//! Old profiles make room only for new profiles, byte for byte. This module counts how much room they owe, and does no I/O.

use flamelake_object_storage::DiskShortage;
use serde::{Deserialize, Serialize};

/// At most `1 / ADVANCE_SHARE` of the history makes room for pushes that are not in blocks yet.
const ADVANCE_SHARE: u64 = 10;

/// Why blocks are displaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EvictionCause {
    /// The size in force is reached.
    Size,
    /// The disk is full, although that size is not reached.
    Disk,
}

/// How full a server is.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoragePressure {
    /// What the server stores for good.
    pub(crate) lasting_bytes: u64,
    /// The part of it that is beyond the history which the size in force allows.
    pub(crate) excess_bytes: u64,
    pub(crate) shortage: Option<DiskShortage>,
    /// The size of the pushes that have arrived during the shortage, and are not in blocks.
    pub(crate) waiting_bytes: u64,
}

/// The room that old profiles must make now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EvictionTarget {
    pub(crate) bytes: u64,
    pub(crate) cause: EvictionCause,
}

/// The room that new profiles have taken, and old ones have not made yet. A debt is negative if more was displaced than was owed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Debts {
    size_bytes: i64,
    disk_bytes: i64,
}

impl Debts {
    pub(crate) fn add_new_profiles(&mut self, bytes: u64) {
        self.size_bytes = self.size_bytes.saturating_add_unsigned(bytes);
        self.disk_bytes = self.disk_bytes.saturating_add_unsigned(bytes);
    }

    /// Lets old profiles owe all that exceeds the size, because a smaller one now applies.
    pub(crate) fn add_whole_excess(&mut self) {
        self.size_bytes = i64::MAX;
    }

    /// The part of the stored bytes for which room is still to be made.
    pub(crate) fn unpaid_bytes(self) -> u64 {
        at_least_zero(self.size_bytes)
    }

    /// Cancels the debts of profiles that have found free room, and returns what is due.
    pub(crate) fn settle(&mut self, pressure: StoragePressure) -> EvictionTarget {
        let StoragePressure { excess_bytes, shortage, .. } = pressure;
        self.size_bytes = if excess_bytes == 0 { 0 } else { self.size_bytes.min(excess_bytes.cast_signed()) };
        // Only new profiles repay a negative debt to the disk. Another program could otherwise take the same advance again and again.
        self.disk_bytes = self.disk_bytes.min(shortage.map_or(0, DiskShortage::missing_bytes).cast_signed());
        match shortage {
            Some(shortage) if self.unpaid_bytes() == 0 => EvictionTarget {
                bytes: self.allow_for_disk(shortage, pressure).min(shortage.missing_bytes()),
                cause: EvictionCause::Disk,
            },
            _ => EvictionTarget { bytes: self.unpaid_bytes(), cause: EvictionCause::Size },
        }
    }

    /// Returns how much may be displaced to end the shortage. A push needs room in the log before it is in a block, so it gets an advance.
    /// That is never more than was pushed, because the shortage may be the result of a mistyped reserve.
    fn allow_for_disk(self, shortage: DiskShortage, pressure: StoragePressure) -> u64 {
        let advance_bytes =
            (pressure.lasting_bytes / ADVANCE_SHARE).min(shortage.enough_bytes()).min(pressure.waiting_bytes);
        let with_advance = at_least_zero(self.disk_bytes.saturating_add_unsigned(advance_bytes));
        let lets_pushes_in = shortage.available_bytes + with_advance > shortage.reserve_bytes;
        if lets_pushes_in { with_advance } else { at_least_zero(self.disk_bytes) }
    }

    /// Records that displaced blocks have freed `bytes`.
    pub(crate) fn pay(&mut self, bytes: u64, cause: EvictionCause) {
        self.size_bytes = self.size_bytes.saturating_sub_unsigned(bytes);
        let disk_bytes = match cause {
            EvictionCause::Disk => bytes,
            // What a smaller size frees is not an advance, so later profiles do not have to repay it.
            EvictionCause::Size => bytes.min(at_least_zero(self.disk_bytes)),
        };
        self.disk_bytes = self.disk_bytes.saturating_sub_unsigned(disk_bytes);
    }
}

fn at_least_zero(bytes: i64) -> u64 {
    bytes.max(0).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RESERVE_BYTES: u64 = 50;
    const BLOCK_BYTES: u64 = 10;

    fn on_disk(lasting_bytes: u64, available_bytes: u64) -> StoragePressure {
        let shortage = DiskShortage { available_bytes, reserve_bytes: RESERVE_BYTES };
        let shortage = (shortage.missing_bytes() > 0).then_some(shortage);
        StoragePressure { lasting_bytes, excess_bytes: 0, shortage, waiting_bytes: u64::MAX }
    }

    #[test]
    fn only_new_profiles_or_a_smaller_size_displace() {
        let over = |excess_bytes| StoragePressure { lasting_bytes: 1000, excess_bytes, ..StoragePressure::default() };
        let mut debts = Debts::default();
        assert_eq!(debts.settle(over(50)).bytes, 0, "an upload");
        debts.add_new_profiles(4);
        assert_eq!(debts.settle(over(54)).bytes, 4);
        debts.pay(10, EvictionCause::Size);
        debts.add_new_profiles(5);
        assert_eq!(debts.settle(over(49)).bytes, 0, "the last block has made more room than was owed");

        debts.add_new_profiles(500);
        assert_eq!(debts.settle(over(0)).bytes, 0, "they have found free room");
        assert_eq!(debts.settle(over(50)).bytes, 0);
        debts.add_whole_excess();
        debts.add_new_profiles(1);
        assert_eq!(debts.settle(over(700)), EvictionTarget { bytes: 700, cause: EvictionCause::Size });
        debts.pay(700, EvictionCause::Size);
        assert_eq!(debts.settle(on_disk(5000, 20)).bytes, 80, "the advance is still there");
    }

    #[test]
    fn an_advance_is_given_only_if_a_push_waits_and_then_gets_in() {
        let due = |pressure| Debts::default().settle(pressure);
        assert_eq!(due(on_disk(5000, 20)), EvictionTarget { bytes: 80, cause: EvictionCause::Disk });
        assert_eq!(due(on_disk(400, 20)).bytes, 40, "a tenth of the history");
        assert_eq!(due(on_disk(200, 20)).bytes, 0, "a tenth would not be enough");
        assert_eq!(due(StoragePressure { waiting_bytes: 0, ..on_disk(5000, 20) }).bytes, 0);
    }

    #[test]
    fn an_advance_is_no_larger_than_what_was_pushed() {
        let due = |waiting_bytes, available_bytes| {
            Debts::default().settle(StoragePressure { waiting_bytes, ..on_disk(5000, available_bytes) }).bytes
        };
        assert_eq!(due(3, 70), 3);
        assert_eq!(due(3, 20), 0, "pushes would still be refused");
        assert_eq!(due(35, 20), 35);
    }

    proptest! {
        /// In each step, another program takes some of the free space, and then a block is pushed if it finds room.
        #[test]
        fn another_program_gets_at_most_the_advance(taken in prop::collection::vec(prop_oneof![Just(0_u64), 0..200_u64], 1..300)) {
            const HISTORY_BYTES: u64 = 2000;
            let mut debts = Debts::default();
            let mut lasting_bytes = HISTORY_BYTES;
            let mut available_bytes = 150_u64;
            for taken_bytes in taken {
                available_bytes = available_bytes.saturating_sub(taken_bytes);
                if available_bytes >= RESERVE_BYTES {
                    available_bytes -= BLOCK_BYTES;
                    lasting_bytes += BLOCK_BYTES;
                    debts.add_new_profiles(BLOCK_BYTES);
                }
                let demand = debts.settle(on_disk(lasting_bytes, available_bytes));
                let freed_bytes = demand.bytes.next_multiple_of(BLOCK_BYTES);
                debts.pay(freed_bytes, demand.cause);
                available_bytes += freed_bytes;
                lasting_bytes -= freed_bytes;
                prop_assert!(lasting_bytes + 2 * RESERVE_BYTES + BLOCK_BYTES > HISTORY_BYTES, "{lasting_bytes} are left");
            }
        }
    }
}
