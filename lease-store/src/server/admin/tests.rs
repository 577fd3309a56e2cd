//! The time limits of an admin connection.

use std::future::{pending, ready};

use axum::routing::get;
use tokio::io::AsyncWriteExt as _;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_connection_has_5_seconds_for_its_request_and_120_in_total() {
    for (sent, seconds) in [("GET / HT", 5), ("GET / HTTP/1.1\r\n\r\n", 120)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(sent.as_bytes()).await.unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        socket.readable().await.unwrap();
        let routes = Router::new().route("/", get(pending::<()>));
        let ((_running, stop), slot) = (watch::channel(()), Slots::new(1).admit().await.unwrap());
        let began = Tokio::now();
        serve_connection(ready(Some(Stream::Plain(socket))), routes, stop, slot).await;
        assert_eq!((Tokio::now() - began).as_secs(), seconds, "{sent:?}");
    }
}
