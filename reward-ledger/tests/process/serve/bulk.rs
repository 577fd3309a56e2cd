//! The limits that bound the memory of bulk requests.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use crate::done;
use crate::export::import::fails;
use crate::payout::sheets::{pay, with_file};
use crate::program::{Serving, read_answer, run};

const PAYOUTS: &str = "/v1/payouts?resource=lock&fence_token=1&event=e&new_item=g&max_new_players=3";
const HEADER: &str = "player_id,reward_event_id,item,amount";

fn sheet(rows: usize) -> String {
    let rows = String::from_iter((0..rows).map(|player| format!("{player},e,g,1\n")));
    format!("{HEADER}\n{rows}")
}

#[track_caller]
fn answers((status, body): (u16, String), expected: u16, text: &str) {
    assert!(status == expected && body.contains(text), "{status} {body:.500}");
}

#[test]
fn a_sheet_that_is_too_wide_or_too_long_is_refused_with_the_limit() {
    let service = Serving::start("memory:");
    let wide = format!("{HEADER}{}\n1,e,g,1", ",note".repeat(16_381));
    answers(service.post(PAYOUTS, &wide), 400, "limit of 16384 columns");
    answers(
        service.post(PAYOUTS, &sheet(1_200_000)),
        413,
        "limit of 100000 rows",
    );
    assert_eq!(service.get("/v1/claims/1/e").0, 404);
}

#[test]
fn the_row_limit_is_an_option_and_does_not_apply_to_batched_commands() {
    let service = Serving::start_with("memory:", &["--max-bulk-rows", "3"]);
    let url = format!("http://{}", service.address);
    answers(service.post(PAYOUTS, &sheet(4)), 413, "limit of 3 rows");
    answers(
        service.post(
            &format!("{PAYOUTS}&expect_total=3"),
            &format!("Title\n{},,,\n", sheet(3)),
        ),
        200,
        "applied",
    );
    done(
        &with_file(
            &url,
            "payout --resource lock --fence-token 1 --event e --expect-total 4 --max-new-players 1",
            &sheet(4),
        ),
        "applied: 1 g",
    );

    let reverse = |more: &[&str]| {
        run(
            &url,
            &[&["reverse", "--event", "e", "--reason", "test"], more].concat(),
        )
    };
    fails(&reverse(&["--expect", "5"]), 3, "4 claims match");
    fails(&reverse(&["--expect", "4"]), 1, "limit of 3 rows");
    fails(&reverse(&[]), 0, "total reversed: 4 g");
}

/// Sends the head of an upload. The service answers `100 Continue` when it starts to read the body.
fn announce(service: &Serving, path: &str, bytes: usize) -> TcpStream {
    let mut socket = service.connect();
    let head = format!(
        "POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\ncontent-type: application/json\r\n\
         expect: 100-continue\r\ncontent-length: {bytes}\r\n\r\n"
    );
    socket.write_all(head.as_bytes()).unwrap();
    socket
}

fn wait_for_continue(socket: &mut TcpStream) {
    let mut response = [0; 25];
    socket.read_exact(&mut response).unwrap();
    assert_eq!(&response, b"HTTP/1.1 100 Continue\r\n\r\n");
}

#[test]
fn a_large_upload_waits_for_the_one_before_it() {
    let service = Serving::start("memory:");
    let payouts = format!("{PAYOUTS}&expect_total=1");
    for (path, body) in [
        (&*payouts, sheet(1)),
        ("/v1/audit", r#"{"books": []}"#.to_owned()),
    ] {
        let body = body + &" ".repeat(500_000);
        let mut first = announce(&service, path, body.len());
        wait_for_continue(&mut first);
        let mut second = announce(&service, path, body.len());
        done(
            &pay(&format!("http://{}", service.address), "", "1,other,gold,5"),
            "5 gold",
        );
        second.set_nonblocking(true).unwrap();
        assert!(
            second.peek(&mut [0]).is_err(),
            "{path} reads both uploads at once"
        );
        second.set_nonblocking(false).unwrap();

        drop(first);
        wait_for_continue(&mut second);
        second.write_all(body.as_bytes()).unwrap();
        assert_eq!(read_answer(&mut second).unwrap().0, 200);
    }
}

#[test]
fn the_records_of_an_audit_are_parsed_one_at_a_time() {
    let service = Serving::start("memory:");
    let large = format!("[{}0]", r#"{"a":1},"#.repeat(140_000));
    for (body, problem) in [
        (
            format!(r#"{{"books":[{{"idempotency_key":"k","x":{large}}}]}}"#),
            "exceeds the limit",
        ),
        (format!(r#"{{"books":[],"x":{large}}}"#), "exceeds the limit"),
        (format!(r#"{{"book":{large}}}"#), "missing field `books`"),
        (
            r#"{"books":[{"a":1,"a":2}]}"#.to_owned(),
            "books[0].a: appears more than once",
        ),
        (
            r#"{"books":[],"books":[]}"#.to_owned(),
            "books: appears more than once",
        ),
        ("{}".to_owned(), "books: is required"),
    ] {
        answers(service.post("/v1/audit", &body), 400, problem);
    }
}
