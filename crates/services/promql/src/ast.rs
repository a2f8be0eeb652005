//! The syntax tree of PromQL. A tree from [`parse_promql_query()`](crate::parse_promql_query()) is valid: arguments have the types that
//! their function requires, modifiers appear only where they are allowed, and its depth and number of nodes are bounded.

use std::fmt::{self, Write as _};

use flamelake_model::label_name;
use flamelake_model::selector::{MatchOp, Matcher, quote};
use flamelake_tenant_rules::recording_rule::is_valid_prometheus_label_name;

use crate::functions::Function;
use crate::kind::Kind;

/// The duration units with their lengths in milliseconds, longest first.
pub(crate) const UNITS: [(&str, i64); 7] = [
    ("y", 365 * 86_400_000),
    ("w", 7 * 86_400_000),
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

/// A parsed query. `Display` writes it in canonical form, which parses back to the same tree.
#[derive(Clone, Debug)]
pub struct ParsedPromqlQuery {
    pub(crate) root: Expr,
    /// The number of selectors. Their ids count up from 0.
    pub(crate) selectors: usize,
    /// The number of subqueries. Their ids count up from 0.
    pub(crate) subqueries: usize,
}

/// A node of the syntax tree.
#[derive(Clone, Debug)]
pub(crate) enum Expr {
    Number(f64),
    Text(String),
    /// An instant selector, which returns the newest sample of each series.
    Instant(VectorSelector),
    /// A range selector, with its range in milliseconds.
    Range(VectorSelector, i64),
    Subquery(Box<Subquery>),
    Call(Call),
    Aggregate(Box<Aggregate>),
    Binary(Box<Binary>),
    Negated(Box<Expr>),
    /// An expression in parentheses.
    Group(Box<Expr>),
}

impl Expr {
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Self::Number(_) => Kind::Scalar,
            Self::Text(_) => Kind::Text,
            Self::Instant(_) | Self::Aggregate(_) => Kind::Vector,
            Self::Range(..) | Self::Subquery(_) => Kind::Range,
            Self::Call(call) => call.function.returns,
            Self::Binary(binary) => match (binary.left.kind(), binary.right.kind()) {
                (Kind::Scalar, Kind::Scalar) => Kind::Scalar,
                _ => Kind::Vector,
            },
            Self::Negated(inner) | Self::Group(inner) => inner.kind(),
        }
    }

    /// The expression without any enclosing parentheses.
    pub(crate) fn without_parens(&self) -> &Self {
        match self {
            Self::Group(inner) => inner.without_parens(),
            other => other,
        }
    }
}

/// Selects series by name and labels.
#[derive(Clone, Debug)]
pub(crate) struct VectorSelector {
    /// Identifies this selector within its query.
    pub(crate) id: usize,
    /// The metric name, if it is written before the braces.
    pub(crate) name: Option<String>,
    /// All label matchers. If the selector has a metric name, they include a matcher for that name.
    pub(crate) matchers: Vec<Matcher>,
    pub(crate) shift: TimeModifiers,
}

/// The `offset` and `@` modifiers, which move the time at which an expression is evaluated.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct TimeModifiers {
    /// The value of `offset`: how far the evaluation time moves back, in milliseconds.
    pub(crate) offset_ms: Option<i64>,
    pub(crate) at: Option<At>,
}

/// The argument of the `@` modifier.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum At {
    Start,
    End,
    /// Milliseconds since the epoch.
    Time(i64),
}

/// A subquery, such as `expr[1h:1m]`.
#[derive(Clone, Debug)]
pub(crate) struct Subquery {
    /// Identifies this subquery within its query.
    pub(crate) id: usize,
    pub(crate) expr: Expr,
    pub(crate) range_ms: i64,
    pub(crate) step_ms: Option<i64>,
    pub(crate) shift: TimeModifiers,
}

/// A function call, such as `rate(…)`.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) function: &'static Function,
    pub(crate) arguments: Vec<Expr>,
}

/// An aggregation, such as `sum by (…) (…)`.
#[derive(Clone, Debug)]
pub(crate) struct Aggregate {
    pub(crate) op: Aggregator,
    pub(crate) grouping: Grouping,
    /// The first argument of `topk`, `bottomk`, `quantile` and `count_values`.
    pub(crate) parameter: Option<Expr>,
    pub(crate) expr: Expr,
}

/// An aggregation operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Aggregator {
    Sum,
    Avg,
    Min,
    Max,
    Count,
    Group,
    StdDev,
    StdVar,
    TopK,
    BottomK,
    Quantile,
    CountValues,
}

