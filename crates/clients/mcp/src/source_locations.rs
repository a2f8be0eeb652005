//! Finds the source file and line of functions. They come from a pprof profile, because flame graphs do not contain them.

use std::collections::HashMap;

use flamelake_api::google::v1::Profile;

use crate::quote::{escape, quote};

/// The source location of each function, by name.
#[derive(Debug, Default)]
pub(crate) struct SourceLocations(HashMap<String, SourceLocation>);

/// The line of a function with the highest own cost, or its first line if it has no own cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceLocation {
    file: String,
    /// 0 if the line is unknown.
    line: i64,
}

impl SourceLocations {
    pub(crate) fn of(profile: &Profile) -> Self {
        let text = |index: i64| {
            usize::try_from(index).ok().and_then(|index| profile.string_table.get(index)).map_or("", String::as_str)
        };
        // The leaf of a sample is the first line of its first location, because inlined functions come before their callers.
        let leaves: HashMap<u64, (u64, i64)> = profile
            .location
            .iter()
            .filter_map(|location| {
                Some((location.id, location.line.first().map(|line| (line.function_id, line.line))?))
            })
            .collect();
        let mut costs: HashMap<(u64, i64), i64> = HashMap::new();
        for sample in &profile.sample {
            let leaf = sample.location_id.first().and_then(|location| leaves.get(location));
            if let (Some(leaf), Some(value)) = (leaf, sample.value.first()) {
                let cost = costs.entry(*leaf).or_default();
                *cost = cost.saturating_add(*value);
            }
        }
        let mut hottest: HashMap<u64, (i64, i64)> = HashMap::new();
        for ((function, line), cost) in costs {
            let best = hottest.entry(function).or_insert((cost, line));
            // Break ties by the lower line number, so that the order of the map does not matter.
            if (cost, -line) > (best.0, -best.1) {
                *best = (cost, line);
            }
        }
        let mut locations: HashMap<String, SourceLocation> = HashMap::new();
        let mut best: HashMap<&str, i64> = HashMap::new();
        for function in &profile.function {
            let (name, file) = (text(function.name), text(function.filename));
            let (cost, line) = hottest.get(&function.id).copied().unwrap_or((0, 0));
            let line = if line > 0 { line } else { function.start_line };
            // Several functions can have the same name. Use the most expensive one.
            if !file.is_empty() && best.get(name).is_none_or(|known| cost > *known) {
                best.insert(name, cost);
                locations.insert(name.to_owned(), SourceLocation { file: file.to_owned(), line });
            }
        }
        Self(locations)
    }

    /// Adds the locations of the functions that have none yet.
    pub(crate) fn complete_with(&mut self, other: Self) {
        for (function, place) in other.0 {
            self.0.entry(function).or_insert(place);
        }
    }

    /// Returns a suffix such as ` at "shop/cart.go:42"`, or an empty string if the location is unknown.
    pub(crate) fn at(&self, function: &str) -> String {
        self.0.get(function).map_or_else(String::new, |place| format!(" at {}", quote(&place.text())))
    }

    /// Returns the location for the structured content.
    pub(crate) fn json(&self, function: &str) -> Option<String> {
        self.0.get(function).map(|place| escape(&place.text()))
    }
}

impl SourceLocation {
    fn text(&self) -> String {
        if self.line > 0 { format!("{}:{}", self.file, self.line) } else { self.file.clone() }
    }
}

#[cfg(test)]
mod tests {
    use flamelake_api::google::v1::{Function, Line, Location, Sample};

    use super::*;

    #[test]
    fn a_function_is_where_its_cost_is() {
        let text = ["", "cart.total", "shop/cart.go", "main", "main.go"].map(str::to_owned).to_vec();
        let function =
            |id, name, filename, start_line| Function { id, name, filename, start_line, ..Function::default() };
        let location =
            |id, function_id, line| Location { id, line: vec![Line { function_id, line }], ..Location::default() };
        let sample = |location_id: &[u64], value| Sample {
            location_id: location_id.to_vec(),
            value: vec![value],
            ..Sample::default()
        };
        let profile = Profile {
            string_table: text,
            function: vec![function(1, 1, 2, 40), function(2, 3, 4, 7)],
            location: vec![location(1, 1, 42), location(2, 1, 57), location(3, 2, 9)],
            sample: vec![sample(&[1, 3], 5), sample(&[2, 3], 8), sample(&[1, 3], 2)],
            ..Profile::default()
        };
        let locations = SourceLocations::of(&profile);
        assert_eq!(locations.at("cart.total"), " at \"shop/cart.go:57\"");
        assert_eq!(locations.json("main").as_deref(), Some("main.go:7"), "no cost of its own: where it begins");
        assert_eq!(locations.at("unknown"), "");
        // Invalid indexes must not cause a failure.
        let broken = Profile { string_table: Vec::new(), ..profile };
        assert_eq!(SourceLocations::of(&broken).at("cart.total"), "");
    }
}
