//! Classifies a function once per process. Every block of a service repeats nearly all its names, and the rules take far longer than a
//! lookup.
//!
//! The class follows from the function alone, so an entry is never outdated. Only hashes are stored, so no name outlives its tenant.

use std::hash::BuildHasher as _;
use std::sync::{LazyLock, Mutex, PoisonError};

use flamelake_frame_names::code_origin::CodeOrigin;
use foldhash::HashMap;
use foldhash::quality::RandomState;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::FunctionSymbol;
use super::unlisted::NameRole;

/// Each shard has a lock of its own, so that the cores seldom wait for each other.
const SHARDS: usize = 32;
/// A full shard is emptied. This many entries fill a table of 4,096 slots, so all shards together hold 114,688 functions in about 4 MiB.
const SHARD_ENTRIES_MAX: usize = 3584;

static KNOWN: LazyLock<KnownClasses> = LazyLock::new(KnownClasses::default);

/// What the name, the file and the binary of a function suggest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FunctionClass {
    /// See [`FunctionSymbol::origin`].
    pub origin: CodeOrigin,
    /// What the function means for its callees, given that origin.
    pub role: NameRole,
}

impl FunctionClass {
    fn from_rules(symbol: FunctionSymbol<'_>) -> Self {
        let origin = symbol.origin();
        Self { origin, role: NameRole::of(symbol.name, origin) }
    }
}

impl FunctionSymbol<'_> {
    /// Returns the origin and the role of the function. It is much faster than [`Self::origin`] for a function that it has seen before.
    pub fn classify(&self) -> FunctionClass {
        KNOWN.find_or_add(*self, FunctionClass::from_rules)
    }
}

#[derive(Default)]
struct KnownClasses {
    /// Its random key keeps a tenant from choosing a name with the hash of another tenant's function.
    hasher: RandomState,
    shards: [Mutex<HashMap<u128, FunctionClass>>; SHARDS],
}

impl KnownClasses {
    fn find_or_add(
        &self,
        symbol: FunctionSymbol<'_>,
        classify: impl FnOnce(FunctionSymbol<'_>) -> FunctionClass,
    ) -> FunctionClass {
        let hash = xxh3_128_with_seed(symbol.name.as_bytes(), self.hasher.hash_one((symbol.file, symbol.binary)));
        let lock_shard = || self.shards[hash as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(class) = lock_shard().get(&hash) {
            return *class;
        }
        let class = classify(symbol);
        let mut shard = lock_shard();
        if shard.len() >= SHARD_ENTRIES_MAX {
            shard.clear();
        }
        shard.insert(hash, class);
        class
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_classified_once_for_each_file_and_binary() {
        let known = KnownClasses::default();
        let places = [("", ""), ("price.c", ""), ("", "price.c"), ("", "libc.so.6"), ("", "shop")];
        let symbols = places.map(|(file, binary)| FunctionSymbol { name: "price", file, binary });
        let mut runs = 0;
        for symbol in [symbols, symbols].concat() {
            let class = known.find_or_add(symbol, |symbol| {
                runs += 1;
                FunctionClass::from_rules(symbol)
            });
            assert_eq!(class.origin, symbol.origin(), "{symbol:?}");
        }
        assert_eq!(runs, symbols.len());
    }

    #[test]
    fn the_number_of_entries_is_limited() {
        let known = KnownClasses::default();
        let class = FunctionClass::from_rules(FunctionSymbol::default());
        for number in 0..2 * SHARDS * SHARD_ENTRIES_MAX {
            known.find_or_add(FunctionSymbol { name: &number.to_string(), ..FunctionSymbol::default() }, |_| class);
        }
        assert!(known.shards.iter().all(|shard| shard.lock().unwrap().capacity() <= SHARD_ENTRIES_MAX));
    }
}
