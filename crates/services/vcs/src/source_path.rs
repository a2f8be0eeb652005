//! Maps the path of a file in a profile to the locations where the file may be: in the repository itself, in Go's standard library, or in a
//! Go module on GitHub.
//!
//! Only the path itself is used. `go.mod` files, vanity import paths and the packages of other languages are not supported (`docs/vcs.md`).

use flamelake_model::StatusError;

use crate::repository::{Repository, path};

/// The branch of Go's standard library to use if the path contains no version.
const GO_DEFAULT: &str = "master";
const PSEUDO_COMMIT_CHARS: usize = 12;

/// A location on GitHub where the file may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileLocation {
    pub(crate) repository: Repository,
    pub(crate) reference: String,
    pub(crate) path: Vec<String>,
}

/// The file that a request asks for.
#[derive(Clone, Debug)]
pub(crate) struct FileRequest {
    pub(crate) repository: Repository,
    pub(crate) reference: String,
    /// The path as it appears in the profile.
    pub(crate) local_path: String,
    /// The folder of the repository that holds the program's sources.
    pub(crate) root_path: String,
}

/// Returns up to three locations to try, the most likely first.
pub(crate) fn candidate_locations(requested: &FileRequest) -> Result<Vec<FileLocation>, StatusError> {
    let local = path(&requested.local_path)?;
    if local.is_empty() {
        return Err(StatusError::invalid_argument(
            "localPath is empty: set it to the path of the source file in the profile",
        ));
    }
    if let Some(location) = standard_library(&local).or_else(|| module(&local)) {
        return Ok(vec![location]);
    }
    let root = path(&requested.root_path)?;
    let Repository { owner, name } = &requested.repository;
    let own = |path: &[String]| FileLocation {
        repository: requested.repository.clone(),
        reference: requested.reference.clone(),
        path: [root.as_slice(), path].concat(),
    };
    let mut locations = Vec::new();
    // `go build -trimpath` writes paths that start with the module's name.
    if let [_, path_owner, path_name, rest @ ..] = &local[..]
        && (path_owner, path_name) == (owner, name)
    {
        locations.push(own(rest));
    }
    locations.push(own(&local));
    // A program that was built in a Git clone has absolute paths, such as `/src/REPOSITORY/cmd/main.go`. Also try the part after the
    // folder that is named like the repository.
    if requested.local_path.starts_with('/')
        && let Some(at) = local.iter().rposition(|part| part == name)
    {
        locations.push(own(&local[at + 1..]));
    }
    locations.retain(|location| !location.path.is_empty());
    locations.dedup();
    Ok(locations)
}

/// Recognises Go's standard library: `$GOROOT/src/…`, `/usr/local/go/src/…`, `/usr/lib/go-1.22/src/…`, and toolchains that Go downloads,
/// whose folder names contain the version.
fn standard_library(local: &[String]) -> Option<FileLocation> {
    let at = local.iter().position(|part| part == "src").filter(|at| *at > 0)?;
    let root = &local[at - 1];
    let rest = &local[at + 1..];
    let before = local.get(at.checked_sub(2).unwrap_or(usize::MAX)).map(String::as_str);
    let version = match root.as_str() {
        "$GOROOT" => None,
        "go" if matches!(before, Some("local" | "lib")) => None,
        root => Some(match root.strip_prefix("toolchain@v0.0.1-go") {
            // Drop the platform from a version such as `1.22.3.linux-amd64`.
            Some(tail) => tail.rsplit_once('.').map_or(tail, |(version, _)| version),
            None => root.strip_prefix("go-").or_else(|| root.strip_prefix("go")).filter(|_| before == Some("lib"))?,
        }),
    };
    let is_version =
        |text: &&str| !text.is_empty() && text.chars().all(|char| char.is_ascii_alphanumeric() || char == '.');
    let reference = version.filter(is_version).map_or_else(|| GO_DEFAULT.to_owned(), |version| format!("go{version}"));
    let path = [&["src".to_owned()][..], rest].concat();
    Some(FileLocation { repository: Repository::new("golang", "go")?, reference, path })
}

/// Recognises `github.com/OWNER/NAME[/SUB…]@VERSION/…` and the same form under `golang.org/x`, regardless of where the module cache is.
fn module(local: &[String]) -> Option<FileLocation> {
    let at = local.iter().position(|part| part.contains('@'))?;
    let from = local[..at].iter().rposition(|part| matches!(part.as_str(), "github.com" | "golang.org"))?;
    let (last, version) = local[at].split_once('@')?;
    let mut module: Vec<String> = local[from + 1..at].iter().map(|part| unescape(part)).collect::<Option<_>>()?;
    module.push(unescape(last)?);
    let repository = match (local[from].as_str(), &module[..]) {
        ("github.com", [owner, name, ..]) => Repository::new(owner, name)?,
        ("golang.org", [x, name, ..]) if x == "x" => Repository::new("golang", name)?,
        _ => return None,
    };
    // If a Go module is in a subfolder of its repository, its Git tags start with that folder. A major version suffix such as `v2` is not
    // treated as a folder.
    let is_major = |part: &&String| part.strip_prefix('v').is_some_and(|digits| digits.parse::<u32>().is_ok());
    let folder: Vec<String> = module[2..].iter().filter(|part| !is_major(part)).cloned().collect();
    let version = crate::repository::reference(version.trim_end_matches("+incompatible")).ok()?;
    let reference = match (pseudo_commit(&version), folder.is_empty()) {
        (Some(commit), _) => commit.to_owned(),
        (None, true) => version,
        (None, false) => format!("{}/{version}", folder.join("/")),
    };
    Some(FileLocation { repository, reference, path: [folder.as_slice(), &local[at + 1..]].concat() })
}

