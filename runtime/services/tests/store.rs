//! Checks that the Redis store responds like the simulator's in-memory store.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use seedlog::message::store::{Apply, Change, Fence, StoreRequest, StoreResponse};
use seedlog_runtime::{Memory, Redis, Store};

/// A `redis-server` process with persistence disabled.
pub struct Server {
    process: Child,
    pub url: String,
    dir: PathBuf,
}

impl Server {
    pub fn start() -> Option<Self> {
        let port = crate::free_port().to_string();
        let dir = std::env::temp_dir().join(format!("seedlog-redis-{port}"));
        std::fs::create_dir_all(&dir).expect("the directory is created");
        let mut command = Command::new("redis-server");
        command.args(["--port", &port, "--bind", "127.0.0.1", "--save", "", "--dir"]).arg(&dir);
        let Ok(process) = command.stdout(Stdio::null()).spawn() else {
            let _ = std::fs::remove_dir(&dir);
            crate::skip("redis-server");
            return None;
        };
        let url = format!("redis://127.0.0.1:{port}");
        let server = Server { process, url, dir };
        let started = Instant::now();
        while TcpStream::connect(format!("127.0.0.1:{port}")).is_err() {
            assert!(started.elapsed() < Duration::from_secs(20), "Redis is listening");
            std::thread::sleep(Duration::from_millis(10));
        }
        Some(server)
    }

    fn run(&self, command: &str) {
        let at = self.url.strip_prefix("redis://").expect("the URL has a scheme");
        let mut stream = TcpStream::connect(at).expect("Redis is listening");
        stream.write_all(format!("{command}\r\n").as_bytes()).expect("the command is sent");
        let mut response = [0; 5];
        stream.read_exact(&mut response).expect("Redis responds");
        assert_eq!(&response, b"+OK\r\n");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn key() -> impl Strategy<Value = Arc<str>> {
    prop::sample::select(vec!["balance:ann", "balance:bob", "balance:zoë \n"]).prop_map(Into::into)
}

fn fence() -> impl Strategy<Value = Fence> {
    let scope = prop::sample::select(vec!["in-0", "in-1"]);
    (scope, 0..4_i64).prop_map(|(scope, token)| Fence { scope: scope.into(), token })
}

fn request() -> impl Strategy<Value = StoreRequest> {
    let large = prop::sample::select(vec![1 << 53, i64::MAX, i64::MIN]);
    let amount = prop_oneof![8 => -20..20_i64, 1 => large, 1 => any::<i64>()];
    let change = (key(), amount, prop::option::of(-5..5_i64))
        .prop_map(|(key, delta, floor)| Change { key, delta, floor });
    let once = prop::option::of((0..30).prop_map(|id: i32| id.to_string().into()));
    let changes = prop::collection::vec(change, 0..4);
    let fenced = || prop::option::weighted(0.2, fence());
    let apply = (once, changes, fenced()).prop_map(|(once, changes, fence)| {
        StoreRequest::Apply(Apply { request: "r".into(), by: "x1".into(), once, changes, fence })
    });
    let put = (key(), -9..9_i64, fenced()).prop_map(|(key, value, fence)| StoreRequest::Put {
        request: "r".into(),
        by: "x1".into(),
        key,
        value,
        fence,
    });
    let scopes = vec!["in-0".into(), "in-1".into(), "in-2".into()];
    prop_oneof![
        6 => apply,
        1 => put,
        2 => key().prop_map(|key| StoreRequest::Get { key }),
        1 => Just(StoreRequest::Tokens { scopes }),
        2 => prop::collection::vec(fence(), 1..3).prop_map(|fences| StoreRequest::Claim { fences }),
    ]
}

#[test]
fn redis_matches_the_simulated_store() {
    let Some(server) = Server::start() else { return };
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let _inside = runtime.enter();
    let config = ProptestConfig { cases: 100, failure_persistence: None, ..Default::default() };
    proptest!(config, |(requests in prop::collection::vec(request(), 1..60))| {
        server.run("FLUSHALL");
        let memory = Memory::default();
        let redis = Redis::open(&server.url).expect("the URL is valid");
        for request in requests {
            let (one, other) = runtime.block_on(async {
                tokio::join!(memory.ask(request.clone()), redis.ask(request.clone()))
            });
            prop_assert_eq!(one.as_ref(), other.as_ref(), "{:?}", request);
        }
    });
}

fn add(delta: i64) -> StoreRequest {
    let changes = vec![Change { key: "balance:ann".into(), delta, floor: None }];
    StoreRequest::Apply(Apply {
        request: "r".into(),
        by: "x1".into(),
        once: None,
        changes,
        fence: None,
    })
}

#[tokio::test]
async fn a_balance_is_exact_and_an_overflow_is_refused() {
    let Some(server) = Server::start() else { return };
    let redis = Redis::open(&server.url).expect("the URL is valid");
    assert_eq!(redis.ask(add(1 << 53)).await, Ok(StoreResponse::Applied(vec![1 << 53])));
    assert_eq!(redis.ask(add(1)).await, Ok(StoreResponse::Applied(vec![(1 << 53) + 1])));
    assert_eq!(redis.ask(add(i64::MAX)).await, Ok(StoreResponse::Refused));
    let get = StoreRequest::Get { key: "balance:ann".into() };
    assert_eq!(redis.ask(get).await, Ok(StoreResponse::Value(Some((1 << 53) + 1))));
}

#[tokio::test]
async fn nothing_is_applied_while_redis_may_evict_request_ids() {
    let Some(server) = Server::start() else { return };
    let redis = Redis::open(&server.url).expect("the URL is valid");
    for policy in ["volatile-lru", "allkeys-lfu", "volatile-ttl"] {
        server.run(&format!("CONFIG SET maxmemory-policy {policy}"));
        let error = redis.ask(add(1)).await.expect_err(policy);
        assert!(error.contains("maxmemory-policy to noeviction"), "{error}");
    }
    server.run("CONFIG SET maxmemory-policy noeviction");
    assert_eq!(redis.ask(add(1)).await, Ok(StoreResponse::Applied(vec![1])));
}
