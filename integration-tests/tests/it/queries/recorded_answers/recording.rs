//! Reads, replays and renews the files `testdata/answers/*.txt`, in which each request is followed by its recorded answer.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use flamelake_integration_tests::Client;
use flamelake_integration_tests::faults::list_files;
use serde_json::Value;

use super::fleet::Fleet;
use super::layouts::{self, Layout};
use super::{answer, answers_folder};

/// The tenant of a request that does not have the option `tenant`.
const DEFAULT_TENANT: &str = "shop";
/// The tenant that has large call trees.
const LARGE_TREES_TENANT: &str = "wide";
/// The number of differences that a failure shows.
const SHOWN_DIFFERENCES_MAX: usize = 30;

/// A request and its recorded answers.
#[derive(Clone, Default)]
struct Case {
    file: PathBuf,
    /// The comments, the options and the request, as the file has them.
    heading: String,
    /// The method, the path and the optional body, with all abbreviations replaced.
    request: String,
    tenant: Option<String>,
    /// The names of the fields whose values are not compared, separated by commas.
    hidden_fields: String,
    /// Whether the digits in texts are not compared, because a text names the current time.
    hides_digits: bool,
    /// Whether precomputed sums may change the answer.
    differs_with_sums: bool,
    /// Whether the request is sent only if all profiles are in blocks.
    needs_blocks: bool,
    /// The answer, followed by the answer from precomputed sums if `differs_with_sums` is set.
    answers: Vec<Value>,
}

impl Case {
    /// Parses one paragraph of a file.
    fn parse(file: &Path, paragraph: &str, abbreviations: &BTreeMap<String, String>) -> anyhow::Result<Self> {
        let mut case = Self { file: file.to_owned(), ..Self::default() };
        let mut answers = String::new();
        for line in paragraph.lines() {
            match line.split_once(' ') {
                Some(("#", _)) => {}
                Some(("@", option)) => case.set_option(option)?,
                Some((">", request)) => case.request = expand(request, abbreviations),
                _ => {
                    answers.push_str(line);
                    continue;
                }
            }
            case.heading.push_str(line);
            case.heading.push('\n');
        }
        ensure!(!case.request.is_empty(), "the paragraph has no request");
        case.answers = serde_json::Deserializer::from_str(&answers).into_iter().collect::<Result<_, _>>()?;
        Ok(case)
    }

    fn set_option(&mut self, option: &str) -> anyhow::Result<()> {
        match option.split_once(' ') {
            Some(("tenant", tenant)) => self.tenant = Some(tenant.to_owned()),
            Some(("hide", names)) => names.clone_into(&mut self.hidden_fields),
            None if option == "hide-digits" => self.hides_digits = true,
            None if option == "differs-with-sums" => self.differs_with_sums = true,
            None if option == "needs-blocks" => self.needs_blocks = true,
            _ => bail!("unknown option `{option}`"),
        }
        Ok(())
    }

    /// Returns the method, the path with its parameters, and the body. Only a POST request has a body.
    fn request_parts(&self) -> (&str, &str, &str) {
        let (method, rest) = self.request.split_once(' ').unwrap_or_default();
        let (path, body) = rest.split_once(' ').filter(|_| method == "POST").unwrap_or((rest, ""));
        (method, path, body)
    }

    async fn send(&self, client: &Client) -> anyhow::Result<Value> {
        let (method, path, body) = self.request_parts();
        let client = client.clone().with_tenant(self.tenant.as_deref().unwrap_or(DEFAULT_TENANT));
        let mut request = client.request(method.parse()?, path);
        if !body.is_empty() {
            let content_type =
                if body.starts_with('{') { "application/json" } else { "application/x-www-form-urlencoded" };
            request = request.header("content-type", content_type).body(body.to_owned());
        }
        let mut answer = answer::read(request.send().await?).await.with_context(|| self.heading.clone())?;
        answer::hide_fields(&mut answer, &self.hidden_fields.split_terminator(',').collect::<Vec<_>>());
        if self.hides_digits {
            answer::hide_digits(&mut answer);
        }
        Ok(answer)
    }

    fn applies_to(&self, layout: Layout) -> bool {
        !self.needs_blocks || matches!(layout, Layout::Blocks | Layout::Sums)
    }

    /// The position in `answers` of the answer for a layout.
    fn answer_index(&self, layout: Layout) -> usize {
        usize::from(self.differs_with_sums && layout == Layout::Sums)
    }
}

/// Replaces each `$NAME` in a request.
fn expand(request: &str, abbreviations: &BTreeMap<String, String>) -> String {
    // In reverse order, a name comes before the names with which it begins.
    abbreviations.iter().rev().fold(request.to_owned(), |request, (name, text)| request.replace(name, text))
}

/// Requests with their recorded answers.
#[derive(Clone)]
pub(super) struct Recording {
    cases: Vec<Case>,
}

