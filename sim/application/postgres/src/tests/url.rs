//! Tests of URLs. None of them connects or looks up a name.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::url::{Url, find_password};

fn parse(text: &str) -> Result<Url, crate::url::UrlError> {
    Url::parse(text, |name| match name {
        "PGHOST" | "PGUSER" | "PGPASSWORD" => Some(name.to_owned()),
        _ => None,
    })
}

#[test]
fn parameters_override_the_url_which_overrides_the_environment() {
    for (text, expected) in [
        ("postgres://", "PGUSER PGPASSWORD PGHOST 5432 PGUSER"),
        ("postgresql://u:p%40:?+@[::1]:1/d", "u p@:?+ ::1 1 d"),
        ("postgres://u:p@%2Fa/d", "u p /a 5432 d"),
        ("postgres://u:p@h:1/d?host=/a&port=2&dbname=e&user=v", "v p /a 2 e"),
        ("jdbc:postgresql://h/d?user=u&password=p+@&other=1", "u p @ h 5432 d"),
    ] {
        let Url { host, port, user, password, database } = parse(text).unwrap();
        let password = password.expose();
        assert_eq!(format!("{user} {password} {host} {port} {database}"), expected);
    }
}

#[test]
fn errors_name_the_problem_without_the_password() {
    for (rest, expected) in [
        ("u:secret@h/d?sslmode=verify-full", "TLS"),
        ("u:secret@h/d?ssl=true", "TLS"),
        ("u:a@secret@h/d", "misplaced @"),
        ("u:1/secret@h/d", "misplaced @"),
        ("h:1?password=a@secret", "misplaced @"),
        ("u:secret%@h/d", "percent-encoding"),
        ("u:secret", "invalid port"),
        ("u:secret@localhost:1,h:2/d", "several hosts"),
    ] {
        let error = parse(&format!("postgres://{rest}")).err().unwrap().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn only_sockets_and_loopback_are_local() {
    let address = |rest| parse(&format!("postgres://{rest}")).unwrap().local_address();
    for rest in ["LOCALHOST", "127.0.0.2", "[::1]", "[::ffff:127.0.0.1]", "?host=/a"] {
        assert!(address(rest).is_ok(), "{rest}");
    }
    for rest in ["", "localhost.invalid", "localhost?host=h", "localhost?hostaddr=192.0.2.1"] {
        assert!(address(rest).unwrap_err().to_string().ends_with("pass --allow-remote"), "{rest}");
    }
}

#[test]
fn the_first_matching_line_of_a_password_file_applies() {
    let text = "# comment\n*:*\nh:*:*:*:no\n\\:\\:1:*:d:u:a\\:b\\\\\n*:*:*:*:last";
    assert_eq!(find_password(text, ["::1", "1", "d", "u"]).unwrap(), r"a:b\");
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(60),
        failure_persistence: None,
        ..ProptestConfig::with_cases(1000)
    })]

    #[test]
    fn encoded_parts_are_decoded(parts in proptest::array::uniform3("[ -~é]{1,12}")) {
        let [user, password, database] =
            parts.each_ref().map(|part| utf8_percent_encode(part, NON_ALPHANUMERIC));
        let url = parse(&format!("postgres://{user}:{password}@h/{database}")).unwrap();
        prop_assert_eq!([url.user, url.password.expose().into(), url.database], parts);
    }

    #[test]
    fn an_unencoded_password_is_not_read_as_another_part(password in r"[@/?:=&%,\[\]1éZ]{0,8}") {
        let shown = match parse(&format!("postgres://u:{password}@h/d")) {
            Ok(url) => url.host + &url.user + &url.database,
            Err(error) => error.to_string(),
        };
        prop_assert!(!shown.contains('Z'), "{}", shown);
    }
}
