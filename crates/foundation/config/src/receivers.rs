//! The receivers of findings as a configuration value: a list in YAML, or JSON in a flag.

use serde::Deserialize;
use yaml_serde::{Mapping, Value};

use crate::yaml::parse_rules;
use crate::{ConfigValueType, Secret};

/// One chat, or one Alertmanager with its replicas. The crate `flamelake_findings` checks the values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReceiverConfig {
    /// The name under which findings record what the receiver was told.
    pub name: String,
    /// The URLs, separated by spaces.
    pub url: Secret,
    /// A file that holds the URLs.
    pub url_file: String,
    /// `slack` or `alertmanager`. Empty: the URL decides.
    pub format: String,
    /// The kinds of findings that it wants. `harm` stands for all findings with harm. Empty: those that the webhook gets.
    pub kinds: Vec<String>,
    /// The value of the header `X-Scope-OrgID`, in which `$tenant` stands for the finding's tenant.
    pub tenant: String,
    /// A file that holds a bearer token.
    pub token_file: String,
    /// A file with the CA certificates to trust.
    pub ca_file: String,
    /// A file with a client certificate.
    pub cert_file: String,
    /// A file with the key of that certificate.
    pub key_file: String,
}

impl ConfigValueType for Vec<ReceiverConfig> {
    // A chat's URL is a password. As a secret, the list also cannot be set through the admin API, which must not name the server's files.
    const SECRET: bool = true;
    const STRUCTURED: bool = true;
    const KIND: &'static str = "receivers";
    const EXPECTED: &'static str = "a list such as [{name: pager, url: 'http://alertmanager:9093/api/v2/alerts', kinds: [incident]}], \
        whose other fields are url_file, format, tenant, token_file, ca_file, cert_file and key_file";

    fn from_text(text: &str) -> Option<Self> {
        if text.trim().is_empty() {
            return Some(Self::new());
        }
        yaml_serde::from_value(parse_rules(text, &[])?).ok()
    }

    fn locate_mistake(text: &str) -> Option<String> {
        let is_invalid = |entry: Value| yaml_serde::from_value::<ReceiverConfig>(entry).is_err();
        let entries = parse_rules(text, &[])?;
        let (number, entry) = (1..).zip(entries.as_sequence()?).find(|(_, entry)| is_invalid((*entry).clone()))?;
        let mut fields = entry.as_mapping().into_iter().flatten();
        let field = fields.find(|&(key, value)| is_invalid(Mapping::from_iter([(key.clone(), value.clone())]).into()));
        // YAML reads a URL without `url:` as a field's name, so only a plain word is shown.
        let is_word = |name: &&str| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        Some(match field.and_then(|(key, _)| key.as_str()).filter(is_word) {
            Some(name) => format!("see the field {name} of receiver number {number}"),
            None => format!("see receiver number {number}"),
        })
    }

    fn to_text(&self) -> String {
        if self.is_empty() { String::new() } else { crate::secret::MASK.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Document;
    use crate::{ConfigError, ConfigSection as _, EnvVariableSource};

    #[test]
    fn receivers_are_read_with_either_separator_and_never_shown() {
        let parse = Vec::<ReceiverConfig>::from_text;
        let receivers = parse("[{name: 1, url: 'http://chat/hidden', token-file: a, ca_file: b}]").unwrap();
        assert_eq!([&receivers[0].name, &receivers[0].token_file, &receivers[0].ca_file], ["1", "a", "b"]);
        assert!(!format!("{receivers:?} {}", receivers.to_text()).contains("hidden"));
        assert_eq!(parse("[{name: chat, uri: x}]"), None);
    }

    #[test]
    fn an_error_names_the_place_of_a_mistake_and_no_secret() {
        let tell = |flag: &str| {
            let mut values = crate::ConfiguredValues::new(crate::Limits::keys());
            values.add_flags(crate::CommandLineFlags::parse(&[flag.to_owned()], &[]).unwrap()).unwrap();
            crate::Limits::load(&mut values).unwrap_err().to_string()
        };
        for (flag, expected) in [
            ("--findings.receivers=[{name: a}, {url: hidden, channel: ops}]", "the field channel of receiver number 2"),
            ("--findings.receivers=[{name: a, 'http://chat/hidden'}]", "see receiver number 1"),
            ("--findings.receivers=['http://chat/hidden']", "see receiver number 1"),
            ("--findings.tenant-webhook-url-file=http://chat/hidden", "the file that findings.tenant-webhook-url-file"),
        ] {
            assert!(tell(flag).contains(expected) && !tell(flag).contains("hidden"), "{}", tell(flag));
        }
    }

    #[test]
    fn variables_in_a_list_of_receivers_are_expanded_and_stay_text() {
        let specs = crate::Limits::keys();
        let spec = specs.iter().find(|spec| spec.field == "findings_receivers");
        let file = Document::parse("receivers: [{name: chat, url: '${CHAT}', tenant: $tenant}]", "test").unwrap();
        let read = |variables: &[(&str, &str)]| {
            let table = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            crate::yaml::entries(&file.root, "test", &EnvVariableSource::Table(table), &|_| spec)
        };
        let url = r#"http://chat/a",kinds: [harm]"#;
        let receivers = Vec::<ReceiverConfig>::from_text(&read(&[("CHAT", url)]).unwrap()[0].text).unwrap();
        assert_eq!([receivers[0].url.expose(), &receivers[0].tenant], [url, "$tenant"]);
        assert!(matches!(read(&[]), Err(ConfigError::UnsetVariable { .. })));
    }
}
