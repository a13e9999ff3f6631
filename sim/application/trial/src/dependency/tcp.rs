//! Names the requests to a server of `--tcp`.

use seedlog_proxy::resp::{Parser, Value};

use crate::call::{Access, WITHOUT_TOKEN};
use crate::text::is_listed;

/// The Redis commands that change no data. Any other command may.
const REDIS_READS: &str = "AUTH BITCOUNT CLIENT CLUSTER COMMAND CONFIG DBSIZE DISCARD ECHO \
    EVALSHA_RO EVAL_RO EXISTS FCALL_RO GET GETBIT GETRANGE HELLO HEXISTS HGET HGETALL HKEYS HLEN \
    HMGET HSCAN HVALS INFO JSON.GET KEYS LINDEX LLEN LPOS LRANGE MGET MULTI PFCOUNT PING \
    PSUBSCRIBE PTTL PUNSUBSCRIBE QUIT READONLY RESET ROLE SCAN SCARD SCRIPT SELECT SISMEMBER \
    SMEMBERS SMISMEMBER SSCAN STRLEN SUBSCRIBE TIME TTL TYPE UNSUBSCRIBE UNWATCH WAIT WATCH XINFO \
    XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZMSCORE ZRANGE ZRANGEBYSCORE ZRANK \
    ZREVRANGE ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";

pub struct Command {
    pub access: Access,
    pub verb: String,
}

/// What the earlier requests of a connection have shown.
#[derive(Default)]
pub struct Stream {
    parser: Parser,
    is_redis: bool,
    has_had_token: bool,
}

impl Stream {
    /// Returns the names of the commands that a request completes, if it is for Redis.
    fn redis_commands(&mut self, bytes: &[u8]) -> Vec<String> {
        if (self.parser.is_within_message() || bytes.starts_with(b"*"))
            && let Ok(messages) = self.parser.parse_all(bytes)
        {
            return messages.iter().filter_map(command_name).collect();
        }
        self.parser = Parser::default();
        Vec::new()
    }

    /// Returns what the next request does, or `None` if it is not worth recording.
    pub fn classify(&mut self, bytes: &[u8], has_token: bool) -> Option<Command> {
        let commands = self.redis_commands(bytes);
        self.is_redis |= !commands.is_empty();
        self.has_had_token |= has_token;
        let write = commands.iter().find(|name| !is_listed(REDIS_READS, name));
        let verb = if has_token {
            commands.first().map_or("request", String::as_str)
        } else if self.is_redis {
            write?
        } else {
            self.has_had_token.then_some(WITHOUT_TOKEN)?
        };
        let is_read = !commands.is_empty() && write.is_none();
        Some(Command {
            access: if is_read { Access::Read } else { Access::Write },
            verb: verb.into(),
        })
    }
}

/// Returns the name of a Redis command.
fn command_name(message: &Value) -> Option<String> {
    let name = message.items().first()?.text().filter(|name| name.len() <= 32)?;
    let is_name = name.iter().all(|byte| byte.is_ascii_alphabetic() || b"._".contains(byte));
    is_name.then(|| String::from_utf8_lossy(name).to_uppercase())
}
