//! Flattens old `.cpuprofile` files, which nest each call inside its caller under the key `head`.
//!
//! Their nesting exceeds the JSON parser's recursion limit, so the tree is first rewritten as the `nodes` list of newer files. This takes
//! one pass over the text, and leaves it to the parser to reject invalid JSON.

/// One level of JSON nesting: the kind of object or array that the scanner is currently inside.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Level {
    File,
    /// A node, given by its index in the list.
    Node(usize),
    /// The `children` array of a node.
    Children(usize),
    /// Any other object or array.
    Other,
}

#[derive(Debug, Default)]
struct Flattener {
    levels: Vec<Level>,
    file: String,
    /// The JSON text of each node.
    nodes: Vec<String>,
    /// The indexes of the nodes whose closing `}` has not been read yet, outermost first. Input text is copied to the last of them.
    open: Vec<usize>,
}

/// Converts an old `.cpuprofile` to the current layout: the nested call tree under the JSON key `head` becomes a flat list under `nodes`.
/// Returns `None` if the file has no `head` key.
pub(super) fn flatten(text: &str) -> Result<Option<String>, &'static str> {
    if memchr::memmem::find(text.as_bytes(), br#""head""#).is_none() {
        return Ok(None);
    }
    let mut flat = Flattener::default();
    let mut rest = text;
    while let Some(at) = rest.find(['"', '{', '}', '[', ']', ',']) {
        let (before, token) = rest.split_at(at);
        flat.text(before);
        let length = if token.starts_with('"') {
            string_len(token).ok_or("a JSON string has no closing quote: check that the file is complete")?
        } else {
            1
        };
        let (token, after) = token.split_at(length);
        rest = flat.token(token, after)?;
    }
    if flat.nodes.is_empty() {
        return Ok(None);
    }
    let rest = flat.file.trim_start().strip_prefix('{').ok_or("the top level of the file is not a JSON object")?;
    Ok(Some(format!(r#"{{"nodes":[{}],{rest}"#, flat.nodes.join(","))))
}

impl Flattener {
    fn text(&mut self, text: &str) {
        if !matches!(self.levels.last(), Some(Level::Children(_))) {
            match self.open.last() {
                Some(node) => self.nodes[*node].push_str(text),
                None => self.file.push_str(text),
            }
        }
    }

    /// Handles a bracket, comma or string, and returns the remaining input.
    fn token<'a>(&mut self, token: &str, after: &'a str) -> Result<&'a str, &'static str> {
        let level = self.levels.last().copied();
        match (token, level) {
            ("{", None) => self.levels.push(Level::File),
            ("{", Some(Level::Children(parent))) => {
                self.node(Some(parent));
                return Ok(after);
            }
            ("{" | "[", _) => self.levels.push(Level::Other),
            ("}", Some(Level::Node(_))) => {
                self.text("}");
                self.open.pop();
                self.levels.pop();
                return Ok(after);
            }
            ("}" | "]", _) => {
                self.levels.pop().ok_or("a closing bracket has no matching opening bracket")?;
            }
            (r#""head""#, Some(Level::File)) => {
                if let Some(after) = value(after, '{') {
                    self.text(r#""head":null"#);
                    self.node(None);
                    return Ok(after);
                }
            }
            (r#""children""#, Some(Level::Node(node))) => {
                if let Some(after) = value(after, '[') {
                    self.text(r#""children":null"#);
                    self.levels.push(Level::Children(node));
                    return Ok(after);
                }
            }
            _ => {}
        }
        // Copy the token to the output, unless it is a comma or the closing bracket of a `children` array. The output has `null` in place
        // of that whole array.
        if !matches!(level, Some(Level::Children(_))) {
            self.text(token);
        }
        Ok(after)
    }

    fn node(&mut self, parent: Option<usize>) {
        let node = self.nodes.len();
        let parent = parent.map_or("null".to_owned(), |parent| parent.to_string());
        self.nodes.push(format!(r#"{{"above":{parent},"#));
        self.open.push(node);
        self.levels.push(Level::Node(node));
    }
}

/// Length in bytes of the JSON string at the start of `text`, including its quotes.
fn string_len(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

/// If a key's value starts with `bracket`, returns the text after that bracket.
fn value(after_key: &str, bracket: char) -> Option<&str> {
    after_key.trim_start().strip_prefix(':')?.trim_start().strip_prefix(bracket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_become_a_list() {
        let text = r#" {"a":[{"b":1}],"head":{"id":1,"x":{"children":[]},"children":[{"id":2,"s":"}\"","children":[]},
            {"id":3}]},"z":2}"#;
        let nodes = [
            r#"{"above":null,"id":1,"x":{"children":[]},"children":null}"#,
            r#"{"above":0,"id":2,"s":"}\"","children":null}"#,
            r#"{"above":0,"id":3}"#,
        ];
        let expected = format!(r#"{{"nodes":[{}],"a":[{{"b":1}}],"head":null,"z":2}}"#, nodes.join(","));
        assert_eq!(flatten(text), Ok(Some(expected)));
        for other in [r#"{"nodes":[]}"#, r#"{"a":"head"}"#, r#"{"a":{"head":{}}}"#] {
            assert_eq!(flatten(other), Ok(None), "{other}");
        }
        for bad in [r#"{"head":{"a"#, r#""head"}"#] {
            assert!(flatten(bad).is_err(), "{bad}");
        }
    }
}