impl Recording {
    pub(super) fn read() -> anyhow::Result<Self> {
        let abbreviations = std::fs::read_to_string(answers_folder().join("abbreviations.json"))?;
        let abbreviations = serde_json::from_str(&abbreviations).context("read abbreviations.json")?;
        let mut cases = Vec::new();
        for file in list_files(&answers_folder())? {
            if file.extension().is_none_or(|extension| extension != "txt") {
                continue;
            }
            for paragraph in std::fs::read_to_string(&file)?.split("\n\n").filter(|text| !text.trim().is_empty()) {
                let case = Case::parse(&file, paragraph, &abbreviations);
                cases.push(case.with_context(|| format!("{}: {paragraph:.300}", file.display()))?);
            }
        }
        Ok(Self { cases })
    }

    /// Reads the recording. With `UPDATE_GOLDEN=1`, it first replaces the answers with those of a single server.
    ///
    /// Each test renews the recording for itself, because tests run in any order. It then checks its own layouts against the new answers.
    pub(super) async fn read_or_renew(fleet: &Fleet) -> anyhow::Result<Self> {
        let mut recording = Self::read()?;
        if std::env::var_os("UPDATE_GOLDEN").is_none_or(|value| value != "1") {
            return Ok(recording);
        }
        let mut server = layouts::start_with_all_in_head(fleet).await?;
        recording.record(&server.client(), Layout::Head, |case| !case.needs_blocks).await?;
        server.flush().await?;
        recording.record(&server.client(), Layout::Blocks, |case| case.needs_blocks).await?;
        layouts::compact_server(&mut server, fleet).await?;
        recording.record(&server.client(), Layout::Sums, |case| case.differs_with_sums).await?;
        recording.write()?;
        Self::read()
    }

    fn write(&self) -> anyhow::Result<()> {
        for cases in self.cases.chunk_by(|one, next| one.file == next.file) {
            let paragraph = |case: &Case| {
                let answers: String = case.answers.iter().map(|it| answer::write(it, "") + "\n").collect();
                format!("{}{answers}", case.heading)
            };
            // The file is replaced in one step, because other tests read it at the same time.
            let mut file = tempfile::NamedTempFile::new_in(answers_folder())?;
            file.write_all(cases.iter().map(paragraph).collect::<Vec<_>>().join("\n").as_bytes())?;
            file.as_file().set_permissions(cases[0].file.metadata()?.permissions())?;
            file.persist(&cases[0].file)?;
        }
        Ok(())
    }

    /// Whether a request to this route of the OpenAPI document has a recorded answer with status 200.
    pub(super) fn has_success(&self, method: &str, route: &str) -> bool {
        let mut successes = self.cases.iter().filter(|case| case.answers.iter().any(|answer| answer["status"] == 200));
        successes.any(|case| {
            let (own_method, path, _) = case.request_parts();
            let segments = path.split('?').take(1).flat_map(|path| path.split('/'));
            let is_match = |(own, wanted): (&str, &str)| own == wanted || wanted.starts_with('{');
            own_method == method
                && segments.clone().count() == route.split('/').count()
                && segments.zip(route.split('/')).all(is_match)
        })
    }

    /// Returns only the requests whose call trees do not fit into [`layouts::SMALL_CACHE`].
    pub(super) fn of_large_trees(&self) -> Self {
        let is_large =
            |case: &&Case| case.tenant.iter().flat_map(|all| all.split('|')).any(|one| one == LARGE_TREES_TENANT);
        Self { cases: self.cases.iter().filter(is_large).cloned().collect() }
    }

    /// Returns the same requests with the answers that a server gives now.
    pub(super) async fn with_answers_of(&self, client: &Client, layout: Layout) -> anyhow::Result<Self> {
        let mut recording = self.clone();
        recording.record(client, layout, |_| true).await?;
        Ok(recording)
    }

    /// Sends the chosen requests, and replaces their answers for this layout.
    async fn record(&mut self, client: &Client, layout: Layout, is_chosen: fn(&Case) -> bool) -> anyhow::Result<()> {
        for case in self.cases.iter_mut().filter(|case| is_chosen(case)) {
            let answer = case.send(client).await?;
            case.answers.truncate(case.answer_index(layout));
            case.answers.push(answer);
        }
        Ok(())
    }

    /// Sends each request twice, and fails unless both answers are the recorded one.
    pub(super) async fn replay(&self, client: &Client, layout: Layout) -> anyhow::Result<()> {
        let mut differences = Vec::new();
        for case in self.cases.iter().filter(|case| case.applies_to(layout)) {
            let expected = case.answers.get(case.answer_index(layout));
            let expected =
                expected.with_context(|| format!("{}has no answer; UPDATE_GOLDEN=1 records it", case.heading))?;
            for attempt in ["first", "second"] {
                let actual = case.send(client).await?;
                if let Some(difference) = answer::first_difference("", expected, &actual) {
                    let file = case.file.file_name().unwrap_or_default().display();
                    let status = &actual["status"];
                    differences
                        .push(format!("{file}\n{}{attempt} answer (status {status}) {difference}", case.heading));
                    break;
                }
            }
        }
        let count = differences.len();
        differences.truncate(SHOWN_DIFFERENCES_MAX);
        let shown = differences.join("\n\n");
        ensure!(
            count == 0,
            "{count} answers differ in the layout {layout:?} (see testdata/answers/README.md):\n\n{shown}"
        );
        Ok(())
    }
}
