//! The responses and the errors of S3.

use std::fmt::Display;

use seedlog_catalog::stores::PRECONDITION_FAILED;
use seedlog_proxy::{Header, StubResponse};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub status: u16,
    pub code: &'static str,
}

impl ApiError {
    pub const NO_SUCH_KEY: ApiError = ApiError { status: 404, code: "NoSuchKey" };
    pub const NO_SUCH_UPLOAD: ApiError = ApiError { status: 404, code: "NoSuchUpload" };
    pub const PRECONDITION: ApiError = ApiError { status: 412, code: PRECONDITION_FAILED };
    pub const INVALID_RANGE: ApiError = ApiError { status: 416, code: "InvalidRange" };
    pub const NO_SUCH_PART: ApiError = ApiError { status: 416, code: "InvalidPartNumber" };
    pub const NOT_IMPLEMENTED: ApiError = ApiError { status: 501, code: "NotImplemented" };

    pub const fn invalid(code: &'static str) -> ApiError {
        ApiError { status: 400, code }
    }

    /// Returns an error that a fault injects.
    pub fn injected(code: &'static str) -> ApiError {
        let status = match code {
            "ConditionalRequestConflict" => 409,
            "InternalError" => 500,
            _ => 503,
        };
        ApiError { status, code }
    }

    pub fn response(self) -> StubResponse {
        let content = element("Code", self.code) + &element("Message", self.code);
        StubResponse { status: self.status, ..document("Error", &content) }
    }
}

pub fn header(name: &str, value: impl Display) -> Header {
    Header { name: name.into(), value: value.to_string().into() }
}

pub fn element(name: &str, text: impl Display) -> String {
    let text = text.to_string().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!("<{name}>{text}</{name}>")
}

pub fn document(root: &str, content: &str) -> StubResponse {
    let body = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root}>{content}</{root}>");
    let headers = vec![header("Content-Type", "application/xml")];
    StubResponse { status: 200, headers, body: body.into() }
}

pub fn empty(status: u16) -> StubResponse {
    StubResponse { status, body: Vec::new(), ..document("", "") }
}

/// Returns the response to the upload of an object or a part.
pub fn stored(etag: &str, checksum: Option<&Header>) -> StubResponse {
    let mut response = empty(200);
    response.headers.push(header("ETag", etag));
    response.headers.extend(checksum.cloned());
    response
}
