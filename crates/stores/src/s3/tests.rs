use std::time::SystemTime;

use proptest::prelude::*;
use seedlog_proxy::{Header, StubResponse};

use super::buckets::Buckets;
use super::object::etag_of;
use super::request::S3Request;
use super::response::header;

/// `line` has a method and a target.
fn send(buckets: &mut Buckets, line: &str, headers: &[Header], body: &str) -> StubResponse {
    let (method, target) = line.split_once(' ').unwrap();
    S3Request::parse(method, target, headers, body.as_bytes())
        .and_then(|request| buckets.execute(&request, SystemTime::UNIX_EPOCH))
        .map_or_else(|error| error.response(), |outcome| outcome.response)
}

fn values(buckets: &mut Buckets) -> Vec<String> {
    let tables = buckets.changed_tables();
    let rows = tables.iter().flat_map(|table| table.rows.iter().map(move |row| (&table.name, row)));
    let text = |value: &Option<Vec<u8>>| String::from_utf8(value.clone().unwrap()).unwrap();
    rows.map(|(name, row)| format!("{name} {}", text(&row.values[2]))).collect()
}

#[test]
fn an_overwritten_object_is_gone() {
    let buckets = &mut Buckets::default();
    send(buckets, "PUT /archive/part-1.txt", &[], "a\nb");
    assert_eq!(values(buckets), ["archive/part-*.txt a", "archive/part-*.txt b"]);
    send(buckets, "PUT /archive/part-1.txt", &[], "c");
    assert_eq!(values(buckets), ["archive/part-*.txt c"]);
    assert!(values(&mut buckets.unchanged_copy()).is_empty());
}

#[test]
fn a_conditional_write_needs_its_condition() {
    let buckets = &mut Buckets::default();
    let mut put =
        |name, value: &str, body| send(buckets, "PUT /b/k", &[header(name, value)], body).status;
    assert_eq!(put("If-Match", &etag_of(b"a"), "x"), 404);
    assert_eq!(put("If-None-Match", "*", "a"), 200);
    assert_eq!(put("If-None-Match", "*", "x"), 412);
    assert_eq!(put("If-Match", &etag_of(b"a"), "b"), 200);
    assert_eq!(put("If-Match", &etag_of(b"a"), "x"), 412);
    assert_eq!(values(buckets), ["b/k b"]);
}

#[test]
fn an_upload_is_visible_once_it_is_complete() {
    let buckets = &mut Buckets::default();
    let host = [header("Host", "b.s3.amazonaws.com")];
    send(buckets, "POST /k?uploads", &host, "");
    let streaming = [header("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")];
    let chunks = "1;chunk-signature=0\r\na\r\n0\r\nx-amz-checksum-crc32:6Le+Qw==\r\n\r\n";
    send(buckets, "PUT /b/k?uploadId=upload-1&partNumber=1", &streaming, chunks);
    assert!(values(buckets).is_empty());
    let parts =
        format!("<A><Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part></A>", etag_of(b"a"));
    assert_eq!(send(buckets, "POST /b/k?uploadId=upload-1", &[], &parts).status, 200);
    assert_eq!(values(buckets), ["b/k a"]);
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_request_gets_a_response(
        line in "(GET|PUT|POST|DELETE) /b?/?[k/é%]{0,3}\\??((prefix|delimiter|marker|delete)=[k/é0]{0,2}&){0,3}",
        range in "bytes=[0-9]{0,21}-[0-9]{0,21}",
    ) {
        let buckets = &mut Buckets::default();
        for key in ["k", "é/k", "k/é"] {
            send(buckets, &format!("PUT /b/{key}"), &[], "abc");
        }
        prop_assert!(send(buckets, &line, &[header("Range", range)], "<").status >= 200);
    }
}
