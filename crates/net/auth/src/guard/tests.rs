//! Tests of which requests the guard admits, and for which tenants.

use super::*;
use crate::{AccessRights, TokenGrant, generate_token};

fn access(path: &str) -> RequiredAccess {
    match path {
        "/open" => RequiredAccess::Open,
        "/any" => RequiredAccess::AnyToken,
        "/push" => RequiredAccess::Needs(AccessRight::Push),
        "/query" => RequiredAccess::Needs(AccessRight::Query),
        "/settings" => RequiredAccess::Needs(AccessRight::WriteSettings),
        "/delete" => RequiredAccess::Needs(AccessRight::Delete),
        _ => RequiredAccess::Needs(AccessRight::Admin),
    }
}

/// Builds a guard with one new token for each `TENANTS RIGHTS` line, and returns it with the tokens.
fn guard(lines: &[&str]) -> (AccessGuard, Vec<String>) {
    let mut text = String::new();
    let mut tokens = Vec::new();
    for line in lines {
        let (tenants, rights) = line.split_once(' ').unwrap();
        let grant =
            TokenGrant { tenants: TenantScope::parse(tenants).unwrap(), rights: AccessRights::parse(rights).unwrap() };
        let drawn = generate_token(&grant, "").unwrap();
        text.push_str(&(drawn.line + "\n"));
        tokens.push(drawn.token.expose().to_owned());
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let tokens_file = Arc::new(TokensFile::open(file.path()).unwrap());
    (AccessGuard::new(tokens_file, access, &Registry::new()), tokens)
}

fn ask(guard: &AccessGuard, tenancy: TenancyMode, path: &str, token: Option<&str>, tenant: Option<&str>) -> String {
    let mut headers = HeaderMap::new();
    if let Some(token) = token {
        headers.insert(header::AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
    }
    if let Some(tenant) = tenant {
        headers.insert(TENANT_HEADER, tenant.parse().unwrap());
    }
    match guard.admit_by_token(tenancy, (guard.access)(path), &headers).map(|admitted| admitted.tenants) {
        Ok(Some(tenants)) => tenants.to_str().unwrap().to_owned(),
        Ok(None) => "-".to_owned(),
        Err(error) => error.code.name().to_owned(),
    }
}

#[test]
fn a_right_opens_its_paths_and_no_other() {
    let (guard, tokens) = guard(&["a push", "a query", "* admin", "a push,query", "a admin"]);
    let row = |token: Option<&str>| {
        ["/open", "/any", "/push", "/query", "/admin"]
            .map(|path| ask(&guard, TenancyMode::Multi, path, token, None))
            .join(" ")
    };
    let no = "permission_denied";
    assert_eq!(row(Some(&tokens[0])), format!("- a a {no} {no}"));
    assert_eq!(row(Some(&tokens[1])), format!("- a {no} a {no}"));
    assert_eq!(row(Some(&tokens[2])), format!("- - {no} {no} -"));
    assert_eq!(row(Some(&tokens[4])), format!("- a {no} {no} {no}"), "the process belongs to all tenants");
    assert_eq!(row(Some(&tokens[3])), format!("- a a a {no}"));
    let unknown = "- unauthenticated unauthenticated unauthenticated unauthenticated";
    assert_eq!(row(None), unknown);
    assert_eq!(row(Some("flk_guess")), unknown);
    assert_eq!(row(Some(&tokens[0][..tokens[0].len() - 1])), unknown);
}

#[test]
fn a_token_names_its_tenant_and_no_other() {
    let (guard, tokens) = guard(&["a query", "a,b query", "* query"]);
    let ask = |token: usize, tenant| ask(&guard, TenancyMode::Multi, "/query", Some(&tokens[token]), tenant);
    let no = "permission_denied";
    assert_eq!([None, Some("a"), Some(""), Some("b"), Some("a|b")].map(|t| ask(0, t)), ["a", "a", "a", no, no]);
    assert_eq!([None, Some("a"), Some("b|a:x=y"), Some("a|c")].map(|t| ask(1, t)), ["-", "a", "a|b", no]);
    assert_eq!([None, Some("c"), Some("*")].map(|t| ask(2, t)), ["-", "c", "*"]);
    assert_eq!(
        ask(0, Some("a/b")),
        TenancyMode::Multi
            .tenants(&[(TENANT_HEADER, "a/b".parse().unwrap())].into_iter().collect())
            .unwrap_err()
            .code
            .name()
    );
}

#[test]
fn without_tenants_the_token_must_allow_the_only_one() {
    let (guard, tokens) = guard(&["a push,query,admin", "anonymous push", "* push"]);
    let ask = |token: usize, path| ask(&guard, TenancyMode::Single, path, Some(&tokens[token]), Some("b"));
    assert_eq!(
        [ask(0, "/push"), ask(0, "/admin"), ask(1, "/push"), ask(2, "/push")],
        ["permission_denied", "-", "-", "-"]
    );
}

#[test]
fn deletes_and_settings_are_rights_within_tenants() {
    let (guard, tokens) = guard(&["a delete", "a query", "a write-settings", "a admin"]);
    let no = "permission_denied";
    let row = |tenancy, tenant| {
        tokens
            .iter()
            .map(|token| ["/delete", "/settings"].map(|path| ask(&guard, tenancy, path, Some(token), tenant)))
            .collect::<Vec<_>>()
    };
    assert_eq!(row(TenancyMode::Multi, None), [["a", no], [no, no], [no, "a"], [no, no]]);
    assert_eq!(row(TenancyMode::Multi, Some("b")), [[no, no]; 4]);
    assert_eq!(row(TenancyMode::Single, None), [[no, no]; 4], "the only tenant is another");
}

#[test]
fn without_tenants_a_destructive_request_must_name_none() {
    let is_refused = |right, method: &str, path: &str, tenant: &str| {
        let request = Request::builder().method(method).uri(path).header(TENANT_HEADER, tenant).body(()).unwrap();
        refuse_ignored_tenant(RequiredAccess::Needs(right), &request).is_err()
    };
    for tenant in ["team-a", "anonymous|b", "~team-*"] {
        assert!(is_refused(AccessRight::Delete, "POST", "/api/v1/delete", tenant));
        assert!(is_refused(AccessRight::WriteSettings, "POST", "/settings.v1.SettingsService/Delete", tenant));
        assert!(!is_refused(AccessRight::Delete, "GET", "/api/v1/delete", tenant));
        assert!(!is_refused(AccessRight::WriteSettings, "POST", "/settings.v1.SettingsService/Set", tenant));
        assert!(!is_refused(AccessRight::Push, "POST", "/ingest", tenant));
    }
    assert!(["", "anonymous"].iter().all(|tenant| !is_refused(AccessRight::Delete, "POST", "/api/v1/delete", tenant)));
}
