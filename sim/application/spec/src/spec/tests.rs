use std::path::Path;

use super::name::name_of;
use super::{RecordedTrial, Spec, StoreOption, Test};
use crate::clock::ClockKind;
use crate::fault::{Action, Class, Fault};
use crate::fixtures::{spec, test_of};

pub fn read(text: &str, spec: Spec) -> Result<Test, String> {
    let workspace = tempfile::tempdir().unwrap();
    let path = workspace.path().join("a.toml");
    std::fs::write(&path, text).unwrap();
    // The file does not last, so a replay file could not name it.
    Ok(Test { test_file: None, ..Test::new(Some(&path), spec)? })
}

#[test]
fn mistakes_name_the_option_and_the_fix() {
    for (spec, expected) in [
        (Spec { command: Vec::new(), ..spec() }, "after `--`"),
        (Spec { input: vec!["orders:x".into()], ..spec() }, "like orders:6"),
        (Spec { claim: vec!["fenced=0".into()], ..spec() }, "use lost, duplicated, reordered"),
        (Spec { claim: vec!["stuck=1".into()], ..spec() }, "pass --skip stuck"),
        (Spec { tcp: vec!["redis".into()], ..spec() }, "like redis=localhost:6379"),
        (Spec { tcp: vec!["redis=db.invalid:1".into()], ..spec() }, "pass --allow-remote"),
        (Spec { http: vec!["api=https://localhost".into()], ..spec() }, "without TLS"),
        (Spec { http: vec!["dir".into()], ..spec() }, "the name dir is in use"),
        (Spec { budget: Some("soon".into()), ..spec() }, "budget: expected a duration"),
        (
            Spec { reset: Some("a {env:SEEDLOG_UNSET}".into()), ..spec() },
            "SEEDLOG_UNSET is not set",
        ),
    ] {
        let error = test_of(spec).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_application_is_named_after_its_code() {
    for (command, name) in [
        ("python3.12 -u src/billing.py", "billing"),
        ("java -Xmx1g -cp libs com.shop.Billing", "Billing"),
        ("A=1 ./target/billing {dir}", "billing"),
        ("java -jar target/billing-0.0.1-SNAPSHOT.jar", "billing"),
        ("timeout 100 python trap.py; echo done", "trap"),
        ("cd service && DB_PASSWORD='a b' python step-2.py", "step-2"),
        ("go run .", "app"),
        ("./lago.bin", "lago"),
        ("cd {dir} && ln -sfn . config && exec /opt/products", "products"),
        ("./prepare; exec ./billing", "billing"),
        ("alembic upgrade head && python billing.py 2>&1 | tee log", "billing"),
        ("./wait-for-it.sh db:5432 -- node billing.js", "billing"),
    ] {
        assert_eq!(name_of(&[command.into()]), name);
    }
}

#[test]
fn only_settings_replace_the_defaults_of_the_cluster() {
    let has_default = |text: &str, set: &[&str]| {
        let set = set.iter().map(|it| it.to_string()).collect();
        let test = read(text, Spec { set, ..spec() }).unwrap();
        test.setup.overrides.iter().any(|it| it == "broker.min.insync.replicas=2")
    };
    assert!(has_default("# With min.insync.replicas=2 and [[topics]].\n", &[]));
    assert!(!has_default("# A.\n[broker]\n\"min.insync.replicas\" = 1\n", &[]));
    assert!(!has_default("# A.\n[broker.min]\ninsync.replicas = 1\n", &[]));
    assert!(!has_default("# A.\n", &["broker.min.insync.replicas=1"]));
    let declared = read("# A.\n[[ topics ]]\nname = 'orders'\npartitions = 5\n", spec());
    assert_eq!(declared.unwrap().inputs[0].partitions, 5);
}

#[test]
fn the_test_table_is_split_off_in_any_syntax() {
    for test in [
        "[test]\nreset = '''\n[cluster]\n# x\n'''\n# old\nset = [\n]\n[[test.process]]\n\
         name = 'a'\ncommand = 'a'\n",
        "[ \"test\" ]\nprocess = [\n{ name = 'a', command = 'a' },\n]\n",
        "test = { reset = 'a', process = [{ name = 'a', command = 'a' }] }\n",
        "test.reset = 'a'\n[[test.process]]\nname = 'a'\ncommand = [\n'a']\n",
    ] {
        let text = format!("# A.\n{test}[cluster]\nbrokers = 4\n");
        let found = read(&text, Spec { command: Vec::new(), ..spec() }).unwrap().scenario;
        let blank = "\n".repeat(test.lines().count());
        assert_eq!(found, format!("# A.\n{blank}[cluster]\nbrokers = 4\n"));
    }
}

#[test]
fn search_options_are_read_but_not_replayed() {
    let test = read("# A.\n[test]\nkeep-going = true\nskip = 'pause'\n", spec()).unwrap();
    assert!(test.spec.keep_going && test.spec.skip == ["pause"]);
    assert!(!test.replay_file(&[], None).contains("pause"));
    for line in ["keep-going = 1", "keep-gong = true", "count = 'a'"] {
        let error = read(&format!("# A.\n[test]\n{line}\n"), spec()).unwrap_err();
        assert!(error.contains("a.toml:3: "), "{error}");
    }
}

#[test]
fn a_command_that_replaces_that_of_a_replay_file_runs_in_the_current_directory() {
    let text = "# A.\n[test]\ncommand = 'a {env:SEEDLOG_UNSET}'\n";
    let scenario = read(text, spec()).unwrap();
    assert_eq!(scenario.application_directory, scenario.directory);
    let replay = read(&format!("{text}fault = []\n"), spec()).unwrap();
    assert!(replay.application_directory.as_os_str() == "." && replay.directory.is_absolute());
}

#[test]
fn secrets_stay_out_of_the_replay_file_and_the_printed_commands() {
    let command = vec!["app".into(), "--db=postgres://app:made-up-1@db".into()];
    let reset = Some("PGPASSWORD='made-up-1' psql \r --token made-up-2".into());
    let test = test_of(Spec { command, reset, ..spec() }).unwrap();
    let expected = [
        "command: app '--db=postgres://app:***@db'",
        r"reset: PGPASSWORD='***' psql \r --token ***",
    ];
    assert_eq!(test.commands(), expected);
    assert_eq!(test.redact("made-up-1, made-up-2"), "***, ***");
    let file = test.replay_file(&[], None);
    assert!(!file.contains("made-up") && file.matches("{env:SEEDLOG_SECRET_1}").count() == 2);
    assert!(file.contains("# Set the environment variable SEEDLOG_SECRET_2 to --token (reset)."));
    assert!(read(&file, Spec::default()).unwrap_err().contains("SEEDLOG_SECRET_1 is not set"));
}

#[test]
fn one_value_of_a_file_can_have_several_claims() {
    let test = read("[test]\nclaim = 'lost=0, duplicated=0'", spec()).unwrap();
    let found = Vec::from_iter(test.claims.iter().map(ToString::to_string));
    assert_eq!(found, ["duplicated = 0", "lost = 0", "stuck = 0"]);
}

#[test]
fn the_claim_changed_is_read_in_any_syntax_and_replayed() {
    for claims in [
        "[claims]\nchanged = 2 # b\nlost = 0",
        "claims.changed = 2\nclaims.lost = 0",
        "claims = { changed = 2, lost = 0 }",
        "claims = { lost = 0, changed = 2 }",
        "claims = { stuck = 0, changed = 2 }",
    ] {
        let test = read(&format!("# A.\n{claims}\n"), spec()).unwrap();
        let replayed = read(&test.replay_file(&[], None), Spec::default()).unwrap();
        let found: Vec<String> = replayed.claims.iter().map(ToString::to_string).collect();
        assert_eq!(found, ["lost = 0", "changed <= 2", "stuck = 0"]);
    }
}

#[test]
fn secrets_in_variables_and_headers_stay_out_of_the_replay_file() {
    let header = vec![
        "Authorization=Bearer made-up-1".into(),
        "Cookie=a=made-up-3".into(),
        "token={token}".into(),
    ];
    let spec = Spec { header, env: vec!["DB_PASSWORD=made-up-2".into()], ..spec() };
    let file = test_of(spec).unwrap().replay_file(&[], None);
    assert!(!file.contains("made-up") && file.contains("token={token}"), "{file}");
}

#[test]
fn the_password_of_a_database_is_not_shown_or_saved() {
    for url in ["postgres://app:made-up@localhost/shop", "postgres:///shop?password=made-up"] {
        let test = test_of(Spec { postgres: Some(url.into()), ..spec() }).unwrap();
        let text = test.replay_file(&[], None) + &test.commands().concat() + &test.redact(url);
        assert!(text.contains("{env:SEEDLOG_SECRET_1}") && !text.contains("made-up"), "{text}");
    }
}

#[test]
fn waivers_are_checked_and_replayed() {
    let with = |keys: &str| {
        read(&format!("# A.\n[test]\nhttp = 'payments'\npostgres = 'a.sql'\n{keys}\n"), spec())
    };
    let keys = "ignore-topic = 'audit'\nignore-process = 'true'\n\
                ignore-call = ['payments  POST /a,b', 'postgres CALL refresh']\n\
                [[test.route]]\nrequest = 'GET /'";
    let test = with(keys).unwrap();
    assert_eq!(test.spec.ignore_call, ["payments POST /a,b", "PostgreSQL CALL refresh"]);
    let file = test.replay_file(&[], None);
    let replay = read(&file, Spec::default()).unwrap();
    assert_eq!(replay.spec.ignore_call, test.spec.ignore_call);
    assert!(replay.spec.ignore_topic == ["audit"] && replay.spec.ignore_process == ["true"]);
    assert_eq!(replay.replay_file(&[], None), file);
    for (keys, expected) in [
        ("ignore-call = 'paymnts GET /'", "payments"),
        ("ignore-call = ' '", "name a dependency"),
        ("ignore-process = 'relay'", "is not a process"),
        ("ignore-topic = 'audit:2'", "such as audit"),
    ] {
        let error = with(keys).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn consent_to_remote_servers_is_shown_but_not_saved() {
    let text = "# A.\n[test]\nallow-remote = true\ntcp = 'redis=127.0.0.1:1'\n\
                postgres = 'postgres://app:made-up@db/shop'\n";
    let test = read(text, spec()).unwrap();
    let postgres = "postgres: postgres://app:***@db/shop, and its foreign servers";
    assert_eq!(test.servers(), [postgres, "redis: 127.0.0.1:1"]);
    assert!(!test.replay_file(&[], None).contains("allow-remote"));
    assert_eq!(test.rerun_options(), " --allow-remote");
}

#[test]
fn a_rerun_has_the_command_that_replaced_that_of_the_replay_file() {
    let rerun = |text: &str, command: &[&str]| {
        let command = command.iter().map(ToString::to_string).collect();
        read(text, Spec { command, ..spec() }).unwrap().rerun_options()
    };
    let test_file = "# A.\n[test]\ncommand = 'buggy'\n";
    let replay_file = format!("{test_file}fault = []\n");
    assert_eq!(rerun(&replay_file, &["python", "fixed.py"]), " -- python fixed.py");
    assert_eq!(rerun(&replay_file, &["cd a && ./fixed"]), " -- 'cd a && ./fixed'");
    assert!(!rerun(&replay_file, &["fixed", "--password=made-up"]).contains("made-up"));
    assert_eq!(rerun(&replay_file, &[]), "");
    // A search writes a new replay file, which has the command.
    assert_eq!(rerun(test_file, &["fixed"]), "");
}

#[test]
fn a_replay_file_keeps_placeholders_and_has_no_copy_of_a_secret() {
    let value = r#"{"token":"t-{token}","key":"a","user":{"password":"made-up-1"}}"#;
    let spec = Spec {
        command: vec!["app".into(), "made-up-1".into()],
        value: Some(value.into()),
        http: vec!["login".into()],
        env: vec!["AUTH={login}/token".into()],
        ..spec()
    };
    let test = test_of(spec).unwrap();
    let file = test.replay_file(&[], None);
    assert!(!format!("{file}{test:?}").contains("made-up"), "{file}");
    assert!(file.contains(&value.replace("made-up-1", "{env:SEEDLOG_SECRET_1}")), "{file}");
    assert!(file.contains("AUTH={login}/token"), "{file}");
}

#[test]
fn a_replay_file_keeps_its_trial_and_does_not_require_the_simulated_clock() {
    let trial: RecordedTrial = toml::from_str("seed = 7\ndigest = '0f'\nfault = []").unwrap();
    for (clock, expected) in [("simulated", None), ("real", Some(ClockKind::Real))] {
        let text = format!("# A.\n[test]\nclock = '{clock}'\nskip = ['pause', 'stuck']\n");
        let file = read(&text, spec()).unwrap().replay_file(&[], Some(trial.clone()));
        let replayed = read(&file, Spec::default()).unwrap();
        assert_eq!(replayed.spec.clock, expected);
        assert_eq!(replayed.spec.trial.as_ref(), Some(&trial));
        assert!(replayed.spec.start_time.is_some());
        assert_eq!(replayed.spec.skip, ["stuck"]);
        assert_eq!(replayed.claims.len(), 1);
    }
}

fn classes_of(value: &str) -> Result<Vec<Class>, String> {
    Ok(read(&format!("[test]\nfaults = {value}"), spec())?.classes)
}

#[test]
fn faults_chooses_classes() {
    assert_eq!(test_of(spec()).unwrap().classes, <Class as strum::VariantArray>::VARIANTS);
    assert_eq!(classes_of("['deploys', 'load', 'load']").unwrap(), [Class::Load, Class::Deploys]);
    assert_eq!(classes_of("'load, errors'").unwrap(), [Class::Load, Class::Errors]);
    assert_eq!(classes_of("'all'").unwrap().len(), 8);
    assert!(classes_of("'deploy'").unwrap_err().contains("did you mean \"deploys\""));
    assert!(classes_of("'kill'").unwrap_err().contains("its class crashes"));
    assert!(classes_of("''").unwrap_err().contains("bad-records"));
}

#[test]
fn each_option_of_the_command_line_replaces_or_extends_that_of_a_file() {
    let table = |text: &str| toml::from_str::<Spec>(text).unwrap();
    let file = "faults = 'all'\nclaim = 'lost=0'\ninput = 'a'\nenv = 'A=1'\nskip = 'pause'\n\
                hosts = 'a=kafka'\nredis = 'a.txt'\npostgres = 'a.sql'\ninput-file = 'a'\n\
                s3 = true";
    let mut spec = table(
        "faults = 'load'\ninput = 'b'\nenv = 'A=2'\nskip = 'kill'\nhosts = 'a=ignore'\n\
         redis = true\npostgres = true\nvalue = 'b'\nenv-file = 'b.env'",
    );
    spec.merge("tests/a.toml".as_ref(), table(file));
    assert!(spec.faults == ["load"] && spec.input == ["b"]);
    assert!(spec.claim == ["lost=0"] && spec.s3);
    assert!(spec.env == ["A=1", "A=2"] && spec.skip == ["pause", "kill"]);
    assert_eq!(spec.hosts, ["a=ignore", "a=kafka"]);
    assert_eq!(spec.redis, Some(StoreOption::File("a.txt".into())));
    assert_eq!(spec.postgres.as_deref(), Some("a.sql"));
    assert!(spec.value.is_some() && spec.input_file.is_none());
    assert!(spec.env_file[0].starts_with('/') && spec.directory == Some("tests".into()));
}

#[test]
fn the_test_table_must_be_a_table() {
    for (text, expected) in [
        ("test = 1", "a.toml:2: invalid type: integer `1`, expected a table"),
        ("[[test]]\ncommand = 'a'", "a.toml:2: test is an array"),
    ] {
        let error = read(&format!("# A.\n{text}\n"), spec()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_replay_file_keeps_the_stores_and_the_failure_responses() {
    let text = "[test]\nmysql = 'a.sql'\nmongodb = false\nredis = true\nhttp = 'api'\n\
                http-failure = 'POST /a={\"ok\":false}'\nenv = 'PASSWORD={mysql-port}'";
    let test = read(text, spec()).unwrap();
    let file = test.replay_file(&[], None);
    let replay = read(&file, Spec::default()).unwrap();
    assert_eq!(replay.spec.http_failure, test.spec.http_failure);
    assert_eq!(replay.stores()[0].source, Some("a.sql"));
    assert_eq!(replay.replay_file(&[], None), file);
    assert_eq!(Vec::from_iter(replay.products().map(|product| product.name)), ["MySQL", "Redis"]);
    assert!(!replay.is_shared());
}

#[test]
fn a_scenario_is_not_the_file_of_a_store() {
    let redis = Some(StoreOption::File("test.toml".into()));
    let mut spec = Spec { redis, ..Spec::default() };
    assert_eq!(spec.take_scenario(), Some("test.toml".into()));
    assert_eq!(spec.redis, Some(StoreOption::Enabled(true)));
}

#[test]
fn a_service_may_have_the_name_of_a_store_that_the_test_lacks() {
    let spec = Spec { tcp: vec!["redis=127.0.0.1:1".into()], ..spec() };
    assert!(read("[test]\nmongodb = true", spec.clone()).is_ok());
    assert!(read("[test]\nredis = true", spec).unwrap_err().contains("also has the name redis"));
}

#[test]
fn an_ignored_table_may_name_its_store() {
    let spec = Spec { ignore_table: vec!["mysql:log".into(), "seen:*".into()], ..spec() };
    let tables = ["mysql:log", "log", "mongodb:log", "redis:seen:*"];
    assert_eq!(tables.map(|table| spec.ignores_table(table)), [true, false, false, true]);
}

#[test]
fn a_replay_file_keeps_the_network_and_an_empty_database_but_no_password() {
    let text = "[test]\nisolate = true\npostgres = true\n\
                hosts = { DB = 'postgres', '[::1]:25' = 'ignore' }\n";
    let test = read(text, spec()).unwrap();
    let replay = read(&test.replay_file(&[], None), Spec::default()).unwrap();
    assert!(replay.is_isolated() && replay.stores()[0].source.is_none());
    assert_eq!(Vec::from_iter(replay.hosts.iter().map(|host| &host.name)), ["::1", "db"]);
    let test = read("[test]\nscram-password = 'made up-1'", spec()).unwrap();
    let file = test.replay_file(&[], None);
    assert!(file.contains("scram-password = \"{env:SEEDLOG_SECRET_1}\""), "{file}");
}

#[test]
fn hosts_and_the_paths_of_templates_are_checked() {
    for (keys, expected) in [
        ("no-isolation = true", "no-isolation"),
        ("hosts = 'a:b=kafka'", "like db:5433=postgres"),
        ("hosts = 'a=redis'", "add --redis"),
        ("hosts = 'a=kafak'", "\"kafka\""),
        ("template = '../a=a.toml'", "inside the working directory"),
        ("template = '/a=a.toml'", "inside the working directory"),
    ] {
        let error = read(&format!("[test]\n{keys}"), spec()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_upgrade_belongs_to_one_process_and_stays_in_a_replay_file() {
    let pipeline = "[test]\ninput = 'orders'\nTOP\n[[test.process]]\nname = 'a'\ncommand = 'v1'\n\
        OWN\n[[test.process]]\nname = 'b'\ncommand = 'v1'\n";
    let with = |top, own| read(&pipeline.replace("TOP", top).replace("OWN", own), Spec::default());
    let test = with("", "upgrade = 'v2 --password=hunter22'").unwrap();
    assert!(test.upgrade_of("a").is_some() && test.upgrade_of("b").is_none());
    assert!(test.commands().iter().any(|line| line.starts_with("upgrade: v2")));
    assert!(!test.replay_file(&[], None).contains("hunter22"));
    let replay = with("", "upgrade = 'v2'").unwrap().replay_file(&[], None);
    assert_eq!(read(&replay, Spec::default()).unwrap().upgrade_of("a").unwrap(), ["v2"]);
    assert!(with("upgrade = 'v2'", "").unwrap_err().contains("[[test.process]]"));
    assert!(with("", "upgrade = ' '").unwrap_err().contains("the command is empty"));
}

#[test]
fn a_replay_file_keeps_the_images_of_processes_and_jobs() {
    let text = "[test]\ninput = 'a'\noutput = 'b'\nimage = 'shop'\nvolume = 'data:/data'\n\
        [[test.setup]]\nname = 'migrate'\nimage = 'tool'\nentrypoint = 'up --password=Zq81hunter'\n\
        [[test.process]]\nname = 'web'\n\
        [[test.process]]\nname = 'mail'\nimage = './mail.tar'\nuser = '7'\n";
    let saved = read(text, Spec::default()).unwrap().replay_file(&[], None);
    assert!(!saved.contains("Zq81hunter"), "{saved}");
    let test = read(&saved.replace("{env:SEEDLOG_SECRET_1}", "test"), Spec::default()).unwrap();
    let containers = test.containers();
    let images = containers.values().map(|options| options.image.as_deref().unwrap());
    assert_eq!(Vec::from_iter(images), ["./mail.tar", "tool", "shop"]);
    assert_eq!(containers["mail"].volume, ["data:/data"]);
}

#[test]
fn a_mistake_about_an_image_names_its_key() {
    for (keys, expected) in [
        ("command = 'a'\nuser = '7'", "need an image"),
        ("command = 'a'\ngrace-period = 'soon'", "like 10s"),
        ("image = 'a'\nvolume = 'data'", "NAME:/PATH"),
        ("image = 'a'\nstop-signal = 'END'", "not a signal"),
        ("image = 'a'\n[[test.setup]]\nname = 'b'\ncommand = 'c'", "needs an image"),
        ("image = 'a'\n[[test.setup]]\nname = 'b'\nimage = 'c'\nusr = '7'", "usr"),
        ("image = 'a'\n[[test.process]]\nname = 'b'\nimage = 'c'", "every process has its own"),
    ] {
        let error = read(&format!("[test]\n{keys}"), Spec::default()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn each_process_can_have_a_grace_period_without_an_image() {
    let text = "[test]\ngrace-period = '5s'\n[[test.process]]\nname = 'a'\ncommand = 'a'\n\
                [[test.process]]\nname = 'b'\ncommand = 'b'\ngrace-period = '1m30s'";
    let test = read(text, Spec::default()).unwrap();
    let saved = test.replay_file(&[], None);
    for test in [test, read(&saved, Spec::default()).unwrap()] {
        assert_eq!(["a", "b"].map(|name| test.grace_period(name).unwrap().as_secs()), [5, 90]);
        assert!(test.containers().is_empty());
    }
}

#[test]
fn a_mounted_secret_is_hidden() {
    let workspace = tempfile::tempdir().unwrap();
    let path = workspace.path().join("key.txt");
    std::fs::write(&path, "made-up\n").unwrap();
    let text = format!("[test]\nimage = 'a'\nvolume = '{}:/run/secrets/key'", path.display());
    assert_eq!(read(&text, Spec::default()).unwrap().redact("read made-up"), "read ***");
}

/// Writes a test file, and returns the replay file that a search with some options would write.
fn replay_of(directory: &Path, text: &str, options: Spec) -> String {
    let path = directory.canonicalize().unwrap().join("seedlog.toml");
    std::fs::write(&path, text).unwrap();
    let fault = Fault::without_request(Action::Terminate, "true");
    let replay = Test::new(Some(&path), options).unwrap().replay_file(&[fault], None);
    replay.replace(path.to_str().unwrap(), "seedlog.toml")
}

const TEST_FILE: &str = "[claims]\nlost = 0\n[test]\ncommand = 'true'\ninput = 'orders'\n\
    output = 'invoices'\ncount = 30\nenv = ['A=1', 'DB_PASSWORD=made-up-4711']\n\
    faults = 'errors'\nskip = ['terminate', 'stuck']\n";

#[test]
fn a_replay_file_has_only_what_its_test_file_lacks() {
    let workspace = tempfile::tempdir().unwrap();
    let options = Spec { count: Some(40), env: vec!["B=2".into()], ..Spec::default() };
    let replay = replay_of(workspace.path(), TEST_FILE, options);
    let table = replay.parse::<toml::Table>().unwrap();
    assert_eq!(Vec::from_iter(table.keys()), ["test"]);
    let mut keys = Vec::from_iter(table["test"].as_table().unwrap().keys());
    keys.sort();
    assert_eq!(keys, ["count", "env", "fault", "test-file"]);
    assert_eq!(table["test"]["env"], ["B=2"].map(toml::Value::from).to_vec().into());
    assert!(!replay.contains("SEEDLOG_SECRET"), "{replay}");
}

#[test]
fn a_moved_replay_file_follows_its_test_file_and_keeps_its_faults() {
    let workspace = tempfile::tempdir().unwrap();
    let directory = workspace.path().canonicalize().unwrap();
    let replay = replay_of(&directory, TEST_FILE, Spec { count: Some(40), ..Spec::default() });
    let changed = TEST_FILE.replace("'invoices'", "'bills'");
    std::fs::write(directory.join("seedlog.toml"), changed).unwrap();
    std::fs::create_dir(directory.join("replays")).unwrap();
    let path = directory.join("replays/true-1.toml");
    // Without a repository, the file above may belong to another service.
    std::fs::write(&path, &replay).unwrap();
    assert!(Test::new(Some(&path), Spec::default()).unwrap_err().contains("is not found"));
    std::fs::create_dir(directory.join(".git")).unwrap();
    for key in ["", "directory = '..'\n"] {
        std::fs::write(&path, replay.replace("[test]\n", &format!("[test]\n{key}"))).unwrap();
        let test = Test::new(Some(&path), Spec::default()).unwrap();
        assert_eq!(test.directory.canonicalize().unwrap(), directory);
        assert_eq!((&*test.outputs[0], test.spec.count), ("bills", Some(40)));
        assert_eq!(test.spec.skip, ["stuck"]);
        assert!(test.spec.faults.is_empty() && test.spec.env.len() == 2);
    }
    std::fs::write(&path, format!("[claims]\nlost = 1\n{replay}")).unwrap();
    assert!(Test::new(Some(&path), Spec::default()).unwrap_err().contains("only one"));
    // Another service has a test file with the same name.
    std::fs::write(directory.join("replays/seedlog.toml"), TEST_FILE).unwrap();
    std::fs::write(&path, replay.replace("seedlog.toml", "../seedlog.toml")).unwrap();
    assert_eq!(&*Test::new(Some(&path), Spec::default()).unwrap().outputs[0], "bills");
    for (name, problem) in [
        ("seedlog.toml", "could be"),
        ("gone.toml", "correct the key"),
        ("true-1.toml", "is a replay file"),
    ] {
        std::fs::write(&path, replay.replace("seedlog.toml", name)).unwrap();
        assert!(Test::new(Some(&path), Spec::default()).unwrap_err().contains(problem));
    }
}
