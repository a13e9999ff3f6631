//! The part of Docker's Engine API that Testcontainers uses. It runs no container: the ports of a
//! known image lead to a server of the trial, and a command in it succeeds without any effect.
//!
//! The paths and the fields are those of <https://docs.docker.com/reference/api/engine/>.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use std::{fs, thread};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use seedlog_proxy::{Incoming, Peer, Socket, http1, read_request};
use seedlog_stores::SqlSession;
use serde::Deserialize;
use serde_json::{Value, json};

use super::images::{ServerImage, is_unneeded};
use crate::process::lock;

/// The port exists only in the private network of the tests.
pub const PORT: u16 = 2375;
/// They lead Testcontainers to this API, and turn off the containers that it needs for itself.
pub const VARIABLES: [&str; 7] = [
    "DOCKER_HOST=tcp://127.0.0.1:2375",
    "DOCKER_TLS_VERIFY=",
    "DOCKER_CERT_PATH=",
    "TESTCONTAINERS_HOST_OVERRIDE=localhost",
    "TESTCONTAINERS_CONNECTION_MODE=docker_host",
    "TESTCONTAINERS_RYUK_DISABLED=true",
    "TESTCONTAINERS_CHECKS_DISABLE=true",
];
const API_VERSION: &str = "1.47";
/// The images of databases run the files in this directory when they start.
const INIT_DIRECTORY: &str = "/docker-entrypoint-initdb.d";
/// The image of Redpanda has a schema registry at this port.
const REGISTRY_PORT: &str = "8081/tcp";
/// Gives a new container an empty database, although all have the same server.
const EMPTY_POSTGRES: &str = "DO $$ DECLARE name text; BEGIN
    FOR name IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)'
    LOOP EXECUTE format('DROP SCHEMA %I CASCADE', name); END LOOP; END $$; CREATE SCHEMA public";

/// The servers of the trial, each by its [`ServerImage::key`].
#[derive(Default)]
pub struct Servers {
    pub ports: BTreeMap<&'static str, u16>,
    /// Those that have run the scripts of a container already.
    pub loaded_stores: BTreeSet<&'static str>,
    pub postgres: Option<Box<dyn SqlSession>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Config {
    image: String,
    labels: Value,
    env: Value,
    exposed_ports: Option<BTreeMap<String, Value>>,
    host_config: Value,
}

struct Container {
    config: Config,
    server: Option<ServerImage>,
    /// The SQL files in [`INIT_DIRECTORY`], by their paths.
    scripts: BTreeMap<PathBuf, String>,
    started: Option<SystemTime>,
}

#[derive(Default)]
pub struct State {
    servers: Servers,
    /// The ID of a container is its index.
    containers: Vec<Container>,
    pub requested_stores: BTreeMap<&'static str, Option<String>>,
    pub problems: Vec<String>,
}

pub struct Engine {
    pub state: Mutex<State>,
}

enum Response {
    Json(u16, Value),
    Empty(u16),
    /// The output of a container or a command.
    Lines(&'static [&'static str]),
}

impl Response {
    fn error(status: u16, message: &str) -> Response {
        Response::Json(status, json!({ "message": message }))
    }

    /// A client that attaches to a command asks for an upgrade of the connection.
    fn encode(&self, request: &Incoming) -> Vec<u8> {
        let mut content_type = "application/json";
        let (status, mut body) = match self {
            Response::Json(status, value) => (*status, format!("{value}\n").into_bytes()),
            Response::Empty(status) => (*status, Vec::new()),
            Response::Lines(lines) => {
                content_type = "application/vnd.docker.multiplexed-stream";
                (200, lines.iter().flat_map(|line| stdout_frame(line)).collect())
            }
        };
        let start = if http1::find(&request.headers, "upgrade").is_some() && status == 200 {
            "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp".into()
        } else {
            format!("{status} \r\nConnection: close\r\nContent-Length: {}", body.len())
        };
        if request.method == "HEAD" {
            body.clear();
        }
        // Docker's own client asks for the destination before it copies a file.
        let directory = BASE64_STANDARD.encode(json!({ "mode": 1_u32 << 31 }).to_string());
        let head = format!(
            "HTTP/1.1 {start}\r\nContent-Type: {content_type}\r\nApi-Version: {API_VERSION}\r\n\
             Ostype: linux\r\nX-Docker-Container-Path-Stat: {directory}\r\n\r\n"
        );
        [head.into_bytes(), body].concat()
    }
}

