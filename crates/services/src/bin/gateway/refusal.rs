//! Why a request is refused: a status, and a reason as JSON.

use axum::body::to_bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use seedlog::error::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub type Answer = (StatusCode, Json<Value>);

/// Its text becomes JSON in [`explain`].
pub type Refusal = (StatusCode, String);

/// What is the caller's fault. All else is that of brokers, who may be asked again.
const FAULTS: [(ErrorCode, StatusCode); 7] = [
    (ErrorCode::InvalidPartitions, StatusCode::BAD_REQUEST),
    (ErrorCode::InvalidReplicationFactor, StatusCode::BAD_REQUEST),
    (ErrorCode::InvalidTopicException, StatusCode::BAD_REQUEST),
    (ErrorCode::MessageTooLarge, StatusCode::PAYLOAD_TOO_LARGE),
    (ErrorCode::TopicAlreadyExists, StatusCode::CONFLICT),
    (ErrorCode::TopicAuthorizationFailed, StatusCode::FORBIDDEN),
    (ErrorCode::UnknownTopicOrPartition, StatusCode::NOT_FOUND),
];

/// What brokers have refused.
pub fn refused(error: ErrorCode, why: impl ToString) -> Refusal {
    let fault = FAULTS.iter().find(|(fault, _)| *fault == error);
    (fault.map_or(StatusCode::SERVICE_UNAVAILABLE, |(_, status)| *status), why.to_string())
}

pub fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    let wrong = |why| (StatusCode::BAD_REQUEST, format!("this is not the JSON expected: {why}"));
    serde_json::from_slice(body).map_err(wrong)
}

/// Gives every refusal its form, also those that come from below.
pub async fn explain(response: Response) -> Response {
    let (status, kind) = (response.status(), response.headers().get(header::CONTENT_TYPE));
    let is_explained = kind.is_some_and(|kind| kind == "application/json");
    if is_explained || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    parts.headers.remove(header::CONTENT_TYPE);
    parts.headers.remove(header::CONTENT_LENGTH);
    let text = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let why = if text.is_empty() { status.canonical_reason().unwrap_or_default() } else { &text };
    (status, parts.headers, Json(json!({ "error": why }))).into_response()
}
