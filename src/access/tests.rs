//! Tests of ACL evaluation. The expected results are those of Apache Kafka 4.3.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::acl::{
    AclFilter, CLUSTER_NAME, Operation, Pattern, PatternFilter, PatternType, Permission,
    ResourceType,
};
use super::*;

/// Parses an ACL such as `allow ann Read Topic orders`. `orders*` is a prefix, and `ann@HOST`
/// restricts the host.
fn rule(text: &str) -> Acl {
    let words: Vec<&str> = text.split(' ').collect();
    let [permission, principal, operation, kind, name] = words[..] else { panic!("{text:?}") };
    let (user, host) = principal.split_once('@').unwrap_or((principal, "*"));
    let permission = if permission == "allow" { Permission::Allow } else { Permission::Deny };
    let (name, how) = match name.strip_suffix('*') {
        Some(prefix) if !prefix.is_empty() => (prefix, PatternType::Prefixed),
        Some(_) | None => (name, PatternType::Literal),
    };
    Acl {
        pattern: Pattern { kind: named(ResourceType::ALL, kind), name: name.into(), how },
        principal: alloc::format!("User:{user}").into(),
        host: host.into(),
        operation: named(Operation::ALL, operation),
        permission,
    }
}

fn named<T: Copy + fmt::Debug>(all: &[T], name: &str) -> T {
    *all.iter().find(|each| alloc::format!("{each:?}") == name).expect("a variant has this name")
}

fn rules(texts: &[&str]) -> Acls {
    let mut acls = Acls::default();
    texts.iter().for_each(|text| acls.insert(rule(text)));
    acls
}

fn ann() -> Peer {
    let listener = "PLAINTEXT".into();
    Peer { principal: Principal::user("ann"), listener, host: "10.0.0.1".into() }
}

#[test]
fn acl_matches_by_user_host_operation_and_name_and_deny_wins() {
    let table: &[(&[&str], &str, bool)] = &[
        (&[], "Read Topic orders", false),
        (&["allow ann Read Topic orders"], "Read Topic orders", true),
        (&["allow ann Read Topic orders"], "Write Topic orders", false),
        (&["allow ann Read Topic orders"], "Read Topic orders2", false),
        (&["allow ann Read Topic orders"], "Read Group orders", false),
        (&["allow bob Read Topic orders"], "Read Topic orders", false),
        (&["allow * Read Topic orders"], "Read Topic orders", true),
        (&["allow ann@10.0.0.1 Read Topic orders"], "Read Topic orders", true),
        (&["allow ann@10.0.0.2 Read Topic orders"], "Read Topic orders", false),
        (&["allow ann All Topic orders"], "Write Topic orders", true),
        (&["allow ann Read Topic *"], "Read Topic orders", true),
        (&["allow ann Read Topic or*"], "Read Topic orders", true),
        (&["allow ann Read Topic ork*"], "Read Topic orders", false),
        (&["allow ann Read Topic o*", "allow bob Read Topic orb*"], "Read Topic orders", true),
        // The longer key sorts between the matching prefix and the requested name.
        (&["allow ann Read Topic é*", "allow bob Read Topic éa*"], "Read Topic éz", true),
        (&["allow ann Read Topic è*"], "Read Topic éz", false),
        (&["allow ann Read Topic *", "deny ann Read Topic orders"], "Read Topic orders", false),
        (&["allow ann Read Topic orders", "deny * All Topic or*"], "Read Topic orders", false),
        (&["allow ann Read Topic orders", "deny bob Read Topic *"], "Read Topic orders", true),
        // Allow ACLs imply Describe or DescribeConfigs. Deny ACLs imply nothing.
        (&["allow ann Read Topic orders"], "Describe Topic orders", true),
        (&["allow ann Write Topic orders"], "Describe Topic orders", true),
        (&["allow ann Delete Topic orders"], "Describe Topic orders", true),
        (&["allow ann Alter Topic orders"], "Describe Topic orders", true),
        (&["allow ann Create Topic orders"], "Describe Topic orders", false),
        (&["allow ann AlterConfigs Topic orders"], "DescribeConfigs Topic orders", true),
        (&["allow ann AlterConfigs Topic orders"], "Describe Topic orders", false),
        (&["allow ann Describe Topic orders"], "Read Topic orders", false),
        (
            &["allow ann Describe Topic orders", "deny ann Read Topic orders"],
            "Describe Topic orders",
            true,
        ),
    ];
    let authorizer = Authorizer::new(Arc::default(), false);
    for (texts, query, expected) in table {
        // Reuse the ACL parser for the requested action.
        let Acl { pattern, operation, .. } = rule(&alloc::format!("allow ann {query}"));
        let resource = (pattern.kind, &*pattern.name);
        let allowed = authorizer.allows(&rules(texts), &ann(), operation, resource);
        assert_eq!(allowed, *expected, "{query} with {texts:?}");
    }
}

