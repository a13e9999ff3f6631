//! Each line has `§` for a secret that the test does not know, unless a test names it.

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{LineRedactor, Secrets, SourceCode};

const UNKNOWN: &str = "MadeUp-91c2";

fn hide(text: &str) -> String {
    Secrets::default().redact(text.to_owned()).into_inner()
}

fn hide_each_line(text: &str) -> String {
    let mut redactor = LineRedactor::default();
    let lines = text.lines().map(|line| redactor.redact(line.into(), &Secrets::default()));
    Vec::from_iter(lines.map(|line| line.into_inner())).join("\n")
}

fn hide_in_source(text: &str) -> String {
    Secrets::default().redact(SourceCode(text.into())).into_inner().0
}

fn in_json(text: &str) -> String {
    json!({"level": "error", "message": text, "next": "a"}).to_string()
}

/// Checks that exactly the secret is hidden, also in a log, in JSON and in JSON within that.
#[track_caller]
fn check(templates: &[&str], secret: &str) {
    let mut wrong = Vec::new();
    for template in templates {
        let text = template.replace('§', secret);
        let expected = template.replace('§', "***");
        let pairs = [
            (hide(&text), expected.clone()),
            (hide(&expected), expected.clone()),
            (hide_each_line(&text), expected.clone()),
            (hide(&in_json(&text)), in_json(&expected)),
            (hide(&in_json(&in_json(&text))), in_json(&in_json(&expected))),
        ];
        wrong.extend(pairs.into_iter().find(|(found, expected)| found != expected));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_short_known_secret_is_hidden_inside_base64_and_in_a_list_of_bytes() {
    let secrets = Secrets::new(vec!["q7Zx".into()]);
    let hide = |text: String| secrets.redact(text).into_inner();
    for user in ["shop", "store", "stores"] {
        let encoded = BASE64_STANDARD.encode(format!("{user} q7Zx and more"));
        assert!(hide(encoded).contains("***"), "{user}");
    }
    for bytes in ["113 55 90 120", "113, 55, 90, 120", "113,55,90,120", "71 37 5a 78"] {
        assert_eq!(hide(format!("sent [{bytes}]")), "sent [***]");
    }
    assert_eq!(hide("aq7Zxa".into()), "aq7Zxa");
}

#[test]
fn the_value_of_a_name_is_hidden_whatever_it_looks_like() {
    let templates = [
        r#"{"user":"shop","password":"§","port":1}"#,
        r#"{"client_secret": "§", "headers": {"X-Api-Key": ["§", "§"]}}"#,
        r#"[{"name":"DB_PASSWORD","value":"§"}]"#,
        "starting with {'password': '§', 'host': 'db'}",
        "Settings(api_key='§', token=b'§', db_pass=SecretStr('§'))",
        "environ({'AWS_SECRET_ACCESS_KEY': '§'})",
        "config { sasl: { username: 'shop', password: '§' } }",
        "{\n  password: '§',\n  host: 'db'\n}",
        "{\n  \"password\": \"§\",\n  \"api_keys\": [\n    \"§\",\n    \"§\"\n  ]\n}",
        r#"level=info msg=connecting password="§" host=db"#,
        r#"{:password=>"§", :host=>"db"}"#,
        r#"Config { password: Some("§"), port: 1 }"#,
        "db:\n  password: §\n  host: db",
        "password: |\n  §\n  §\nhost: db",
        "- name: DB_PASSWORD\n  value: §\n- name: HOST\n  value: orders",
        "Login(user=shop, password=§, host=db) Login[password=§] {sasl.password=§}",
        "{User:shop Password:§ Host:db} map[password:§]",
        r#"main.Config{Password:"§", Host:"db"}"#,
        r#"sasl.jaas.config = a.PlainLoginModule required username="shop" password="§";"#,
        r#"a.PlainLoginModule required user_ann="§" user_bob='§';"#,
        "<db><password>§</password><host>orders</host></db>",
        "['app', '--password', '§', '--port', '1']",
        "ALTER ROLE shop PASSWORD '§'; CREATE USER a IDENTIFIED BY '§'",
        r#"headers.x-api-key is "§"; without faults, it is "§""#,
    ];
    for secret in [UNKNOWN, "letmein", "correct horse", "p@$$/w+ö=rd!"] {
        check(&templates, secret);
    }
}

#[test]
fn a_word_is_hidden_after_a_name_or_in_a_login() {
    let templates = [
        "INFO password=§ host=db",
        "INFO using password: §",
        " ssl.key.password = §",
        "Server=db;User Id=shop;Pwd=§;Timeout=3",
        "GET /orders?id=1&access_token=§&page=2 HTTP/1.1",
        "jdbc:postgresql://db/shop?user=shop&password=§",
        "cannot reach postgres://shop:§@db:5432/shop or 'redis://:§@cache'",
        "dial shop:§@tcp(db:3306)/shop",
        "java -Dspring.datasource.password=§ -jar a.jar --api-key § --token=§ --port 1",
        "+ mysql -p§ shop; curl -s -u shop:§ http://shop",
        "Authorization: Basic §",
        "> proxy-authorization: Bearer §\n> Accept: text/plain",
        "map[Authorization:[§] Accept:[text/plain]]",
        "X-Api-Key: §",
        "basic.auth.user.info = §",
    ];
    for secret in [UNKNOWN, "letmein", "a,b;c)d!"] {
        let has_list = |template: &&str| secret.contains(')') && template.contains(":[");
        check(&Vec::from_iter(templates.into_iter().filter(|it| !has_list(it))), secret);
    }
}

#[test]
fn a_random_value_is_hidden_after_a_doubtful_name_or_in_a_sentence() {
    let templates = [
        "STRIPE_KEY=§ DB_PASSWORD_OLD=§ SECRET_KEY_BASE=§",
        "https://s3.example/a?X-Amz-Signature=§&b=1",
        "logging in with password § as shop, the token is §",
        "refreshed token: § for shop",
        "sending Bearer § to shop",
        "Authorization: SSWS §",
        "headers=[('x-api-key', b'§'), ('trace', b'abcd')] auth=('shop', '§')",
        "RecordHeader(key = authorization, value = §)",
    ];
    check(&templates, UNKNOWN);
}

#[test]
fn some_secrets_need_no_name() {
    check(&["rejected § for shop"], "eyJhbGciOiJub25lIn0.eyJzdWIiOiJtYWRlLXVwIn0.bWFkZS11cA");
    check(&["sent Basic § to shop"], &BASE64_STANDARD.encode("shop:made-up"));
    check(&["using § today"], "ghp_madeUp0123456789");
    check(&["POST https://§ failed"], "hooks.slack.com/services/made/up");
    check(&["Cookie: §", "INFO Set-Cookie: § sent"], "theme=dark; session=made-up");
    let keys = [
        "-----BEGIN PRIVATE KEY-----\n§\n§\n-----END PRIVATE KEY-----\nstarted",
        "key: -----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\n§\n§",
        "INFO -----BEGIN EC PRIVATE KEY-----\nINFO §\nINFO -----END EC PRIVATE KEY-----",
        "read -----BEGIN PRIVATE KEY----- § -----END PRIVATE KEY----- today",
    ];
    check(&keys, &BASE64_STANDARD.encode("made up ".repeat(6)));
}

#[test]
fn a_stack_trace_loses_the_literals_of_its_source() {
    let traces = [
        "Traceback (most recent call last):\n  File \"/shop/a.py\", line 3, in run\n    \
         connect(order[\"host\"], \"§\",\n            '§')\n  File \"/shop/b.py\", line 9, in \
         connect\n    raise ValueError(\"no host\")\nValueError: no host",
        "/shop/a.js:3\nconnect('§');\n^\n\nError: 'orders' is missing",
    ];
    check(&traces, "letmein");
}

#[test]
fn ordinary_lines_stay() {
    let lines = [
        "cannot refresh token: connection refused",
        "ERROR invalid password: too short",
        "failed to get token: Post \"http://auth:8080/token\": dial tcp: i/o timeout",
        "SyntaxError: Unexpected token 'abcd', Unexpected token } in JSON",
        "a.TopicAuthorizationException: Not authorized to access topics: [invoices]",
        "TOPIC_AUTHORIZATION_FAILED: Not authorized, TokenExpiredError: jwt expired",
        "password authentication failed for user \"shop\" (using password: YES)",
        "KeyError: 'password'",
        "missing ['password', 'email']",
        "  File \"/shop/secrets.py\", line 12, in token\n    token = read_token(path)",
        "at shop.TokenService.refresh(TokenService.java:12) /shop/auth/token.go:12",
        "INFO PasswordService: order-1234 stored, assigned tokens-0@12",
        " sasl.jaas.config = [hidden]\n ssl.key.password = null\n key.serializer = a.B64Serializer",
        "key=order-1234 partition_key=customer-1234 customerKey=customer-1234 prompt_tokens=1200",
        r#"{"token_type":"bearer","authorization_status":"APPROVED","password_reset":true}"#,
        r#"{"message":"enter the password:","level":"error","credentials":{"host":"orders"}}"#,
        "GET http://shop:8080/users/ann@shop.example from auth:8080, PWD=/srv/shop",
        "Basic validation passed, Bearer authentication is off, signature mismatch",
        "expected -----BEGIN PRIVATE KEY----- at the start\nERROR cannot start",
        "PGPASSWORD={env:A} TOKEN=$TOKEN app --password {env:B} --password-file a.txt",
        "AWS_SECRET_ACCESS_KEY=test postgres://postgres:postgres@db mkdir -p orders",
        "to judge it (or not), pass billing-1.toml, or use {token:int32}",
        "100% done, C:\\new\\table & more",
    ];
    check(&lines, "");
}

#[test]
fn the_tokens_of_inputs_stay() {
    for (line, expected) in [
        ("ERROR token=731900001 secret: 641900001", "ERROR token=731900001 secret: 641900001"),
        (r#"{"token":731900001,"password":123456}"#, r#"{"token":731900001,"password":"***"}"#),
        ("Cookie: session=made-up; order=731900001", "Cookie: ***731900001"),
        ("password: made-up for 731900001 failed", "password: ***731900001***"),
    ] {
        assert_eq!(hide(line), expected);
    }
}

#[test]
fn a_known_secret_is_hidden_in_each_encoding() {
    let secret = "mäde up/\"<1>&'?>>~😀";
    let secrets = Secrets::new(vec![secret.into()]);
    let in_url = utf8_percent_encode(secret, NON_ALPHANUMERIC).to_string();
    for encoded in [
        in_url.replace("%C3%A4", "%c3%a4").replace("%2F", "/"),
        in_url.replace("%20", "+"),
        in_url.replace('%', "%25"),
        r#"m\u00e4de up\/\"\u003c1\u003e\u0026\u0027?>>~\ud83d\ude00"#.into(),
        secret.as_bytes().escape_ascii().to_string(),
        "mäde up/&quot;&lt;1&gt;&amp;&#39;?&gt;&gt;~😀".into(),
        BASE64_STANDARD.encode(secret),
        data_encoding::HEXLOWER.encode(secret.as_bytes()),
    ] {
        assert_eq!(*secrets.redact(format!("read {encoded} today")), "read *** today", "{encoded}");
    }
    assert_eq!(*secrets.redact("\"mäde up/... (hash 1)".to_owned()), "\"***... (hash 1)");
    for user in ["a:", "ab:", "abc:"] {
        let login = format!("{user}{secret}:");
        for encoded in [BASE64_STANDARD.encode(&login), BASE64_URL_SAFE_NO_PAD.encode(&login)] {
            let shown = secrets.redact(encoded);
            assert!(shown.contains("***") && shown.len() <= 13, "{shown:?}");
        }
    }
}

#[test]
fn a_member_of_an_object_is_hidden_by_its_name() {
    let hidden = Secrets::default().redact(json!({"a": [{"cookie": "made up", "b": "shown"}]}));
    assert_eq!(*hidden, json!({"a": [{"cookie": "***", "b": "shown"}]}));
}

#[test]
fn source_loses_each_literal_that_may_be_a_secret() {
    for source in [
        r#"audit("§", "§", '§')"#,
        r#"PASSWORD = "§""#,
        r#"properties.put("sasl.password", "§");"#,
        r#"os.getenv("API_TOKEN", '§')"#,
        r#"print("postgres://shop:§@db/shop", f"§")"#,
        "headers: { Authorization: `§` }",
        "String a =\n    \"§\";",
        "a = \"\"\"\n  §\n\"\"\"\nb = \"\"\"§",
        "  postgres://shop:§@db/shop",
        "send()  # password: §",
        "# It's old: connect('§')\nlogin(b'§')",
        r#"db.execute("INSERT INTO logins VALUES ('§')")"#,
    ] {
        assert_eq!(hide_in_source(&source.replace('§', "letmein")), source.replace('§', "***"));
    }
    assert_eq!(hide_in_source(r#"login("made \" up")"#), r#"login("***")"#);
}

#[test]
fn ordinary_code_stays() {
    for source in [
        r#"db.execute("UPDATE points SET total = %s WHERE customer = %s", (total, customer))"#,
        r#"headers = {"Idempotency-Key": str(uuid.uuid4()), "enable.idempotence": "true"}"#,
        r#"producer.produce("totals", order["total"], key=message.key())  # It's été."#,
        r#"log.info("stored {}", order); throw new IllegalStateException("no order");"#,
        "token = lock.acquire(timeout, retries)\nlogin(password=self.password)",
        "fn send<'a>(order: &Order) {}",
    ] {
        assert_eq!(hide_in_source(source), source);
    }
}

const PIECES: &str = "(password|token|value|Cookie|<token>|\
    Authorization: Digest a=|: |Bearer |://|File \"a[.]py\", line 1\n    |\
    -p| |mysql|\
    -----BEGIN PRIVATE KEY-----|abcd1234| is |%C3|%22|\\\\u00e9|[<>|\\[\\]]|\
    [=:@'\"\\\\ ,;&$(){}`#é\n-]){0,20}";

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn hiding_keeps_json_valid_and_the_lines_of_source(text in PIECES) {
        let shown = hide(&in_json(&text));
        let object: Value = serde_json::from_str(&shown).unwrap_or_default();
        prop_assert!(object["level"] == "error" && object["next"] == "a", "{shown}");
        prop_assert_eq!(hide_in_source(&text).matches('\n').count(), text.matches('\n').count());
        hide_each_line(&text);
    }
}
