//! Builds an answer within a size budget: compact text for the assistant, the same data as structured content, and a link for the user.
//!
//! The text is in a code block, so that clients do not render it as Markdown. Text from profiles is quoted and cannot close the block (see
//! `quote`). If not all rows fit, those with the lowest weight are omitted. The budget applies to the text and to the structured content
//! separately.

use flamelake_readings::reading::QueryResultCaveat;
use serde_json::{Map, Value, json};

use crate::error::ToolError;
use crate::quote::escape;

/// The default maximum size of an answer, in bytes. The assistant can choose another size from `BYTES_MIN` to `BYTES_MAX`.
const BYTES: usize = 8_000;
const BYTES_MIN: usize = 2_000;
const BYTES_MAX: usize = 100_000;
/// Bytes reserved for the notes after the rows.
const FOOTER_BYTES: usize = 600;
/// Maximum number of characters of a note from the server that an answer repeats.
const NOTE_CHARS_MAX: usize = 300;
const MISSING_CHARS_MAX: usize = 125;

/// A line of a table or a tree.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    /// The priority of the row. If not all rows fit into the answer, those with a lower weight are omitted first.
    pub(crate) weight: f64,
    pub(crate) text: String,
    pub(crate) json: Value,
}

/// The result of a tool, as text and as structured content.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) text: String,
    pub(crate) json: Value,
}

/// An answer under construction.
#[derive(Debug)]
pub(crate) struct Page {
    budget: usize,
    link: String,
    text: String,
    json: Map<String, Value>,
    json_bytes: usize,
    notes: Vec<Value>,
    left_out: Map<String, Value>,
}

impl Page {
    /// Creates an empty answer with a size budget in bytes. A `max_bytes` of 0 selects the default budget.
    pub(crate) fn new(max_bytes: usize, link: String) -> Self {
        let budget = if max_bytes == 0 { BYTES } else { max_bytes.clamp(BYTES_MIN, BYTES_MAX) };
        Self {
            budget,
            link,
            text: String::new(),
            json: Map::new(),
            json_bytes: 0,
            notes: Vec::new(),
            left_out: Map::new(),
        }
    }

    /// Appends a line. The caller must already have quoted any text from profiles.
    pub(crate) fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Adds a field to the answer's structured content, which is the JSON that MCP returns alongside the text.
    pub(crate) fn fact(&mut self, name: &str, value: Value) {
        self.json_bytes += name.len() + value.to_string().len() + 4;
        self.json.insert(name.to_owned(), value);
    }

    /// Appends a caveat about the answer. It is also added to the structured content, because some assistants show only
    /// that to their model. The caller must already have quoted any text from profiles.
    pub(crate) fn note(&mut self, text: &str) {
        self.add_note("left_out", text);
    }

    /// Appends the server's caveats about a result to the answer's text and to its structured content. Each is escaped, and cut after
    /// `NOTE_CHARS_MAX` characters.
    pub(crate) fn notes(&mut self, notes: &[QueryResultCaveat]) {
        for note in notes {
            let mut text = escape(&note.text);
            if let Some((end, _)) = text.char_indices().nth(NOTE_CHARS_MAX) {
                text.replace_range(end.., "…");
            }
            self.add_note(&escape(&note.kind), &text);
        }
    }

    /// Records that `count` rows of the list `name` were omitted from the answer, and adds the note `{count} {sentence}` for the assistant.
    /// Does nothing if `count` is 0.
    pub(crate) fn left_out(&mut self, name: &str, count: usize, sentence: &str) {
        if count > 0 {
            self.json_bytes += name.len() + 12;
            self.left_out.insert(name.to_owned(), json!(count));
            self.add_note("rows_left_out", &format!("{count} {sentence}"));
        }
    }

    fn add_note(&mut self, kind: &str, text: &str) {
        let note = json!({ "kind": kind, "text": text });
        if !self.notes.contains(&note) {
            self.line(text);
            self.json_bytes += note.to_string().len() + 1;
            self.notes.push(note);
        }
    }

