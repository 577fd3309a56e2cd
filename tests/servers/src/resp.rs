//! A small blocking RESP client that exposes the raw bytes of its connection.
//!
//! When the host stalls, a healthy node replies `CLUSTERDOWN` or `UNKNOWN`, and a cluster's node may close its
//! connections. [`Client::say`] and the `call` methods then repeat the request, through [`Client::call_pipeline`]. A test
//! of these refusals uses [`Client::without_repeats`], [`Client::try_call`] or [`Client::send`].

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};

use bytes::BytesMut;
use lease_core::wire::{Reply, ReplyDecoder, encode_request};

use crate::clock::{SOON, repeat_while, wait_until};
use crate::show::show;

/// The size of one read, in bytes.
const READ_BYTES: usize = 64 * 1_024;

/// One connection.
#[derive(Debug)]
pub struct Client {
    address: SocketAddr,
    socket: TcpStream,
    decoder: ReplyDecoder,
    /// The bytes read since the last reply was returned.
    raw: Vec<u8>,
    repeats: Repeats,
    /// The number of attempts that may have been applied although they had no outcome.
    unknown_attempts: usize,
}

/// What a call does after an attempt without an outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repeats {
    Never,
    /// It repeats the request, and fails if the connection ends.
    OnThisConnection,
    /// It repeats the request, on a new connection if necessary.
    OnAnyConnection,
}

/// The connection ended or timed out. The request may have been applied.
#[derive(Debug)]
pub struct Gone(pub String);

impl Client {
    /// Connects, and panics on failure.
    #[must_use]
    #[track_caller]
    pub fn connect(address: SocketAddr) -> Self {
        Self::try_connect(address).unwrap_or_else(|Gone(why)| panic!("cannot connect to {address}: {why}"))
    }

    /// Connects to a server.
    ///
    /// # Errors
    /// Fails if it cannot connect. No request was sent.
    pub fn try_connect(address: SocketAddr) -> Result<Self, Gone> {
        let connect = || {
            let socket = TcpStream::connect_timeout(&address, SOON)?;
            socket.set_nodelay(true)?;
            socket.set_read_timeout(Some(SOON))?;
            socket.set_write_timeout(Some(SOON))?;
            Ok(socket)
        };
        let socket = connect().map_err(|error: std::io::Error| Gone(error.to_string()))?;
        Ok(Self {
            address,
            socket,
            decoder: ReplyDecoder::new(),
            raw: Vec::new(),
            repeats: Repeats::OnThisConnection,
            unknown_attempts: 0,
        })
    }

    /// Makes calls open a new connection if the node closes this one. It has no login, database or subscription.
    #[must_use]
    pub const fn reconnecting(mut self) -> Self {
        self.repeats = Repeats::OnAnyConnection;
        self
    }

    /// Makes each call a single attempt, whose reply is returned even if it has no outcome.
    #[must_use]
    pub const fn without_repeats(mut self) -> Self {
        self.repeats = Repeats::Never;
        self
    }

    /// Sends `command`, split at spaces, and returns the reply as formatted by [`show`].
    #[track_caller]
    pub fn say(&mut self, command: &str) -> String {
        show(&self.call(command))
    }

    /// Sends `command`, split at spaces, and returns the reply.
    #[track_caller]
    pub fn call(&mut self, command: &str) -> Reply {
        self.call_args(&words(command))
    }

    /// Sends a command whose repeat replies differently, such as a release, and asserts that its reply contains
    /// `expected`. If an earlier attempt may have been applied, any reply but an error will do.
    #[track_caller]
    pub fn expect_effect(&mut self, command: &str, expected: &str) {
        let unknown_before = self.unknown_attempts;
        let reply = self.say(command);
        let may_be_a_repeat = self.unknown_attempts > unknown_before && !reply.starts_with('-');
        assert!(reply.contains(expected) || may_be_a_repeat, "{command}: {reply}");
    }

    /// Returns how many attempts of this client's calls may have been applied in addition to the last ones.
    #[must_use]
    pub const fn unknown_attempts(&self) -> usize {
        self.unknown_attempts
    }

    /// Sends a request with binary arguments, and returns the reply.
    #[track_caller]
    pub fn call_args<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Reply {
        self.call_pipeline(&[args]).remove(0)
    }

