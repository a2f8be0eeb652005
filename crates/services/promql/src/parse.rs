//! A precedence-climbing parser for PromQL, written from Prometheus' documentation ("Querying Prometheus" and "Operators").
//!
//! The parser on crates.io is not used. It brings twenty crates, decodes its grammar tables for each query, and compiles all regular
//! expressions before they could be counted.
//!
//! The depth of a tree and its numbers of nodes and regular expressions are checked while it is built. Dropping or evaluating a tree
//! therefore cannot overflow the stack.

mod lex;
mod selector;

use flamelake_model::StatusError;
use flamelake_model::selector::Matcher;

use self::lex::{Token, lex};
use crate::ast::{
    Aggregate, Aggregator, At, Binary, BinaryOp, Call, Expr, GroupModifier, Grouping, Matching, MatchingLabels,
    ParsedPromqlQuery, Side, Subquery, TimeModifiers,
};
use crate::functions;
use crate::kind::Kind;

/// The maximum duration and timestamp, in milliseconds. Doubles are exact up to this value, and a sum of a few such values cannot overflow.
pub const TIME_MS_MAX: i64 = 1 << 53;
/// Maximum length of a query.
const TEXT_BYTES_MAX: usize = 256 * 1024;
/// Maximum depth of the syntax tree.
const DEPTH_MAX: usize = 100;
/// Maximum number of nodes in the syntax tree.
const NODES_MAX: usize = 2_000;
/// Maximum number of regular expressions per query. Each one can take megabytes.
const REGEXES_MAX: usize = 64;
/// Only operators with at least this precedence belong to the operand of a unary `+` or `-`. So `-a ^ b` is `-(a ^ b)`, and `-a * b` is
/// `(-a) * b`.
const SIGN_OPERAND: u8 = 6;

/// Parses a query. Invalid or unsupported syntax fails with `invalid_argument` and the position of the error.
pub fn parse_promql_query(text: &str) -> Result<ParsedPromqlQuery, StatusError> {
    let mut parser = Parser::new(text)?;
    let node = parser.expression(0)?;
    parser.end()?;
    Ok(ParsedPromqlQuery { root: node.expr, selectors: parser.selectors, subqueries: parser.subqueries })
}

/// The matchers of a query that is a single selector, such as a value of `match[]`. The metric name becomes a matcher on `__name__`.
pub fn parse_selector(text: &str) -> Result<Vec<Matcher>, StatusError> {
    match parse_promql_query(text)?.root {
        Expr::Instant(selector) if selector.shift == TimeModifiers::default() => Ok(selector.matchers),
        _ => Err(lex::error(text, 0, "expected a vector selector and nothing else")),
    }
}

/// Parses a single duration, such as the parameter `step`, and returns milliseconds.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    match lex(text).ok()?.as_slice() {
        [(Token::Duration(ms), _), (Token::End, _)] => Some(*ms),
        _ => None,
    }
}

