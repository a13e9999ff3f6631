//! Gives the hints and the planner small repositories and recorded runs.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use seedlog_runner::{DiscoveredRole, Discovery, Flow, Note};

use crate::draft::{Draft, marked_line};
use crate::feed::{COUNT, Feed};
use crate::hints::environment::documented;
use crate::hints::migrations::{Dialect, choices};
use crate::hints::spring::Spring;
use crate::input::{Candidate, Catalog};
use crate::log::Log;
use crate::options::Options;
use crate::planner::{Gap, Planner};
use crate::recorded::Recorded;
use crate::repository::{File, Repository};
use crate::secrets;
use crate::setup::Context;
use crate::syntax::documents;

static RECORDED: LazyLock<Recorded> = LazyLock::new(Recorded::default);

/// Each file starts with a line such as `== main.go`.
pub fn repository(text: &str) -> Repository {
    let text = format!("\n{text}");
    let parts = text.split("\n== ").skip(1).filter_map(|part| part.split_once('\n'));
    let files = parts.map(|(path, text)| File::new(path.into(), text, 0)).collect();
    let mut repository = Repository { files, current: "/shop".into(), ..Repository::default() };
    repository.libraries = repository.declared_libraries();
    repository
}

fn candidates(text: &str) -> Vec<Candidate> {
    let repository = repository(text);
    Catalog::read(&repository, &Spring::read(&repository, "")).for_topic("orders")
}

fn first_value(text: &str) -> String {
    candidates(text)[0].values().remove(0)
}

const SPRING: &str = r#"== application.yml
spring.kafka:
  consumer:
    key-deserializer: a.LongDeserializer
    value-deserializer: a.JsonDeserializer
    properties:
      spring.json.type.mapping: refund:shop.Refund, sale:shop.Sale
app.in: orders
== Listener.java
class Listener {
  @KafkaListener(topics = "refunds")
  void on(Refund refund) {
  }
  @KafkaListener(topics = "${app.in}")
  void on(Sale sale) {
  }
}
== Sale.java
package shop;
public class Sale extends Base {
  private static final long serialVersionUID = 1;
  @JsonProperty("customer_id") private Long customer; // A reference.
  public State state() { return state; }
  private State state = State.NEW;
  private List<Line> lines;
}
class Base { protected UUID id; }
record Refund(String id) {}
record Line(@Min(1) int count, Map<String, String> tags) {}
enum State { FAILED("f"), NEW("n"); }
"#;

#[test]
fn a_spring_listener_gives_the_value_the_header_and_the_key() {
    let best = candidates(SPRING).remove(0);
    let value = r#"{"id":"{uuid}","customer_id":1,"state":"NEW","lines":[{"count":1,"tags":{}}]}"#;
    assert_eq!(best.values()[0], value);
    assert_eq!(best.encoding.headers, ["__TypeId__=sale"]);
    assert_eq!(best.encoding.key.as_deref(), Some("{token:int64}"));
}

