//! The socket options that close a dead connection.
#![cfg(target_os = "linux")]

use std::time::Duration;

use lease_process::connections;
use socket2::SockRef;
use tokio::net::TcpStream;

#[tokio::test]
async fn a_dead_connection_is_closed_after_90_seconds() {
    let listener = connections::listen(([127, 0, 0, 1], 0).into()).unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    connections::configure(&stream);
    let socket = SockRef::from(&stream);
    assert!(socket.keepalive().unwrap());
    let probing = socket.tcp_keepalive_interval().unwrap() * socket.tcp_keepalive_retries().unwrap();
    assert_eq!(
        socket.tcp_keepalive_time().unwrap() + probing,
        Duration::from_secs(90)
    );
}
