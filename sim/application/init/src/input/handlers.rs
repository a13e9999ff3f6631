//! Finds the code that receives records and HTTP requests.

use seedlog_text::contains_any;

use crate::hints::spring::Spring;
use crate::repository::{File, Repository};
use crate::text::{after, capture, capture_all, distinct, group, has_word, head, regex, tail};

/// A piece of code that probably names the type of an input.
#[derive(Clone)]
pub struct Handler<'a> {
    pub file: &'a File,
    /// The code in which the first type is the likeliest.
    pub code: String,
    /// The code around it, which may name the topic.
    pub context: String,
}

pub struct Endpoint<'a> {
    /// The method and the template of the path.
    pub request: String,
    pub handler: Option<Handler<'a>>,
}

/// Returns whether a file may take part in consuming records.
pub fn is_consumer(file: &File) -> bool {
    has_word(&file.location(), "consumer consumers listener listeners subscriber worker processor")
        || contains_any(
            &file.text,
            "KafkaListener Consumer KStream eachMessage eachBatch EventPattern MessagePattern \
             ReadMessage FetchMessage kafka.Message kgo.Record .subscribe @Incoming \
             .agent( Function<",
        )
}

fn decodes_records(file: &File) -> bool {
    file.text.contains("Unmarshal(")
        && !has_word(&file.location(), "storage repository repo cache redis postgres db config")
}

/// Returns the line that declares the variable into which Go code decodes.
fn go_target<'a>(before: &'a str, call: &str) -> Option<&'a str> {
    let variable = capture(regex!(r"^.*?(?:&|, )(\w+)\)"), call)?;
    let forms = [format!("var {variable} "), format!("\t{variable} := ")];
    before.lines().rev().find(|line| forms.iter().any(|form| line.contains(form)))
}

pub fn of_records<'a>(repository: &'a Repository, spring: &Spring) -> Vec<Handler<'a>> {
    let marker = regex!(
        r"@(Kafka(Listener|Handler)|StreamListener|Incoming|EventPattern|MessagePattern)\b",
        r"|\b(Consumer|Function|KStream|ConsumerRecords?|ConsumerFactory|KafkaReceiver)<",
        r"|\.(subscriber|agent|readValue|fromJson|Unmarshal|parseFrom|ParseFromString|parse_\w+)\(",
        r"|JSON\.parse|model_validate|from_(json|dict)|\(\*\*|value_type|Deserialize<|from_slice"
    );
    let mut handlers = Vec::new();
    for file in repository.own_code().filter(|file| is_consumer(file) || decodes_records(file)) {
        for found in marker.find_iter(&file.text) {
            let start = file.text[..found.start()].rfind('\n').map_or(0, |at| at + 1);
            let before = tail(&file.text[..start], 1_500);
            let code = head(&file.text[start..], 500);
            let is_annotation = found.as_str().starts_with('@');
            let context = if is_annotation {
                code.split("{\n").next().unwrap_or(code).into()
            } else {
                let function =
                    before.rsplit_once("\nfunc ").map_or(tail(before, 200), |parts| parts.1);
                [head(function, 200), head(code, 150)].concat()
            };
            let code = go_target(before, code).unwrap_or(code).into();
            handlers.push(Handler { file, code, context: spring.expand(&context) });
        }
    }
    handlers
}

/// Joins the parts of a path, and puts the token in its parameters.
fn path(parts: &[&str]) -> String {
    let segments = parts.iter().flat_map(|part| part.split('/')).filter(|part| !part.is_empty());
    let segments =
        segments.map(|part| if part.starts_with(['{', ':', '<']) { "{token}" } else { part });
    format!("/{}", segments.collect::<Vec<_>>().join("/"))
}

