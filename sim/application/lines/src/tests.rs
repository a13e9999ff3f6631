//! Each source here marks its lines. `#s` ran at the start, `#i` ran for an input, `#f` ran after a
//! fault, and `#-` has a probe that never ran.

use std::sync::Arc;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_judge::lines::{Lines, Unrecorded};

use crate::{Field, HandlingCode, Item, Outline, Place, Program, Reach, log};

fn at(millis: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(millis)
}

struct Case {
    program: Program,
    normal: Lines,
    failing: Lines,
    code: HandlingCode,
}

impl Case {
    fn new(path: &str, marked: &str) -> Case {
        let mut source = String::new();
        let [mut normal_log, mut fault_log] = [String::new(), String::new()];
        for (number, line) in (1..).zip(marked.lines()) {
            let (text, mark) = line.rsplit_once(" #").unwrap_or((line, ""));
            source.extend([text, "\n"]);
            match mark {
                "s" => normal_log += &format!("line\t{number}\t1\t{path}\n"),
                "i" => normal_log += &format!("line\t{number}\t10\t{path}\n"),
                "f" => fault_log += &format!("line\t{number}\t20\t{path}\n"),
                _ => {}
            }
            if !mark.is_empty() {
                normal_log += &format!("lines\t{number}\t{path}\n");
            }
        }
        let mut normal = Lines::default();
        log::read(&mut normal, &normal_log, &at);
        let mut failing = normal.clone();
        log::read(&mut failing, &fault_log, &at);
        let mut program = Program::default();
        program.add(path, Arc::new(Outline::new(path, &source).unwrap()));
        let code = HandlingCode::new(&program, &normal, at(10));
        Case { program, normal, failing, code }
    }

    fn reach(&self) -> Reach {
        Reach::new(&self.program, &self.code, &self.failing)
    }

    fn event_types(&self, path: &str, value: &str) -> Vec<String> {
        let fields = [Field { path: path.into(), value: value.into() }];
        let types = self.program.unreached_event_types(&fields, &self.code, &self.normal);
        types.iter().map(|it| format!("{}@{}", it.field.value, it.place.line)).collect()
    }

    fn handlers(&self) -> Vec<u32> {
        let places = self.program.new_handlers(&self.failing, &self.normal, &(at(15)..=at(30)));
        places.into_iter().map(|place| place.line).collect()
    }
}

fn line(place: Option<Place>) -> Option<u32> {
    place.map(|place| place.line)
}

fn describe(items: &[Item]) -> Vec<String> {
    let describe = |Item { place, function, has_run }: &Item| {
        format!(
            "{}{}@{}",
            if *has_run { "" } else { "!" },
            function.as_deref().unwrap_or(""),
            place.line
        )
    };
    items.iter().map(describe).collect()
}

const PYTHON: &str = r#"def connect(): #s
    try: #s
        return Producer() #s
    except OSError: #-
        pass #-
def publish(event): #s
    try: #i
        producer.produce("postings", event) #i
    except BufferError as error: #f
        log(error) #f
def refund(event): #s
    producer.produce( #-
        "refunds", event) #-
def report(): #s
    print("another feature") #-
producer = connect() #s
while True: #s
    record = consumer.poll(1) #s
    if record.error(): #i
        raise SystemExit(record.error()) #-
    if event["type"] == "charge": #i
        publish(event) #i
    elif event["type"] in ("refund", "return") and event["zone"] == "EU": #-
        refund(event) #-
    database.commit() #i
    consumer.commit(record) #i"#;

#[test]
fn only_the_code_for_inputs_is_counted() {
    let reach = Case::new("app.py", PYTHON).reach();
    assert_eq!(describe(&reach.functions), ["publish@6", "!refund@11"]);
    assert_eq!(describe(&reach.error_branches), ["publish@9", "!@19"]);
    assert_eq!(reach.files[0].missed, [12, 13, 20, 23, 24]);
    assert_eq!(reach.files[0].ran, [7, 8, 9, 10, 18, 19, 21, 22, 25, 26]);
}

#[test]
fn every_handler_that_may_have_dropped_an_input_is_named() {
    let source = "for order in consumer: #s
    try: #i
        store(order) #i
    except OSError: #f
        log(order) #f
    try: #i
        award(order) #i
    except OSError: #f
        log(order) #f";
    assert_eq!(Case::new("app.py", source).handlers(), [8, 4]);
}

#[test]
fn python_has_its_event_types_and_places() {
    let case = Case::new("app.py", PYTHON);
    assert_eq!(case.event_types("type", "charge"), ["refund@23", "return@23"]);
    assert_eq!(case.event_types("kind", "charge"), ["refund@23", "return@23"]);
    assert!(case.event_types("currency", "EUR").is_empty());
    assert_eq!(case.handlers(), [9]);
    assert_eq!(line(case.program.commit(&case.normal)), Some(26));
    assert_eq!(line(case.program.send_to("postings", &["postings"], &case.normal)), Some(8));
    assert_eq!(case.program.send_to("audit", &["postings", "audit"], &case.normal), None);
}

