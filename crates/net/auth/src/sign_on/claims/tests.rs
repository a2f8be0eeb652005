//! Tests of which of a user's groups grant permissions, and of the error message if no group does.

use serde_json::json;

use super::*;

fn claims(mut more: Value) -> Claims {
    more["sub"] = json!("1");
    more["iss"] = json!("https://sso");
    Claims(more.as_object().unwrap().clone())
}

/// Returns the groups that count, separated by commas, or the explanation.
fn outcome(claim: &str, sent: Value) -> String {
    let listed = ["team-a", "/it/admins", "ann@example.org", "team b"].map(str::to_owned);
    claims(sent).groups(claim, &listed).map_or_else(|why| why.to_string(), |groups| groups.join(","))
}

#[test]
fn groups_are_read_from_lists_texts_and_nested_claims() {
    for (claim, sent) in [
        ("groups", json!({"groups": ["choir", 7, "team-a", "team-a"]})),
        ("groups", json!({"groups": "team-a"})),
        ("realm_access.roles", json!({"realm_access": {"roles": ["team-a"]}})),
        ("https://example.org/groups", json!({"https://example.org/groups": ["team-a"]})),
        ("resource_access.my.app.roles", json!({"resource_access": {"my.app": {"roles": ["team-a"]}}})),
        ("a.b", json!({"a.b": ["team-a"], "a": {"b": ["team b"]}})),
    ] {
        assert_eq!(outcome(claim, sent), "team-a", "{claim}");
    }
}

#[test]
fn each_cause_has_its_own_explanation() {
    let roles = json!({"realm_access": {"roles": ["team-a"]}, "resource_access": {"app": {"roles": []}}});
    for (claim, sent, expected) in [
        ("groups", json!({"roles": ["team-a"]}), "the provider sent no claim groups, only roles, sub:"),
        ("groups", json!({"groups": null}), "the provider sent no claim groups"),
        ("roles", roles.clone(), "set auth.oidc.groups-claim to realm_access.roles or resource_access.app.roles"),
        ("resource_access", roles, "set auth.oidc.groups-claim to resource_access.app.roles"),
        ("groups", json!({"_claim_names": {"groups": "src1"}}), "groups overage"),
        ("groups", json!({"hasgroups": true}), "groups overage"),
        ("roles", json!({"_claim_names": {"groups": "src1"}}), "the provider sent no claim roles"),
        ("groups", json!({"groups": []}), "the claim groups is empty"),
        ("groups", json!({"groups": [{"name": "team-a"}]}), "neither a string nor a list of strings"),
        ("groups", json!({"groups": ["/team-a"]}), "names the group /team-a, but auth.tokens-file names it team-a"),
        (
            "groups",
            json!({"groups": ["/sales/admins"]}),
            "if they are the same group, write group:/sales/admins in that file",
        ),
        ("groups", json!({"groups": ["CORP\\Team B"]}), "write group:CORP\\Team%20B in that file"),
        ("groups", json!({"groups": ["choir", "a\nb"]}), "the claim groups contains choir, ab"),
        ("groups", json!({"groups": vec!["x"; 25]}), "x, x and 5 more"),
    ] {
        let found = outcome(claim, sent);
        assert!(found.contains(expected), "{found}, not {expected}");
    }
}

#[test]
fn an_unverified_address_is_not_a_group() {
    let person = |flag: Value| json!({"email": "ann@example.org", "upn": "ann@example.org", "email_verified": flag});
    for claim in ["email", "upn"] {
        for flag in [json!(true), json!("true")] {
            assert_eq!(outcome(claim, person(flag)), "ann@example.org");
        }
        for flag in [json!(false), json!("false"), json!(null)] {
            assert!(outcome(claim, person(flag)).contains("provider has not verified it"), "{claim}");
        }
    }
    assert_eq!(outcome("email", json!({"email": "ann@example.org"})), "ann@example.org");
    let both = json!({"email": "Ann@example.org", "email_verified": false, "groups": ["ann@example.org", "team-a"]});
    assert_eq!(outcome("groups", both), "team-a");
}

#[test]
fn userinfo_is_needed_only_if_it_can_change_the_groups() {
    for (claim, sent, expected) in [
        ("groups", json!({}), true),
        ("groups", json!({"groups": [], "email": "a@b"}), false),
        ("a.b", json!({"a": {"b": ["x"]}}), false),
        ("groups", json!({"_claim_names": {"groups": "src1"}}), false),
        ("email", json!({"email": "a@b"}), true),
        ("email", json!({"email": "a@b", "email_verified": true}), false),
    ] {
        assert_eq!(claims(sent.clone()).is_incomplete(claim), expected, "{claim} of {sent}");
    }
}
