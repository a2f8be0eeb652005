//! Validates a request before it is converted: every index must be in range, and the expanded samples must fit into memory.

use super::attributes;
use super::budget::MemoryBudget;
use super::index::{at, check_index, check_indexes};
use super::wire::{Attribute, Dictionary, Export, Sample, Stack};

/// Maximum number of locations, source lines and attributes that all samples of a request may refer to, counting every reference. Samples
/// share stacks and attributes, so a small request could otherwise expand to a huge profile.
pub(super) const LOCATIONS_MAX: usize = 16 << 20;
/// Estimated bytes of memory for one location, source line or attribute of a sample after conversion.
const LOCATION_BYTES: usize = 8;
/// The number of attribute bytes that count as one location towards [`LOCATIONS_MAX`]. Attributes count towards that limit because the
/// conversion copies them for each sample, just like the locations of its stack.
const ATTRIBUTE_BYTES_UNIT: usize = 16;

/// Checks all indexes and that every sample has a value or a timestamp. Charges the expanded size of the samples to the budget.
pub(super) fn check(export: &Export, budget: &impl MemoryBudget) -> Result<(), String> {
    let Some(tables) = &export.dictionary else {
        return Err("the OTLP request has no dictionary. Use an exporter that sends the `dictionary` field, which holds the profiles' strings and stacks"
            .to_owned());
    };
    check_tables(tables)?;
    for resource in &export.resource_profiles {
        attributes::check(tables, resource.resource.iter().flat_map(|resource| &resource.attributes))?;
        let scopes = resource.scope_profiles.iter().filter_map(|scope| scope.scope.as_ref());
        attributes::check(tables, scopes.flat_map(|scope| &scope.attributes))?;
    }
    let weights = Weights::of(tables);
    let scopes = export.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    let mut locations = 0_usize;
    for profile in scopes.flat_map(|scope| &scope.profiles) {
        for value_type in profile.sample_type.iter().chain(&profile.period_type) {
            check_index("type_strindex", value_type.type_strindex, tables.string_table.len())?;
            check_index("unit_strindex", value_type.unit_strindex, tables.string_table.len())?;
        }
        for sample in &profile.samples {
            check_index("stack_index", sample.stack_index, tables.stack_table.len())?;
            check_index("link_index", sample.link_index, tables.link_table.len())?;
            check_indexes("attribute_indices", &sample.attribute_indices, tables.attribute_table.len())?;
            if sample.values.is_empty() && sample.timestamps_unix_nano.is_empty() {
                return Err(
                    "an OTLP sample has neither values nor timestamps, but needs at least one of them".to_owned()
                );
            }
            locations = locations.saturating_add(weights.sample(sample));
            if locations > LOCATIONS_MAX {
                return Err(format!(
                    "the stacks of the samples exceed the limit of {LOCATIONS_MAX} locations in total: send smaller requests"
                ));
            }
        }
    }
    // Reserve memory for the later conversion to Flamelake's profile tables, in which every sample gets its own copy of its stack's
    // locations.
    budget.take(locations * LOCATION_BYTES)
}

fn check_tables(tables: &Dictionary) -> Result<(), String> {
    let strings = tables.string_table.len();
    for stack in &tables.stack_table {
        check_indexes("location_indices", &stack.location_indices, tables.location_table.len())?;
    }
    for location in &tables.location_table {
        check_index("mapping_index", location.mapping_index, tables.mapping_table.len())?;
        for line in &location.lines {
            check_index("function_index", line.function_index, tables.function_table.len())?;
        }
    }
    for function in &tables.function_table {
        check_indexes(
            "a string index of a function",
            &[function.name_strindex, function.system_name_strindex, function.filename_strindex],
            strings,
        )?;
    }
    for mapping in &tables.mapping_table {
        check_index("filename_strindex", mapping.filename_strindex, strings)?;
        check_indexes("attribute_indices", &mapping.attribute_indices, tables.attribute_table.len())?;
    }
    tables.attribute_table.iter().try_for_each(|attribute| {
        check_index("key_strindex", attribute.key_strindex, strings)?;
        attributes::check_value(tables, attribute.value.as_ref())
    })
}

/// How much each stack and each attribute in the request's dictionary counts towards [`LOCATIONS_MAX`]. A stack counts 1 per location and 1
/// per source line. The counts are computed once, because many samples may refer to the same stack or attribute.
struct Weights {
    stacks: Vec<usize>,
    attributes: Vec<usize>,
}

impl Weights {
    fn of(tables: &Dictionary) -> Self {
        let location = |index: &i32| 1 + at(&tables.location_table, *index).map_or(0, |location| location.lines.len());
        let stack = |stack: &Stack| stack.location_indices.iter().map(location).sum();
        let attribute = |attribute: &Attribute| {
            1 + attributes::bytes(tables, attribute.key_strindex, attribute.value.as_ref()) / ATTRIBUTE_BYTES_UNIT
        };
        Self {
            stacks: tables.stack_table.iter().map(stack).collect(),
            attributes: tables.attribute_table.iter().map(attribute).collect(),
        }
    }

    fn sample(&self, sample: &Sample) -> usize {
        let attributes = sample.attribute_indices.iter().filter_map(|index| at(&self.attributes, *index));
        let stack = at(&self.stacks, sample.stack_index).copied().unwrap_or_default();
        attributes.fold(stack, |sum, weight| sum.saturating_add(*weight))
    }
}