#[test]
fn a_field_that_the_inputs_lack_is_found() {
    let case = Case::new("app.py", &PYTHON.replace("publish(event) #i", "publish(event) #-"));
    let field = case.program.missing_field(&case.code, &case.normal).unwrap().field;
    assert_eq!((&*field.path, &*field.value), ("type", "charge"));
    let case = Case::new("app.py", PYTHON);
    let field = case.program.missing_field(&case.code, &case.normal);
    assert!(field.is_none());
}

#[test]
fn a_table_of_handlers_has_event_types() {
    let case = Case::new(
        "app.py",
        r#"class Kind(Enum): #s
    REFUND = "payment.refund" #s
def charge(event): #s
    save(event) #i
def refund(event): #s
    save(event) #-
SIDES = {"charge": "credit", "fee": "debit"} #s
HANDLERS = {"charge": charge, Kind.REFUND.value: refund} #s"#,
    );
    assert_eq!(case.event_types("type", "charge"), ["payment.refund@8"]);
}

#[test]
fn a_handler_that_nothing_calls_by_name_is_counted_with_its_neighbor() {
    let case = Case::new(
        "app.py",
        r#"def connect(): #s
    return Producer() #-
@app.on("charge") #s
def charge(event): #s
    save(event) #i
@app.on("refund") #s
def refund(event): #s
    save(event) #-
if remote: #s
    connect() #-"#,
    );
    assert_eq!(case.event_types("type", "charge"), ["refund@6"]);
    assert_eq!(describe(&case.reach().functions), ["charge@4", "!refund@7"]);
}

#[test]
fn a_write_has_a_place_unless_there_are_distant_ones() {
    let source = r#"ADD = "INSERT INTO orders VALUES (?)" #s
db.execute("CREATE TABLE orders (id)") #s
db.execute(ADD, order) #i
wait() #i
db.execute("DELETE FROM carts") #-"#;
    let case = Case::new("app.py", source);
    assert_eq!(line(case.program.sql_write(&case.normal)), Some(3));
    let case = Case::new("app.py", &source.replace("#-", "#i"));
    assert_eq!(case.program.sql_write(&case.normal), None);
}

#[test]
fn the_methods_of_an_object_are_event_types() {
    let case = Case::new(
        "app.js",
        "const handlers = { #s
  charge: async (event) => { await save(event) }, #i
  async refund(event) {
    await save(event) #-
  },
}",
    );
    assert_eq!(case.event_types("type", "charge"), ["refund@3"]);
}

#[test]
fn prefixes_and_the_elements_of_a_constant_are_event_types() {
    let case = Case::new(
        "app.js",
        "const CREDITED = new Set(['cancel', 'refund']) #s
function handle(event) {
  if (event.type === 'charge') { #i
    save(event) #i
  } else if (event.type.startsWith('return.')) { #-
    save(event) #-
  } else if (CREDITED.has(event.type)) { #-
    save(event) #-
  }
}",
    );
    assert_eq!(case.event_types("type", "charge"), ["return.@5", "cancel@7", "refund@7"]);
}

#[test]
fn typescript_names_the_catch_that_does_not_throw() {
    let case = Case::new(
        "consumer.ts",
        r#"enum Types { Created = 'USER_CREATED', Deleted = 'USER_DELETED' }
export class Consumer {
  async start(): Promise<void> {
    await this.consumer.run({ #s
      eachMessage: async ({ message }) => {
        try { #i
          await this.handle(JSON.parse(message.value)); #i
        } catch (error) {
          this.logger.error(`failed: ${error}`); #f
        }
      },
    });
  }
  private async handle(event: Event): Promise<void> {
    try { #i
      switch (event.eventType) { #i
        case Types.Created:
          return await this.save(event); #i
        case 'USER_UPDATED':
        case Types.Deleted: {
          return this.remove(event).catch((error) => { #-
            this.failures += 1; #-
          });
        }
      }
    } catch (error) {
      if (!error) #f
        return; #-
      throw error; #f
    }
  }
}"#,
    );
    assert_eq!(case.handlers(), [8]);
    assert_eq!(
        case.event_types("eventType", "USER_CREATED"),
        ["USER_UPDATED@19", "USER_DELETED@20"]
    );
    let reach = case.reach();
    assert_eq!(describe(&reach.functions), ["handle@14", "eachMessage@5"]);
    assert_eq!(describe(&reach.error_branches), ["eachMessage@8", "!handle@21", "handle@26"]);
}

