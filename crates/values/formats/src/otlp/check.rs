//! Validates each resource of a request before it is converted: every index must be in range, and the expanded samples must fit into memory.

use std::rc::Rc;

use super::assemble::{Export, ResourceProfiles};
use super::attributes;
use super::budget::MemoryBudget;
use super::dictionary::{Dictionary, Location};
use super::index::{at, check_index, check_indexes};
use super::profile::Profile;
use super::wire::{Attribute, Function, Mapping};

/// Maximum number of locations, source lines and attributes that all samples of a request may refer to, counting every reference. Samples
/// share stacks and attributes, so a small request could otherwise expand to a huge profile.
pub(super) const LOCATIONS_MAX: usize = 16 << 20;
/// Estimated bytes of memory for one location, source line or attribute of a sample after conversion.
const LOCATION_BYTES: usize = 8;
/// The number of attribute bytes that count as one location towards [`LOCATIONS_MAX`]. Attributes count towards that limit because the
/// conversion copies them for each sample, just like the locations of its stack.
const ATTRIBUTE_BYTES_UNIT: usize = 16;
/// Maximum number of attributes of a resource and its scope together. All of them become labels.
const ATTRIBUTES_MAX: usize = 1024;

/// Refuses the resources that are invalid, or that use an invalid entry of the dictionary. Charges the expanded size of the other samples
/// to the budget.
pub(super) fn check<'a>(mut export: Export<'a>, budget: &impl MemoryBudget) -> Result<Export<'a>, String> {
    let entries = Entries::check(&export.dictionary);
    let mut locations = 0_usize;
    for resource in &mut export.resources {
        match entries.weigh_resource(resource, LOCATIONS_MAX - locations) {
            Ok(own) => locations += own,
            Err(error) => resource.scopes = Err(error),
        }
    }
    // Reserve memory for the later conversion to Flamelake's profile tables, in which every sample gets its own copy of its stack's
    // locations.
    budget.take(locations * LOCATION_BYTES)?;
    Ok(export)
}

/// How much an entry of the dictionary counts towards [`LOCATIONS_MAX`], or what is wrong with it. Many entries can share one message.
type Weight = Result<usize, Rc<str>>;

/// The weight of each stack and attribute. A stack counts 1 per location and 1 per source line. The weights are computed once, because many
/// samples may refer to the same entry.
struct Entries<'a> {
    tables: &'a Dictionary<'a>,
    stacks: Vec<Weight>,
    attributes: Vec<Weight>,
}

impl<'a> Entries<'a> {
    fn check(tables: &'a Dictionary<'a>) -> Self {
        let strings = tables.string_table.len();
        let attribute = |attribute: &Attribute| -> Weight {
            check_index("key_strindex", attribute.key_strindex, strings)?;
            attributes::check_value(tables, attribute.value.as_ref())?;
            Ok(1 + attributes::bytes(tables, attribute.key_strindex, attribute.value.as_ref()) / ATTRIBUTE_BYTES_UNIT)
        };
        let attributes: Vec<_> = tables.attribute_table.iter().map(attribute).collect();

        let mapping = |mapping: &Mapping| -> Weight {
            check_index("filename_strindex", mapping.filename_strindex, strings)?;
            weigh_all("attribute_indices", &mapping.attribute_indices, &attributes).map(|_| 0)
        };
        let mappings: Vec<_> = tables.mapping_table.iter().map(mapping).collect();

        let function = |function: &Function| -> Weight {
            let indexes = [function.name_strindex, function.system_name_strindex, function.filename_strindex];
            check_indexes("a string index of a function", &indexes, strings)?;
            Ok(0)
        };
        let functions: Vec<_> = tables.function_table.iter().map(function).collect();

        let location = |location: Location<'_>| -> Weight {
            weigh_all("mapping_index", &[location.mapping_index], &mappings)?;
            for line in location.lines {
                weigh_all("function_index", &[line.function_index], &functions)?;
            }
            Ok(1 + location.lines.len())
        };
        let locations: Vec<_> = tables.locations().map(location).collect();

        let stack = |stack: &[i32]| -> Weight {
            let weight = weigh_all("location_indices", stack, &locations)?;
            Ok(weight.max(stack.len()))
        };
        Self { tables, stacks: tables.stacks().map(stack).collect(), attributes }
    }

    /// Checks all indexes of a resource, and returns the weight of its samples. That must not exceed `room`.
    fn weigh_resource(&self, resource: &ResourceProfiles<'_>, room: usize) -> Result<usize, String> {
        let tables = self.tables;
        let mut weight = 0_usize;
        attributes::check(tables, resource.attributes())?;
        for scope in resource.scopes.as_ref().map_err(String::clone)? {
            if resource.attributes().len() + scope.attributes().len() > ATTRIBUTES_MAX {
                return Err(format!(
                    "an OTLP resource and its scope together exceed the limit of {ATTRIBUTES_MAX} attributes: send fewer attributes"
                ));
            }
            attributes::check(tables, scope.attributes())?;
            for profile in &scope.profiles {
                weight = weight.saturating_add(self.weigh_profile(profile).map_err(|error| error.to_string())?);
            }
        }
        if weight > room {
            return Err(format!(
                "the stacks of the samples exceed the limit of {LOCATIONS_MAX} locations in total: send smaller requests"
            ));
        }
        Ok(weight)
    }

    fn weigh_profile(&self, profile: &Profile) -> Weight {
        let tables = self.tables;
        if profile.header.sample_type.is_none() {
            return Err("sample type is missing: each OTLP profile must set `sample_type`".into());
        }
        for value_type in profile.header.sample_type.iter().chain(&profile.header.period_type) {
            check_index("type_strindex", value_type.type_strindex, tables.string_table.len())?;
            check_index("unit_strindex", value_type.unit_strindex, tables.string_table.len())?;
        }
        let mut weight = 0_usize;
        for sample in &profile.samples {
            let of_stack = weigh_all("stack_index", &[sample.stack_index], &self.stacks)?;
            check_index("link_index", sample.link_index, tables.link_table.len())?;
            let of_attributes = weigh_all("attribute_indices", profile.attributes_of(sample), &self.attributes)?;
            if sample.events.total().is_none() {
                return Err("an OTLP sample has neither values nor timestamps, but needs at least one of them".into());
            }
            weight = weight.saturating_add(of_stack).saturating_add(of_attributes);
        }
        Ok(weight)
    }
}

/// Adds up the weights of the entries at `indexes`. `what` names the field that has them.
#[inline]
fn weigh_all(what: &str, indexes: &[i32], weights: &[Weight]) -> Weight {
    indexes.iter().try_fold(0_usize, |sum, index| {
        check_index(what, *index, weights.len())?;
        let weight = at(weights, *index).map_or(Ok(0), |weight| weight.as_ref().copied().map_err(Rc::clone))?;
        Ok(sum.saturating_add(weight))
    })
}
