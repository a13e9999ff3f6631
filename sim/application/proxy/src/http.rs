//! The proxy for HTTP/1.0 and HTTP/1.1.

use std::io::{self, ErrorKind, Read};
use std::net::Shutdown;

use flate2::read::{MultiGzDecoder, ZlibDecoder};

use crate::http1::{
    MAX_HEADERS, ResponseHead, find, length, lists, owned, read_body, read_head, write_header,
};
pub use crate::intercept::StubResponse;
use crate::intercept::{Decision, Header, Request, Response, Session};
use crate::socket::{Address, Link, MAX_MESSAGE, Peer, TLS_HANDSHAKE, invalid, too_large};

/// How long a rejected client may pause before its connection is closed.
const LINGER_MS: u16 = 500;
/// The headers that apply to one connection.
const NOT_FORWARDED: &str = "connection content-length expect host http2-settings keep-alive \
    proxy-connection te trailer transfer-encoding upgrade";
/// Precedes a path in a rewritten Location that is outside the path of the upstream URL.
const ROOT_PREFIX: &str = "/.seedlog-root";

pub enum Backend<'a> {
    Server {
        address: &'a Address,
        host: &'a str,
        base_path: &'a str,
    },
    Stub(&'a dyn Fn(&Request) -> StubResponse),
    /// The session makes each response, and gets each body as it was sent.
    Session,
}

/// Serves a connection with the responses of [`Session::http_response`].
pub fn serve_from_session(link: &Link, session: &mut dyn Session) -> io::Result<()> {
    serve(link, session, &Backend::Session)
}

/// A request and its response, whose bodies are not compressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    pub method: String,
    /// The path and the query.
    pub target: String,
    pub headers: Vec<Header>,
    pub body: Vec<u8>,
    pub response: StubResponse,
}

/// Parses the two directions of a recorded connection, as far as they are HTTP.
pub fn exchanges(sent: Vec<u8>, received: Vec<u8>) -> io::Result<Vec<Exchange>> {
    let mut client = Peer::recorded(sent)?;
    let mut server = Peer::recorded(received)?;
    let mut next = || -> io::Result<Exchange> {
        let Incoming { method, target, headers, body, .. } = read_request(&mut client)?;
        let mut response = read_response(&mut server, &method)?;
        response.body = decompress(&response.headers, &response.body)?;
        Ok(Exchange { method, target, body: decompress(&headers, &body)?, headers, response })
    };
    Ok(std::iter::from_fn(|| next().ok()).collect())
}

/// A request whose body may still be compressed.
pub struct Incoming {
    pub method: String,
    pub target: String,
    pub headers: Vec<Header>,
    pub body: Vec<u8>,
    keep_alive: bool,
    /// Whether the target had [`ROOT_PREFIX`].
    is_from_root: bool,
}

pub fn serve(link: &Link, session: &mut dyn Session, backend: &Backend) -> io::Result<()> {
    let mut client = Peer::new(link.client.clone());
    loop {
        let read = read_request(&mut client)
            .and_then(|incoming| Ok((decode(&incoming, backend)?, incoming)));
        let (request, incoming) = match read {
            Ok(_) if link.is_disconnected() => return Ok(()),
            Ok(read) => read,
            Err(error) => return reject(link, session, error),
        };
        link.note_traffic();
        let response = match (session.request(&request), backend) {
            (Decision::Close, _) => return Ok(()),
            _ if let Some(response) = session.http_response() => with_content_type(response),
            (Decision::Fail(status), _) => match session.error_body() {
                Some(body) => StubResponse { body: body.into(), ..failure(status) },
                None => failure(status),
            },
            (Decision::Forward, Backend::Session) => failure(500),
            (Decision::Forward, Backend::Stub(stub)) => with_content_type(stub(&request)),
            (Decision::Forward, Backend::Server { address, host, base_path }) => link
                .connect_peer(address)
                .and_then(|server| forward(server, &incoming, host, base_path))
                .map(|response| with_proxied_locations(response, &incoming, host, base_path))
                .unwrap_or_else(|error| {
                    session.problem(&format!("no HTTP response from {host}: {error}"));
                    failure(502)
                }),
        };
        let body = decompress(&response.headers, &response.body).unwrap_or_default();
        session.http_content(&response.headers, &body);
        if !session.response(&Response::Http { status: response.status }) {
            return Ok(());
        }
        let response = session.replacement_status().map_or(response, failure);
        link.note_traffic();
        client.output = encode_response(&response, &incoming.method, incoming.keep_alive);
        client.flush()?;
        if !incoming.keep_alive {
            return Ok(());
        }
    }
}