#[test]
fn go_counts_the_loop_of_main() {
    let case = Case::new(
        "main.go",
        r#"const Refund Kind = "refund"
func (s *Service) store(e map[string]interface{}) (int, error) {
	if _, err := s.db.Exec(q, e); err != nil { #i
		return 0, err #f
	}
	return 1, nil #i
}
func main() {
	if err != nil { #s
		log.Fatal(err) #-
	}
	for { #s
		switch e.Type { #i
		case "charge": #i
			if _, err := s.store(e); err == nil { #i
				producer.Input() <- output #i
			} else {
				log.Print(err) #f
			}
		case Refund: #-
			continue #-
		}
		session.MarkMessage(m, "") #i
	}
}"#,
    );
    assert_eq!(describe(&case.reach().error_branches), ["main@17", "store@3"]);
    assert_eq!(case.handlers(), [17]);
    assert_eq!(case.event_types("type", "other"), ["refund@20"]);
    assert_eq!(line(case.program.send_to("out", &["out"], &case.normal)), Some(16));
    assert_eq!(line(case.program.commit(&case.normal)), Some(23));
}

#[test]
fn java_has_methods_lambdas_and_enumerations() {
    let case = Case::new(
        "Billing.java",
        r#"class Billing {
    private static final String AUDIT = "audit";
    @KafkaListener(topics = "orders")
    public void listen(@Payload Order order)
            throws Exception {
        switch (order.getKind()) { #i
            case NEW -> {
                template.send(AUDIT, order); #i
                template.send("invoices", order).whenComplete((result, ex) -> { #i
                    if (ex != null) { #i
                        log.warn("not sent", ex); #f
                    }
                });
            }
            case CANCELED -> {
                cancel(order); #-
            }
        }
    }
}"#,
    );
    assert_eq!(describe(&case.reach().functions), ["listen@4"]);
    assert_eq!(case.event_types("kind", "NEW"), ["CANCELED@15"]);
    assert_eq!(case.handlers(), [10]);
    let send = |topic| line(case.program.send_to(topic, &["audit", "invoices"], &case.normal));
    assert_eq!([send("audit"), send("invoices")], [Some(8), Some(9)]);
}

#[test]
fn two_sends_that_may_have_the_same_topic_give_no_place() {
    let case = Case::new("app.py", "producer.send(first, a) #i\nproducer.send(second, b) #i");
    assert_eq!(case.program.send_to("out", &["out"], &case.normal), None);
}

#[test]
fn one_known_send_is_not_taken_for_two_topics() {
    let send = |source, topic| {
        let case = Case::new("app.py", source);
        line(case.program.send_to(topic, &["kept", "deleted"], &case.normal))
    };
    assert_eq!(send("one_producer.send(a) #i\nother.notify(b) #i", "deleted"), None);
    let named = "def keep(a):\n  one_producer.send(a) #i\n\
        def send_deleted(b):\n  other_producer.send_json(b) #i";
    assert_eq!([send(named, "kept"), send(named, "deleted")], [Some(2), Some(4)]);
}

#[test]
fn reading_the_committed_offsets_is_no_commit() {
    let case = Case::new("app.py", "consumer.committed(partitions) #i\nconsumer.commit() #i");
    assert_eq!(line(case.program.commit(&case.normal)), Some(2));
}

#[test]
fn a_log_may_end_in_the_middle_of_an_entry() {
    let mut lines = Lines::default();
    let text = "lines\t1,2\ta.py\nold-java\t17\nline\t1\t9\ta.py\nline\t1\t5\ta.py\nline\t2\t7\ta";
    log::read(&mut lines, text, &at);
    assert_eq!(lines.files["a.py"].lines.0[&1].unwrap().at, at(5));
    assert!(lines.unrecorded.contains(&Unrecorded::OldJava { version: "17".into() }));
    assert_eq!(
        Reach::lcov(&lines),
        "TN:seedlog\nSF:a.py\nDA:1,1\nDA:2,0\nLF:2\nLH:1\nend_of_record\n"
    );
}

#[test]
fn a_source_that_was_edited_after_the_build_does_not_fit() {
    let case = Case::new("app.py", PYTHON);
    let fits =
        |text: &str| Outline::new("app.py", text).unwrap().fits(&case.normal.files["app.py"]);
    assert!(fits(PYTHON));
    assert!(!fits(&PYTHON.replace('\n', "\n\n")));
}

#[test]
fn no_part_of_a_source_makes_an_outline_panic() {
    let sources = [
        PYTHON,
        include_str!("../probes/lines.cjs"),
        include_str!("../probes/jvm/seedlog/Agent.java"),
    ];
    for (source, step) in sources.into_iter().zip([7, 61, 61]) {
        for at in (0..source.len()).step_by(step) {
            for path in ["a.py", "a.go", "a.ts", "a.java", "a.kt"] {
                let (start, end) = source.split_at(at);
                assert!(Outline::new(path, start).and(Outline::new(path, end)).is_some());
            }
        }
    }
}