fn stdout_frame(line: &str) -> Vec<u8> {
    let length = u32::try_from(line.len() + 1).unwrap_or_default();
    [&[1, 0, 0, 0], &length.to_be_bytes(), line.as_bytes(), b"\n"].concat()
}

fn id_of(index: usize) -> String {
    // Clients shorten an ID to its first twelve digits.
    format!("{index:012}{:052}", 0)
}

fn is_init_script(path: &Path) -> bool {
    path.parent() == Some(Path::new(INIT_DIRECTORY))
        && path.extension().is_some_and(|extension| extension == "sql")
}

impl Container {
    /// Takes the SQL files from an archive that is copied to a directory.
    fn add_archive(&mut self, directory: &Path, archive: &[u8]) -> io::Result<()> {
        let mut unpacked = Vec::new();
        let is_gzip = flate2::read::GzDecoder::new(archive).read_to_end(&mut unpacked).is_ok();
        for entry in tar::Archive::new(if is_gzip { &unpacked } else { archive }).entries()? {
            let mut entry = entry?;
            let path: PathBuf = directory.join(entry.path()?).components().collect();
            if is_init_script(&path) {
                self.scripts.insert(path, io::read_to_string(&mut entry)?);
            }
        }
        Ok(())
    }

    /// Takes the SQL files from the files and directories that are mounted.
    fn add_mounts(&mut self) {
        let host = &self.config.host_config;
        let listed = |name: &str| host[name].as_array().cloned().unwrap_or_default();
        let (binds, mounts) = (listed("Binds"), listed("Mounts"));
        let binds = binds.iter().filter_map(|bind| {
            let mut parts = bind.as_str()?.split(':');
            parts.next().zip(parts.next())
        });
        let mounts =
            mounts.iter().filter_map(|it| it["Source"].as_str().zip(it["Target"].as_str()));
        for (source, target) in binds.chain(mounts) {
            let (source, target) = (Path::new(source), Path::new(target));
            let names = fs::read_dir(source).into_iter().flatten().flatten();
            let inside = names.map(|entry| (entry.path(), target.join(entry.file_name())));
            for (file, path) in inside.chain([(source.into(), target.into())]) {
                if is_init_script(&path)
                    && let Ok(bytes) = fs::read(file)
                {
                    self.scripts.insert(path, seedlog_text::decode_lossy(&bytes));
                }
            }
        }
    }

    /// Returns the SQL that the image would run at its start, if the container has any scripts.
    fn initial_data(&self, store: &str) -> Option<String> {
        let variable = |name: &str| {
            let mut all = self.config.env.as_array()?.iter().filter_map(Value::as_str);
            all.find_map(|assignment| assignment.strip_prefix(name)?.strip_prefix('='))
        };
        let is_identifier =
            |name: &&str| name.chars().all(|it| it.is_alphanumeric() || "_-".contains(it));
        let named = |name| variable(name).filter(is_identifier).filter(|it| *it != "postgres");
        let mut sql = String::new();
        if store == "postgres" {
            sql.extend(
                named("POSTGRES_USER").map(|name| format!("CREATE ROLE \"{name}\" SUPERUSER;\n")),
            );
            let create = |name| format!("CREATE DATABASE \"{name}\";\n\\connect \"{name}\"\n");
            sql.extend(named("POSTGRES_DB").map(create));
        } else {
            let database = named("MYSQL_DATABASE").or(named("MARIADB_DATABASE"));
            sql.extend(database.map(|name| format!("CREATE DATABASE `{name}`;\nUSE `{name}`;\n")));
        }
        sql.extend(self.scripts.values().flat_map(|script| [script, "\n;\n"]));
        (!self.scripts.is_empty()).then_some(sql)
    }

    fn port_names(&self) -> BTreeSet<&String> {
        let bound = self.config.host_config["PortBindings"].as_object().into_iter().flatten();
        let exposed = self.config.exposed_ports.iter().flat_map(BTreeMap::keys);
        exposed.chain(bound.map(|(name, _)| name)).collect()
    }

