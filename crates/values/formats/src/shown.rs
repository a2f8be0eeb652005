//! Renders decoded series as text, so that a test can show an input file next to what is stored.

use flamelake_pprof::frame::Frame;

use super::tests::frames;
use crate::PushSeries;

/// Renders `service name:type:unit [profile_name]`, then one line per stack, root first, with frames as `function file:line`.
pub(crate) fn render(series: &[PushSeries]) -> String {
    let one = |series: &PushSeries| frames(series).iter().map(|frame| render_frame(series, frame)).collect::<String>();
    series.iter().map(one).collect()
}

fn render_frame(series: &PushSeries, frame: &Frame) -> String {
    let text = |at: u32| frame.strings.get(at);
    let profile_name = series.label("profile_name");
    let kind = frame.sample_types[0];
    let mut out = format!("{} {}:{}:{}", text(frame.service_name), text(frame.name), text(kind.kind), text(kind.unit));
    if !profile_name.is_empty() {
        out += &format!(" {profile_name}");
    }
    let place = |location: &u32| {
        let line = frame.location_lines(&frame.locations[*location as usize])[0];
        let function = frame.functions[line.function as usize];
        match (text(function.filename), line.line) {
            ("", 0) => text(function.name).to_owned(),
            (file, line) => format!("{} {file}:{line}", text(function.name)),
        }
    };
    let mut stacks: Vec<String> = frame
        .sample_stacks
        .iter()
        .zip(&frame.sample_values)
        .map(|(stack, value)| {
            let stack: Vec<String> = frame.stack(*stack).iter().rev().map(place).collect();
            format!("\n  {} {value}", stack.join(";"))
        })
        .collect();
    stacks.sort();
    out + &stacks.concat() + "\n"
}
