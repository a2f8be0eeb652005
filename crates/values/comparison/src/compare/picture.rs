//! Draws a comparison as SVG 1.1, with a bar and a confidence interval for each function that changed.

use std::fmt::Write as _;

use flamelake_readings::percent::format_percent_change;

use super::result::{Comparison, FunctionCostChange};
use crate::markup::escape_xml;

/// Maximum number of bars.
const BARS_MAX: usize = 40;
/// Maximum number of characters shown of a name.
const NAME_MAX: usize = 60;
/// The width of the picture. All sizes are in pixels.
const WIDTH: f64 = 1000.0;
const NAMES_WIDTH: f64 = 420.0;
const VALUES_WIDTH: f64 = 130.0;
const ROW: f64 = 24.0;
const HEAD: f64 = 60.0;
const FOOT: f64 = 40.0;
const GREW: &str = "#c0392b";
const SHRANK: &str = "#2471a3";
const GREY: &str = "fill=\"#555555\"";
const RIGHT_ALIGNED: &str = "text-anchor=\"end\"";

impl Comparison {
    /// Returns the chart as an SVG document with at most 40 bars.
    pub fn to_svg_chart(&self) -> String {
        let bars = &self.changed[..self.changed.len().min(BARS_MAX)];
        let height = HEAD + ROW * bars.len().max(1) as f64 + FOOT;
        let mut out = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" viewBox=\"0 0 {WIDTH} {height}\" \
             font-family=\"sans-serif\" font-size=\"13\">\n<rect width=\"100%\" height=\"100%\" fill=\"#ffffff\"/>\n"
        );
        write_text(&mut out, [16.0, 26.0], "font-size=\"16\" font-weight=\"bold\"", &self.format_headline());
        let part = |name, change: Option<f64>| {
            change.map(|it| format!("{name} {}. ", format_percent_change(it))).unwrap_or_default()
        };
        let total = part("Total", self.total_change);
        let work = part("Work", self.work_change);
        let legend = format!("{total}{work}Bars show the change in percent of the baseline's total.");
        write_text(&mut out, [16.0, 46.0], GREY, &legend);
        // The horizontal axis spans zero and all confidence intervals.
        let least = bars.iter().map(|bar| bar.same_work.low).fold(0.0, f64::min);
        let most = bars.iter().map(|bar| bar.same_work.high).fold(0.0, f64::max);
        let span = if most > least { most - least } else { 1.0 };
        let to_x = |change: f64| NAMES_WIDTH + (change - least) / span * (WIDTH - NAMES_WIDTH - VALUES_WIDTH);
        let zero = to_x(0.0);
        let end = HEAD + ROW * bars.len() as f64;
        let _ =
            writeln!(out, "<line x1=\"{zero:.1}\" y1=\"{HEAD}\" x2=\"{zero:.1}\" y2=\"{end}\" stroke=\"#999999\"/>");
        for (at, change) in (0..).zip(bars) {
            draw_bar(&mut out, HEAD + ROW * f64::from(at), change, to_x);
        }
        write_text(&mut out, [16.0, height - 16.0], GREY, self.format_totals_footer().trim_end());
        out + "</svg>\n"
    }
}

fn draw_bar(
    out: &mut String,
    top: f64,
    FunctionCostChange { function, same_work, .. }: &FunctionCostChange,
    to_x: impl Fn(f64) -> f64,
) {
    let [zero, tip, low, high] = [0.0, same_work.change, same_work.low, same_work.high].map(to_x);
    let colour = if same_work.change > 0.0 { GREW } else { SHRANK };
    let base = top + 17.0;
    let middle = top + ROW / 2.0;
    let _ = writeln!(out, "<g><title>{}</title>", escape_xml(function));
    write_text(out, [NAMES_WIDTH - 8.0, base], RIGHT_ALIGNED, &shorten(function));
    let left = zero.min(tip);
    let width = (zero - tip).abs().max(1.0);
    let _ = writeln!(
        out,
        "<rect x=\"{left:.1}\" y=\"{:.1}\" width=\"{width:.1}\" height=\"{:.1}\" fill=\"{colour}\" fill-opacity=\"0.75\"/>",
        top + 4.0,
        ROW - 8.0
    );
    let _ = writeln!(
        out,
        "<path d=\"M{low:.1} {middle}H{high:.1}M{low:.1} {0}v8M{high:.1} {0}v8\" stroke=\"#000000\" fill=\"none\"/>",
        middle - 4.0
    );
    let value = format!("{:+.2} ({})", same_work.change * 100.0, same_work.format_relative_change());
    write_text(out, [WIDTH - 12.0, base], RIGHT_ALIGNED, &value);
    out.push_str("</g>\n");
}

fn write_text(out: &mut String, [x, y]: [f64; 2], attributes: &str, text: &str) {
    let _ = writeln!(out, "<text x=\"{x}\" y=\"{y}\" {attributes}>{}</text>", escape_xml(text));
}

/// Keeps the end of a long name, which is more specific than its beginning.
fn shorten(name: &str) -> String {
    let length = name.chars().count();
    if length <= NAME_MAX {
        return name.to_owned();
    }
    let end: String = name.chars().skip(length - NAME_MAX + 1).collect();
    format!("…{end}")
}
