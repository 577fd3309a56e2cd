//! A tonic client on one HTTP/2 connection.

use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, Stream, stream};
use h2::client::SendRequest;
use h2::{Reason, RecvStream, SendStream};
use http::uri::PathAndQuery;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use prost::Message;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use crate::Error;

#[derive(Debug)]
pub(super) struct Channel(Grpc<Connection>);

impl Channel {
    pub(super) async fn open(address: SocketAddr) -> Result<Self, Error> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let (sender, connection) = h2::client::handshake(socket).await?;
        let mut tasks = JoinSet::new();
        // A connection error also fails the calls, which report it.
        tasks.spawn(connection.map(drop));
        let origin = format!("http://{address}").parse()?;
        Ok(Self(Grpc::with_origin(Connection { sender, tasks }, origin)))
    }

    /// Makes a unary call.
    pub(super) async fn call<R: Message + Default + 'static>(
        &mut self,
        method: &'static str,
        request: impl Message + 'static,
    ) -> Result<R, Error> {
        self.0.ready().await?;
        let path = PathAndQuery::from_static(method);
        let response = self.0.unary(Request::new(request), path, ProstCodec::default());
        Ok(response.await?.into_inner())
    }

    /// Opens a bidirectional stream.
    pub(super) async fn stream<R: Message + Default + 'static>(
        &mut self,
        method: &'static str,
        requests: impl Stream<Item: Message + 'static> + Send + 'static,
    ) -> Result<Streaming<R>, Error> {
        self.0.ready().await?;
        let path = PathAndQuery::from_static(method);
        let responses = self
            .0
            .streaming(Request::new(requests), path, ProstCodec::default());
        Ok(responses.await?.into_inner())
    }
}

/// Adapts h2 to tonic. Dropping it ends its tasks.
#[derive(Debug)]
struct Connection {
    sender: SendRequest<Bytes>,
    tasks: JoinSet<()>,
}

impl GrpcService<Body> for Connection {
    type ResponseBody = Body;
    type Error = h2::Error;
    type Future = BoxFuture<'static, Result<http::Response<Body>, h2::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        self.sender.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (head, body) = request.into_parts();
        let started = self
            .sender
            .send_request(http::Request::from_parts(head, ()), false);
        let response = started.map(|(response, stream)| {
            // A unary request is queued at once, so that it leaves in one write with its headers.
            let mut sending = send(body, stream).boxed();
            if (&mut sending).now_or_never().is_none() {
                self.tasks.spawn(sending);
            }
            response
        });
        async { Ok(response?.await?.map(receive)) }.boxed()
    }
}

/// Errors are reported by the response, which fails with the stream.
async fn send(mut body: Body, mut stream: SendStream<Bytes>) {
    while let Some(frame) = body.frame().await {
        let data = frame.ok().and_then(|frame| frame.into_data().ok());
        if data.is_none_or(|data| stream.send_data(data, false).is_err()) {
            return stream.send_reset(Reason::CANCEL);
        }
    }
    let _ = stream.send_data(Bytes::new(), true);
}

fn receive(body: RecvStream) -> Body {
    let frames = stream::try_unfold(body, |mut body| async {
        let frame = match body.data().await.transpose()? {
            Some(data) => {
                body.flow_control().release_capacity(data.len())?;
                Some(Frame::data(data))
            }
            None => body.trailers().await?.map(Frame::trailers),
        };
        Ok::<_, h2::Error>(frame.map(|frame| (frame, body)))
    });
    Body::new(StreamBody::new(frames))
}