fn reject(link: &Link, session: &mut dyn Session, error: io::Error) -> io::Result<()> {
    let too_large = error.kind() == ErrorKind::FileTooLarge;
    if too_large || error.kind() == ErrorKind::InvalidData {
        session.problem(&error.to_string());
        let response = failure(if too_large { 413 } else { 400 });
        link.client.write(&encode_response(&response, "", false))?;
        link.client.shutdown(Shutdown::Write);
        let _hold = link.clock.hold();
        // Unread input would reset the connection before the client reads the response.
        while link.client.readable_within(LINGER_MS) && link.client.read(&mut Vec::new()) > 0 {}
    }
    Err(error)
}

/// Waits for the next request of a client.
pub fn read_request(client: &mut Peer) -> io::Result<Incoming> {
    while client.peek(1)?[0].is_ascii_whitespace() {
        client.take(1)?;
    }
    if client.peek(1)?[0] == TLS_HANDSHAKE {
        return Err(invalid("the client uses TLS, which is not supported; use an http:// URL"));
    }
    let head = read_head(client)?;
    if head.starts_with(b"PRI * HTTP/2") {
        return Err(invalid("the client uses HTTP/2, which is not supported; use HTTP/1.1"));
    }
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Request::new(&mut headers);
    if !parsed.parse(&head).is_ok_and(|status| status.is_complete()) {
        return Err(invalid("the client sent a request that is not valid HTTP/1.1"));
    }
    if parsed.method == Some("CONNECT") {
        return Err(invalid("CONNECT is not supported; use the URL as the address of the API"));
    }
    let headers = owned(parsed.headers);
    let version_1_1 = parsed.version == Some(1);
    if version_1_1 && lists(&headers, "expect", "100-continue") {
        client.output.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
        // If the client has gone, the reading of the body fails.
        let _ = client.flush();
    }
    let target = origin_form(parsed.path.unwrap_or_default());
    let from_root = target.strip_prefix(ROOT_PREFIX).filter(|rest| rest.starts_with('/'));
    Ok(Incoming {
        method: parsed.method.unwrap_or_default().into(),
        target: from_root.unwrap_or(&target).into(),
        is_from_root: from_root.is_some(),
        body: read_body(client, &headers)?.unwrap_or_default(),
        keep_alive: !lists(&headers, "connection", "close")
            && (version_1_1 || lists(&headers, "connection", "keep-alive")),
        headers,
    })
}

/// Removes the scheme and the host from a target.
fn origin_form(target: &str) -> String {
    if target.starts_with('/') {
        return target.into();
    }
    let rest = target.split_once("://").map_or(target, |(_, rest)| rest);
    let path = rest.find(['/', '?']).map_or("", |start| &rest[start..]);
    format!("/{}", path.strip_prefix('/').unwrap_or(path))
}

/// Returns the path and the query of a URL if it is on the server `host`.
fn target_on(url: &str, host: &str) -> Option<String> {
    let Some(rest) = url.strip_prefix("http://").or_else(|| url.strip_prefix("//")) else {
        return url.starts_with('/').then(|| url.into());
    };
    let authority = rest.split(['/', '?']).next()?;
    (canonical_host(authority) == canonical_host(host))
        .then(|| origin_form(&rest[authority.len()..]))
}

fn canonical_host(authority: &str) -> String {
    let lower = authority.trim_end_matches(":80").to_ascii_lowercase();
    lower.replace("localhost", "127.0.0.1").replace("[::1]", "127.0.0.1")
}

/// Makes the URLs in the headers of a response lead to the proxy instead of its server.
fn with_proxied_locations(
    mut response: StubResponse,
    request: &Incoming,
    host: &str,
    base_path: &str,
) -> StubResponse {
    for Header { name, value } in &mut response.headers {
        if name.to_ascii_lowercase().ends_with("location")
            && let Some(target) = target_on(&String::from_utf8_lossy(value), host)
        {
            let target = match target.strip_prefix(base_path) {
                Some(rest) if rest.is_empty() || rest.starts_with(['/', '?']) => origin_form(rest),
                _ => format!("{ROOT_PREFIX}{target}"),
            };
            *value = match find(&request.headers, "host") {
                Some(proxy) if value.starts_with(b"http") => {
                    [b"http://", proxy, target.as_bytes()].concat()
                }
                _ => target.into(),
            };
        }
    }
    response
}

