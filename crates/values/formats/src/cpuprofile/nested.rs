//! Old `.cpuprofile` files hold each call within its caller, below `head`. Their stacks are deeper than a JSON parser goes, so the tree is
//! first written anew as the list `nodes` that newer files have. One pass over the text; what it does not understand, the parser refuses.

/// What a bracket holds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Level {
    File,
    /// A node, by its place in the list.
    Node(usize),
    /// The calls of a node.
    Calls(usize),
    /// Anything within a node or the file.
    Other,
}

#[derive(Debug, Default)]
struct Flat {
    levels: Vec<Level>,
    file: String,
    /// The text of each node.
    nodes: Vec<String>,
    /// Nodes that are open: text goes to the last.
    open: Vec<usize>,
}

/// The file with `nodes` in place of `head`; `None`: it has no `head`.
pub(super) fn flat(text: &str) -> Result<Option<String>, &'static str> {
    if memchr::memmem::find(text.as_bytes(), br#""head""#).is_none() {
        return Ok(None);
    }
    let (mut flat, mut rest) = (Flat::default(), text);
    while let Some(at) = rest.find(['"', '{', '}', '[', ']', ',']) {
        let (before, token) = rest.split_at(at);
        flat.text(before);
        let length = if token.starts_with('"') { string(token).ok_or("a text does not end")? } else { 1 };
        let (token, after) = token.split_at(length);
        rest = flat.token(token, after)?;
    }
    if flat.nodes.is_empty() {
        return Ok(None);
    }
    let rest = flat.file.trim_start().strip_prefix('{').ok_or("it is not an object")?;
    Ok(Some(format!(r#"{{"nodes":[{}],{rest}"#, flat.nodes.join(","))))
}

impl Flat {
    fn text(&mut self, text: &str) {
        if !matches!(self.levels.last(), Some(Level::Calls(_))) {
            match self.open.last() {
                Some(node) => self.nodes[*node].push_str(text),
                None => self.file.push_str(text),
            }
        }
    }

    /// Takes a bracket, a comma or a text; what is left to read.
    fn token<'a>(&mut self, token: &str, after: &'a str) -> Result<&'a str, &'static str> {
        let level = self.levels.last().copied();
        match (token, level) {
            ("{", None) => self.levels.push(Level::File),
            ("{", Some(Level::Calls(parent))) => {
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
                self.levels.pop().ok_or("a bracket closes nothing")?;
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
                    self.levels.push(Level::Calls(node));
                    return Ok(after);
                }
            }
            _ => {}
        }
        // What closes the calls of a node belongs to nobody.
        if !matches!(level, Some(Level::Calls(_))) {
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

/// The bytes of the text that begins here, with its quotes.
fn string(text: &str) -> Option<usize> {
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

/// What follows the bracket that is the value of a key.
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
        assert_eq!(flat(text), Ok(Some(expected)));
        for other in [r#"{"nodes":[]}"#, r#"{"a":"head"}"#, r#"{"a":{"head":{}}}"#] {
            assert_eq!(flat(other), Ok(None), "{other}");
        }
        for bad in [r#"{"head":{"a"#, r#""head"}"#] {
            assert!(flat(bad).is_err(), "{bad}");
        }
    }
}