    fn describe(&self, id: &str, servers: &Servers) -> Value {
        let mut ports = serde_json::Map::new();
        let mut exposed = serde_json::Map::new();
        for name in self.port_names() {
            let name = if name.contains('/') { name.clone() } else { format!("{name}/tcp") };
            let server = match self.server {
                Some(ServerImage::Kafka) if name == REGISTRY_PORT => Some(ServerImage::Registry),
                server => server,
            };
            // A port without a server only has to be open.
            let port = server.and_then(|server| servers.ports.get(server.key())).unwrap_or(&PORT);
            let binding = json!([{ "HostIp": "0.0.0.0", "HostPort": port.to_string() }]);
            exposed.insert(name.clone(), json!({}));
            ports.insert(name, binding);
        }
        let is_running = self.started.is_some();
        let started = humantime::format_rfc3339(self.started.unwrap_or(SystemTime::UNIX_EPOCH));
        let Config { image, labels, env, .. } = &self.config;
        let network = json!({ "IPAddress": "127.0.0.1", "Gateway": "127.0.0.1", "NetworkID": "0" });
        json!({
            "Id": id,
            "Name": format!("/container-{}", &id[..12]),
            "Image": image,
            "Created": started.to_string(),
            "State": {
                "Status": if is_running { "running" } else { "exited" },
                "Running": is_running,
                "Paused": false,
                "ExitCode": 0,
                "StartedAt": started.to_string(),
                "FinishedAt": "0001-01-01T00:00:00Z",
                "Health": { "Status": "healthy" },
            },
            "Config": {
                "Hostname": "localhost",
                "Image": image,
                "Labels": labels.as_object().cloned().unwrap_or_default(),
                "Env": env,
                "ExposedPorts": exposed,
                "Tty": false,
            },
            "HostConfig": { "NetworkMode": "bridge", "PortBindings": ports },
            "NetworkSettings": { "Ports": ports, "Networks": { "bridge": network } },
        })
    }
}

impl State {
    fn refuse(&mut self, problem: String) -> Response {
        let response = Response::error(500, &problem);
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
        response
    }

    fn create(&mut self, body: &[u8]) -> Response {
        let Ok(config) = serde_json::from_slice::<Config>(body) else {
            return Response::error(400, "the body is not the configuration of a container");
        };
        let server = ServerImage::of(&config.image);
        if server.is_none() && !is_unneeded(&config.image) {
            let image = config.image;
            return self.refuse(format!(
                "`sim init` has no server for the image {image}; choose tests without it"
            ));
        }
        let mut container = Container { config, server, scripts: BTreeMap::new(), started: None };
        container.add_mounts();
        self.containers.push(container);
        Response::Json(201, json!({ "Id": id_of(self.containers.len() - 1), "Warnings": [] }))
    }

    fn start(&mut self, index: usize) -> Response {
        let server = self.containers[index].server;
        let mut others = self.containers.iter().filter(|other| other.server == server);
        let is_in_use = others.any(|other| other.started.is_some());
        let container = &mut self.containers[index];
        container.started = Some(SystemTime::now());
        let Some(ServerImage::Store(store)) = server else { return Response::Empty(204) };
        let is_loaded = self.servers.loaded_stores.contains(store);
        let sql = container.initial_data(store).filter(|_| !is_loaded);
        if sql.is_some() || !self.servers.ports.contains_key(store) {
            self.requested_stores.insert(store, sql);
            return Response::error(500, "`sim init` has to prepare this store first");
        } else if store == "postgres"
            && !(is_in_use || is_loaded)
            && let Some(session) = &mut self.servers.postgres
            && let Err(error) = session.execute(EMPTY_POSTGRES)
        {
            return self.refuse(format!("PostgreSQL cannot be emptied for a container: {error}"));
        }
        Response::Empty(204)
    }