fn decompress(headers: &[Header], raw: &[u8]) -> io::Result<Vec<u8>> {
    let decoder: Box<dyn Read> = if lists(headers, "content-encoding", "gzip") {
        Box::new(MultiGzDecoder::new(raw))
    } else if lists(headers, "content-encoding", "deflate") {
        Box::new(ZlibDecoder::new(raw))
    } else {
        Box::new(raw)
    };
    let mut body = Vec::new();
    let limit = u64::try_from(MAX_MESSAGE + 1).unwrap_or(u64::MAX);
    if decoder.take(limit).read_to_end(&mut body).is_err() {
        body = raw.to_vec();
    }
    if body.len() > MAX_MESSAGE {
        return Err(too_large());
    }
    Ok(body)
}

fn decode(incoming: &Incoming, backend: &Backend) -> io::Result<Request> {
    let Incoming { method, target, headers, body, .. } = incoming;
    let is_raw = matches!(backend, Backend::Session);
    let body = if is_raw { body.clone() } else { decompress(headers, body)? };
    Ok(Request::Http {
        method: method.clone(),
        target: target.clone(),
        headers: headers.clone(),
        body,
    })
}

/// Sends a request on a connection of its own. If a reused connection ended, it would be unknown
/// whether the request took effect.
fn forward(
    mut server: Peer,
    request: &Incoming,
    host: &str,
    base_path: &str,
) -> io::Result<StubResponse> {
    let Incoming { method, target, headers, body, .. } = request;
    let base_path = if request.is_from_root { "" } else { base_path };
    let is_base = !base_path.is_empty() && (target == "/" || target.starts_with("/?"));
    let target = &target[usize::from(is_base)..];
    let start =
        format!("{method} {base_path}{target} HTTP/1.1\r\nHost: {host}\r\nConnection: close");
    let has_length = !body.is_empty() || !matches!(method.as_str(), "GET" | "HEAD");
    server.output = encode(&start, headers, has_length.then_some(body.len()), body);
    // The server may respond and close before it has read the body.
    let _ = server.flush();
    read_response(&mut server, method)
}

fn read_response(server: &mut Peer, method: &str) -> io::Result<StubResponse> {
    loop {
        let head = ResponseHead::parse(&read_head(server)?)?;
        let ResponseHead { status, headers, .. } =
            head.ok_or_else(|| invalid("invalid headers"))?;
        if status < 200 {
            continue;
        }
        let body = if method == "HEAD" || !has_body(status) {
            Vec::new()
        } else if let Some(body) = read_body(server, &headers)? {
            body
        } else if server.peek(MAX_MESSAGE).is_ok() {
            return Err(too_large());
        } else {
            server.buffered().to_vec()
        };
        return Ok(StubResponse { status, headers, body });
    }
}

fn has_body(status: u16) -> bool {
    !matches!(status, ..200 | 204 | 304)
}

fn encode(start: &str, headers: &[Header], length: Option<usize>, body: &[u8]) -> Vec<u8> {
    let mut bytes = format!("{start}\r\n").into_bytes();
    for Header { name, value } in headers {
        if !NOT_FORWARDED.split(' ').any(|listed| name.eq_ignore_ascii_case(listed)) {
            write_header(&mut bytes, name, value);
        }
    }
    if let Some(length) = length {
        bytes.extend(format!("Content-Length: {length}\r\n").bytes());
    }
    [&bytes[..], b"\r\n", body].concat()
}

fn encode_response(response: &StubResponse, method: &str, keep_alive: bool) -> Vec<u8> {
    let StubResponse { status, headers, body } = response;
    let connection = if keep_alive { "keep-alive" } else { "close" };
    let start = format!("HTTP/1.1 {status} {}\r\nConnection: {connection}", reason(*status));
    if !has_body(*status) {
        encode(&start, headers, None, &[])
    } else if method == "HEAD" {
        let declared = find(headers, "content-length").and_then(|digits| length(digits, 10).ok());
        encode(&start, headers, declared.or(Some(body.len())), &[])
    } else {
        encode(&start, headers, Some(body.len()), body)
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        400 => "Bad Request",
        408 => "Request Timeout",
        413 => "Content Too Large",
        429 => "Too Many Requests",
        500 => "Internal Server Error",
        502 => "Bad Gateway",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        ..300 => "OK",
        300..400 => "Redirection",
        _ => "Error",
    }
}

fn with_content_type(mut response: StubResponse) -> StubResponse {
    if find(&response.headers, "content-type").is_none() {
        let value = b"application/json".into();
        response.headers.push(Header { name: "Content-Type".into(), value });
    }
    response
}

fn failure(status: u16) -> StubResponse {
    let retry = Header { name: "Retry-After".into(), value: b"1".into() };
    let headers = if matches!(status, 429 | 503) { vec![retry] } else { Vec::new() };
    let body = format!(r#"{{"error":"{}"}}"#, reason(status)).into_bytes();
    with_content_type(StubResponse { status, headers, body })
}
