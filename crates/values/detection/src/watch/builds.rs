//! Reads the anonymous functions of each version of a service, so that the background check can follow them when their names change.

use std::collections::BTreeMap;

use flamelake_comparison::judge::anonymous::{
    AnonymousFunctions, BuildNames, has_positions, list_anonymous, list_notable_anonymous,
};
use flamelake_model::{HOUR_MS, MINUTE_MS, TimeRange};

use super::fleet::{ReadCallTreeFn, ServiceUsageHistory};

/// The end of a version's time that shows whether its functions are still where they were.
const END_MS: i64 = 30 * MINUTE_MS;

/// A version, and a time in which it ran.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Build {
    pub(super) span: TimeRange,
    pub(super) version: String,
}

/// The anonymous functions of a service.
#[derive(Debug, Default)]
pub(super) struct MatchedBuilds {
    pub(super) functions: AnonymousFunctions,
    pub(super) names_by_version: BTreeMap<String, BuildNames>,
}

impl MatchedBuilds {
    /// Reads the stacks of `builds`, which are versions of `fleet`.
    pub(super) fn read(mut builds: Vec<Build>, fleet: &ServiceUsageHistory, stacks: ReadCallTreeFn<'_>) -> Self {
        builds.sort();
        let mut names = Vec::new();
        let mut names_by_version = BTreeMap::<String, BuildNames>::new();
        let mut vanished = Vec::new();
        for Build { span, version } in builds {
            let processes = fleet.filter_by_version(&version);
            let tree = stacks(&processes.select_profiles_in(span));
            let of_build = list_anonymous(&tree);
            // Without a new version label, one version can have several builds. Their lines cannot be matched.
            if span.length_ms() > HOUR_MS && has_positions(&of_build) {
                let at_end = list_anonymous(&stacks(&processes.select_profiles_in(span.truncate_to_last_ms(END_MS))));
                vanished.extend(list_notable_anonymous(&tree).into_iter().filter(|name| !at_end.contains(name)));
            }
            names_by_version.entry(version).or_default().extend(of_build.iter().cloned());
            names.extend((!of_build.is_empty()).then_some(of_build));
        }
        let mut functions = AnonymousFunctions::match_builds(&names);
        for name in &vanished {
            functions.merge_file_of(name);
        }
        Self { functions, names_by_version }
    }
}
