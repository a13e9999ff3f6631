use proptest::prelude::*;

use super::*;

fn hide(script: &str) -> String {
    Scanner::new(vec!["auth".into()]).hide(&[script.into()], Syntax::Script).remove(0)
}

#[test]
fn secrets_are_found_in_the_usual_forms() {
    for (script, expected) in [
        ("PGPASSWORD=abc psql -c 'select 1'", "PGPASSWORD=*** psql -c 'select 1'"),
        (r#"A_TOKEN="a b\"c" app"#, r#"A_TOKEN="***" app"#),
        ("app --password 'a;b' --port 1", "app --password '***' --port 1"),
        ("app --db=postgres://app:a@b@db/shop", "app --db=postgres://app:***@db/shop"),
        ("app 'jdbc:x://db?password=abc&ssl=1'", "app 'jdbc:x://db?password=***&ssl=1'"),
        (r#"app 'a.LoginModule x password="a b";'"#, r#"app 'a.LoginModule x password="***";'"#),
        (r#"app -Dsasl.jaas.config='M password="a";'"#, "app -Dsasl.jaas.config='***'"),
        ("curl -H 'Authorization: Bearer x' -u a:b", "curl -H 'Authorization: ***' -u a:***"),
        (r#"app '{"password":"abc","a":1}'"#, r#"app '{"password":"***","a":1}'"#),
        ("sh -c 'PGPASSWORD=abc psql {dir}'", "sh -c 'PGPASSWORD=*** psql {dir}'"),
        ("mongosh -u a -p abc; mkdir -p b", "mongosh -u a -p ***; mkdir -p b"),
        ("/bin/sqlcmd -Pabc | cqlsh -p abc", "/bin/sqlcmd -P*** | cqlsh -p ***"),
        (r#"psql -c "ALTER ROLE a PASSWORD 'b'""#, r#"psql -c "ALTER ROLE a PASSWORD '***'""#),
        ("TOKEN_URL=http://{env:A}:b@{auth} a", "TOKEN_URL=http://{env:A}:***@{auth} a"),
        ("curl -d 'password=abc&to={auth}'", "curl -d 'password=***&to={auth}'"),
        ("STRIPE_KEY=abc DB_PW='{a}b' app", "STRIPE_KEY=*** DB_PW='***' app"),
        ("A=ghp_madeUp0123456789 app 'Bearer made-up-1'", "A=*** app 'Bearer ***'"),
        ("mysql -pabc shop", "mysql -p*** shop"),
    ] {
        assert_eq!(hide(script), expected);
    }
}

#[test]
fn a_doubtful_value_is_hidden() {
    for setting in [
        "MAX_MIND_LICENSE_KEY=made-up",
        "PRODUCT_KEY=made-up",
        "DB_PASSWORD_SOURCE=made-up",
        "API_TOKEN_PROVIDER=made-up",
        "NO_REPLY_PASSWORD=made-up",
        "PAGERDUTY_ROUTING_KEY=made-up",
        "ROUTING_KEY=made-up-0123456789",
        "SENTRY_DSN=https://made-up@a.invalid/1",
        "SLACK_WEBHOOK_URL=https://a.invalid/made-up",
        "ALERTS=https://hooks.a.invalid/services/made-up",
    ] {
        assert!(!hide(setting).contains("made-up"), "{setting}");
    }
}

#[test]
fn references_to_secrets_are_not_secrets() {
    for script in [
        r#"PGPASSWORD="$PASSWORD" psql postgres://app@db:5432/shop"#,
        "app --password {env:A} --token=$(cat token) --password-file a --auth=false auth:80",
        "TOKEN_URL=http://a/token AUTH={auth}/token OAUTH=http://{auth}/token app",
        "PARTITION_KEY=orders MAX_TOKENS=1000 app --routingKey a --token-ttl 3600",
        "WEBHOOK_URL={auth}/payments HOOK=http://127.0.0.1:80/webhooks/orders app",
        "auth=http://localhost:8080",
        "mysql -p shop; psql -p 5432; redis-cli -p 6379 keys token:*",
        "app --key {dir}/key --no-auth billing.py",
    ] {
        assert_eq!(hide(script), script);
    }
}

#[test]
fn short_values_are_hidden_only_as_words() {
    let secrets = Secrets::new(vec!["shop".into(), r#"M password="made-up-1";"#.into()]);
    assert_eq!(*secrets.redact("shop shopping xmade-up-1x".to_owned()), "*** shopping x***x");
}

#[test]
fn secrets_are_found_in_each_format_of_configuration() {
    for document in [
        "db:\n  password: made-up # old\n  host: visible\n",
        "password: |\n  made-up\nhost: visible\n",
        "api-keys:\n- made-up\nauth:\n  host: visible\n",
        "db: {password: made-up, host: visible}",
        "password: ${SEEDLOG_UNSET:made-up}\nusername: visible",
        "- name: DB_PASSWORD\n  value: made-up\n- name: HOST\n  value: visible",
        "db.password:made-up\r\npartition.key=visible\r\n",
        "sasl.jaas.config=M required \\\n  password=\"made-up\";\nhost=visible",
        r#"{"credentials": {"host": "visible", "secret": "made\u002dup"}, "port": {http-port}}"#,
        r#"{"body": "{\"token\":\"made-up\",\"host\":\"visible\"}"}"#,
        "[db]\npwd = made-up ; old\nhost = visible",
        "token = \"\"\"\nmade-up\"\"\"\nhost = 'visible'",
        "tokens = ['other', 'made-up']\nhost = 'visible'",
        "<db><password>\n  made-up\n</password><host>visible</host></db>",
        "<db host='visible' password='made-up'/>",
        "<add key=\"Password\" value=\"made-up\"/><add key=\"visible.host\" value=\"visible\"/>",
        "<entry key=\"password\"><![CDATA[made-up]]></entry><host>visible</host>",
        "<name>db.password</name><value>made-up</value><host>visible</host>",
        "url: postgres://app:made%2Dup@visible/shop",
        "requirepass made-up\nbind visible",
        "a: -----BEGIN KEY-----\nmade-up\n-----END KEY-----\nhost: visible",
    ] {
        let shown = Secrets::new(in_document(document)).redact(format!("made-up {document}"));
        assert!(!shown.contains("made"), "{shown:?}");
        assert_eq!(
            shown.matches("visible").count(),
            document.matches("visible").count(),
            "{shown:?}"
        );
    }
}

#[test]
fn overlapping_and_escaped_secrets_are_hidden() {
    let secrets = Secrets::new(vec!["made-up-1".into(), "up-1/\"more".into()]);
    let text = r#"made-up-1/"more up-1%2F%22more up-1/\"more"#;
    assert_eq!(*secrets.redact(text.to_owned()), "*** *** ***");
}

proptest! {
    #[test]
    fn any_command_can_be_searched(
        script in "(password|name|value|sh -c |://|[<>|\\[\\]]|[=:@'\"\\\\ $(){}`#é\n-]|a){0,24}",
    ) {
        for syntax in [Syntax::Script, Syntax::Arguments, Syntax::Record] {
            Scanner::default().hide(std::slice::from_ref(&script), syntax);
        }
        let mut secrets = Secrets::default();
        secrets.extend(in_document(&script));
        secrets.redact(script);
    }
}
