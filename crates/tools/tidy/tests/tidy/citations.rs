//! Checks that comments, messages and help texts cite only pages and headings that exist in `docs`.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use flamelake_tidy::{tracked_files, workspace_root};

/// Phrases that cite documents outside of the repository. They are split so that this file does not match itself.
const EXTERNAL_DOCUMENTS: [&str; 3] =
    [concat!("contract", " `"), concat!("rchitecture", " section"), concat!("performance", ".md")];

/// A reference such as `docs/design/log.md#sealing`.
#[derive(Debug, PartialEq, Eq)]
struct Citation<'a> {
    page: &'a str,
    /// Empty if the whole page is cited.
    heading: &'a str,
}

#[test]
fn citations_lead_to_headings() {
    let mut headings = HashMap::new();
    let mut wrong = Vec::new();
    // Links between pages are checked by `scripts/check/links-check.py`.
    for path in
        tracked_files().unwrap().into_iter().filter(|path| path.extension().is_none_or(|extension| extension != "md"))
    {
        // Skip binary files.
        let Ok(text) = std::fs::read_to_string(workspace_root().join(&path)) else { continue };
        for (number, line) in text.lines().enumerate() {
            let lost = citations(line).into_iter().filter(|citation| !target_exists(citation, &mut headings));
            let lost = lost.map(|Citation { page, heading }| format!("{page}#{heading} does not exist"));
            let elsewhere = EXTERNAL_DOCUMENTS.iter().filter(|document| line.contains(*document));
            let elsewhere = elsewhere.map(|document| format!("{document:?} cites a document outside the repository"));
            wrong.extend(lost.chain(elsewhere).map(|why| format!("{}:{}: {why}", path.display(), number + 1)));
        }
    }
    assert!(wrong.is_empty(), "cite a heading of docs, or state the rule itself:\n  {}", wrong.join("\n  "));
}

fn target_exists(citation: &Citation<'_>, known: &mut HashMap<PathBuf, HashSet<String>>) -> bool {
    let page = workspace_root().join(citation.page);
    if !page.is_file() {
        return false;
    }
    let headings = known.entry(page).or_insert_with_key(|page| headings(page));
    citation.heading.is_empty() || headings.contains(citation.heading)
}

/// Finds the citations in a line. Paths that are part of a URL or of another folder are ignored.
fn citations(line: &str) -> Vec<Citation<'_>> {
    let is_word = |char: char| char.is_ascii_alphanumeric() || "-_".contains(char);
    let found =
        line.match_indices("docs/").filter(|(at, _)| !line[..*at].ends_with(|char: char| is_word(char) || char == '/'));
    let cited = found.filter_map(|(at, _)| {
        let rest = &line[at..];
        let (page, rest) = rest.split_at(rest.find(".md")? + ".md".len());
        let heading = rest.strip_prefix('#').unwrap_or_default();
        let heading = &heading[..heading.find(|char: char| !is_word(char)).unwrap_or(heading.len())];
        page.chars().all(|char| is_word(char) || "/.".contains(char)).then_some(Citation { page, heading })
    });
    cited.collect()
}

/// Returns the anchors that GitHub and mdBook generate for the headings of a page.
fn headings(page: &Path) -> HashSet<String> {
    let text = std::fs::read_to_string(page).expect("the page exists and is readable");
    let mut in_code = false;
    let mut headings = HashSet::new();
    for line in text.lines() {
        in_code ^= line.starts_with("```");
        let title = line.trim_start_matches('#');
        if in_code || title.len() == line.len() || !title.starts_with(' ') {
            continue;
        }
        let kept = title.trim().to_lowercase();
        let kept = kept.chars().filter(|char| char.is_alphanumeric() || " -_".contains(*char));
        headings.insert(kept.collect::<String>().replace(' ', "-"));
    }
    headings
}

#[test]
fn citations_are_found_in_sentences() {
    let cited =
        |line| citations(line).into_iter().map(|Citation { page, heading }| (page, heading)).collect::<Vec<_>>();
    assert_eq!(cited("//! The log (docs/design/log.md#sealing)."), [("docs/design/log.md", "sealing")]);
    assert_eq!(
        cited("see docs/design/log.md, docs/design/ring.md"),
        [("docs/design/log.md", ""), ("docs/design/ring.md", "")]
    );
    assert_eq!(cited("https://example.org/docs/a.md, my-docs/a.md, docs/{name}.md, docs/"), []);
}