impl Aggregator {
    const NAMES: [(&str, Self); 12] = [
        ("sum", Self::Sum),
        ("avg", Self::Avg),
        ("min", Self::Min),
        ("max", Self::Max),
        ("count", Self::Count),
        ("group", Self::Group),
        ("stddev", Self::StdDev),
        ("stdvar", Self::StdVar),
        ("topk", Self::TopK),
        ("bottomk", Self::BottomK),
        ("quantile", Self::Quantile),
        ("count_values", Self::CountValues),
    ];

    /// Finds an operator by name, ignoring case.
    pub(crate) fn by_name(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, op)| *op)
    }

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, op)| *op == self).map_or("", |(name, _)| name)
    }

    /// The type of the parameter that precedes the expression, if the operator has one.
    pub(crate) fn parameter(self) -> Option<Kind> {
        match self {
            Self::TopK | Self::BottomK | Self::Quantile => Some(Kind::Scalar),
            Self::CountValues => Some(Kind::Text),
            _ => None,
        }
    }
}

/// The labels that distinguish the groups of an aggregation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Grouping {
    By(Vec<String>),
    Without(Vec<String>),
}

/// A binary operation, such as `a + b`.
#[derive(Clone, Debug)]
pub(crate) struct Binary {
    pub(crate) op: BinaryOp,
    pub(crate) left: Expr,
    pub(crate) right: Expr,
    /// The `bool` modifier: a comparison returns 0 or 1 instead of filtering.
    pub(crate) bool: bool,
    /// How the elements of two vectors are paired.
    pub(crate) matching: Matching,
}

/// The rules of vector matching. By default, two elements match if all their labels are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matching {
    pub(crate) labels: MatchingLabels,
    pub(crate) many: Option<GroupModifier>,
}

/// The `on` or `ignoring` clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MatchingLabels {
    On(Vec<String>),
    Ignoring(Vec<String>),
}

impl Default for MatchingLabels {
    fn default() -> Self {
        Self::Ignoring(Vec::new())
    }
}

/// The `group_left` or `group_right` clause, with the labels to copy from the other side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupModifier {
    pub(crate) side: Side,
    pub(crate) include: Vec<String>,
}

/// The "many" side of a many-to-one match between two vectors: `Left` for `group_left`, and `Right` for `group_right`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Left,
    Right,
}

/// An operator between two expressions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BinaryOp {
    Or,
    And,
    Unless,
    Equal,
    NotEqual,
    LessOrEqual,
    Less,
    GreaterOrEqual,
    Greater,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Atan2,
    Power,
}

impl BinaryOp {
    /// The symbol or keyword of each operator. An operator is listed before any shorter one that is its prefix.
    const NAMES: [(&str, Self); 16] = [
        ("or", Self::Or),
        ("and", Self::And),
        ("unless", Self::Unless),
        ("==", Self::Equal),
        ("!=", Self::NotEqual),
        ("<=", Self::LessOrEqual),
        ("<", Self::Less),
        (">=", Self::GreaterOrEqual),
        (">", Self::Greater),
        ("+", Self::Add),
        ("-", Self::Subtract),
        ("*", Self::Multiply),
        ("/", Self::Divide),
        ("%", Self::Modulo),
        ("atan2", Self::Atan2),
        ("^", Self::Power),
    ];

    /// Finds an operator by its symbol or keyword, ignoring case.
    pub(crate) fn by_name(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, op)| *op)
    }

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, op)| *op == self).map_or("", |(name, _)| name)
    }

    pub(crate) fn is_set(self) -> bool {
        matches!(self, Self::Or | Self::And | Self::Unless)
    }

    pub(crate) fn is_comparison(self) -> bool {
        self.precedence() == 3
    }

    /// Returns the precedence of the operator. An operator with a higher number binds more tightly.
    pub(crate) fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::And | Self::Unless => 2,
            Self::Equal | Self::NotEqual | Self::LessOrEqual | Self::Less | Self::GreaterOrEqual | Self::Greater => 3,
            Self::Add | Self::Subtract => 4,
            Self::Multiply | Self::Divide | Self::Modulo | Self::Atan2 => 5,
            Self::Power => 6,
        }
    }
}

impl fmt::Display for ParsedPromqlQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.root.fmt(f)
    }
}