/// A parsed expression and the depth of its tree.
struct Node {
    expr: Expr,
    depth: usize,
    /// The byte offset at which the expression starts.
    at: usize,
}

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<(Token, usize)>,
    next: usize,
    /// The current recursion depth of [`Parser::expression`].
    nesting: usize,
    nodes: usize,
    regexes: usize,
    selectors: usize,
    subqueries: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Result<Self, StatusError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(StatusError::invalid_argument(format!(
                "the query is longer than the limit of {TEXT_BYTES_MAX} bytes: shorten it"
            )));
        }
        let tokens = lex(text)?;
        Ok(Self { text, tokens, next: 0, nesting: 0, nodes: 0, regexes: 0, selectors: 0, subqueries: 0 })
    }

    fn peek(&self) -> &Token {
        self.tokens.get(self.next).map_or(&Token::End, |(token, _)| token)
    }

    fn peek_second(&self) -> &Token {
        self.tokens.get(self.next + 1).map_or(&Token::End, |(token, _)| token)
    }

    fn position(&self) -> usize {
        self.tokens.get(self.next).map_or(self.text.len(), |(_, at)| *at)
    }

    fn advance(&mut self) {
        self.next += 1;
    }

    fn take(&mut self, punct: &str) -> bool {
        let found = matches!(self.peek(), Token::Punct(next) if *next == punct);
        self.next += usize::from(found);
        found
    }

    fn expect(&mut self, punct: &str, context: &str) -> Result<(), StatusError> {
        if self.take(punct) { Ok(()) } else { Err(self.unexpected(context, &format!("{punct:?}"))) }
    }

    /// Consumes the keyword if it comes next, ignoring case.
    fn take_word(&mut self, word: &str) -> bool {
        let found = self.is_word(word);
        self.next += usize::from(found);
        found
    }

    fn is_word(&self, word: &str) -> bool {
        matches!(self.peek(), Token::Name(name) if name.eq_ignore_ascii_case(word))
    }

    fn error(&self, at: usize, what: &str) -> StatusError {
        lex::error(self.text, at, what)
    }

    fn unexpected(&self, context: &str, expected: &str) -> StatusError {
        let found = match self.peek() {
            Token::End => "end of input".to_owned(),
            Token::Name(name) => format!("{name:?}"),
            Token::Number(_) | Token::Duration(_) => "number".to_owned(),
            Token::Text(text) => format!("string {text:?}"),
            Token::Punct(punct) => format!("{punct:?}"),
        };
        self.error(self.position(), &format!("unexpected {found} in {context}, expected {expected}"))
    }

    fn end(&self) -> Result<(), StatusError> {
        if *self.peek() == Token::End { Ok(()) } else { Err(self.unexpected("query", "an operator or the end")) }
    }

    /// Creates a node, and enforces the limits on depth and number of nodes.
    fn node(&mut self, expr: Expr, depth: usize, at: usize) -> Result<Node, StatusError> {
        self.nodes += 1;
        if depth > DEPTH_MAX || self.nodes > NODES_MAX {
            let what = format!(
                "the query is nested deeper than {DEPTH_MAX} levels or has more than {NODES_MAX} subexpressions"
            );
            return Err(self.error(at, &what));
        }
        Ok(Node { expr, depth, at })
    }

    /// Parses an expression whose operators have at least the precedence `weakest`.
    fn expression(&mut self, weakest: u8) -> Result<Node, StatusError> {
        self.nesting += 1;
        if self.nesting > DEPTH_MAX {
            return Err(self.error(self.position(), &format!("the query is nested deeper than {DEPTH_MAX} levels")));
        }
        let mut left = self.signed()?;
        while let Some(op) = self.operator().filter(|op| op.precedence() >= weakest.max(1)) {
            let at = self.position();
            self.advance();
            left = self.binary(left, op, at)?;
        }
        self.nesting -= 1;
        Ok(left)
    }

    fn operator(&self) -> Option<BinaryOp> {
        match self.peek() {
            Token::Punct(punct) => BinaryOp::by_name(punct),
            Token::Name(name) => BinaryOp::by_name(name),
            _ => None,
        }
    }

    fn signed(&mut self) -> Result<Node, StatusError> {
        let at = self.position();
        let minus = self.take("-");
        let plus = self.take("+");
        if !minus && !plus {
            let primary = self.primary()?;
            return self.postfix(primary);
        }
        let operand = self.expression(SIGN_OPERAND)?;
        let kind = operand.expr.kind();
        if !matches!(kind, Kind::Scalar | Kind::Vector) {
            let what = format!(
                "unary expression only allowed on expressions of type scalar or instant vector, got {}",
                kind.name()
            );
            return Err(self.error(at, &what));
        }
        match operand.expr {
            expr if !minus => Ok(Node { expr, ..operand }),
            Expr::Number(number) => self.node(Expr::Number(-number), 1, at),
            expr => self.node(Expr::Negated(Box::new(expr)), operand.depth + 1, at),
        }
    }

    fn binary(&mut self, left: Node, op: BinaryOp, at: usize) -> Result<Node, StatusError> {
        let bool = self.take_word("bool");
        let matching = self.matching()?;
        let weakest = op.precedence() + u8::from(op != BinaryOp::Power);
        let right = self.expression(weakest)?;
        let Node { expr: left, depth: left_depth, .. } = left;
        let Node { expr: right, depth: right_depth, .. } = right;
        let given = matching.is_some();
        let binary = Binary { op, left, right, bool, matching: matching.unwrap_or_default() };
        check_binary(&binary, given).map_err(|what| self.error(at, &what))?;
        self.node(Expr::Binary(Box::new(binary)), left_depth.max(right_depth) + 1, at)
    }

    fn matching(&mut self) -> Result<Option<Matching>, StatusError> {
        let labels = if self.take_word("on") {
            MatchingLabels::On(self.names("on")?)
        } else if self.take_word("ignoring") {
            MatchingLabels::Ignoring(self.names("ignoring")?)
        } else {
            return Ok(None);
        };
        let side = if self.take_word("group_left") {
            Some(Side::Left)
        } else if self.take_word("group_right") {
            Some(Side::Right)
        } else {
            None
        };
        let Some(side) = side else { return Ok(Some(Matching { labels, many: None })) };
        let has_list = matches!(self.peek(), Token::Punct("("));
        let include = if has_list { self.names("grouping")? } else { Vec::new() };
        if let MatchingLabels::On(on) = &labels
            && let Some(both) = include.iter().find(|name| on.contains(name))
        {
            let what = format!("label {both:?} must not occur in ON and GROUP clause at once");
            return Err(self.error(self.position(), &what));
        }
        Ok(Some(Matching { labels, many: Some(GroupModifier { side, include }) }))
    }

    /// Parses a list of label names, such as `(a, "b.c")`.
    fn names(&mut self, context: &str) -> Result<Vec<String>, StatusError> {
        self.expect("(", context)?;
        let mut names = Vec::new();
        while !self.take(")") {
            match self.peek() {
                Token::Name(name) | Token::Text(name) if !name.is_empty() => names.push(name.clone()),
                _ => return Err(self.unexpected(context, "label")),
            }
            self.advance();
            if !self.take(",") && !matches!(self.peek(), Token::Punct(")")) {
                return Err(self.unexpected(context, "\",\" or \")\""));
            }
        }
        Ok(names)
    }

    fn primary(&mut self) -> Result<Node, StatusError> {
        let at = self.position();
        match self.peek().clone() {
            Token::Number(number) => {
                self.advance();
                self.node(Expr::Number(number), 1, at)
            }
            Token::Duration(ms) => {
                self.advance();
                self.node(Expr::Number(ms as f64 / 1000.0), 1, at)
            }
            Token::Text(text) => {
                self.advance();
                self.node(Expr::Text(text), 1, at)
            }
            Token::Punct("(") => {
                self.advance();
                let Node { expr, depth, .. } = self.expression(0)?;
                self.expect(")", "paren expression")?;
                self.node(Expr::Group(Box::new(expr)), depth + 1, at)
            }
            Token::Punct("{") => self.instant(None, at),
            Token::Name(name) => self.named(name, at),
            _ => Err(self.unexpected("query", "an expression")),
        }
    }

    /// Parses an expression that starts with a name: an aggregation, a function call or a metric.
    fn named(&mut self, name: String, at: usize) -> Result<Node, StatusError> {
        let called = matches!(self.peek_second(), Token::Punct("("));
        let grouped = matches!(self.peek_second(), Token::Name(word) if ["by", "without"].contains(&word.to_ascii_lowercase().as_str()));
        self.advance();
        match Aggregator::by_name(&name) {
            Some(op) if called || grouped => return self.aggregate(op, at),
            _ if called || (grouped && functions::is_refused_aggregation(&name)) => return self.call(&name, at),
            _ => {}
        }
        self.instant(Some(name), at)
    }

    fn instant(&mut self, name: Option<String>, at: usize) -> Result<Node, StatusError> {
        let selector = self.selector(name, at)?;
        self.node(Expr::Instant(selector), 1, at)
    }

    fn aggregate(&mut self, op: Aggregator, at: usize) -> Result<Node, StatusError> {
        let before = self.grouping()?;
        let (mut arguments, depth) = self.arguments("aggregation")?;
        let after = if before.is_none() { self.grouping()? } else { None };
        let wanted = 1 + usize::from(op.parameter().is_some());
        if arguments.len() != wanted {
            let what = format!(
                "wrong number of arguments for aggregate expression {}, expected {wanted}, got {}",
                op.name(),
                arguments.len()
            );
            return Err(self.error(at, &what));
        }
        let context = format!("aggregation {}", op.name());
        let Some(expr) = arguments.pop() else { return Err(self.unexpected(&context, "an expression")) };
        self.expect_kind(&expr, Kind::Vector, &context)?;
        let parameter = arguments.pop();
        if let (Some(parameter), Some(kind)) = (&parameter, op.parameter()) {
            self.expect_kind(parameter, kind, &context)?;
        }
        let grouping = before.or(after).unwrap_or(Grouping::By(Vec::new()));
        let aggregate = Aggregate { op, grouping, parameter: parameter.map(|node| node.expr), expr: expr.expr };
        self.node(Expr::Aggregate(Box::new(aggregate)), depth + 1, at)
    }

    fn grouping(&mut self) -> Result<Option<Grouping>, StatusError> {
        if self.take_word("by") {
            return Ok(Some(Grouping::By(self.names("grouping")?)));
        }
        if self.take_word("without") {
            return Ok(Some(Grouping::Without(self.names("grouping")?)));
        }
        Ok(None)
    }

    fn call(&mut self, name: &str, at: usize) -> Result<Node, StatusError> {
        let function = functions::find(name).map_err(|what| self.error(at, &what))?;
        let (arguments, depth) = self.arguments(&format!("call of {name}()"))?;
        let least = function.parameters.len() - function.optional;
        let most = function.parameters.len();
        let most = if function.repeats_last { usize::MAX } else { most };
        if !(least..=most).contains(&arguments.len()) {
            let count = arguments.len();
            let expected = if least == most {
                least.to_string()
            } else if count < least {
                format!("at least {least}")
            } else {
                format!("at most {most}")
            };
            let what = format!("expected {expected} argument(s) in call to {name:?}, got {count}");
            return Err(self.error(at, &what));
        }
        let kinds =
            function.parameters.iter().chain(std::iter::repeat(function.parameters.last().unwrap_or(&Kind::Scalar)));
        for (argument, kind) in arguments.iter().zip(kinds) {
            self.expect_kind(argument, *kind, &format!("call to function {name:?}"))?;
        }
        let arguments = arguments.into_iter().map(|node| node.expr).collect();
        self.node(Expr::Call(Call { function, arguments }), depth + 1, at)
    }

    /// Parses an argument list such as `(a, b)`. Also returns the depth of the deepest argument.
    fn arguments(&mut self, context: &str) -> Result<(Vec<Node>, usize), StatusError> {
        self.expect("(", context)?;
        let mut arguments = Vec::new();
        let mut depth = 0;
        while !self.take(")") {
            let argument = self.expression(0)?;
            depth = depth.max(argument.depth);
            arguments.push(argument);
            if !self.take(",") && !matches!(self.peek(), Token::Punct(")")) {
                return Err(self.unexpected(context, "\",\" or \")\""));
            }
        }
        Ok((arguments, depth))
    }

    fn expect_kind(&self, node: &Node, kind: Kind, context: &str) -> Result<(), StatusError> {
        let found = node.expr.kind();
        if found == kind {
            return Ok(());
        }
        let what = format!("expected type {} in {context}, got {}", kind.name(), found.name());
        Err(self.error(node.at, &what))
    }
}

