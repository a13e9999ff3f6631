//! A [`Store`] in Redis. Each request is one Lua script, which Redis runs atomically.

use std::sync::Arc;
use std::time::Duration;

use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use redis::{Client, Script, ScriptInvocation};
use seedlog::message::store::{Apply, Change, Fence, StoreRequest, StoreResponse};

use crate::log::warn;
use crate::store::{Memory, Store, StoreFuture};

/// Why a request to Redis failed.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error(transparent)]
    Client(#[from] redis::RedisError),
    #[error(
        "Redis may evict request IDs, which would apply a repeated request twice; set its \
         maxmemory-policy to noeviction"
    )]
    MayEvict,
    #[error("unexpected response from Redis: {status:?}")]
    UnexpectedResponse { status: String },
}

/// How long a request ID is kept, in seconds. One day is far longer than any client retries.
const ID_TTL_SECONDS: u64 = 86_400;

/// Checks all conditions before it makes any change. Lua's numbers are floating point, so integers
/// are passed as text, and are added as a high and a low part.
const APPLY: &str = "
if not string.find(redis.call('INFO', 'memory'), 'maxmemory_policy:noeviction', 1, true) then
  return {'evicts', {}}
end
local function is_below(terms, limit)
  local high, low = 0, 0
  for i = 0, #terms do
    local sign, digits = string.match(i == 0 and limit or terms[i], '^(-?)(%d+)$')
    local factor = (sign == '-') == (i == 0) and 1 or -1
    high = high + factor * (tonumber(string.sub(digits, 1, -10)) or 0)
    low = low + factor * tonumber(string.sub(digits, -9))
  end
  return high * 1e9 + low < 0
