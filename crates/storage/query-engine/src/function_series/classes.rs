//! Computes the values of a few selected functions, without a pass over the call paths for each time bucket.
//!
//! Stacks belong to the same *class* if they contain the same selected functions, and end in the same one or in none. The class of a stack
//! is found at its first sample. From then on, a sample costs one addition.

use flamelake_call_tree::top_k::SelfAndTotal;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::rows::SampleBatch;
use flamelake_query_model::query::QueryStats;
use flamelake_symbols::SymbolSource;
use foldhash::HashMap;

use crate::call_site::CallSite;
use crate::leaves::LeafMap;
use crate::sample_filter::RowFilter;

/// A class has one bit for each selected function.
const FUNCTIONS_MAX: usize = u64::BITS as usize;
/// Stands for a class or a name that has not been looked up yet.
const UNKNOWN: u32 = 0;
/// The class of the stacks that the filter drops.
const DROPPED: u32 = 1;
/// The class of the stacks without a selected function, and the mark of a name that is not selected.
const UNSELECTED: u32 = 2;

/// The sum of the positive sample values of each class.
pub(super) type ClassSums = HashMap<u32, i64>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Class {
    /// The bits of the selected functions in the stack.
    functions: u64,
    /// The bit of the innermost function, or 0 if that is not selected.
    leaf: u64,
}

/// The classes of the stacks of one function tree.
pub(super) struct StackClasses<'a> {
    symbols: &'a dyn SymbolSource,
    site: &'a CallSite,
    leaves: &'a LeafMap,
    selector: &'a FunctionSelector,
    /// The name id of each selected function that has occurred. The position is the number of its bit.
    names: Vec<u32>,
    /// For each name id: [`UNKNOWN`], [`UNSELECTED`], or the next numbers for the positions in `names`.
    of_name: Vec<u8>,
    of_node: Vec<u32>,
    of_stack: Vec<u32>,
    classes: Vec<Class>,
    numbers: HashMap<Class, u32>,
    /// The sums of the present batch by class, and the classes that have one.
    sums: Vec<i64>,
    summed: Vec<u32>,
    /// Buffers for finding the class of a stack.
    path: Vec<u32>,
    leaf: Vec<(u32, i64)>,
}

impl<'a> StackClasses<'a> {
    /// Whether the selector matches few enough functions of a tree.
    pub(super) fn can_hold(selector: &FunctionSelector, symbols: &dyn SymbolSource) -> bool {
        match selector {
            FunctionSelector::All => false,
            FunctionSelector::Names(names) => names.len() <= FUNCTIONS_MAX,
            FunctionSelector::Regex(regex) => (0..symbols.name_count())
                .filter(|name| regex.is_match(symbols.name(*name)))
                .nth(FUNCTIONS_MAX)
                .is_none(),
        }
    }

    /// Estimates the memory of the tables for a tree.
    pub(super) fn estimate_bytes(symbols: &dyn SymbolSource) -> usize {
        let ids = symbols.function_node_count() as usize + symbols.stack_count() as usize;
        ids * size_of::<u32>() + symbols.name_count() as usize
    }

    /// The selector must pass [`can_hold`](Self::can_hold).
    pub(super) fn new(
        symbols: &'a dyn SymbolSource,
        site: &'a CallSite,
        leaves: &'a LeafMap,
        selector: &'a FunctionSelector,
    ) -> Self {
        let mut of_node = vec![UNKNOWN; symbols.function_node_count().max(1) as usize];
        of_node[0] = UNSELECTED;
        Self {
            symbols,
            site,
            leaves,
            selector,
            names: Vec::new(),
            of_name: vec![UNKNOWN as u8; symbols.name_count() as usize],
            of_node,
            of_stack: vec![UNKNOWN; symbols.stack_count() as usize],
            classes: vec![Class::default(); UNSELECTED as usize + 1],
            numbers: [(Class::default(), UNSELECTED)].into_iter().collect(),
            sums: vec![0; UNSELECTED as usize + 1],
            summed: Vec::new(),
            path: Vec::new(),
            leaf: Vec::new(),
        }
    }

