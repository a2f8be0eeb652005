//! The lexer: splits a query into names, numbers, durations, strings and punctuation, each with its position.

use flamelake_model::StatusError;
use flamelake_model::selector::unquote;

use super::TIME_MS_MAX;
use crate::ast::UNITS;

/// A token of a query.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    /// A name of a metric, a label or a function, or a keyword.
    Name(String),
    Number(f64),
    /// A duration in milliseconds.
    Duration(i64),
    Text(String),
    /// An operator, a bracket or a comma.
    Punct(&'static str),
    End,
}

/// The operators and brackets. The first match wins, so a symbol must come before any shorter one that is its prefix.
const PUNCTUATION: [&str; 25] = [
    "==", "=~", "!=", "!~", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "%", "^", "(", ")", "{", "}", "[", "]", ",",
    "@", ":", "!",
];

/// Returns the tokens with their byte offsets. The last token is `Token::End`.
pub(super) fn lex(text: &str) -> Result<Vec<(Token, usize)>, StatusError> {
    let mut lexer = Lexer { text, at: 0, brackets: 0 };
    let mut tokens = Vec::new();
    loop {
        lexer.skip_space();
        let at = lexer.at;
        let token = lexer.token()?;
        let is_end = token == Token::End;
        tokens.push((token, at));
        if is_end {
            return Ok(tokens);
        }
    }
}

