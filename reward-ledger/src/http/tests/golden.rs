//! Replays recorded exchanges and compares each response byte for byte.
//!
//! In the file, a line `METHOD PATH [BODY]` is followed by a line `STATUS BODY`.

use reqwest::Method;

use super::serve;
use crate::clock::Clock;
use crate::http::Access;
use crate::ledger::Ledger;
use crate::store::MemoryStore;
use crate::types::UnixMillis;

const EXCHANGES: &str = include_str!("../../../tests/data/http-exchanges.txt");

#[derive(Debug)]
struct FixedClock;

impl Clock for FixedClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(1_800_000_000_000)
    }
}

#[tokio::test]
async fn responses_keep_their_bytes() {
    let ledger = Ledger::builder(MemoryStore::new()).allow_unfenced();
    let service = serve(ledger.clock(FixedClock).open(), Access::LoopbackOnly).await;
    let lines: Vec<_> = EXCHANGES.lines().collect();
    for exchange in lines.chunks(2) {
        let mut request = exchange[0].splitn(3, ' ');
        let method: Method = request.next().unwrap().parse().unwrap();
        let response = service
            .send(method, request.next().unwrap(), request.next())
            .await;
        let status = response.status().as_u16();
        let response = format!("{status} {}", response.text().await.unwrap());
        assert_eq!(response, exchange[1], "{}", exchange[0]);
    }
}
