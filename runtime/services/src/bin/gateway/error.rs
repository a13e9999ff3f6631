//! Error responses: an HTTP status and a JSON body with the reason.

use axum::body::to_bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use seedlog::error::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub type JsonResponse = (StatusCode, Json<Value>);

/// A status and a reason. [`errors_as_json`] converts the reason to JSON.
pub type ApiError = (StatusCode, String);

/// The Kafka errors that the caller causes. All others map to 503 and can be retried.
const CLIENT_ERRORS: [(ErrorCode, StatusCode); 7] = [
    (ErrorCode::InvalidPartitions, StatusCode::BAD_REQUEST),
    (ErrorCode::InvalidReplicationFactor, StatusCode::BAD_REQUEST),
    (ErrorCode::InvalidTopicException, StatusCode::BAD_REQUEST),
    (ErrorCode::MessageTooLarge, StatusCode::PAYLOAD_TOO_LARGE),
    (ErrorCode::TopicAlreadyExists, StatusCode::CONFLICT),
    (ErrorCode::TopicAuthorizationFailed, StatusCode::FORBIDDEN),
    (ErrorCode::UnknownTopicOrPartition, StatusCode::NOT_FOUND),
];

/// Maps a Kafka error to an HTTP error.
pub fn kafka_error(error: ErrorCode, reason: impl ToString) -> ApiError {
    let known = CLIENT_ERRORS.iter().find(|(known, _)| *known == error);
    (known.map_or(StatusCode::SERVICE_UNAVAILABLE, |(_, status)| *status), reason.to_string())
}

pub fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let bad_request = |reason| (StatusCode::BAD_REQUEST, format!("invalid JSON body: {reason}"));
    serde_json::from_slice(body).map_err(bad_request)
}

/// Converts the body of every error response to JSON, including those that axum generates.
pub async fn errors_as_json(response: Response) -> Response {
    let status = response.status();
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_json = kind.is_some_and(|kind| kind == "application/json");
    if is_json || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_TYPE);
    parts.headers.remove(header::CONTENT_LENGTH);
    let text = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let reason =
        if text.is_empty() { status.canonical_reason().unwrap_or_default() } else { &text };
    (status, parts.headers, Json(json!({ "error": reason }))).into_response()
}
