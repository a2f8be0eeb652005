//! Finds the own code of a program that was installed as a package, as with pip or npm. By their paths, all its functions look like libraries.

use std::collections::BTreeMap;

use flamelake_frame_kinds::package::FunctionSymbol;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::report::SourceFileLine;

use super::stacks::PodIntervalStacks;

impl PodIntervalStacks {
    /// Whether the stacks have libraries, but no own code below the script that launches them.
    pub fn lacks_own_code(&self) -> bool {
        !self.libraries.is_empty() && self.tree.iter().all(|(parent, name, _)| parent == 0 || !self.own.contains(name))
    }

    /// Takes one installed package as the own code. `places` has a line of each function.
    ///
    /// A program calls libraries, which call it back. So its package is the one that the stacks enter most often.
    pub fn adopt_installed_package(&mut self, mut places: BTreeMap<String, SourceFileLine>) {
        let find_package =
            |(name, place): (&String, &SourceFileLine)| Some((name.clone(), find_unknown_package(name, &place.file)?));
        let packages: BTreeMap<_, _> =
            places.iter().filter(|(name, _)| self.libraries.contains(*name)).filter_map(find_package).collect();
        let mut nodes = vec![(0, None, 0)];
        nodes.extend(self.tree.iter().map(|(parent, name, cost)| (parent as usize, packages.get(name), cost)));
        let mut entries = BTreeMap::<&String, i64>::new();
        for at in (1..nodes.len()).rev() {
            let (parent, package, cost) = nodes[at];
            nodes[parent].2 += cost;
            if let Some(package) = package.filter(|_| nodes[parent].1 != package) {
                *entries.entry(package).or_default() += cost;
            }
        }
        let Some((program, _)) = entries.into_iter().max_by_key(|(_, cost)| *cost) else { return };
        places.retain(|name, _| packages.get(name) == Some(program));
        self.own.extend(places.keys().cloned());
        self.places = places;
    }
}

/// Returns the package of a function that counts as a library only because of the folder in which it is installed.
fn find_unknown_package(name: &str, file: &str) -> Option<String> {
    let package = FunctionSymbol { name, file, ..FunctionSymbol::default() }.package().into_owned();
    let file = &file[file.rfind(&format!("/{package}/"))? + 1..];
    (FunctionSymbol { name: "main", file, ..FunctionSymbol::default() }.origin() == CodeOrigin::Own).then_some(package)
}