/// Returns the routes of a controller of Spring, JAX-RS or NestJS.
fn annotated<'a>(file: &'a File, base: &str) -> Vec<Endpoint<'a>> {
    let class = regex!(r#"@(?:RequestMapping|Controller|Path)\([^)"']*["']([^"']*)"#);
    let prefix = capture(class, file.text.split("class ").next().unwrap_or("")).unwrap_or("");
    let method = regex!(
        r"@(Post|POST|Get)(?:Mapping)?\b(?:\s*(?:@Path)?\(\s*(?:",
        r#"(?:value|path) *= *)?\{?["']([^"']*))?"#
    );
    let parameter =
        regex!(r#"@RequestParam(?:\([^)"]*"(\w+)"|(?:\([^)]*\))? +(?:final )?\w+ +(\w+))"#);
    let mut endpoints = Vec::new();
    for found in method.captures_iter(&file.text) {
        let code = head(after(&found, &file.text), 900).split("Mapping").next().unwrap_or("");
        if &found[1] == "Get" && !contains_any(code, ".send .publish .produce .emit") {
            continue;
        }
        let query: Vec<String> =
            capture_all(parameter, code).map(|name| format!("{name}={{token}}")).collect();
        let path = path(&[base, prefix, group(&found, 2)]);
        let request = format!("{} {path}?{}", found[1].to_uppercase(), query.join("&"));
        let body = regex!("@(Request)?Body").splitn(code, 2).last().unwrap_or(code);
        let handler = Some(Handler { file, code: body.into(), context: code.into() });
        endpoints.push(Endpoint { request: request.trim_end_matches('?').into(), handler });
    }
    endpoints
}

/// Returns the function that a route names as its last argument.
fn named_handler<'a>(repository: &'a Repository, arguments: &str) -> Option<Handler<'a>> {
    let name = capture(regex!(r"^.*?(\w+)(?:\([\w, ]*\))?\)+(?:;|\.Methods.*)?\n"), arguments)?;
    let definition = regex!(r"^(?:\(.*\{\n| *= *(?:async|\(|function))");
    let mut uses = repository.own_code().flat_map(|file| {
        let rests = file.text.match_indices(name).map(|found| &file.text[found.0 + name.len()..]);
        rests.map(|rest| head(rest, 900)).map(move |code| Handler {
            file,
            code: code.into(),
            context: code.into(),
        })
    });
    uses.find(|handler| {
        definition.is_match(&handler.code) && contains_any(&handler.code, "Bind Body body")
    })
}

/// Returns the routes that a file adds to a router, under each prefix that they may have.
fn registered<'a>(
    repository: &'a Repository,
    file: &'a File,
    mounts: &[&str],
) -> Vec<Endpoint<'a>> {
    let route = regex!(
        r#"(\w+)\.(post|POST|Post|MapPost|route|HandleFunc)\(\s*["'](?:POST )?(/[^"' ]*|)["']"#
    );
    let local = regex!(
        r#"(?:Router|Blueprint)\([^)]*prefix *= *["']([^"']+)|(?:Group|Route|PathPrefix)\("([^"]+)"#
    );
    let mut endpoints = Vec::new();
    for found in route.captures_iter(&file.text) {
        let rest = after(&found, &file.text);
        let line = rest.lines().next().unwrap_or("").to_lowercase();
        if (&found[2] == "route" || line.contains("methods")) && !line.contains("post") {
            continue;
        }
        let code = head(rest, 900);
        let inline = || {
            let parameters = code.split_once("def ").map_or(code, |parts| parts.1);
            Handler { file, code: parameters.into(), context: code.into() }
        };
        let named = if file.has_extension("py") { None } else { named_handler(repository, code) };
        let handler = named.unwrap_or_else(inline);
        let groups = capture_all(local, &file.text[..file.text.len() - rest.len()]);
        let groups: Vec<&str> = groups.collect();
        let own = distinct(groups.first().into_iter().chain(groups.last()).copied()).join("/");
        let mut prefixes = if &found[1] == "app" { Vec::new() } else { mounts.to_vec() };
        prefixes.sort_by_key(|mount| crate::text::shared_words(mount, &file.location()) == 0);
        for mount in prefixes.into_iter().take(1).chain([""]) {
            let mut request = format!("POST {}", path(&[mount, &own, &found[3]]));
            if found[3].ends_with('/') && !request.ends_with('/') {
                request.push('/');
            }
            endpoints.push(Endpoint { request, handler: Some(handler.clone()) });
        }
    }
    endpoints
}

/// Returns the routes that may lead to a record.
pub fn of_requests<'a>(repository: &'a Repository, spring: &Spring) -> Vec<Endpoint<'a>> {
    let mount = regex!(
        r#"(?:\.use\(|\.Mount\(|(?:include_router|register\w*)\([^)]*prefix *[=:] *)["'](/[^"']*)"#
    );
    let global = regex!(r#"setGlobalPrefix\(["']([^"']+)"#);
    let files = repository.code_with(".use( .Mount( prefix");
    let mounts: Vec<&str> = files.flat_map(|file| capture_all(mount, &file.text)).collect();
    let base = spring.get("servlet.context-path").or_else(|| spring.get("webflux.base-path"));
    let base = base.as_deref().or_else(|| {
        repository.code_with("setGlobalPrefix").find_map(|file| capture(global, &file.text))
    });
    let mut endpoints = Vec::new();
    for file in repository.own_code().filter(|file| !file.text.contains("@FeignClient")) {
        if contains_any(&file.text, "@Post @POST @Get") {
            endpoints.extend(annotated(file, base.unwrap_or("")));
        }
        if contains_any(&file.text, ".post( .POST( .Post( .MapPost( .route( .HandleFunc(") {
            endpoints.extend(registered(repository, file, &mounts));
        }
    }
    let unrelated = "health healthz ready metrics login logout swagger search ping";
    endpoints.retain(|endpoint| !has_word(&endpoint.request, unrelated));
    endpoints
}
