//! Prints what the receivers have answered to a test message.

use anyhow::ensure;
use flamelake_wire::receivers::{ReceiverAnswer, ReceiverTest};
use serde_json::json;

use super::rows::{CliOutputFormat, Rows};
use super::terminal::{Screen, print_drawn, print_to_stdout};

/// Prints the answers, and fails if a receiver has not accepted the message.
pub(crate) fn report_test(test: &ReceiverTest, output: CliOutputFormat) -> anyhow::Result<()> {
    match output {
        CliOutputFormat::Table => print_drawn(&draw(test, &Screen::for_stdout()))?,
        CliOutputFormat::Json => print_to_stdout(&(serde_json::to_string_pretty(test)? + "\n"))?,
        CliOutputFormat::Csv => print_to_stdout(&to_rows(test).text(output).unwrap_or_default())?,
    }
    let failed = test.receivers.iter().filter(|receiver| !receiver.is_accepted).count();
    ensure!(failed == 0, "{failed} of {} receivers did not accept the test message", test.receivers.len());
    Ok(())
}

fn draw(test: &ReceiverTest, screen: &Screen) -> String {
    let draw_one = |ReceiverAnswer { receiver, is_accepted, answer }: &ReceiverAnswer| {
        screen.paragraph(&format!("{receiver}: {} ({answer})", if *is_accepted { "accepted" } else { "failed" }), 0)
    };
    test.receivers.iter().map(draw_one).collect()
}

fn to_rows(test: &ReceiverTest) -> Rows {
    let mut rows = Rows::new(&["receiver", "is_accepted", "answer"]);
    for ReceiverAnswer { receiver, is_accepted, answer } in &test.receivers {
        rows.push(vec![json!(receiver), json!(is_accepted), json!(answer)]);
    }
    rows
}