    /// Appends as many rows as fit, in their original order, and returns the number of omitted rows. `part` is the fraction of the answer's
    /// remaining size budget that these rows may use.
    pub(crate) fn rows(&mut self, name: &str, rows: Vec<Row>, part: f64) -> usize {
        let room =
            |used: usize| (self.budget.saturating_sub(used + FOOTER_BYTES + self.link.len()) as f64 * part) as usize;
        let mut text_room = room(self.text.len());
        let mut json_room = room(self.json_bytes);
        let mut order: Vec<usize> = (0..rows.len()).collect();
        // Sort by descending weight, which is the order in which rows get space in the answer. The sort is stable, so in a call tree a
        // parent gets space before a child of the same weight.
        order.sort_by(|one, other| rows[*other].weight.total_cmp(&rows[*one].weight));
        let mut fits = vec![false; rows.len()];
        for at in order {
            let text = rows[at].text.len() + 1;
            let json = rows[at].json.to_string().len() + 1;
            if text > text_room || json > json_room {
                break;
            }
            text_room -= text;
            json_room -= json;
            fits[at] = true;
        }
        let left_out = fits.iter().filter(|fits| !**fits).count();
        let mut shown = Vec::new();
        for row in rows.into_iter().zip(fits).filter(|(_, fits)| *fits).map(|(row, _)| row) {
            self.line(&row.text);
            shown.push(row.json);
        }
        self.fact(name, Value::Array(shown));
        left_out
    }

    /// Completes the answer: wraps its text in a code block and appends the link to the web UI. The link is URL-encoded, so it cannot
    /// contain markup. If the server could not read all data, `missing` holds its warning, and the answer is marked as incomplete.
    pub(crate) fn finish(mut self, missing: Option<&str>) -> Answer {
        if let Some(missing) = missing {
            let missing: String = escape(missing).chars().take(MISSING_CHARS_MAX).collect();
            self.add_note("data_left_out", &format!("Incomplete: the server could not read all data ({missing})."));
            self.json.insert("incomplete".to_owned(), json!(missing));
        }
        self.json.insert("notes".to_owned(), Value::Array(self.notes));
        if !self.left_out.is_empty() {
            self.json.insert("left_out".to_owned(), Value::Object(self.left_out));
        }
        self.json.insert("link".to_owned(), json!(self.link));
        let text = format!("```text\n{}```\nIn the web UI: {}", self.text, self.link);
        Answer { text, json: Value::Object(self.json) }
    }
}

/// The JSON schema of the structured fields that all tools return. It is kept short, because the language model receives a copy of it for
/// every tool.
pub(crate) fn output_schema() -> Map<String, Value> {
    let properties = json!({
        "notes": { "type": "array", "description": "What is left out or partial. Read it first." },
        "left_out": { "type": "object", "description": "Missing rows of each list" },
        "incomplete": { "type": "string" },
        "measure": { "type": "string", "description": "What readings are: rate, average or sum" },
        "reading_unit": { "type": "string" },
        "unit": { "type": "string", "description": "The unit of other costs, which are sums or the averages of a state" },
        "link": { "type": "string" },
    });
    let fields = [("type", json!("object")), ("properties", properties), ("required", json!(["notes", "link"]))];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Formats an error with the same precautions as an answer, because the server's messages can repeat untrusted text.
pub(crate) fn format_error(error: &ToolError) -> String {
    format!("```text\n{}\n```", escape(&error.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(weight: f64, text: &str) -> Row {
        Row { weight, text: text.to_owned(), json: json!(text) }
    }

    #[test]
    fn an_answer_is_a_block_and_a_link() {
        let mut page = Page::new(0, "http://a/?x=1".to_owned());
        page.line("Two rows:");
        assert_eq!(page.rows("rows", vec![row(1.0, "one"), row(2.0, "two")], 1.0), 0);
        let answer = page.finish(Some("block `x`"));
        let expected = "```text\nTwo rows:\none\ntwo\nIncomplete: the server could not read all data (block \
            \\u{60}x\\u{60}).\n```\nIn the web \
                        UI: http://a/?x=1";
        assert_eq!(answer.text, expected);
        assert_eq!(answer.json["rows"], json!(["one", "two"]));
        assert_eq!(answer.json["link"], "http://a/?x=1");
        assert_eq!(answer.json["notes"][0]["kind"], "data_left_out");
    }

    #[test]
    fn the_lightest_rows_are_left_out() {
        let text = "x".repeat(99);
        let rows: Vec<Row> = (0..100).map(|weight| row(f64::from(weight), &format!("{weight:02}{text}"))).collect();
        for (bytes, most) in [(1, BYTES_MIN), (4_000, 4_000), (0, BYTES)] {
            let mut page = Page::new(bytes, String::new());
            let left_out = page.rows("rows", rows.clone(), 1.0);
            let answer = page.finish(None);
            assert!(answer.text.len() <= most && answer.json.to_string().len() <= most);
            assert!(answer.text.contains("\n99x") && !answer.text.contains("\n00x"));
            assert_eq!(answer.json["rows"].as_array().unwrap().len() + left_out, 100);
        }
    }
}
