//! Lists the programs to scrape, from the arguments and from the file of targets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_config::{Secret, read_text};
use flamelake_model::label_name;
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};

use crate::pprof_endpoint::{Credentials, Endpoint};

/// Maximum number of targets. Each keeps up to seven connections open.
const TARGETS_MAX: usize = 1000;

/// A program to scrape, with the labels that the user gave it.
#[derive(Debug)]
pub(super) struct ScrapeTarget {
    pub(super) endpoint: Endpoint,
    pub(super) labels: BTreeMap<String, String>,
}

/// One entry of the targets file. The file may also give just the address.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    url: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    token: Option<String>,
    #[serde(alias = "token-file")]
    token_file: Option<PathBuf>,
    #[serde(alias = "tls-ca")]
    tls_ca: Option<PathBuf>,
    #[serde(alias = "tls-cert")]
    tls_cert: Option<PathBuf>,
    #[serde(alias = "tls-key")]
    tls_key: Option<PathBuf>,
}

impl Entry {
    fn from_url(url: &str) -> Self {
        Self { url: url.to_owned(), ..Self::default() }
    }
}

/// The entries of the targets file. The file has a `targets:` key with a list, a bare list, or one address per line.
struct Entries(Vec<Entry>);
struct ShortOrLong(Entry);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    targets: Entries,
}

struct EntriesVisitor;

impl<'de> Visitor<'de> for EntriesVisitor {
    type Value = Entries;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of targets")
    }

    fn visit_str<E>(self, addresses: &str) -> Result<Entries, E> {
        Ok(Entries(addresses.split_whitespace().map(Entry::from_url).collect()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Entries, A::Error> {
        let entries = Vec::<ShortOrLong>::deserialize(SeqAccessDeserializer::new(list))?;
        Ok(Entries(entries.into_iter().map(|entry| entry.0).collect()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Entries, A::Error> {
        File::deserialize(MapAccessDeserializer::new(map)).map(|file| file.targets)
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EntriesVisitor)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = Entry;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an address, or a target with url")
    }

    fn visit_str<E>(self, address: &str) -> Result<Entry, E> {
        Ok(Entry::from_url(address))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Entry, A::Error> {
        Entry::deserialize(MapAccessDeserializer::new(map))
    }
}

impl<'de> Deserialize<'de> for ShortOrLong {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EntryVisitor).map(Self)
    }
}

fn parse(text: &str) -> anyhow::Result<Vec<Entry>> {
    // Remove comment lines first. The file may simply list one address per line. YAML reads such a file as one multi-line string, and does
    // not allow comments inside it.
    let lines: Vec<&str> =
        text.lines().map(|line| if line.trim_start().starts_with('#') { "" } else { line }).collect();
    ensure!(
        lines.iter().any(|line| !line.trim().is_empty()),
        "the file lists no targets: add the addresses of the programs to scrape"
    );
    Ok(yaml_serde::from_str::<Entries>(&lines.join("\n"))?.0)
}

/// Lists the targets from the command line and from the targets file. Labels and credentials from the command line are
/// the defaults for all targets.
pub(super) fn list(
    addresses: &[String],
    file: Option<&Path>,
    labels: &[(String, String)],
    credentials: &Credentials,
) -> anyhow::Result<Vec<ScrapeTarget>> {
    let mut entries: Vec<Entry> = addresses.iter().map(|address| Entry::from_url(address)).collect();
    if let Some(file) = file {
        let read = || parse(&read_text(file)?);
        entries.extend(read().with_context(|| format!("--targets {}", file.display()))?);
    }
    ensure!(!entries.is_empty(), "the file lists no targets: add the addresses of the programs to scrape");
    ensure!(
        entries.len() <= TARGETS_MAX,
        "too many targets: `flamelake scrape` can profile at most {TARGETS_MAX} programs. Split the targets among several `flamelake scrape` processes, or collect the profiles with Grafana Alloy"
    );
    let beside_file = |path: PathBuf| file.and_then(Path::parent).map_or(path.clone(), |folder| folder.join(path));
    let mut targets = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in entries {
        let mut own = credentials.clone();
        if entry.token.is_some() || entry.token_file.is_some() {
            own.target_token = entry.token.map(Secret::new);
            own.target_token_file = entry.token_file.map(beside_file);
        }
        own.target_tls_ca = entry.tls_ca.map(beside_file).or(own.target_tls_ca);
        if entry.tls_cert.is_some() {
            own.target_tls_cert = entry.tls_cert.map(beside_file);
            own.target_tls_key = entry.tls_key.map(beside_file);
        }
        let endpoint = Endpoint::new(&entry.url, &own)?;
        let address = endpoint.show(&endpoint.folders()[0]);
        let labels: BTreeMap<String, String> = labels.iter().cloned().chain(entry.labels).collect();
        ensure!(
            !labels.contains_key(label_name::NAME),
            "{address}: the label __name__ cannot be set, because flamelake scrape sets it to the kind of each profile"
        );
        ensure!(seen.insert(address.clone()), "{address} is listed twice, so its profiles would count twice");
        targets.push(ScrapeTarget { endpoint, labels });
    }
    // If several targets have the same host, port and labels, append each one's URL path to its label `instance`. Otherwise the server
    // would treat them as one process.
    let names: Vec<_> = targets.iter().map(|it| (it.endpoint.instance(), it.labels.clone())).collect();
    for (target, name) in
        targets.iter_mut().zip(&names).filter(|(_, own)| names.iter().filter(|other| other == own).count() > 1)
    {
        target.labels.entry("instance".to_owned()).or_insert_with(|| format!("{}{}", name.0, target.endpoint.path()));
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_be_a_plain_list() {
        for text in [
            "a:1\n# the second\n\nhttp://b:2\n",
            "- a:1\r\n- url: http://b:2\r\n",
            "targets: [a:1, {url: 'http://b:2'}]",
        ] {
            let urls: Vec<String> = parse(text).unwrap().into_iter().map(|entry| entry.url).collect();
            assert_eq!(urls, ["a:1", "http://b:2"], "{text}");
        }
        for (text, says) in [
            ("# none\n", "no targets"),
            ("- url: a\n  lables: {}\n", "unknown field `lables`"),
            ("- token: x", "`url`"),
        ] {
            assert!(parse(text).unwrap_err().to_string().contains(says), "{text}");
        }
    }

    #[test]
    fn a_target_has_its_own_labels_and_files() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("targets.yaml");
        std::fs::write(&file, "targets:\n- url: a:1\n  labels: {version: 1.10, env: test}\n  token_file: token\n")
            .unwrap();
        let labels = [("env".to_owned(), "prod".to_owned()), ("team".to_owned(), "x".to_owned())];
        let listed = |address: &str| list(&[address.to_owned()], Some(&file), &labels, &Credentials::default());
        assert!(format!("{:#}", listed("b:2").unwrap_err()).contains("token file"));
        std::fs::write(folder.path().join("token"), "secret\n").unwrap();
        let values: Vec<Vec<String>> =
            listed("b:2").unwrap().into_iter().map(|own| own.labels.into_values().collect()).collect();
        assert_eq!(values, [vec!["prod", "x"], vec!["test", "x", "1.10"]]);
        assert!(listed("http://a:1/debug/pprof/").unwrap_err().to_string().contains("listed twice"));
    }
}
