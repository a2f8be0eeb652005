//! Draws the result of `flamelake query functions`.

use std::fmt::Write as _;

use flamelake_client::functions::{FunctionOccurrenceInService, FunctionSearchResponse};
use serde_json::json;

use super::rows::Rows;
use super::terminal::Screen;
use crate::time::Zone;

fn occurrences(index: &FunctionSearchResponse) -> impl Iterator<Item = (&str, &FunctionOccurrenceInService)> {
    index
        .functions
        .iter()
        .flat_map(|function| function.services.iter().map(|service| (function.name.as_str(), service)))
}

/// Returns one row per function and service, for JSON and CSV.
pub(crate) fn rows(index: &FunctionSearchResponse) -> Rows {
    let mut rows = Rows::new(&["function", "service_name", "files", "profile_types", "first_ms", "last_ms"]);
    for (name, service) in occurrences(index) {
        rows.push(vec![
            json!(name),
            json!(service.service_name),
            json!(service.files),
            json!(service.profile_types),
            json!(service.first_ms),
            json!(service.last_ms),
        ]);
    }
    rows
}

/// Draws the functions as a table for the terminal.
pub(crate) fn table(index: &FunctionSearchResponse, screen: &Screen, zone: Zone) -> String {
    let mut out = format!("{:<19}  {:<19}  {:<24}  FUNCTION\n", "FIRST", "LAST", "SERVICE");
    for (name, service) in occurrences(index) {
        let first = zone.show(service.first_ms);
        let last = zone.show(service.last_ms);
        let file = service.files.first().map(|file| format!("  {file}")).unwrap_or_default();
        let service = screen.escape_name(&service.service_name);
        let place = format!("{name}{file}");
        let place = screen.fit_name(&place, 44 + service.chars().count().max(24));
        let _ = writeln!(out, "{first}  {last}  {service:<24}  {place}");
    }
    if index.more {
        let dots = screen.symbol("…", "...");
        let _ = writeln!(out, "{dots} and more: write more of the name, or increase --rows");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_tables() {
        let text = r#"{"functions": [{"name": "main", "services": [{"service_name": "shop", "profile_types": ["a:b:c:d:e"],
            "files": ["main.go", "x.go"], "first_ms": 1795359600000, "last_ms": 1795359660000}]}], "more": true}"#;
        let parse = |text: &str| serde_json::from_str::<FunctionSearchResponse>(text);
        let found = parse(text).unwrap();
        let expected = "\
FIRST                LAST                 SERVICE                   FUNCTION
2026-11-22 15:00:00  2026-11-22 15:01:00  shop                      main  main.go
… and more: write more of the name, or increase --rows
";
        assert_eq!(table(&found, &Screen::PIPE, Zone::UTC), expected);
        let mut both = parse(text).unwrap();
        both.merge(parse(&text.replace("1795359600000", "1795359500000").replace("x.go", "y.go")).unwrap());
        let service = &both.functions[0].services[0];
        assert_eq!((both.functions.len(), service.first_ms, service.files.len()), (1, 1_795_359_500_000, 3));
        assert!(!rows(&found).is_empty() && parse("{}").is_err());
    }
}