/// Returns the commit of a pseudo-version such as `v0.0.0-20240102030405-0123456789ab`.
fn pseudo_commit(version: &str) -> Option<&str> {
    let (before, commit) = version.rsplit_once('-')?;
    let has_time = before.rsplit(['-', '.']).next()?.chars().filter(char::is_ascii_digit).count() == 14;
    let is_commit = commit.len() == PSEUDO_COMMIT_CHARS && commit.chars().all(|char| char.is_ascii_hexdigit());
    (has_time && is_commit).then_some(commit)
}

/// Reverses the escaping of the module cache, which writes an upper-case letter as `!` followed by the lower-case letter.
fn unescape(part: &str) -> Option<String> {
    let mut text = String::with_capacity(part.len());
    let mut chars = part.chars();
    while let Some(char) = chars.next() {
        text.push(if char == '!' { chars.next()?.to_ascii_uppercase() } else { char });
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(local_path: &str, root_path: &str, expected: &[&str]) {
        let requested = FileRequest {
            repository: Repository::new("me", "app").unwrap(),
            reference: "main".to_owned(),
            local_path: local_path.to_owned(),
            root_path: root_path.to_owned(),
        };
        let text = |location: &FileLocation| {
            let FileLocation { repository: Repository { owner, name }, reference, path } = location;
            format!("{owner}/{name} {reference} {}", path.join("/"))
        };
        let found: Vec<String> = candidate_locations(&requested).unwrap().iter().map(text).collect();
        assert_eq!(found, expected, "{local_path}");
    }

    #[test]
    fn files_of_the_repository_are_looked_for_below_its_root() {
        check("cmd/main.go", "", &["me/app main cmd/main.go"]);
        check("cmd/main.go", "services/x", &["me/app main services/x/cmd/main.go"]);
        check(
            "github.com/me/app/cmd/main.go",
            "",
            &["me/app main cmd/main.go", "me/app main github.com/me/app/cmd/main.go"],
        );
        check("/build/app/src/lib.rs", "", &["me/app main build/app/src/lib.rs", "me/app main src/lib.rs"]);
        check("/cmd/main.go", "/", &["me/app main cmd/main.go"]);
    }

    #[test]
    fn the_standard_library_of_go_lies_in_its_own_repository() {
        check("$GOROOT/src/fmt/print.go", "x", &["golang/go master src/fmt/print.go"]);
        check("/usr/local/go/src/fmt/print.go", "", &["golang/go master src/fmt/print.go"]);
        check("/usr/lib/go-1.22/src/net/http/server.go", "", &["golang/go go1.22 src/net/http/server.go"]);
        check(
            "/go/pkg/mod/golang.org/toolchain@v0.0.1-go1.22.3.linux-amd64/src/runtime/proc.go",
            "",
            &["golang/go go1.22.3 src/runtime/proc.go"],
        );
    }

    #[test]
    fn modules_lie_at_their_versions() {
        check("/go/pkg/mod/github.com/a/b@v1.2.3/c/d.go", "", &["a/b v1.2.3 c/d.go"]);
        check("github.com/!azure/b/v2@v2.0.0+incompatible/d.go", "", &["Azure/b v2.0.0 d.go"]);
        check("github.com/a/b/sub/mod@v0.1.0/d.go", "", &["a/b sub/mod/v0.1.0 sub/mod/d.go"]);
        check(
            "golang.org/x/net@v0.0.0-20240102030405-0123456789ab/http2/frame.go",
            "",
            &["golang/net 0123456789ab http2/frame.go"],
        );
        check("github.com/a/b@v1.2.4-0.20240102030405-0123456789ab/d.go", "", &["a/b 0123456789ab d.go"]);
    }

    #[test]
    fn no_path_leads_out() {
        for local_path in ["../x", "/a/../../etc/passwd", "github.com/a/b@v1/../../x", "", "/"] {
            let requested = FileRequest {
                repository: Repository::new("me", "app").unwrap(),
                reference: "main".to_owned(),
                local_path: local_path.to_owned(),
                root_path: String::new(),
            };
            assert!(candidate_locations(&requested).is_err(), "{local_path}");
        }
    }
}