    /// Adds the samples of a batch that pass the filter `rows` to `sums`. Returns false if a stack id is out of range.
    pub(super) fn add_profiles(
        &mut self,
        batch: &SampleBatch<'_>,
        rows: &RowFilter,
        sums: &mut ClassSums,
        stats: &mut QueryStats,
    ) -> bool {
        let mut in_range = true;
        for profile in batch.profiles.iter().filter(|profile| rows.accepts_profile(profile)) {
            stats.profiles += 1;
            stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
            match rows.unfiltered_samples(batch, profile) {
                Some((stacks, values)) => in_range &= self.add_samples(stacks, values),
                None => rows.for_each_sample(batch, profile, |stack, value| {
                    in_range &= self.add_samples(&[stack], &[value]);
                }),
            }
        }
        for class in self.summed.drain(..) {
            let value = std::mem::take(&mut self.sums[class as usize]);
            if class != DROPPED {
                let sum = sums.entry(class).or_default();
                *sum = sum.wrapping_add(value);
            }
        }
        in_range
    }

    /// Neighbouring stacks mostly have the same class. Their sum stays in a register, which is several times faster than a store for each.
    fn add_samples(&mut self, stacks: &[u32], values: &[i64]) -> bool {
        let mut class = DROPPED;
        let mut sum = 0_i64;
        for (&stack, &value) in stacks.iter().zip(values) {
            let Some(&known) = self.of_stack.get(stack as usize) else { return false };
            if known != class {
                self.add_to_class(class, sum);
                class = if known == UNKNOWN { self.classify_stack(stack) } else { known };
                sum = 0;
            }
            sum = sum.wrapping_add(value.max(0));
        }
        self.add_to_class(class, sum);
        true
    }

    #[inline(always)]
    fn add_to_class(&mut self, class: u32, value: i64) {
        let sum = &mut self.sums[class as usize];
        if *sum == 0 && value != 0 {
            self.summed.push(class);
        }
        *sum = sum.wrapping_add(value);
    }

    #[inline(never)]
    fn classify_stack(&mut self, stack: u32) -> u32 {
        self.leaf.clear();
        self.leaf.push((stack, 0));
        self.leaves.replace_stacks(self.symbols, self.site, &mut self.leaf);
        let class = self.leaf.first().copied().map_or(DROPPED, |(node, _)| self.classify_node(node));
        self.of_stack[stack as usize] = class;
        class
    }

    /// Walks up to a node whose class is known, and classifies the nodes on the way back. So each node is visited once.
    fn classify_node(&mut self, mut node: u32) -> u32 {
        if self.selector.is_empty_name_set() {
            return UNSELECTED;
        }
        while self.of_node[node as usize] == UNKNOWN {
            self.path.push(node);
            node = self.symbols.function_node_parent(node);
        }
        let mut number = self.of_node[node as usize];
        while let Some(node) = self.path.pop() {
            let leaf = self.find_bit(self.symbols.function_node_name(node));
            let caller = self.classes[number as usize];
            if leaf != caller.leaf {
                number = self.find_or_add(Class { functions: caller.functions | leaf, leaf });
            }
            self.of_node[node as usize] = number;
        }
        number
    }

    /// Returns the bit of a function, or 0 if it is not selected.
    fn find_bit(&mut self, name: u32) -> u64 {
        let mark = &mut self.of_name[name as usize];
        if u32::from(*mark) == UNKNOWN {
            *mark = UNSELECTED as u8;
            if self.names.len() < FUNCTIONS_MAX && self.selector.matches(self.symbols.name(name)) {
                self.names.push(name);
                *mark += self.names.len() as u8;
            }
        }
        u32::from(*mark).checked_sub(UNSELECTED + 1).map_or(0, |position| 1 << position)
    }

    fn find_or_add(&mut self, class: Class) -> u32 {
        *self.numbers.entry(class).or_insert_with(|| {
            self.classes.push(class);
            self.sums.push(0);
            self.classes.len() as u32 - 1
        })
    }

    /// Calls `take` with the name id and the values of each selected function in `sums`. Returns the sum over all stacks.
    pub(super) fn fold(&self, sums: &ClassSums, mut take: impl FnMut(u32, SelfAndTotal)) -> i64 {
        let mut values = [(0_i64, 0_i64); FUNCTIONS_MAX];
        let mut all = 0_i64;
        let mut found = 0;
        for (&class, &sum) in sums {
            let Class { functions, leaf } = self.classes[class as usize];
            all = all.wrapping_add(sum);
            found |= functions;
            for position in list_bits(functions) {
                let (own, total) = &mut values[position];
                *own = own.wrapping_add(if leaf == 1 << position { sum } else { 0 });
                *total = total.wrapping_add(sum);
            }
        }
        for position in list_bits(found) {
            let (self_value, total) = values[position];
            take(self.names[position], SelfAndTotal { self_value, total });
        }
        all
    }
}

/// Lists the positions of the bits that are set.
fn list_bits(mut bits: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let position = (bits != 0).then(|| bits.trailing_zeros() as usize)?;
        bits &= bits - 1;
        Some(position)
    })
}