/// Checks that the operand types and modifiers are valid for the operator.
fn check_binary(binary: &Binary, has_matching: bool) -> Result<(), String> {
    let left = binary.left.kind();
    let right = binary.right.kind();
    if [left, right].iter().any(|kind| !matches!(kind, Kind::Scalar | Kind::Vector)) {
        return Err("binary expression must contain only scalar and instant vector types, not a range or a string. \
         Wrap a range such as x[5m] in a function, for example sum_over_time(x[5m])"
            .to_owned());
    }
    let scalars = [left, right].iter().filter(|kind| **kind == Kind::Scalar).count();
    if binary.bool && !binary.op.is_comparison() {
        return Err("bool modifier can only be used on comparison operators".to_owned());
    }
    if binary.op.is_comparison() && scalars == 2 && !binary.bool {
        return Err(
            "comparisons between scalars must use BOOL modifier: write `bool` after the operator, as in `1 > bool 2`"
                .to_owned(),
        );
    }
    if has_matching && scalars > 0 {
        return Err("vector matching only allowed between instant vectors".to_owned());
    }
    if binary.op.is_set() && scalars > 0 {
        return Err(format!(
            "set operator {:?} not allowed in binary scalar expression: both sides must be series, not plain numbers. \
         Wrap a number in vector(), as in vector(1)",
            binary.op.name()
        ));
    }
    if binary.op.is_set() && binary.matching.many.is_some() {
        return Err(format!(
            "no grouping allowed for {:?} operation: remove group_left or group_right",
            binary.op.name()
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
