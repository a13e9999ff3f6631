//! HTTP responses, and Confluent's error codes.

use serde_json::json;

/// An HTTP response. Its content type is `application/vnd.schemaregistry.v1+json`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Response {
    pub status: u16,
    pub body: String,
}

impl Response {
    /// An error in Confluent's format.
    pub fn error(status: u16, code: u32, message: &str) -> Self {
        Self { status, body: json!({ "error_code": code, "message": message }).to_string() }
    }
}

/// An error code. Its first three digits are the HTTP status.
#[derive(Clone, Copy)]
pub struct Code(u16);

impl Code {
    pub const BAD_REQUEST: Self = Self(400);
    pub const NO_ROUTE: Self = Self(404);
    pub const SUBJECT_NOT_FOUND: Self = Self(40401);
    pub const VERSION_NOT_FOUND: Self = Self(40402);
    pub const SCHEMA_NOT_FOUND: Self = Self(40403);
    pub const SUBJECT_SOFT_DELETED: Self = Self(40404);
    pub const SUBJECT_NOT_SOFT_DELETED: Self = Self(40405);
    pub const VERSION_SOFT_DELETED: Self = Self(40406);
    pub const VERSION_NOT_SOFT_DELETED: Self = Self(40407);
    pub const NO_SUBJECT_LEVEL: Self = Self(40408);
    pub const NO_SUBJECT_MODE: Self = Self(40409);
    pub const INCOMPATIBLE: Self = Self(40901);
    pub const INVALID_SCHEMA: Self = Self(42201);
    pub const INVALID_VERSION: Self = Self(42202);
    pub const INVALID_LEVEL: Self = Self(42203);
    pub const INVALID_MODE: Self = Self(42204);
    pub const NOT_PERMITTED: Self = Self(42205);
    pub const REFERENCE_EXISTS: Self = Self(42206);
    pub const INVALID_SUBJECT: Self = Self(42208);
    pub const TOO_LARGE: Self = Self(42209);

    pub fn with(self, message: impl Into<String>) -> ApiError {
        ApiError { code: self, message: message.into() }
    }
}

pub struct ApiError {
    code: Code,
    pub message: String,
}

impl ApiError {
    pub fn response(self) -> Response {
        let Code(code) = self.code;
        Response::error(if code < 1000 { code } else { code / 100 }, code.into(), &self.message)
    }
}