    /// Sends these requests together, and returns their replies. Repeats them all until each has an outcome.
    ///
    /// An attempt with an unknown outcome may have been applied, so a command such as `INCR` can take effect twice. A
    /// lock that such an attempt may have taken without a request id is released first, or it would refuse the repeat.
    #[track_caller]
    pub fn call_pipeline<A: AsRef<[u8]>>(&mut self, requests: &[impl AsRef<[A]>]) -> Vec<Reply> {
        let requests: Vec<&[A]> = requests.iter().map(AsRef::as_ref).collect();
        let (repeats, unknown_before) = (self.repeats, self.unknown_attempts);
        let says_try_again = |attempt: &Result<Vec<Reply>, Gone>| match attempt {
            Ok(replies) => repeats != Repeats::Never && replies.iter().any(has_no_outcome),
            Err(_) => repeats == Repeats::OnAnyConnection,
        };
        let attempt = repeat_while(says_try_again, || {
            let mut pipeline = Vec::new();
            if self.unknown_attempts > unknown_before {
                pipeline.extend(requests.iter().filter_map(|request| release_of(request)));
            }
            pipeline.extend(requests.iter().map(|request| encoded(request)));
            self.attempt(&pipeline)
        });
        let mut replies = attempt.unwrap_or_else(|Gone(why)| panic!("no answer: {why}"));
        replies.split_off(replies.len() - requests.len())
    }

    fn attempt(&mut self, pipeline: &[BytesMut]) -> Result<Vec<Reply>, Gone> {
        let bytes: Vec<&[u8]> = pipeline.iter().map(AsRef::as_ref).collect();
        let sent = self.try_send_raw(&bytes.concat());
        let replies: Result<Vec<Reply>, Gone> =
            sent.and_then(|()| pipeline.iter().map(|_| self.try_receive()).collect());
        let is_unknown = match &replies {
            Ok(replies) => replies.iter().any(has_no_outcome) && !replies.iter().all(was_not_applied),
            Err(_) => true,
        };
        self.unknown_attempts += usize::from(is_unknown);
        if replies.is_err() && self.repeats == Repeats::OnAnyConnection {
            self.reconnect();
        }
        replies
    }

    /// Replaces the connection with a new one.
    #[track_caller]
    pub fn reconnect(&mut self) {
        let Self { socket, decoder, .. } = Self::connect(self.address);
        (self.socket, self.decoder) = (socket, decoder);
    }

    /// Sends a request, and returns the reply.
    ///
    /// # Errors
    /// The connection ended: the request may have been applied.
    pub fn try_call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<Reply, Gone> {
        self.try_send_raw(&encoded(args))?;
        self.try_receive()
    }

    /// Sends a request, and returns the raw bytes of its reply.
    #[track_caller]
    pub fn call_raw<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Vec<u8> {
        self.call_args(args);
        std::mem::take(&mut self.raw)
    }

    /// Sends `command`, split at spaces, without waiting for the reply.
    #[track_caller]
    pub fn send(&mut self, command: &str) {
        self.send_raw(&encoded(&words(command)));
    }

