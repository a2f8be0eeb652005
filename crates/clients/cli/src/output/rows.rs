//! Results as rows with named columns, written as a table, as a JSON array or as CSV (RFC 4180).

use clap::ValueEnum;
use console::measure_text_width;
use flamelake_readings::amount::format_value;
use serde_json::{Map, Value};

use super::terminal::{escape_controls, escape_line_breaks};

/// The output format of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum CliOutputFormat {
    /// Text for the terminal.
    #[default]
    Table,
    /// An array of objects.
    Json,
    /// A header, then one line per row.
    Csv,
}

/// Rows that all have the same columns.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Rows {
    columns: Vec<&'static str>,
    rows: Vec<Vec<Value>>,
}

impl Rows {
    pub(crate) fn new(columns: &[&'static str]) -> Self {
        Self { columns: columns.to_vec(), rows: Vec::new() }
    }

    /// Appends a row, whose values are in the order of the columns.
    pub(crate) fn push(&mut self, row: Vec<Value>) {
        self.rows.push(row);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Formats the rows. Returns `None` for [`CliOutputFormat::Table`], which each command draws itself.
    pub(crate) fn text(&self, format: CliOutputFormat) -> Option<String> {
        match format {
            CliOutputFormat::Table => None,
            CliOutputFormat::Json => Some(self.json()),
            CliOutputFormat::Csv => Some(self.csv()),
        }
    }

    /// Draws a plain table. Times and sizes are recognised by the names of their columns.
    pub(crate) fn draw(&self) -> String {
        let show = |(name, value): (&&str, &Value)| match (value, value.as_i64()) {
            (_, Some(ms)) if name.ends_with("at_ms") => crate::time::format_utc(ms),
            (_, Some(0)) if name.starts_with("max_") || name.starts_with("monthly_quota") => "none".to_owned(),
            (_, Some(bytes)) if name.contains("byte") => format_value(bytes as f64, "bytes"),
            (Value::String(text), _) => escape_controls(&escape_line_breaks(text)).into_owned(),
            (Value::Bool(is), _) => if *is { "yes" } else { "no" }.to_owned(),
            (Value::Object(counts), _) => {
                counts.iter().map(|(name, count)| format!("{name} {count}")).collect::<Vec<_>>().join(", ")
            }
            _ => cell(value),
        };
        let title =
            |name: &&str| name.trim_start_matches("is_").replace("at_ms", "at").replace('_', " ").to_uppercase();
        let mut lines = vec![self.columns.iter().map(title).collect::<Vec<_>>()];
        lines.extend(self.rows.iter().map(|row| self.columns.iter().zip(row).map(show).collect()));
        for at in 0..self.columns.len() {
            let width = lines.iter().map(|line| measure_text_width(&line[at])).max().unwrap_or(0);
            let is_number = self.rows.iter().any(|row| row[at].is_number());
            for text in lines.iter_mut().map(|line| &mut line[at]) {
                text.insert_str(if is_number { 0 } else { text.len() }, &" ".repeat(width - measure_text_width(text)));
            }
        }
        lines.iter().flat_map(|line| [line.join("  ").trim_end().to_owned(), "\n".to_owned()]).collect()
    }

    fn json(&self) -> String {
        let object = |row: &Vec<Value>| {
            let fields = self.columns.iter().zip(row).map(|(name, value)| ((*name).to_owned(), value.clone()));
            Value::Object(fields.collect::<Map<_, _>>())
        };
        let rows: Vec<Value> = self.rows.iter().map(object).collect();
        format!("{:#}\n", Value::Array(rows))
    }

    fn csv(&self) -> String {
        let mut out = self.columns.join(",") + "\r\n";
        for row in &self.rows {
            let cells: Vec<String> = row.iter().map(cell).collect();
            out += &cells.join(",");
            out += "\r\n";
        }
        out
    }
}

/// Whether a spreadsheet shows this text literally instead of evaluating it as a formula. Other texts need a leading
/// `'`, which the spreadsheet hides.
pub(crate) fn is_plain_cell(text: &str) -> bool {
    !text.starts_with(['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠']) || text.parse::<f64>().is_ok()
}

fn cell(value: &Value) -> String {
    let text = match value {
        Value::String(text) if !is_plain_cell(text) => format!("'{text}"),
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        // A JSON object in a row is always a set of labels, so write it like a selector: `{pod="a"}`.
        Value::Object(fields) => {
            let pairs: Vec<String> = fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
            format!("{{{}}}", pairs.join(","))
        }
        other => other.to_string(),
    };
    if text.contains([',', '"', '\n', '\r']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rows_become_json_and_csv() {
        let mut rows = Rows::new(&["function", "self", "labels"]);
        assert!(rows.is_empty());
        rows.push(vec![json!("a,\"b\""), json!(3), json!({"pod": "x"})]);
        rows.push(vec![json!("main"), json!(1.5), Value::Null]);
        assert_eq!(
            rows.text(CliOutputFormat::Csv).unwrap(),
            "function,self,labels\r\n\"a,\"\"b\"\"\",3,\"{pod=\"\"x\"\"}\"\r\nmain,1.5,\r\n"
        );
        let read: Value = serde_json::from_str(&rows.text(CliOutputFormat::Json).unwrap()).unwrap();
        assert_eq!(read[0], json!({"function": "a,\"b\"", "self": 3, "labels": {"pod": "x"}}));
        assert_eq!(rows.text(CliOutputFormat::Table), None);
    }

    #[test]
    fn formulas_are_texts_in_a_spreadsheet() {
        for (value, expected) in [
            (json!("=HYPERLINK(\"http://x\")"), "\"'=HYPERLINK(\"\"http://x\"\")\""),
            (json!("-[NSObject init]"), "'-[NSObject init]"),
            (json!("@angular/core"), "'@angular/core"),
            (json!("+cmd"), "'+cmd"),
            (json!("\t=1"), "'\t=1"),
            (json!("\r=1"), "\"'\r=1\""),
            (json!("-5"), "-5"),
            (json!(-5), "-5"),
            (json!("a=b"), "a=b"),
        ] {
            assert_eq!(cell(&value), expected);
        }
    }
}
