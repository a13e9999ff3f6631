//! Decides whether a server owes its client any bytes. All times are real.
//!
//! That is exact for Redis. In an unknown protocol, a request need not have a response, and the
//! end of a response is not visible, so both are awaited for a limited time.

use std::time::{Duration, Instant};

use super::resp::Parser;

/// How long a greeting or the start of a response is awaited.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the next part of a response is awaited.
const PART_TIMEOUT: Duration = Duration::from_millis(50);

#[derive(Default)]
struct Redis {
    requests: Parser,
    responses: Parser,
    due: usize,
}

pub struct Exchange {
    /// Whether either side has sent anything.
    pub has_started: bool,
    redis: Option<Redis>,
    awaited_until: Instant,
}

impl Exchange {
    pub fn new(may_greet: bool, now: Instant) -> Exchange {
        let awaited_until = if may_greet { now + RESPONSE_TIMEOUT } else { now };
        Exchange { has_started: false, redis: None, awaited_until }
    }

    pub fn add_request(&mut self, bytes: &[u8], now: Instant) {
        if !self.has_started && matches!(bytes, [b'*', b'1'..=b'9', ..]) {
            self.redis = Some(Redis::default());
        }
        self.has_started = true;
        self.awaited_until = now + RESPONSE_TIMEOUT;
        if let Some(redis) = &mut self.redis {
            match redis.requests.parse_all(bytes) {
                Ok(requests) => redis.due += requests.len(),
                Err(_) => self.redis = None,
            }
        }
    }

    pub fn add_response(&mut self, bytes: &[u8], now: Instant) {
        self.has_started = true;
        self.awaited_until = now + PART_TIMEOUT;
        if let Some(redis) = &mut self.redis {
            match redis.responses.parse_all(bytes) {
                // A subscriber also gets messages without a request.
                Ok(responses) => redis.due = redis.due.saturating_sub(responses.len()),
                Err(_) => self.redis = None,
            }
        }
    }

    pub fn awaits_server(&self, now: Instant) -> bool {
        match &self.redis {
            Some(redis) => redis.due > 0 || redis.responses.is_within_message(),
            None => now < self.awaited_until,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_redis_command_is_awaited_until_its_response_is_complete() {
        let now = Instant::now();
        let mut exchange = Exchange::new(true, now);
        exchange.add_request(&b"*1\r\n$4\r\nPING\r\n".repeat(2), now);
        for part in ["+PONG\r\n", "+PO", "NG\r\n"] {
            assert!(exchange.awaits_server(now + RESPONSE_TIMEOUT));
            exchange.add_response(part.as_bytes(), now);
        }
        assert!(!exchange.awaits_server(now));
    }

    #[test]
    fn an_unknown_server_is_awaited_for_a_limited_time() {
        let now = Instant::now();
        assert!(!Exchange::new(false, now).awaits_server(now));
        let mut exchange = Exchange::new(true, now);
        assert!(exchange.awaits_server(now + PART_TIMEOUT));
        exchange.add_response(b"hello", now);
        assert!(exchange.awaits_server(now) && !exchange.awaits_server(now + PART_TIMEOUT));
        exchange.add_request(b"*1", now);
        assert!(exchange.awaits_server(now + PART_TIMEOUT));
        assert!(!exchange.awaits_server(now + RESPONSE_TIMEOUT));
    }
}
