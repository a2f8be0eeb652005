//! Tests of cross-site detection with the headers that browsers send.

use super::*;

fn foreign(uri: &'static str, headers: &[(&'static str, &'static str)]) -> bool {
    let pair =
        |(name, value): &(&'static str, &'static str)| (HeaderName::from_static(name), HeaderValue::from_static(value));
    is_cross_site(&Uri::from_static(uri), &headers.iter().map(pair).collect())
}

#[test]
fn what_no_browser_sent_passes() {
    assert!(!foreign("/api/v1/delete", &[("host", "127.0.0.1:4040")]));
    assert!(!foreign("/api/v1/delete", &[]));
}

#[test]
fn the_browser_says_whose_page_it_is() {
    for (site, expected) in
        [("cross-site", true), ("same-site", true), ("same-origin", false), ("none", false), ("", true), ("x", true)]
    {
        // The result is the same if a proxy has replaced `Host` with its own address.
        for host in ["profiles.example", "127.0.0.1:4040"] {
            let headers = [("sec-fetch-site", site), ("origin", "https://profiles.example"), ("host", host)];
            assert_eq!(foreign("/x", &headers), expected, "{site:?} {host}");
        }
    }
    let marked = [("sec-fetch-site", "cross-site"), ("x-requested-with", "XMLHttpRequest")];
    assert!(foreign("/x", &marked));
}

#[test]
fn an_origin_is_compared_with_every_name_of_ours() {
    for (origin, name, value) in [
        ("http://127.0.0.1:4040", "host", "127.0.0.1:4040"),
        ("http://[::1]:4040", "host", "[::1]:4040"),
        ("http://profiles.example", "host", "Profiles.example"),
        ("http://profiles.example", "host", "profiles.example:80"),
        // A proxy terminates TLS.
        ("https://profiles.example", "host", "profiles.example"),
        ("https://profiles.example", "host", "profiles.example:443"),
        ("https://profiles.example", "x-forwarded-host", "profiles.example, inner"),
        ("https://profiles.example:8443", "x-forwarded-host", "profiles.example:8443"),
        ("https://profiles.example", "forwarded", "for=1.2.3.4;host=\"profiles.example\";proto=https"),
    ] {
        assert!(!foreign("/x", &[("origin", origin), (name, value)]), "{origin} {name}: {value}");
    }
    for (origin, host) in [
        ("https://evil.example", "profiles.example"),
        ("http://127.0.0.1:3000", "127.0.0.1:4040"),
        ("http://localhost:3000", "localhost"),
        ("http://profiles.example.evil", "profiles.example"),
        ("http://profiles.example:81", "profiles.example"),
        ("null", "127.0.0.1:4040"),
        ("", "127.0.0.1:4040"),
        ("", ""),
    ] {
        assert!(foreign("/x", &[("origin", origin), ("host", host)]), "{origin} {host}");
    }
    // HTTP/2 carries the host in the URI.
    assert!(!foreign("http://profiles.example/x", &[("origin", "http://profiles.example")]));
    // The proxy sends the port in a separate header.
    let port = [("origin", "http://a.example:8080"), ("x-forwarded-host", "a.example"), ("x-forwarded-port", "8080")];
    assert!(!foreign("/x", &port));
}

#[test]
fn our_page_works_behind_a_proxy_that_names_itself() {
    let headers =
        [("origin", "http://profiles.example"), ("host", "127.0.0.1:4040"), ("x-requested-with", "XMLHttpRequest")];
    assert!(!foreign("/x", &headers));
    assert!(foreign("/x", &headers[..2]));
}

#[test]
fn a_page_keeps_its_own_policy() {
    let mut headers = HeaderMap::new();
    add_security_headers(&mut headers);
    assert_eq!(headers[header::CONTENT_SECURITY_POLICY], POLICY);
    assert_eq!(headers[header::X_CONTENT_TYPE_OPTIONS], "nosniff");
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("default-src 'self'"));
    add_security_headers(&mut headers);
    assert_eq!(headers[header::CONTENT_SECURITY_POLICY], "default-src 'self'");
}
