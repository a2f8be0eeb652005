//! Stores the location of a service's source code in its profiles (docs/compatibility/ingest.md#source-code-labels). The location consists
//! of a repository, a Git ref and a root path. It is written into the build id of each binary that the profile lists.

use flamelake_pprof::frame::ProfileFrame;

const REPOSITORY: &str = "service_repository";
const GIT_REF: &str = "service_git_ref";
const ROOT_PATH: &str = "service_root_path";

/// The location of a service's source code, taken from its labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceVersion<'a> {
    repository: &'a str,
    git_ref: &'a str,
    root_path: &'a str,
}

impl<'a> ServiceVersion<'a> {
    /// Reads the labels `service_repository`, `service_git_ref` and `service_root_path`. Returns `None` if all three are absent or empty.
    pub(crate) fn from_labels(labels: &'a [(String, String)]) -> Option<Self> {
        let get = |name: &str| labels.iter().find(|(n, _)| n == name).map_or("", |(_, value)| value.as_str());
        let found = Self { repository: get(REPOSITORY), git_ref: get(GIT_REF), root_path: get(ROOT_PATH) };
        (found != Self::default()).then_some(found)
    }

    /// Stores the location of the service's source code in a profile. The build id of each mapping (a loaded binary) is replaced with a
    /// JSON object that contains both the build id and that location.
    pub(crate) fn write_into(self, frame: &mut ProfileFrame) {
        for at in 0..frame.mappings.len() {
            let json = self.json(frame.strings.get(frame.mappings[at].build_id));
            frame.mappings[at].build_id = frame.strings.push(&json);
        }
    }

    /// Formats the location of the source code and the build id as a JSON object. Empty fields are left out.
    fn json(self, build_id: &str) -> String {
        let fields = [
            ("repository", self.repository),
            ("git_ref", self.git_ref),
            ("build_id", build_id),
            ("root_path", self.root_path),
        ];
        let fields: Vec<String> = fields
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| format!("{}:{}", quoted(name), quoted(value)))
            .collect();
        format!("{{{}}}", fields.join(","))
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use flamelake_testkit::ProfileFrameBuilder;

    fn labels(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn build_ids_become_json() {
        let labels = labels(&[("service_git_ref", "v\"1"), ("service_repository", "https://r")]);
        let version = ServiceVersion::from_labels(&labels).unwrap();
        assert_eq!(version.json("abc"), r#"{"repository":"https://r","git_ref":"v\"1","build_id":"abc"}"#);
        let mut frame = ProfileFrameBuilder::cpu("s").folded_stacks("a 1").build();
        version.write_into(&mut frame);
        let build_id = frame.strings.get(frame.mappings[0].build_id);
        assert_eq!(build_id, r#"{"repository":"https://r","git_ref":"v\"1"}"#);
    }

    #[test]
    fn other_labels_say_nothing() {
        assert_eq!(ServiceVersion::from_labels(&labels(&[("service_name", "s"), ("service_git_ref", "")])), None);
    }
}
