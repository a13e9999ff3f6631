use std::time::{Duration, SystemTime};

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

/// Uploads `/b/k` in parts, and returns the body of the request that has completed it.
fn upload(buckets: &mut Buckets, parts: &[&str]) -> String {
    send(buckets, "POST /b/k?uploads", &[], "");
    let mut list = String::from("<A>");
    for (number, part) in (1..).zip(parts) {
        send(buckets, &format!("PUT /b/k?uploadId=upload-1&partNumber={number}"), &[], part);
        let etag = etag_of(part.as_bytes());
        list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
    }
    list += "</A>";
    assert_eq!(send(buckets, "POST /b/k?uploadId=upload-1", &[], &list).status, 200);
    list
}

#[test]
fn a_repeated_completion_succeeds_and_writes_nothing() {
    let buckets = &mut Buckets::default();
    let parts = upload(buckets, &["a"]);
    send(buckets, "PUT /b/k", &[], "newer");
    assert_eq!(send(buckets, "POST /b/k?uploadId=upload-1", &[], &parts).status, 200);
    assert_eq!(values(buckets), ["b/k newer"]);
    let others = parts.replace(">1<", ">2<");
    assert_eq!(send(buckets, "POST /b/k?uploadId=upload-1", &[], &others).status, 404);
    assert_eq!(send(buckets, "POST /b/other?uploadId=upload-1", &[], &parts).status, 404);
}

#[test]
fn an_upload_returns_the_checksum_of_its_header_or_trailer() {
    let buckets = &mut Buckets::default();
    send(buckets, "POST /b/k?uploads", &[], "");
    let checksum = [header("x-amz-checksum-crc32", "6Le+Qw==")];
    let streaming = [
        header("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
        header("x-amz-trailer", "x-amz-checksum-crc32"),
    ];
    let chunks = "1\r\na\r\n0\r\nx-amz-checksum-crc32:6Le+Qw==\r\n\r\n";
    for line in ["PUT /b/k", "PUT /b/k?uploadId=upload-1&partNumber=1"] {
        assert!(send(buckets, line, &checksum, "a").headers.ends_with(&checksum));
        assert!(send(buckets, line, &streaming, chunks).headers.ends_with(&checksum));
    }
}

#[test]
fn a_part_can_be_read_by_its_number() {
    let buckets = &mut Buckets::default();
    upload(buckets, &[&"a".repeat(5 << 20), "last"]);
    let response = send(buckets, "GET /b/k?partNumber=2", &[], "");
    assert_eq!(response.status, 206);
    assert_eq!(response.body, b"last");
    assert!(response.headers.contains(&header("x-amz-mp-parts-count", 2)));
    send(buckets, "PUT /b/k", &[], "whole");
    assert_eq!(send(buckets, "GET /b/k?partNumber=1", &[], "").body, b"whole");
    assert_eq!(send(buckets, "GET /b/k?partNumber=2", &[], "").status, 416);
}

#[test]
fn a_date_is_a_condition_unless_an_etag_is_given() {
    let buckets = &mut Buckets::default();
    let put = S3Request::parse("PUT", "/b/k", &[], b"a").unwrap();
    buckets.execute(&put, SystemTime::UNIX_EPOCH + Duration::from_millis(5_500)).unwrap();
    let at = |name, second| header(name, format!("Thu, 01 Jan 1970 00:00:0{second} GMT"));
    let mut get = |headers: &[Header]| send(buckets, "GET /b/k", headers, "").status;
    assert_eq!(get(&[at("If-Modified-Since", 4)]), 200);
    assert_eq!(get(&[at("If-Modified-Since", 5)]), 304);
    assert_eq!(get(&[at("If-Unmodified-Since", 4)]), 412);
    assert_eq!(get(&[at("If-Unmodified-Since", 4), header("If-Match", etag_of(b"a"))]), 200);
    let copy = [header("x-amz-copy-source", "b/k"), at("x-amz-copy-source-if-modified-since", 5)];
    assert_eq!(send(buckets, "PUT /b/copy", &copy, "").status, 412);
}

#[test]
fn buckets_are_listed_in_pages() {
    let buckets = &mut Buckets::default();
    let mut body = |line| String::from_utf8(send(buckets, line, &[], "").body).unwrap();
    body("PUT /a");
    body("PUT /b");
    let first = body("GET /?max-buckets=1");
    assert!(first.contains("a</Name></Bucket></Buckets><ContinuationToken>YQ<"), "{first}");
    let last = body("GET /?max-buckets=1&continuation-token=YQ");
    assert!(last.contains("<Buckets><Bucket><Name>b</Name></Bucket></Buckets></"), "{last}");
}

#[test]
fn a_setting_of_a_bucket_is_stored_unless_outputs_may_depend_on_it() {
    let buckets = &mut Buckets::default();
    assert_eq!(send(buckets, "PUT /b?lifecycle", &[], "<A/>").status, 200);
    assert_eq!(send(&mut buckets.unchanged_copy(), "GET /b?lifecycle", &[], "").body, b"<A/>");
    send(buckets, "DELETE /b?lifecycle", &[], "");
    assert_eq!(send(buckets, "GET /b?lifecycle", &[], "").status, 404);
    for line in ["PUT /b?versioning", "PUT /b?notification", "PUT /b/k?tagging"] {
        assert_eq!(send(buckets, line, &[], "<A/>").status, 501);
    }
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