    /// Sends raw bytes, and panics on failure.
    #[track_caller]
    pub fn send_raw(&mut self, bytes: &[u8]) {
        let sent = self.try_send_raw(bytes);
        sent.unwrap_or_else(|Gone(why)| panic!("cannot send: {why}"));
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    /// Fails if the server does not accept them. Some may have been sent.
    pub fn try_send_raw(&mut self, bytes: &[u8]) -> Result<(), Gone> {
        self.raw.clear();
        self.socket
            .write_all(bytes)
            .map_err(|error| Gone(error.to_string()))
    }

    /// Receives the next reply, and panics on failure.
    #[track_caller]
    pub fn receive(&mut self) -> Reply {
        self.try_receive()
            .unwrap_or_else(|Gone(why)| panic!("no answer: {why}"))
    }

    /// Receives the next reply, formatted by [`show`].
    #[track_caller]
    pub fn hear(&mut self) -> String {
        show(&self.receive())
    }

    /// Receives the next reply.
    ///
    /// # Errors
    /// Fails if the connection ends or times out.
    pub fn try_receive(&mut self) -> Result<Reply, Gone> {
        let mut bytes = [0; READ_BYTES];
        loop {
            let decoded = self.decoder.next_reply();
            match decoded
                .map_err(|error| Gone(format!("no reply: {error}; read {}", self.raw.escape_ascii())))?
            {
                Some(reply) => return Ok(reply),
                None => match self.socket.read(&mut bytes) {
                    Ok(0) => return Err(Gone("the server ended the connection".to_owned())),
                    Ok(read) => {
                        let read = bytes.get(..read).unwrap_or_default();
                        self.decoder.feed(read);
                        self.raw.extend_from_slice(read);
                    }
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    Err(error) => return Err(Gone(error.to_string())),
                },
            }
        }
    }

    /// Asserts that the server closes the connection without another reply.
    #[track_caller]
    pub fn expect_end(&mut self) {
        match self.try_receive() {
            Ok(reply) => panic!("the connection should be over, and answers {}", show(&reply)),
            Err(Gone(why)) => assert!(
                ["ended the connection", "reset by peer", "Broken pipe"]
                    .iter()
                    .any(|end| why.contains(end)),
                "the connection should be over: {why}"
            ),
        }
    }

    /// Shuts down the write half of the connection. Replies can still be read.
    #[track_caller]
    pub fn finish_sending(&self) {
        let shut = self.socket.shutdown(Shutdown::Write);
        assert!(shut.is_ok(), "harness: cannot shut half a socket: {shut:?}");
    }

    /// The number of waiters for a lease; `None` if it is not held or cannot be read.
    pub fn waiters(&mut self, name: &str) -> Option<i64> {
        let Reply::Array(fields) = self.call_args(&["LEASE.GET", name]) else {
            return None;
        };
        match fields.get(4) {
            Some(Reply::Integer(waiters)) => Some(*waiters),
            _ => None,
        }
    }

    /// Waits until a lease has exactly `count` waiters.
    pub fn wait_for_waiters(&mut self, name: &str, count: i64) {
        wait_until(&format!("{count} wait for {name}"), || {
            (self.waiters(name) == Some(count)).then_some(())
        });
    }

    /// Whether a reply or the end of the connection is waiting in the socket.
    #[must_use]
    pub fn has_input(&self) -> bool {
        let peek = || {
            self.socket.set_nonblocking(true)?;
            let peeked = self.socket.peek(&mut [0]);
            self.socket.set_nonblocking(false).and(peeked)
        };
        !peek().is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// The socket itself.
    #[must_use]
    pub const fn socket(&self) -> &TcpStream {
        &self.socket
    }
}

/// Splits a command whose arguments contain no spaces.
#[must_use]
pub fn words(command: &str) -> Vec<&str> {
    command.split_ascii_whitespace().collect()
}

/// Encodes a request.
#[must_use]
pub fn encoded<A: AsRef<[u8]>>(args: &[A]) -> BytesMut {
    let mut out = BytesMut::new();
    encode_request(args, &mut out);
    out
}

/// Whether a reply says that the outcome is unknown, or that no node could serve.
#[must_use]
pub fn has_no_outcome(reply: &Reply) -> bool {
    was_not_applied(reply) || is_error(reply, "UNKNOWN ")
}

fn was_not_applied(reply: &Reply) -> bool {
    is_error(reply, "CLUSTERDOWN ")
}

fn is_error(reply: &Reply, start: &str) -> bool {
    matches!(reply, Reply::Error(error) if error.as_bytes().starts_with(start.as_bytes()))
}

/// Returns the request that releases the lock which `request` takes, if it takes one without a request id.
fn release_of<A: AsRef<[u8]>>(request: &[A]) -> Option<BytesMut> {
    let [verb, name, owner, options @ ..] = request else {
        return None;
    };
    let has_option = |wanted: &[u8]| options.iter().any(|option| option.as_ref() == wanted);
    let takes_lock = match verb.as_ref() {
        b"SET" => has_option(b"NX"),
        b"LEASE.ACQUIRE" => !has_option(b"REQ"),
        _ => false,
    };
    takes_lock.then(|| encoded(&[b"DELEX".as_slice(), name.as_ref(), b"IFEQ", owner.as_ref()]))
}
