//! Validates the settings that become part of a URL or a header. The client of `object_store` panics at its first request if they are
//! malformed.

use url::{Host, Url};

use super::{require, unusable};
use crate::StorageError;

/// Parses the endpoint `text`, which is the value of the setting `key`. An endpoint without a scheme gets
/// `default_scheme`.
pub(super) fn parse(key: &str, text: &str, default_scheme: &str) -> Result<Url, StorageError> {
    let wrong = |why: &str| {
        let text = flamelake_config::mask_url_credentials(text);
        unusable(format!("{key} is {text:?}: {why}; write it as host, host:port or https://host:port"))
    };
    let whole = if text.contains("://") { text.to_owned() } else { format!("{default_scheme}://{text}") };
    let url = Url::parse(&whole).map_err(|error| wrong(&error.to_string()))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(wrong("the scheme is neither http nor https"));
    }
    let is_in_host = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if matches!(url.host(), Some(Host::Domain(name)) if !name.bytes().all(is_in_host)) {
        return Err(wrong("the host name has an invalid character"));
    }
    if url.query().is_some() || url.fragment().is_some() || !url.path().bytes().all(is_in_path) {
        return Err(wrong("the path has an invalid character"));
    }
    Ok(url)
}

/// Returns the URL without a final slash, so that a client can append a path.
pub(super) fn without_trailing_slash(url: &Url) -> &str {
    url.as_str().trim_end_matches('/')
}

/// Checks that `name`, the value of the setting `key`, is not empty and can be used in a URL without escaping.
pub(super) fn check_name(key: &str, name: &str) -> Result<(), StorageError> {
    require(key, name)?;
    match name.chars().find(|&char| !u8::try_from(char).is_ok_and(is_in_path)) {
        Some(char) => Err(unusable(format!("{key} is {name:?}: a name cannot contain {char:?}"))),
        None => Ok(()),
    }
}

/// Like [`check_name`], for a bucket or a container. Other programs accept a folder or a URL there, so the error says how to divide those.
pub(super) fn check_bucket_name(key: &str, name: &str) -> Result<(), StorageError> {
    if !name.contains('/') {
        return check_name(key, name);
    }
    let path = match name.split_once("://") {
        Some(("s3" | "s3a" | "gs" | "gcs" | "az", path)) => Some(path),
        Some(_) => None,
        None => Some(name).filter(|name| !name.starts_with("arn:")),
    };
    let path = path.map(|path| path.trim_matches('/')).filter(|path| !path.is_empty());
    let advice = match path.map(|path| path.split_once('/').ok_or(path)) {
        Some(Ok((bucket, folder))) => {
            format!("set it to {bucket:?}, and put the folder {folder:?} into storage.prefix")
        }
        Some(Err(bucket)) => format!("set it to {bucket:?}"),
        None => "give only the name, and put a folder into storage.prefix".to_owned(),
    };
    let name = flamelake_config::mask_url_credentials(name);
    Err(unusable(format!("{key} is {name:?}, but a name cannot contain '/': {advice}")))
}

/// Checks that a header can contain `value`. The message does not show the value, which may be a secret.
pub(super) fn check_header(key: &str, value: &str) -> Result<(), StorageError> {
    if value.chars().all(|char| char == ' ' || char.is_ascii_graphic()) {
        return Ok(());
    }
    Err(unusable(format!("{key} contains a line break or another character that is not printable ASCII")))
}

fn is_in_path(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"\"#<>?\\^`{|}".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_become_urls_or_are_refused() {
        let parsed = |text: &str| parse("key", text, "https").map(|url| without_trailing_slash(&url).to_owned());
        for (text, url) in [
            ("minio:9000", "https://minio:9000"),
            ("http://my_minio:9000/", "http://my_minio:9000"),
            ("[::1]:9000", "https://[::1]:9000"),
            ("http://127.0.0.1:10000/account/", "http://127.0.0.1:10000/account"),
            ("http://minio:9000\n", "http://minio:9000"),
        ] {
            assert_eq!(parsed(text).unwrap(), url);
        }
        for text in ["http://", "s3://bucket", "a b", "${HOST}", "10.0.0.256", "::1", "minio:port", "minio/?a=b"] {
            assert!(parsed(text).unwrap_err().to_string().contains("write it as host"), "{text}");
        }
    }
}
