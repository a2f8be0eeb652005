//! Draws an exported page as plain HTML and SVG, for hosts such as Jenkins that forbid scripts and styles in the files they serve.

use std::fmt::Write as _;

use flamelake_comparison::markup::escape_xml;
use flamelake_readings::amount::{add_sign, format_aggregated_value};

use super::HtmlPage;

const GRAPH_WIDTH: f64 = 1200.0;
const ROW_HEIGHT: usize = 18;
/// The average width of a character of a label, in pixels.
const CHARACTER_WIDTH: f64 = 6.5;
const TABLE_ROWS: usize = 200;

/// A node of the call tree, with its place in the graph.
#[derive(Clone, Copy, Debug, Default)]
struct Bar {
    total: f64,
    baseline_total: f64,
    depth: usize,
    /// The cost of everything that is drawn to the left of the bar.
    left: f64,
}

impl Bar {
    /// In a comparison, a bar is as wide as both sides together.
    fn size(self) -> f64 {
        self.total + self.baseline_total
    }
}

pub(super) fn render(page: &HtmlPage) -> String {
    let mut out = format!("<h1>{}</h1>\n", escape_xml(&page.title));
    for note in &page.notes {
        let _ = writeln!(out, "<p>{}</p>", escape_xml(note));
    }
    write_graph(&mut out, page);
    write_table(&mut out, page);
    out
}

/// Returns one bar per node, beginning with the root.
fn place_bars(page: &HtmlPage) -> Vec<Bar> {
    let mut bars = vec![Bar::default()];
    bars.extend(page.nodes.iter().map(|&(_, _, total, baseline_total)| Bar {
        total,
        baseline_total,
        ..Bar::default()
    }));
    for (index, (parent, ..)) in page.nodes.iter().enumerate().rev() {
        let child = bars[index + 1];
        bars[*parent].total += child.total;
        bars[*parent].baseline_total += child.baseline_total;
    }
    let mut sizes_of_placed_children = vec![0.0; bars.len()];
    for (node, (parent, ..)) in (1..).zip(&page.nodes) {
        bars[node].depth = bars[*parent].depth + 1;
        bars[node].left = bars[*parent].left + sizes_of_placed_children[*parent];
        sizes_of_placed_children[*parent] += bars[node].size();
    }
    bars
}

fn write_graph(out: &mut String, page: &HtmlPage) {
    let bars = place_bars(page);
    let pixels_per_cost = GRAPH_WIDTH / bars[0].size();
    let names = std::iter::once("total").chain(page.nodes.iter().map(|(_, name, ..)| page.names[*name].as_str()));
    let visible: Vec<_> = bars.iter().zip(names).filter(|(bar, _)| bar.size() * pixels_per_cost >= 1.0).collect();
    let height = ROW_HEIGHT * visible.iter().map(|(bar, _)| bar.depth + 1).max().unwrap_or(0);
    let _ = writeln!(
        out,
        r#"<svg viewBox="0 0 {GRAPH_WIDTH} {height}" width="100%" font-family="system-ui, sans-serif" font-size="11">"#
    );
    for (bar, name) in visible {
        let x = bar.left * pixels_per_cost;
        let y = bar.depth * ROW_HEIGHT;
        let width = bar.size() * pixels_per_cost;
        let tooltip = escape_xml(&format!("{name}: {}", format_aggregated_value(bar.total, &page.unit)));
        let fill = if page.compares { colour_of_change(*bar) } else { colour_of_name(name) };
        let label = escape_xml(&shorten(name, width));
        let _ = writeln!(
            out,
            r#"<g transform="translate({x:.1} {y})"><title>{tooltip}</title><rect width="{width:.1}" height="{ROW_HEIGHT}" fill="{fill}" stroke="white" stroke-width="0.5"/><text x="3" y="13">{label}</text></g>"#
        );
    }
    out.push_str("</svg>\n");
}

/// Keeps as much of a name as fits into `width` pixels. Its end says more than its package.
fn shorten(name: &str, width: f64) -> String {
    let fitting = ((width - 4.0) / CHARACTER_WIDTH) as usize;
    let length = name.chars().count();
    match fitting {
        _ if length <= fitting => name.to_owned(),
        0..4 => String::new(),
        _ => std::iter::once('…').chain(name.chars().skip(length + 1 - fitting)).collect(),
    }
}

/// Red for more cost, blue for less, and grey for the same.
fn colour_of_change(bar: Bar) -> String {
    let change = (bar.total - bar.baseline_total) / bar.total.max(bar.baseline_total);
    let hue = if change > 0.0 { 8 } else { 210 };
    format!("hsl({hue} {:.0}% 76%)", (200.0 * change.abs()).min(90.0))
}

/// The functions of one package or class share a colour.
fn colour_of_name(name: &str) -> String {
    let group = name.rsplit_once(['.', ':']).map_or(name, |(group, _)| group);
    let hash = group.chars().fold(7, |hash, char| (hash * 31 + u32::from(char)) % 3607);
    format!("hsl({} 55% 76%)", hash % 360)
}

fn write_table(out: &mut String, page: &HtmlPage) {
    let text_of = |value: f64| escape_xml(&format_aggregated_value(value, &page.unit));
    out.push_str("<table cellpadding=\"3\">\n");
    if page.functions.len() > TABLE_ROWS {
        let _ = writeln!(out, "<caption>{TABLE_ROWS} of {} functions</caption>", page.functions.len());
    }
    let change_head = if page.compares { "<th>Change of self</th>" } else { "" };
    let _ = writeln!(out, "<tr>{change_head}<th>Self</th><th>Total</th><th>Function</th></tr>");
    for function in page.functions.iter().take(TABLE_ROWS) {
        out.push_str("<tr>");
        if page.compares {
            let sign = if function.change > 0.0 { "+" } else { "" };
            let _ = write!(out, "<td>{}</td>", add_sign(sign, &text_of(function.change)));
        }
        let name = escape_xml(&function.name);
        let _ =
            writeln!(out, "<td>{}</td><td>{}</td><td>{name}</td></tr>", text_of(function.own), text_of(function.total));
    }
    out.push_str("</table>\n");
}