#[test]
fn super_users_and_allow_if_no_acl_grant_access() {
    let acls = rules(&["deny * All Topic orders", "allow bob Read Topic stock"]);
    let may = |authorizer: &Authorizer, topic| {
        authorizer.allows(&acls, &ann(), Operation::Read, (ResourceType::Topic, topic))
    };
    let supers = Authorizer::new([Principal::user("ann")].into(), false);
    assert!(may(&supers, "orders"));
    let open = Authorizer::new(Arc::default(), true);
    assert!(!may(&open, "orders"));
    assert!(!may(&open, "stock"), "the topic has an ACL, although for another user");
    assert!(may(&open, "sales"));
}

#[test]
fn allows_somewhere_requires_an_allow_that_is_not_fully_denied() {
    let table: &[(&[&str], bool)] = &[
        (&[], false),
        (&["allow ann Write Topic orders"], true),
        (&["allow ann All Topic or*"], true),
        (&["allow ann Read Topic orders"], false),
        (&["allow ann Write Topic orders", "deny ann Write Topic orders"], false),
        (&["allow ann Write Topic orders", "deny ann Write Topic or*"], false),
        (&["allow ann Write Topic orders", "deny ann Write Topic stock"], true),
        (&["allow ann Write Topic or*", "deny ann Write Topic orders"], true),
        (&["allow ann Write Topic *", "deny ann Write Topic orders"], true),
        (&["allow ann Write Topic orders", "deny ann Write Topic *"], false),
    ];
    let authorizer = Authorizer::new(Arc::default(), false);
    for (texts, expected) in table {
        let acls = rules(texts);
        let write = Operation::Write;
        let found = authorizer.allows_somewhere(&acls, &ann(), write, ResourceType::Topic);
        assert_eq!(found, *expected, "{texts:?}");
    }
}

#[test]
fn filter_matches_on_each_field() {
    let acls = rules(&[
        "allow ann Read Topic orders",
        "allow bob Write Topic or*",
        "deny ann@::1 Read Topic *",
        "allow ann Read Group orders",
    ]);
    let any = AclFilter {
        kind: None,
        name: None,
        how: PatternFilter::Any,
        principal: None,
        host: None,
        operation: None,
        permission: None,
    };
    let count = |filter: AclFilter| acls.iter().filter(|acl| filter.matches(acl)).count();
    let topics = AclFilter { kind: Some(ResourceType::Topic), ..any.clone() };
    let orders = AclFilter { name: Some("orders".into()), ..topics.clone() };
    let only = |how| AclFilter { how: PatternFilter::Only(how), ..topics.clone() };
    assert_eq!(count(any.clone()), 4);
    assert_eq!(count(topics.clone()), 3);
    assert_eq!(count(orders.clone()), 1);
    assert_eq!(count(AclFilter { how: PatternFilter::Match, ..orders.clone() }), 3);
    assert_eq!(count(only(PatternType::Literal)), 2);
    assert_eq!(count(only(PatternType::Prefixed)), 1);
    assert_eq!(count(AclFilter { principal: Some("User:ann".into()), ..any.clone() }), 3);
    assert_eq!(count(AclFilter { host: Some("::1".into()), ..any.clone() }), 1);
    assert_eq!(count(AclFilter { operation: Some(Operation::Write), ..any.clone() }), 1);
    assert_eq!(count(AclFilter { permission: Some(Permission::Deny), ..any }), 1);
}

#[test]
fn acls_are_deduplicated_and_removable() {
    let one = "allow ann Read Topic orders";
    let other = "allow ann Alter Cluster kafka-cluster";
    let mut acls = rules(&[one, one, other]);
    assert_eq!(acls.iter().count(), 2);
    acls.remove(&rule(one));
    assert!(!acls.contains(&rule(one)) && acls.contains(&rule(other)));
    assert_eq!(rule(other).pattern.name, CLUSTER_NAME.into());
    acls.remove(&rule(other));
    assert_eq!(acls, Acls::default());
}
