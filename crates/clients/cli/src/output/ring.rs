//! Draws the members of the ring as a table or as rows.

use std::fmt::Write as _;

use flamelake_readings::amount;
use flamelake_wire::cluster::{ClusterMemberReport, RingReport};
use serde_json::json;

use super::rows::Rows;

/// Returns the members as rows for JSON and CSV.
pub(crate) fn rows(report: &RingReport) -> Rows {
    let columns = ["member", "state", "alive", "zone", "address", "log_url", "tokens", "roles", "registered_at_ms"];
    let mut rows = Rows::new(&columns);
    for row in &report.members {
        let state = state(row);
        let roles = row.roles.join(",");
        rows.push(vec![
            json!(row.id),
            json!(state),
            json!(row.healthy),
            json!(row.zone),
            json!(row.address),
            json!(row.log_url),
            json!(row.tokens),
            json!(roles),
            json!(row.registered_at_ms),
        ]);
    }
    rows
}

pub(crate) fn table(report: &RingReport) -> String {
    let head = ["MEMBER", "STATE", "ALIVE", "ZONE", "ADDRESS", "TOKENS", "SHARE", "AGE", "ROLES"].map(str::to_owned);
    let rows: Vec<[String; 9]> =
        std::iter::once(head).chain(report.members.iter().map(|row| cells(row, report.now_ms))).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..9).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        let padded: Vec<String> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}", width = *width)).collect();
        let _ = writeln!(text, "{}", padded.join("  ").trim_end());
    }
    for row in &report.members {
        if let Some(sickness) = &row.sickness {
            let _ = writeln!(text, "{} is sick: {sickness}", row.id);
        }
    }
    let _ = writeln!(text, "epoch {}", report.epoch);
    text
}

/// Formats the state with its flags: `LEAVING,read-only,forget`.
fn state(row: &ClusterMemberReport) -> String {
    let mut state = row.state.clone();
    if row.sickness.is_some() {
        state.push_str(if row.relieved_roles.is_empty() { ",sick" } else { ",sick,relieved" });
    }
    if row.read_only_since_ms.is_some() {
        state.push_str(",read-only");
    }
    if row.forget {
        state.push_str(",forget");
    }
    state
}

fn cells(row: &ClusterMemberReport, now_ms: i64) -> [String; 9] {
    let share = row.shares.values().copied().fold(0.0, f64::max);
    let age = (now_ms - row.registered_at_ms).max(0) as f64 * 1e6;
    [
        row.id.clone(),
        state(row),
        if row.healthy { "yes" } else { "no" }.to_owned(),
        row.zone.clone(),
        row.address.clone(),
        row.tokens.to_string(),
        if row.shares.is_empty() { String::new() } else { format!("{:.1}%", share * 100.0) },
        amount::format_duration(age),
        row.roles.join(","),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::rows::CliOutputFormat;

    #[test]
    fn members_stand_in_columns() {
        let report = r#"{"epoch":3,"now_ms":3600000,"members":[{"id":"a","roles":["ingester"],"address":"a:1","zone":"","state":"ACTIVE",
            "healthy":true,"forget":false,"read_only_since_ms":null,"incarnation":"","registered_at_ms":0,"tokens":128,"shares":{"ingester":0.5},"extra":1},
            {"id":"longer","roles":["querier"],"address":"b:1","zone":"z","state":"LEAVING","healthy":false,"forget":true,"read_only_since_ms":5,
            "incarnation":"","registered_at_ms":0,"tokens":0,"shares":{}}]}"#;
        let expected = "\
MEMBER  STATE                     ALIVE  ZONE  ADDRESS  TOKENS  SHARE  AGE  ROLES
a       ACTIVE                    yes          a:1      128     50.0%  1 h  ingester
longer  LEAVING,read-only,forget  no     z     b:1      0              1 h  querier
epoch 3
";
        let report = serde_json::from_str(report).unwrap();
        assert_eq!(table(&report), expected);
        let csv = rows(&report).text(CliOutputFormat::Csv).unwrap();
        assert!(csv.contains("\r\nlonger,\"LEAVING,read-only,forget\",false,z,b:1,,0,querier,0\r\n"), "{csv}");
    }
}