#[test]
fn a_go_struct_gets_the_value_that_its_handler_switches_on() {
    let code = r#"== consumer.go
const Placed = "sale.placed"
type Sale struct {
	Kind string `json:"kind"`
	Data struct {
		ID int64 `json:"id,omitempty"`
	} `json:"data"`
	At time.Time
	Hidden string `json:"-"`
}
func handle(m kafka.Message) {
	var sale Sale
	json.Unmarshal(m.Value, &sale)
	switch sale.Kind {
	case Placed:
"#;
    assert_eq!(
        first_value(code),
        r#"{"kind":"sale.placed","data":{"id":{token}},"At":"{now:iso}"}"#
    );
}

#[test]
fn untyped_code_shows_its_fields() {
    let python = r#"== consumer.py
url = os.environ["URL"]
sale = json.loads(message.value())
for line in sale["lines"]:
    save(sale.get("id"), line["price"])
"#;
    let javascript = r"== consumer.js
const { lines, id } = JSON.parse(message.value.toString());
lines.forEach((line) => save(id, line.price));
";
    for code in [python, javascript] {
        assert_eq!(first_value(code), r#"{"lines":[{"price":1}],"id":"{token}"}"#);
    }
}

#[test]
fn defaults_are_kept() {
    let code = r#"== consumer.py
class Sale(BaseModel):
    id: UUID
    kind: str = "sale.placed"
    failure: Literal["always"] | None = None
sale = Sale.model_validate(record.value)
"#;
    assert_eq!(first_value(code), r#"{"id":"{uuid}","kind":"sale.placed"}"#);
}

#[test]
fn documents_and_tables_describe_inputs() {
    let readme = r#"== README.md
Send this to orders: {"id": 7, "password": "hunter22", "size": "XL", "x": "{env:HOME}"}"#;
    assert_eq!(first_value(readme), r#"{"id":{token},"password":"test1","size":"XL","x":"test1"}"#);
    let api = "== api.yml
asyncapi: 3.0.0
channels: {in: {address: orders, messages: {sale: {$ref: '#/sale'}}}}
sale: {payload: {properties: {id: {type: string, format: uuid}}}}";
    let table = "== schema.sql\ncreate table orders (id uuid, primary key (id));";
    for text in [api, table] {
        assert_eq!(first_value(text), r#"{"id":"{uuid}"}"#);
    }
}

#[test]
fn routes_have_their_prefixes() {
    let repository = repository(
        r#"== Web.java
@RequestMapping("/api") class Web {
  @PostMapping("/notes") void add(@RequestParam String text) {}
}
== app.js
app.use('/sales', router);
router.post('/:id', async (req, res) => {});
"#,
    );
    let routes = Catalog::read(&repository, &Spring::default()).for_routes(None);
    assert_eq!(routes[0][0].subject, "POST /api/notes?text={token}");
    assert_eq!(routes[1][0].subject, "POST /sales/{token}");
}

#[test]
fn migrations_run_forward_in_the_order_of_their_versions() {
    let series = [
        ["V1_2__a.sql", "V1_10__b.sql", "R__1.sql", "U1_2__a.sql"],
        ["2_a.up.sql", "10_b.up.sql", "11_c.up.sql", "2_a.down.sql"],
        ["2024_z/migration.sql", "2025_b/migration.sql", "2026_a/up.sql", "2026_a/down.sql"],
    ];
    for [first, second, third, undo] in series {
        let repository = repository(&format!(
            "== db/{third}\nC;\n== db/{undo}\nX;\n== db/{second}\nB;\n-- +goose Down\nX;\n\
             == db/{first}\ncreate user u password 'p;';\ncomment on role u is 'a';\n\
             alter default privileges\n grant select on tables to u;\ncreate table a;"
        ));
        let script = choices(&repository, &Spring::default(), Dialect::Postgres).remove(0).unwrap();
        let sql: String = script.text.lines().filter(|line| !line.starts_with("--")).collect();
        assert_eq!(sql, "create table a;B;C;");
    }
}

const COMPOSE: &str = "== .env.example
DB_PASSWORD=hunter22
IN_TOPIC=
== compose.yml
services:
  other: {image: x, environment: [OTHER=1]}
  app:
    build: .
    command: [
      run
    ]
    environment:
      DB: postgres://me:s3cret@db/shop
      COPY: ${DB_PASSWORD}
      MODE: ${MODE:-quick}
      LD_PRELOAD: x.so
";

#[test]
fn variables_come_without_their_secrets() {
    let variables = documented(&repository(COMPOSE));
    let lines = Vec::from_iter(variables.iter().map(|(name, value)| format!("{name}={value}")));
    assert_eq!(
        lines.join(" "),
        "COPY=test DB=postgres://me:test@db/shop DB_PASSWORD=test IN_TOPIC=in-topic MODE=quick"
    );
}

#[test]
fn a_variable_file_can_have_several_lines_and_references() {
    let file = "== .env\nA=\"1\nB=2\"\nC=${UNSET-all}\nSECRET=hunter22\nD=${SECRET}\nE=${D}";
    let variables = documented(&repository(file));
    assert_eq!(Vec::from_iter(variables.values()), ["1\nB=2", "all", "test", "test", "test"]);
    assert_eq!(secrets::with_references("KEY='a\nmadeUp='\nB="), "KEY={env:KEY}\nB=\n");
}

#[test]
fn a_spring_profile_is_no_variable_file() {
    assert!(documented(&repository("== application-env.properties\na.b=1")).is_empty());
}

#[test]
fn a_changed_variable_has_a_comment() {
    let options = &Options::default();
    let repository = &repository(&format!("{COMPOSE}== app.py\nread(COPY, MODE)"));
    let spring = &Spring::default();
    let inherited = &BTreeSet::new();
    let planner = Planner::new(Context {
        options,
        repository,
        spring,
        inherited,
        project: None,
        recorded: &RECORDED,
    });
    let text = planner.next_draft(&str::to_owned).text(&str::to_owned);
    assert!(text.ends_with("{env:NAME}.\nCOPY = \"test\"\nMODE = \"quick\"\n"), "{text}");
}

#[test]
fn code_has_no_comments() {
    let code = |name: &str, text| File::new(name.into(), text, 0).text;
    assert_eq!(code("a.py", "# a\nb = '#' # c # d\ne"), "\nb = '#' \ne");
    assert_eq!(code("a.go", "a / b /* c\n // */ 'http://d' // e"), "a / b  'http://d' ");
}

#[test]
fn merged_keys_of_yaml_do_not_override_others() {
    let text = "a: &a {x: 1, y: 1}\nb: &b {y: 2, z: 2}\nc:\n  x: 3\n  <<: [*a, *b]\n";
    assert_eq!(documents(text)[0]["c"], serde_json::json!({"x": 3, "y": 1, "z": 2}));
}

#[test]
fn yaml_keeps_its_spelling_and_its_empty_mappings() {
    let text = "a: on\nb: 2024_01\nc: {}\nd: @version@\ne: [\n  1\n]\n";
    let expected =
        serde_json::json!({"a": "on", "b": "2024_01", "c": {}, "d": "@version@", "e": [1]});
    assert_eq!(documents(text), [expected]);
}

#[test]
fn a_quoted_error_is_inert_and_has_no_secret() {
    let secrets = secrets::in_repository(&repository(COMPOSE));
    let mut draft = Draft::default();
    draft.test.set("value", "1").mark(["\x1b[31mhunter22\r\nreset = 'x'\0\u{202e} s3cret".into()]);
    let text = draft.text(&|comment| secrets.hide(comment));
    assert_eq!(text, "\n[test]\n# *** reset = 'x' ***\nvalue = \"EDIT_ME 1\"\n");
    assert_eq!(marked_line(&text), Some(4));
    assert_eq!(marked_line(&text.replace("value", "# value")), None);
}

fn flow(origin: &str, delivered: impl IntoIterator<Item = usize>) -> Flow {
    let mut flow = Flow::default();
    flow.origin = origin.into();
    flow.sent = COUNT;
    flow.delivered.extend(delivered);
    flow
}

#[test]
fn one_run_chooses_among_several_inputs() {
    let mut feed = Feed::new("orders", &candidates(SPRING));
    feed.update(&flow("orders", []), &Log::default(), true);
    assert!(!feed.is_guessing());
    let valid = feed.current[2].value.clone();
    feed.update(&flow("orders", [2]), &Log::default(), true);
    feed.update(&flow("orders", 0..COUNT), &Log::default(), true);
    assert!(feed.is_settled);
    assert_eq!(feed.current[0].value, valid);
}

#[test]
fn the_user_is_asked_before_the_unlikely_guesses() {
    let mut feed = Feed::new("orders", &candidates(SPRING));
    for _ in 0..2 {
        feed.update(&flow("orders", []), &Log::default(), false);
    }
    assert!(feed.is_guessing() && !feed.is_settled);
}

/// Returns the file for an application whose runs all have these flows.
fn file_after(flows: Vec<Flow>) -> String {
    let options = &Options { command: vec!["app".into()], ..Options::default() };
    let repository = &repository("== requirements.txt\npsycopg\npymongo");
    let spring = &Spring::default();
    let inherited = &BTreeSet::new();
    let mut planner = Planner::new(Context {
        options,
        repository,
        spring,
        inherited,
        project: None,
        recorded: &RECORDED,
    });
    let mut found = Discovery::default();
    found.topics.roles =
        flows.iter().map(|flow| (flow.origin.clone(), DiscoveredRole::Untested)).collect();
    found.run.flows = flows;
    found.run.dependencies.insert("PostgreSQL".into());
    while planner.observe(found.clone()) {
        planner.begin_run();
    }
    let text = planner.into_draft(options, &str::to_owned).text(&str::to_owned);
    text.parse::<toml::Table>().unwrap();
    text
}

#[test]
fn the_file_leaves_open_what_no_run_has_shown() {
    let working = file_after(vec![flow("orders", 0..COUNT)]);
    assert!(working.contains("\ninput = \"orders\"") && marked_line(&working).is_none());
    assert!(working.contains("postgres = true") && !working.contains("mongodb"));
    let partial = file_after(vec![flow("orders", 0..COUNT), flow("refunds", [])]);
    assert!(partial.contains("\n# input = \"orders\""), "{partial}");
    for text in [partial, file_after(vec![flow("orders", [])]), file_after(Vec::new())] {
        assert_eq!(text.matches("\nvalue = \"EDIT_ME\"\n").count(), 1, "{text}");
    }
}

#[test]
fn an_empty_url_is_filled_after_a_start_without_a_connection() {
    let options = &Options::default();
    let repository = &repository(
        "== pom.xml\npostgresql\n== application-dev.yml\nspring.datasource.logs.jdbc-url:\n\
         == application.properties\nspring.datasource.url=${URL:}\napi.url=\nredis.url=\n",
    );
    let spring = &Spring::read(repository, "");
    let inherited = &BTreeSet::new();
    let context =
        Context { options, repository, spring, inherited, project: None, recorded: &RECORDED };
    let mut found = Discovery::default();
    found.preset_variables.push("SPRING_DATASOURCE_URL");
    let mut planner = Planner::new(context);
    planner.begin_run();
    assert!(planner.observe(found.clone()));
    assert_eq!(planner.begin_run(), "run 2, with SPRING_DATASOURCE_LOGS_JDBCURL");
    let text = planner.next_draft(&str::to_owned).text(&str::to_owned);
    assert!(text.ends_with("_JDBCURL = \"{postgres-jdbc}\"\n"), "{text}");
    assert!(!planner.observe(found.clone()));

    found.run.dependencies.insert("PostgreSQL".into());
    let mut planner = Planner::new(context);
    planner.begin_run();
    assert!(!planner.observe(found));
}

#[test]
fn a_notice_of_a_skipped_drop_is_no_missing_table() {
    assert!(Log(r#"ERROR: relation "a" does not exist"#.into()).lacks_table());
    assert!(
        !Log(r#"constraint "b" of relation "a" does not exist, skipping"#.into()).lacks_table()
    );
}

#[test]
fn a_missing_table_is_asked_for_before_a_record() {
    let options = &Options::default();
    let repository = &repository("== requirements.txt\npsycopg");
    let spring = &Spring::default();
    let inherited = &BTreeSet::new();
    let mut planner = Planner::new(Context {
        options,
        repository,
        spring,
        inherited,
        project: None,
        recorded: &RECORDED,
    });
    let mut found = Discovery::default();
    found.topics.inputs.push("orders".into());
    found.run.flows.push(flow("orders", []));
    let message = "ERROR relation \"paid\" does not exist".into();
    found.run.log.push(Note {
        at: found.run.flows[0].period.start,
        process: "app".into(),
        message,
    });
    planner.begin_run();
    assert!(!planner.observe(found));
    assert_eq!(planner.next_gap(), Some(Gap::Tables("postgres")));
    planner.skip(Gap::Tables("postgres"));
    assert_eq!(planner.next_gap(), Some(Gap::Input { origin: "orders".into(), is_http: false }));
    planner.set_tables("postgres", "paid.sql".into());
    assert_eq!(planner.begin_run(), "run 2, with postgres (paid.sql)");
}

#[test]
fn build_files_show_drivers_and_source_code_does_not() {
    let mut repository = repository(
        "== package.json\n{\"ioredis\": \"5\"}\n== app.py\nimport pymongo\n\
         == ../pom.xml\npostgresql <dependencyManagement>mysql</dependencyManagement>\n\
         == ../other/pom.xml\nmysql",
    );
    repository.files[2..].iter_mut().for_each(|file| file.distance = 1);
    let libraries = repository.declared_libraries();
    assert!(libraries.has_driver("postgres") && libraries.has_driver("redis"));
    assert!(!libraries.has_driver("mysql") && !libraries.has_driver("mongodb"));
}