/// A parse error at a byte offset, in the format that Prometheus uses.
pub(super) fn error(text: &str, at: usize, what: &str) -> StatusError {
    let before = text.get(..at).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    StatusError::invalid_argument(format!("{line}:{column}: parse error: {what}"))
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
    /// The number of open square brackets. Inside them, a colon is not part of a name.
    brackets: usize,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn skip_space(&mut self) {
        while let Some(char) = self.rest().chars().next() {
            match char {
                '#' => self.at += self.rest().find('\n').unwrap_or(self.rest().len()),
                ' ' | '\t' | '\n' | '\r' => self.at += 1,
                _ => break,
            }
        }
    }

    fn token(&mut self) -> Result<Token, StatusError> {
        let mut chars = self.rest().chars();
        let Some(char) = chars.next() else { return Ok(Token::End) };
        let second_is_digit = chars.next().is_some_and(|char| char.is_ascii_digit());
        match char {
            '"' | '\'' | '`' => self.string(),
            '0'..='9' => self.number(),
            '.' if second_is_digit => self.number(),
            'a'..='z' | 'A'..='Z' | '_' => Ok(self.name()),
            ':' if self.brackets == 0 => Ok(self.name()),
            _ => self.punct(),
        }
    }

    fn punct(&mut self) -> Result<Token, StatusError> {
        let found = PUNCTUATION.iter().find(|punct| self.rest().starts_with(**punct));
        let Some(punct) = found else {
            let char = self.rest().chars().next().unwrap_or_default();
            return Err(error(self.text, self.at, &format!("unexpected character: {char:?}")));
        };
        match *punct {
            "[" => self.brackets += 1,
            "]" => self.brackets = self.brackets.saturating_sub(1),
            _ => {}
        }
        self.at += punct.len();
        Ok(Token::Punct(punct))
    }

    fn name(&mut self) -> Token {
        let colon = self.brackets == 0;
        let fits = |char: char| char.is_ascii_alphanumeric() || char == '_' || (colon && char == ':');
        let name = self.take_while(fits);
        match name.to_ascii_lowercase().as_str() {
            "inf" => Token::Number(f64::INFINITY),
            "nan" => Token::Number(f64::NAN),
            _ => Token::Name(name.to_owned()),
        }
    }

    fn take_while(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|char| !fits(char)).unwrap_or(rest.len());
        self.at += end;
        &rest[..end]
    }

    fn string(&mut self) -> Result<Token, StatusError> {
        let unquoted = unquote(self.rest()).map_err(|why| error(self.text, self.at, &why))?;
        self.at += unquoted.consumed_bytes;
        Ok(Token::Text(unquoted.text))
    }

    /// Reads a number, or a duration if the first digits are followed by a unit.
    fn number(&mut self) -> Result<Token, StatusError> {
        let start = self.at;
        if let Some(digits) = self.rest().strip_prefix("0x").or_else(|| self.rest().strip_prefix("0X")) {
            self.at = self.text.len() - digits.len();
            // An underscore may directly follow the prefix of a hexadecimal number, as in `0x_53_AB`. Elsewhere it must follow a digit.
            self.at += usize::from(digits.starts_with('_'));
            let digits = self.digits(|char| char.is_ascii_hexdigit());
            let number = u64::from_str_radix(&digits, 16).ok();
            return match number.filter(|_| self.ends_here()) {
                Some(number) => Ok(Token::Number(number as f64)),
                None => Err(self.bad_number(start)),
            };
        }
        let decimal = |char: char| char.is_ascii_digit();
        let mut text = self.digits(decimal);
        if unit(self.rest()).is_some() {
            self.at = start;
            return self.duration(start);
        }
        if self.rest().starts_with('.') {
            self.at += 1;
            text.push('.');
            text.push_str(&self.digits(decimal));
        }
        text.push_str(&self.exponent());
        let number = text.parse::<f64>().ok().filter(|_| self.ends_here());
        number.map(Token::Number).ok_or_else(|| self.bad_number(start))
    }

    /// Reads digits, skipping single underscores between them, as in `1_000_000`.
    fn digits(&mut self, fits: impl Fn(char) -> bool) -> String {
        let mut digits = self.take_while(&fits).to_owned();
        while !digits.is_empty() && self.rest().strip_prefix('_').is_some_and(|rest| rest.starts_with(&fits)) {
            self.at += 1;
            digits.push_str(self.take_while(&fits));
        }
        digits
    }

    fn exponent(&mut self) -> String {
        let after = self.rest().strip_prefix(['e', 'E']).unwrap_or_default();
        let digits = after.strip_prefix(['+', '-']).unwrap_or(after);
        if !digits.starts_with(|char: char| char.is_ascii_digit()) {
            return String::new();
        }
        let sign = &after[..after.len() - digits.len()];
        self.at += 1 + sign.len();
        format!("e{sign}{}", self.digits(|char| char.is_ascii_digit()))
    }

    /// Reads a duration such as `1h30m`. Each unit may appear once, from the longest to the shortest.
    fn duration(&mut self, start: usize) -> Result<Token, StatusError> {
        let mut sum = 0_i64;
        let mut smallest = i64::MAX;
        loop {
            let digits = self.take_while(|char| char.is_ascii_digit());
            let found = unit(self.rest()).filter(|(_, ms)| *ms < smallest);
            let (Ok(number), Some((name, ms))) = (digits.parse::<i64>(), found) else {
                return Err(error(self.text, start, "bad number or duration syntax"));
            };
            let part = number.checked_mul(ms).and_then(|part| sum.checked_add(part));
            sum = part
                .filter(|sum| *sum <= TIME_MS_MAX)
                .ok_or_else(|| error(self.text, start, "duration out of range"))?;
            smallest = ms;
            self.at += name.len();
            if !self.rest().starts_with(|char: char| char.is_ascii_digit()) {
                break;
            }
        }
        if self.ends_here() { Ok(Token::Duration(sum)) } else { Err(self.bad_number(start)) }
    }

    /// Whether the number ends here: the next character is not a letter, digit, underscore or dot.
    fn ends_here(&self) -> bool {
        !self.rest().starts_with(|char: char| char.is_ascii_alphanumeric() || char == '_' || char == '.')
    }

    fn bad_number(&self, start: usize) -> StatusError {
        let end = self.text[start..]
            .find(|char: char| !char.is_ascii_alphanumeric() && char != '_')
            .unwrap_or(self.text.len() - start);
        let what = format!("bad number or duration syntax: {:?}", &self.text[start..start + end]);
        error(self.text, start, &what)
    }
}

/// The unit at the start of `text`, with its length in milliseconds.
fn unit(text: &str) -> Option<(&'static str, i64)> {
    let mut found = UNITS.iter().filter(|(name, _)| text.starts_with(name));
    // Prefer the longest match, so that `ms` is not read as `m`.
    found.by_ref().max_by_key(|(name, _)| name.len()).copied()
}
