//! What the control API and the schema registry have in common.

use std::net::IpAddr;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;

const MAX_BODY: usize = 1 << 20;

/// The status and the message of an error response.
pub type Failure = (StatusCode, String);

/// Rejects what a web page can send: a request with an origin, or one for a host name that the
/// page's author may have pointed at this machine. `public_name` is `None` on loopback.
pub fn check_sender(headers: &HeaderMap, public_name: Option<&str>) -> Result<(), Failure> {
    let forbidden = |reason: &str| Err((StatusCode::FORBIDDEN, reason.to_owned()));
    let site = headers.get("sec-fetch-site");
    if headers.contains_key(header::ORIGIN) || site.is_some_and(|site| site != "none") {
        return forbidden("this API does not accept requests from web pages");
    }
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let host =
        host.rsplit_once(':').filter(|(_, port)| !port.contains(']')).map_or(host, |it| it.0);
    let is_expected = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => ip.is_loopback() || public_name.is_some(),
        Err(_) => host.eq_ignore_ascii_case("localhost") || Some(host) == public_name,
    };
    if is_expected {
        Ok(())
    } else {
        forbidden("unexpected Host header; use the address that sim printed")
    }
}

pub async fn read_body(body: Body) -> Result<Bytes, Failure> {
    axum::body::to_bytes(body, MAX_BODY).await.map_err(|_| {
        (StatusCode::PAYLOAD_TOO_LARGE, format!("the request body exceeds {MAX_BODY} bytes"))
    })
}

pub fn response(status: StatusCode, content_type: &'static str, body: String) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