    fn respond_for_container(&mut self, id: &str, action: &str, request: &Incoming) -> Response {
        let index = id.get(..12).and_then(|digits| digits.parse::<usize>().ok());
        let Some(index) = index.filter(|index| *index < self.containers.len()) else {
            return Response::error(404, "No such container");
        };
        let container = &mut self.containers[index];
        match (request.method.as_str(), action) {
            ("GET", "json") => Response::Json(200, container.describe(id, &self.servers)),
            ("GET", "logs") => Response::Lines(container.server.map_or(&[], ServerImage::log)),
            ("POST", "start") => self.start(index),
            ("POST", "exec") => Response::Json(201, json!({ "Id": id })),
            ("POST", "wait") => Response::Json(200, json!({ "StatusCode": 0 })),
            ("POST", "stop" | "kill") | ("DELETE", "") => {
                container.started = None;
                Response::Empty(204)
            }
            ("HEAD", "archive") => Response::Empty(200),
            ("PUT", "archive") => {
                let mut parameters = request.target.split(['?', '&']);
                let path = parameters.find_map(|it| it.strip_prefix("path=")).unwrap_or("/");
                let path = percent_decode_str(path).decode_utf8_lossy();
                match container.add_archive(Path::new(&*path), &request.body) {
                    Ok(()) => Response::Empty(200),
                    Err(error) => self.refuse(format!("a file for {path} is unreadable: {error}")),
                }
            }
            (method, action) => self.refuse_request(method, &format!("/containers/ID/{action}")),
        }
    }

    fn refuse_request(&mut self, method: &str, path: &str) -> Response {
        self.refuse(format!("`sim init` runs no containers, and so has no `{method} {path}`"))
    }

    fn respond(&mut self, request: &Incoming) -> Response {
        let path = request.target.split('?').next().unwrap_or_default();
        let segments = path.split('/').skip(1).skip_while(|first| first.starts_with("v1."));
        let bridge = || {
            let addresses =
                json!({ "Config": [{ "Gateway": "127.0.0.1", "Subnet": "127.0.0.0/8" }] });
            json!({ "Id": "0", "Name": "bridge", "Driver": "bridge", "IPAM": addresses })
        };
        let found = match (request.method.as_str(), &Vec::from_iter(segments)[..]) {
            (_, ["_ping"]) => return Response::Empty(200),
            ("POST", [_, "prune"]) => json!({}),
            ("POST", ["containers", "create"]) => return self.create(&request.body),
            ("GET", ["containers" | "images", "json"]) => json!([]),
            (_, ["containers", id]) => return self.respond_for_container(id, "", request),
            (_, ["containers", id, action]) => {
                return self.respond_for_container(id, action, request);
            }
            ("POST", ["exec", _, "start"]) => return Response::Lines(&[]),
            ("GET", ["exec", _, "json"]) => json!({ "Running": false, "ExitCode": 0 }),
            ("GET", ["version" | "info"]) => engine_facts(),
            ("POST", ["images", "create"]) => json!({ "status": "Image is up to date for all" }),
            ("GET", ["images", .., "json"]) => json!({
                "Id": format!("sha256:{}", id_of(0)),
                "Created": "2020-01-01T00:00:00Z",
                "Os": "linux",
                "Architecture": ARCHITECTURE,
                "Config": { "ExposedPorts": {}, "Labels": {} },
            }),
            ("GET", ["networks"]) => json!([bridge()]),
            ("POST", ["networks", "create"]) => return Response::Json(201, bridge()),
            ("GET", ["networks", _]) => bridge(),
            ("POST", ["networks", ..]) => json!({}),
            ("DELETE", _) => return Response::Empty(204),
            (method, _) => return self.refuse_request(method, path),
        };
        Response::Json(200, found)
    }
}

const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// Returns the fields of both `/version` and `/info`.
fn engine_facts() -> Value {
    json!({
        "Version": "27.0.0",
        "ServerVersion": "27.0.0",
        "ApiVersion": API_VERSION,
        "MinAPIVersion": "1.24",
        "OperatingSystem": "seedlog",
        "Os": "linux",
        "OSType": "linux",
        "Arch": ARCHITECTURE,
        "Architecture": std::env::consts::ARCH,
        "IndexServerAddress": "localhost",
        "MemTotal": 0,
        "NCPU": 1,
        "Labels": [],
        "Runtimes": {},
    })
}

impl Engine {
    pub fn new(servers: Servers) -> Arc<Engine> {
        Arc::new(Engine { state: Mutex::new(State { servers, ..State::default() }) })
    }

    /// Responds to one request, on another thread.
    pub fn accept(self: Arc<Engine>, client: TcpStream) {
        thread::spawn(move || -> io::Result<()> {
            let mut client = Peer::new(Arc::new(Socket::tcp(client)?));
            let request = read_request(&mut client)?;
            tracing::debug!(request.method, request.target, "a request for Docker");
            client.output = lock(&self.state).respond(&request).encode(&request);
            client.flush()
        });
    }
}
