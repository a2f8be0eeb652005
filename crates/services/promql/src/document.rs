//! Writes results in the JSON format of Prometheus' HTTP API. It does not use serde, because values are strings in Go's notation and there
//! may be millions of them.

use std::fmt::{self, Write as _};

use flamelake_model::label_name;

use crate::values::{EvaluationTimes, Series, SeriesWithSamples, Vector};

/// Formats a number in Go's shortest notation, with an exponent if it is very large or very small.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value(pub(crate) f64);

/// Formats a number in Go's shortest notation without an exponent, as `count_values` does.
#[derive(Clone, Copy, Debug)]
pub struct PlainDecimalFormatter(pub f64);

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let magnitude = self.0.abs();
        if !self.0.is_finite() || magnitude == 0.0 || (1e-6..1e21).contains(&magnitude) {
            return PlainDecimalFormatter(self.0).fmt(f);
        }
        let text = format!("{:e}", self.0);
        let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let (sign, digits) = exponent.strip_prefix('-').map_or(("+", exponent), |digits| ("-", digits));
        write!(f, "{mantissa}e{sign}{digits:0>2}")
    }
}

impl fmt::Display for PlainDecimalFormatter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            f64::INFINITY => f.write_str("+Inf"),
            f64::NEG_INFINITY => f.write_str("-Inf"),
            number if number.is_nan() => f.write_str("NaN"),
            number => write!(f, "{number}"),
        }
    }
}

/// Formats a time in milliseconds as seconds.
struct Time(i64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.unsigned_abs() / 1000;
        let ms = self.0.unsigned_abs() % 1000;
        let sign = if self.0 < 0 { "-" } else { "" };
        if ms == 0 { write!(f, "{sign}{seconds}") } else { write!(f, "{sign}{seconds}.{ms:03}") }
    }
}

/// Encodes text as a JSON string.
pub fn json_string_literal(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The `data` object of a response in the format of Prometheus' HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrometheusResponseData {
    /// The object as JSON text.
    pub data: String,
    /// True if there were more series than the requested limit.
    pub is_cut: bool,
}

/// The result of a query.
#[derive(Debug)]
pub(crate) enum QueryResult {
    /// The scalar result of an instant query, with its time.
    Scalar(i64, f64),
    Text(i64, String),
    Vector(i64, Vector),
    /// The vector result of a range query.
    Matrix(EvaluationTimes, Vector),
    /// The scalar result of a range query, with one value per step.
    Numbers(EvaluationTimes, Vec<f64>),
    /// The raw samples of a range vector.
    Samples(Vec<SeriesWithSamples>),
}

impl QueryResult {
    /// Formats the result as the `data` object of a Prometheus response, with at most `limit` series.
    pub(crate) fn document(&self, limit: usize) -> PrometheusResponseData {
        let mut data = String::new();
        // Writing to a string cannot fail.
        let is_cut = self.write(&mut data, limit).unwrap_or_default();
        PrometheusResponseData { data, is_cut }
    }

    fn write(&self, out: &mut String, limit: usize) -> Result<bool, fmt::Error> {
        match self {
            Self::Scalar(at, value) => {
                write!(out, r#"{{"resultType":"scalar","result":[{},"{}"]}}"#, Time(*at), Value(*value))?;
                Ok(false)
            }
            Self::Text(at, text) => {
                write!(out, r#"{{"resultType":"string","result":[{},{}]}}"#, Time(*at), json_string_literal(text))?;
                Ok(false)
            }
            Self::Vector(at, vector) => list(out, "vector", vector.series.iter(), limit, |out, series| {
                write_metric(out, series.name.as_deref(), &series.labels)?;
                let value = series.values.first().copied().flatten().unwrap_or(f64::NAN);
                write!(out, r#","value":[{},"{}"]"#, Time(*at), Value(value))
            }),
            Self::Matrix(steps, vector) => list(out, "matrix", vector.series.iter(), limit, |out, series| {
                write_metric(out, series.name.as_deref(), &series.labels)?;
                write_points(out, present(series, *steps))
            }),
            Self::Numbers(steps, values) => list(out, "matrix", [values].into_iter(), limit, |out, values| {
                out.write_str(r#""metric":{}"#)?;
                write_points(out, steps.iter().zip(values.iter().copied()))
            }),
            Self::Samples(all) => list(out, "matrix", all.iter(), limit, |out, series| {
                write_metric(out, series.name.as_deref(), &series.labels)?;
                write_points(out, series.points.iter().copied())
            }),
        }
    }
}

fn present(series: &Series, steps: EvaluationTimes) -> impl Iterator<Item = (i64, f64)> {
    steps.iter().zip(&series.values).filter_map(|(at, value)| Some((at, (*value)?)))
}

fn list<T>(
    out: &mut String,
    kind: &str,
    all: impl ExactSizeIterator<Item = T>,
    limit: usize,
    write_one: impl Fn(&mut String, T) -> fmt::Result,
) -> Result<bool, fmt::Error> {
    let cut = all.len() > limit;
    write!(out, r#"{{"resultType":"{kind}","result":["#)?;
    for (at, one) in all.take(limit).enumerate() {
        out.write_str(if at > 0 { ",{" } else { "{" })?;
        write_one(out, one)?;
        out.write_char('}')?;
    }
    out.write_str("]}")?;
    Ok(cut)
}

/// Writes the field `"metric":{…}`.
fn write_metric(out: &mut String, name: Option<&str>, labels: &flamelake_model::Labels) -> fmt::Result {
    write!(out, r#""metric":{}"#, labels_to_json(name, labels))
}

/// Encodes the metric name and labels as one JSON object with sorted keys.
pub fn labels_to_json(metric_name: Option<&str>, labels: &flamelake_model::Labels) -> String {
    let mut pairs: Vec<(&str, &str)> = labels.iter().map(|label| (&*label.name, &*label.value)).collect();
    pairs.extend(metric_name.map(|name| (label_name::NAME, name)));
    pairs.sort_unstable();
    let texts: Vec<String> = pairs
        .into_iter()
        .map(|(name, value)| format!("{}:{}", json_string_literal(name), json_string_literal(value)))
        .collect();
    format!("{{{}}}", texts.join(","))
}

fn write_points(out: &mut String, points: impl Iterator<Item = (i64, f64)>) -> fmt::Result {
    out.write_str(r#","values":["#)?;
    for (at, (time, value)) in points.enumerate() {
        write!(out, r#"{}[{},"{}"]"#, if at > 0 { "," } else { "" }, Time(time), Value(value))?;
    }
    out.write_char(']')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_go_does() {
        let text = |number: f64| Value(number).to_string();
        for (number, expected) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (0.1, "0.1"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (1.5e-7, "1.5e-07"),
            (1e-6, "0.000001"),
            (-1.25e300, "-1.25e+300"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(text(number), expected);
        }
        assert_eq!(PlainDecimalFormatter(1e21).to_string(), "1000000000000000000000");
    }

    #[test]
    fn moments_are_seconds_with_what_they_need_of_milliseconds() {
        let text = |ms: i64| Time(ms).to_string();
        assert_eq!([text(1_000), text(1_050), text(-1), text(0)], ["1", "1.050", "-0.001", "0"]);
    }
}