end
local scope, id = KEYS[1], KEYS[2]
local token, remembered = ARGV[1], ARGV[2]
if token ~= '' and redis.call('GET', scope) ~= token then return {'fenced', {}} end
local decided = id ~= '' and redis.call('GET', id)
if decided then return {decided == '1' and 'duplicate' or 'refused', {}} end
local sums = {}
for i = 3, #KEYS do
  local delta, floor = ARGV[2 * i - 3], ARGV[2 * i - 2]
  local sum = sums[KEYS[i]] or {redis.call('GET', KEYS[i]) or '0'}
  sums[KEYS[i]], sum[#sum + 1] = sum, delta
  local fits = is_below(sum, '9223372036854775808') and not is_below(sum, '-9223372036854775808')
  if not fits or (floor ~= '' and is_below({sum[1], delta}, floor)) then
    if id ~= '' then redis.call('SET', id, '0', 'EX', remembered) end
    return {'refused', {}}
  end
end
if id ~= '' then redis.call('SET', id, '1', 'EX', remembered) end
local numbers = {}
for i = 3, #KEYS do
  redis.call('INCRBY', KEYS[i], ARGV[2 * i - 3])
  numbers[i - 2] = redis.call('GET', KEYS[i])
end
return {'applied', numbers}
";

const PUT: &str = "
if ARGV[1] ~= '' and redis.call('GET', KEYS[1]) ~= ARGV[1] then return {'fenced', {}} end
redis.call('SET', KEYS[2], ARGV[2])
return {'done', {}}
";

/// Reads all keys. A missing key yields nil.
const READ: &str = "
local numbers = {}
for i, key in ipairs(KEYS) do numbers[i] = redis.call('GET', key) end
return {'read', numbers}
";

/// Grants each token that is the next one in its scope.
const CLAIM: &str = "
local given = {}
for i, scope in ipairs(KEYS) do
    local is_next = tonumber(redis.call('GET', scope) or '0') + 1 == tonumber(ARGV[i])
    if is_next then redis.call('SET', scope, ARGV[i]) end
    given[i] = is_next and 1 or 0
end
return {'claimed', given}
";

/// A durable store in Redis that several processes can share.
///
/// Each number is stored under its own key, a request ID as `tx:ID:processed`, and the latest token
/// of a scope as `fence:SCOPE`.
///
/// Use one server, with or without replicas. Redis Cluster is not supported, because a request may
/// touch keys in different slots. Set `appendfsync always`, or Redis can lose acknowledged writes.
///
/// A request ID is kept for one day. Redis must not evict it earlier, so changes fail unless
/// `maxmemory-policy` is `noeviction`. The store reads that policy with `INFO`.
pub struct Redis {
    server: ConnectionManager,
    apply: Script,
    put: Script,
    read: Script,
    claim: Script,
}

impl Redis {
    /// Returns the store at `url`, or else at `REDIS_URL`. Without either, warns and returns an
    /// in-memory store.
    ///
    /// # Errors
    /// Returns an error if the URL is not a Redis URL.
    pub fn at(url: Option<&str>) -> Result<Arc<dyn Store>, String> {
        crate::log::open_once()?;
        let url = url.map(str::to_owned).or_else(|| std::env::var("REDIS_URL").ok());
        if let Some(url) = url.filter(|url| !url.is_empty()) {
            return Ok(Redis::open(&url)?);
        }
        warn("REDIS_URL is not set, so the store is in memory and is lost on exit");
        Ok(Arc::new(Memory::default()))
    }

    /// Creates a store that connects on first use and reconnects when needed.
    ///
    /// # Errors
    /// Returns an error if `url` is not a Redis URL such as `redis://127.0.0.1:6379`.
    pub fn open(url: &str) -> Result<Arc<Self>, String> {
        let to_error = |error: redis::RedisError| format!("{url}: {error}");
        let timeout = Some(Duration::from_secs(1));
        let config = ConnectionManagerConfig::new()
            .set_connection_timeout(timeout)
            .set_response_timeout(timeout)
            .set_max_delay(Duration::from_secs(1));
        let client = Client::open(url).map_err(to_error)?;
        let server = ConnectionManager::new_lazy_with_config(client, config).map_err(to_error)?;
        let [apply, put, read, claim] = [APPLY, PUT, READ, CLAIM].map(Script::new);
        Ok(Arc::new(Redis { server, apply, put, read, claim }))
    }

    async fn serve(&self, request: StoreRequest) -> Result<StoreResponse, RequestError> {
        let mut call;
        match &request {
            StoreRequest::Get { key } => {
                call = self.read.key(&**key);
            }
            StoreRequest::Put { key, value, fence, .. } => {
                call = self.put.key(scope(fence.as_ref()));
                call.key(&**key).arg(token(fence.as_ref())).arg(*value);
            }
            StoreRequest::Apply(apply) => call = self.apply(apply),
            StoreRequest::Tokens { scopes } => {
                call = self.read.prepare_invoke();
                for name in scopes {
                    call.key(key(name));
                }
            }
            StoreRequest::Claim { fences } => {
                call = self.claim.prepare_invoke();
                for Fence { scope, token } in fences {
                    call.key(key(scope)).arg(*token);
                }
            }
        }
        let mut server = self.server.clone();
        let reply: (String, Vec<Option<i64>>) = call.invoke_async(&mut server).await?;
        let (status, found) = reply;
        let numbers: Vec<i64> = found.iter().map(|number| number.unwrap_or(0)).collect();
        Ok(match (&*status, &request) {
            ("applied", _) => StoreResponse::Applied(numbers),
            ("done", _) => StoreResponse::Done,
            ("duplicate", _) => StoreResponse::Duplicate,
            ("refused", _) => StoreResponse::Refused,
            ("fenced", _) => StoreResponse::Fenced,
            ("claimed", _) => {
                StoreResponse::Claimed(numbers.into_iter().map(|given| given == 1).collect())
            }
            ("read", StoreRequest::Tokens { .. }) => StoreResponse::Tokens(numbers),
            ("read", _) => StoreResponse::Value(found.first().copied().flatten()),
            ("evicts", _) => {
                return Err(RequestError::MayEvict);
            }
            _ => return Err(RequestError::UnexpectedResponse { status }),
        })
    }

    fn apply(&self, Apply { once, changes, fence, .. }: &Apply) -> ScriptInvocation<'_> {
        let mut call = self.apply.key(scope(fence.as_ref()));
        call.key(once.as_ref().map_or_else(String::new, |id| format!("tx:{id}:processed")));
        call.arg(token(fence.as_ref())).arg(ID_TTL_SECONDS);
        for Change { key, delta, floor } in changes {
            let floor = floor.map_or_else(String::new, |floor| floor.to_string());
            call.key(&**key).arg(*delta).arg(floor);
        }
        call
    }
}

fn key(scope: &str) -> String {
    format!("fence:{scope}")
}

fn scope(fence: Option<&Fence>) -> String {
    fence.map_or_else(String::new, |fence| key(&fence.scope))
}

fn token(fence: Option<&Fence>) -> String {
    fence.map_or_else(String::new, |fence| fence.token.to_string())
}

impl Store for Redis {
    fn ask(&self, request: StoreRequest) -> StoreFuture<'_> {
        Box::pin(async { self.serve(request).await.map_err(|error| error.to_string()) })
    }
}