impl fmt::Display for Expr {
    /// Writes the expression on one line, in a form that parses back to the same tree.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{}", crate::document::Value(*number)),
            Self::Text(text) => f.write_str(&quote(text)),
            Self::Instant(selector) => write!(f, "{selector}{}", selector.shift),
            Self::Range(selector, range) => write!(f, "{selector}[{}]{}", DurationMsDisplay(*range), selector.shift),
            Self::Subquery(subquery) => {
                let step = subquery.step_ms.map(|step| DurationMsDisplay(step).to_string()).unwrap_or_default();
                write!(f, "{}[{}:{step}]{}", subquery.expr, DurationMsDisplay(subquery.range_ms), subquery.shift)
            }
            Self::Call(call) => write!(f, "{}({})", call.function.name, list(&call.arguments)),
            Self::Aggregate(aggregate) => {
                f.write_str(aggregate.op.name())?;
                match &aggregate.grouping {
                    Grouping::By(names) if names.is_empty() => f.write_str("(")?,
                    Grouping::By(names) => write!(f, " by ({}) (", Names(names))?,
                    Grouping::Without(names) => write!(f, " without ({}) (", Names(names))?,
                }
                if let Some(parameter) = &aggregate.parameter {
                    write!(f, "{parameter}, ")?;
                }
                write!(f, "{})", aggregate.expr)
            }
            Self::Binary(binary) => {
                write!(f, "{} {}{} {}", binary.left, binary.op.name(), Modifiers(binary), binary.right)
            }
            Self::Negated(inner) => write!(f, "-{inner}"),
            Self::Group(inner) => write!(f, "({inner})"),
        }
    }
}

impl fmt::Display for VectorSelector {
    /// Writes the selector without its `offset` and `@` modifiers.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_name = |matcher: &Matcher| {
            matcher.name() == label_name::NAME
                && matcher.op() == MatchOp::Equal
                && self.name.as_deref() == Some(matcher.value())
        };
        let texts: Vec<String> = self
            .matchers
            .iter()
            .filter(|matcher| !is_name(matcher))
            .map(|matcher| format!("{}{}{}", Name(matcher.name()), matcher.op().as_str(), quote(matcher.value())))
            .collect();
        match &self.name {
            Some(name) if texts.is_empty() => f.write_str(name),
            name => write!(f, "{}{{{}}}", name.as_deref().unwrap_or_default(), texts.join(",")),
        }
    }
}

impl fmt::Display for TimeModifiers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            None => {}
            Some(At::Start) => f.write_str(" @ start()")?,
            Some(At::End) => f.write_str(" @ end()")?,
            Some(At::Time(ms)) => write!(f, " @ {}", ms as f64 / 1000.0)?,
        }
        match self.offset_ms {
            None => Ok(()),
            Some(ms) => {
                write!(f, " offset {}{}", if ms < 0 { "-" } else { "" }, DurationMsDisplay(ms.saturating_abs()))
            }
        }
    }
}

/// Formats the modifiers that follow a binary operator.
struct Modifiers<'a>(&'a Binary);

impl fmt::Display for Modifiers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.bool {
            f.write_str(" bool")?;
        }
        match &self.0.matching.labels {
            MatchingLabels::On(names) => write!(f, " on ({})", Names(names))?,
            MatchingLabels::Ignoring(names) if names.is_empty() && self.0.matching.many.is_none() => {}
            MatchingLabels::Ignoring(names) => write!(f, " ignoring ({})", Names(names))?,
        }
        match &self.0.matching.many {
            None => Ok(()),
            Some(GroupModifier { side: Side::Left, include }) => write!(f, " group_left ({})", Names(include)),
            Some(GroupModifier { side: Side::Right, include }) => write!(f, " group_right ({})", Names(include)),
        }
    }
}

struct Names<'a>(&'a [String]);

impl fmt::Display for Names<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.iter().map(|name| Name(name).to_string()).collect();
        f.write_str(&names.join(", "))
    }
}

/// Formats a label name, with quotes if it needs them.
pub(crate) struct Name<'a>(pub(crate) &'a str);

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if is_valid_prometheus_label_name(self.0) { f.write_str(self.0) } else { f.write_str(&quote(self.0)) }
    }
}

/// Formats a number of milliseconds as a duration such as `1h30m`.
#[derive(Clone, Copy, Debug)]
pub struct DurationMsDisplay(pub i64);

impl fmt::Display for DurationMsDisplay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0;
        let mut text = String::new();
        for (unit, ms) in UNITS {
            if rest / ms > 0 {
                write!(text, "{}{unit}", rest / ms)?;
                rest %= ms;
            }
        }
        f.write_str(if text.is_empty() { "0s" } else { &text })
    }
}

fn list(expressions: &[Expr]) -> String {
    let texts: Vec<String> = expressions.iter().map(ToString::to_string).collect();
    texts.join(", ")
}
