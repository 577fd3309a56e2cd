//! The first exchange on a connection. The caller's *hello* and the called node's *welcome* identify both
//! nodes and their cluster, and agree on a protocol version.
//!
//! ```text
//! magic (8)  length (u16)  checksum of the fields (u32)  fields
//! hello:     version min, max (u16, u16)  lane (u8)  in a cluster (u8)  cluster  from  to (u64 each)
//!            process (u64)  checksum of the caller's address in its membership (u32)  found itself there (u8)
//!            incarnation (u64)  registered (u8)  length of that address (u16)  that address
//! welcome:   verdict (u8)  version (u16)  version min, max (u16, u16)  node (u64)  in a cluster (u8)  cluster (u64)
//!            process (u64)  incarnation (u64)  registered (u8)
//! ```
//! Numbers are little-endian. This layout never changes: later versions append fields, which earlier ones
//! skip. Any two builds can therefore decode each other's refusals.
//!
//! The lane's highest bit marks a reverse connection. A hello that only asks who answers ends before `process`. Any
//! other message that lacks a field comes from a release before 0.6.0, and is refused.
//!
//! A node that reached the wrong node, or itself, would break Raft's safety. Both ends check for this, and
//! both report the reason.

mod fields;
mod refusal;
#[cfg(test)]
mod tests;

use std::io;

use bytes::{Buf, BufMut as _};
use lease_tls::Shown;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use self::fields::{
    put_address, put_cluster, put_start, take_address, take_cluster, take_process, take_remote, take_versions,
};
pub use self::refusal::HandshakeRefusal;
use super::callers::Remote;
use super::identity::{PeerIdentity, Process, address_sum};
use super::transport::Lane;

const MAGIC: [u8; 8] = *b"LSPEERS\n";
/// Leaves room for the fields of later versions.
const FIELDS_BYTES_MAX: usize = 1_024;
/// Set in a hello's lane if the sender of the hello serves the calls on this connection.
const REVERSE: u8 = 0x80;

/// The protocol versions that this build supports. A version covers the frames and their contents.
pub(super) const SPOKEN: Versions = Versions { min: 1, max: 1 };

/// The inclusive range of protocol versions that a build supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{min} to {max}")]
pub struct Versions {
    /// The lowest supported version.
    pub min: u16,
    /// The highest supported version.
    pub max: u16,
}

impl Versions {
    /// The highest version in both ranges.
    fn agree(self, other: Self) -> Option<u16> {
        let highest = self.max.min(other.max);
        (highest >= self.min.max(other.min)).then_some(highest)
    }
}

/// The calling end of a connection, as the handshake established it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Caller {
    pub(super) from: u64,
    pub(super) lane: Lane,
    pub(super) version: u16,
    pub(super) process: Process,
    /// The caller's address in its own membership.
    pub(super) address: Option<String>,
    /// Whether the node that was dialled makes the calls.
    pub(super) is_reverse: bool,
}

/// The reason that a handshake failed.
#[derive(Debug, Error)]
pub(super) enum HandshakeError {
    #[error("{0}")]
    Refused(HandshakeRefusal),
    #[error("I/O error during the peer handshake")]
    Io(#[from] io::Error),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Hello {
    spoken: Versions,
    lane: u8,
    cluster: Option<u64>,
    from: u64,
    to: u64,
    process: Option<Process>,
    address: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Welcome {
    verdict: u8,
    version: u16,
    spoken: Versions,
    node: u64,
    cluster: Option<u64>,
    sender: Option<Remote>,
}

const ACCEPTED: u8 = 0;
const VERSION: u8 = 1;
const OTHER_CLUSTER: u8 = 2;
const OTHER_NODE: u8 = 3;
const ONESELF: u8 = 4;
const BUSY: u8 = 5;
const NO_PEER: u8 = 6;
const CERTIFICATE: u8 = 7;

impl Hello {
    fn new(identity: &PeerIdentity, to: u64, lane: Lane) -> Self {
        Self {
            spoken: SPOKEN,
            lane: lane.code(),
            cluster: identity.cluster(),
            from: identity.node(),
            to,
            process: Some(identity.process()),
            address: Some(identity.address().clone()),
        }
    }

    async fn send<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: &mut S,
    ) -> Result<Welcome, HandshakeError> {
        stream.write_all(&self.encode()).await?;
        stream.flush().await?;
        Welcome::decode(&read_fields(stream).await?).ok_or(HandshakeError::Refused(HandshakeRefusal::NoPeer))
    }

    fn encode(&self) -> Vec<u8> {
        let mut fields = Vec::new();
        fields.put_u16_le(self.spoken.min);
        fields.put_u16_le(self.spoken.max);
        fields.put_u8(self.lane);
        put_cluster(&mut fields, self.cluster);
        fields.put_u64_le(self.from);
        fields.put_u64_le(self.to);
        if let Some(process) = self.process {
            fields.put_u64_le(process.id);
            fields.put_u32_le(process.address_sum);
            fields.put_u8(process.has_found_itself.into());
            put_start(&mut fields, process.start);
            put_address(&mut fields, self.address.as_deref().unwrap_or_default());
        }
        envelope(&fields)
    }

    fn decode(mut fields: &[u8]) -> Option<Self> {
        Some(Self {
            spoken: take_versions(&mut fields)?,
            lane: fields.try_get_u8().ok()?,
            cluster: take_cluster(&mut fields)?,
            from: fields.try_get_u64_le().ok()?,
            to: fields.try_get_u64_le().ok()?,
            process: take_process(&mut fields),
            address: take_address(&mut fields),
        })
    }

    /// The called node's check of a hello, and of the certificate that the caller has `shown`.
    fn judge(
        &self,
        identity: &PeerIdentity,
        shown: Option<&Shown>,
        room: Room,
    ) -> Result<Caller, HandshakeRefusal> {
        let (ours, theirs) = (SPOKEN, self.spoken);
        let version = ours
            .agree(theirs)
            .ok_or(HandshakeRefusal::Version { ours, theirs })?;
        let node = identity.node();
        // A starting node calls its own address to find out whether it is a copy.
        let is_own_probe = self.lane == Lane::Formation.code()
            && self
                .process
                .is_some_and(|process| process.id == identity.process().id);
        if self.from == node && !is_own_probe {
            return Err(HandshakeRefusal::Oneself { node });
        }
        if self.to != node {
            let asked = self.to;
            return Err(HandshakeRefusal::OtherNode { asked, found: node });
        }
        if shown.is_some_and(|shown| !shown.is_of(self.from)) {
            return Err(HandshakeRefusal::Certificate { node: self.from });
        }
        let lane = Lane::from_code(self.lane & !REVERSE).ok_or(HandshakeRefusal::NoPeer)?;
        let process = self.process.ok_or(match lane == Lane::Formation {
            true => HandshakeRefusal::Anonymous,
            false => HandshakeRefusal::OlderRelease,
        })?;
        if let Some(theirs) = self.cluster
            && lane != Lane::Formation
        {
            identity.called_from(theirs);
        }
        same_cluster(lane, identity.cluster(), self.cluster)?;
        match room {
            Room::There => Ok(Caller {
                from: self.from,
                lane,
                version,
                process,
                address: self.address.clone(),
                is_reverse: self.lane & REVERSE != 0,
            }),
            Room::None => Err(HandshakeRefusal::Busy),
        }
    }
}

impl Welcome {
    fn encode(&self) -> Vec<u8> {
        let mut fields = Vec::new();
        fields.put_u8(self.verdict);
        fields.put_u16_le(self.version);
        fields.put_u16_le(self.spoken.min);
        fields.put_u16_le(self.spoken.max);
        fields.put_u64_le(self.node);
        put_cluster(&mut fields, self.cluster);
        if let Some(sender) = self.sender {
            fields.put_u64_le(sender.id.0);
            put_start(&mut fields, sender.start);
        }
        envelope(&fields)
    }

    fn decode(mut fields: &[u8]) -> Option<Self> {
        Some(Self {
            verdict: fields.try_get_u8().ok()?,
            version: fields.try_get_u16_le().ok()?,
            spoken: take_versions(&mut fields)?,
            node: fields.try_get_u64_le().ok()?,
            cluster: take_cluster(&mut fields)?,
            sender: take_remote(&mut fields),
        })
    }

    fn sender(&self) -> Result<Remote, HandshakeError> {
        let refusal = HandshakeError::Refused(HandshakeRefusal::OlderRelease);
        self.sender.ok_or(refusal)
    }

    /// The caller's check of a welcome. Returns the agreed version. The caller repeats the called node's
    /// checks instead of trusting its verdict.
    fn judge(&self, identity: &PeerIdentity, hello: &Hello, lane: Lane) -> Result<u16, HandshakeRefusal> {
        let (ours, theirs) = (SPOKEN, self.spoken);
        match self.verdict {
            NO_PEER => return Err(HandshakeRefusal::NoPeer),
            BUSY => return Err(HandshakeRefusal::Busy),
            VERSION => return Err(HandshakeRefusal::Version { ours, theirs }),
            CERTIFICATE => return Err(HandshakeRefusal::Certificate { node: hello.from }),
            _ => {}
        }
        if self.node == identity.node() {
            let node = self.node;
            return Err(HandshakeRefusal::Oneself { node });
        }
        if self.node != hello.to {
            let (asked, found) = (hello.to, self.node);
            return Err(HandshakeRefusal::OtherNode { asked, found });
        }
        same_cluster(lane, hello.cluster, self.cluster)?;
        match self.verdict {
            ACCEPTED if ours.agree(theirs) == Some(self.version) => Ok(self.version),
            ACCEPTED => Err(HandshakeRefusal::Version { ours, theirs }),
            code => Err(HandshakeRefusal::Other { code }),
        }
    }
}

fn same_cluster(lane: Lane, ours: Option<u64>, theirs: Option<u64>) -> Result<(), HandshakeRefusal> {
    // Probes discover whether a cluster exists, so their lane needs no cluster id.
    if lane == Lane::Formation || (ours.is_some() && ours == theirs) {
        Ok(())
    } else {
        Err(HandshakeRefusal::OtherCluster { ours, theirs })
    }
}

/// Whether the called node can accept another connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    There,
    None,
}

/// Performs the caller's side of the handshake. Returns the agreed version, and the process that has
/// answered.
///
/// Not cancel safe: after a cancellation, the stream must be closed.
pub(super) async fn call<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    identity: &PeerIdentity,
    to: u64,
    lane: Lane,
) -> Result<(u16, Remote), HandshakeError> {
    let hello = Hello::new(identity, to, lane);
    let welcome = hello.send(stream).await?;
    let version = welcome.judge(identity, &hello, lane);
    Ok((version.map_err(HandshakeError::Refused)?, welcome.sender()?))
}

/// Offers to serve node `to`, whose address in the membership is `address`. Returns that node as a caller.
///
/// Not cancel safe: after a cancellation, the stream must be closed.
pub(super) async fn reverse<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    identity: &PeerIdentity,
    to: u64,
    lane: Lane,
    address: &str,
) -> Result<Caller, HandshakeError> {
    let mut hello = Hello::new(identity, to, lane);
    hello.lane |= REVERSE;
    let welcome = hello.send(stream).await?;
    let version = welcome.judge(identity, &hello, lane);
    let version = version.map_err(HandshakeError::Refused)?;
    let sender = welcome.sender()?;
    Ok(Caller {
        from: to,
        lane,
        version,
        process: Process {
            id: sender.id.0,
            address_sum: address_sum(address),
            has_found_itself: false,
            start: sender.start,
        },
        address: None,
        is_reverse: true,
    })
}

/// Returns the process at the other end, and fails unless that is node `to` of this cluster. A refusal names
/// the process too.
///
/// Not cancel safe: after a cancellation, the stream must be closed.
pub(super) async fn identify<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    identity: &PeerIdentity,
    to: u64,
) -> Result<Remote, HandshakeError> {
    let mut hello = Hello::new(identity, to, Lane::Formation);
    // At a peer, a connection that names this process would replace the one that carries its probes.
    hello.process = hello.process.filter(|_| to == identity.node());
    let welcome = hello.send(stream).await?;
    if (welcome.node, welcome.cluster) != (to, identity.cluster()) {
        return Err(HandshakeError::Refused(HandshakeRefusal::NoPeer));
    }
    welcome.sender()
}

/// Performs the called node's side of the handshake: reads the hello, and replies with a verdict. A
/// certificate that the caller has `shown` must match the node id in its hello.
///
/// Not cancel safe: after a cancellation, the stream must be closed.
pub(super) async fn answer<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    identity: &PeerIdentity,
    shown: Option<&Shown>,
    room: Room,
) -> Result<Caller, HandshakeError> {
    // A caller that does not send a valid envelope gets no reply.
    let hello = Hello::decode(&read_fields(stream).await?).ok_or(HandshakeRefusal::NoPeer);
    let judged = hello.and_then(|hello| hello.judge(identity, shown, room));
    let (verdict, version) = match &judged {
        Ok(caller) => (ACCEPTED, caller.version),
        Err(refusal) => (verdict(*refusal), 0),
    };
    let welcome = Welcome {
        verdict,
        version,
        spoken: SPOKEN,
        node: identity.node(),
        cluster: identity.cluster(),
        sender: Some(Remote::of(identity.process())),
    };
    stream.write_all(&welcome.encode()).await?;
    stream.flush().await?;
    judged.map_err(HandshakeError::Refused)
}

const fn verdict(refusal: HandshakeRefusal) -> u8 {
    match refusal {
        HandshakeRefusal::Version { .. } | HandshakeRefusal::OlderRelease | HandshakeRefusal::Anonymous => {
            VERSION
        }
        HandshakeRefusal::OtherCluster { .. } => OTHER_CLUSTER,
        HandshakeRefusal::OtherNode { .. } => OTHER_NODE,
        HandshakeRefusal::Oneself { .. } => ONESELF,
        HandshakeRefusal::Busy => BUSY,
        HandshakeRefusal::NoPeer => NO_PEER,
        HandshakeRefusal::Certificate { .. } => CERTIFICATE,
        HandshakeRefusal::Other { code } => code,
    }
}

fn envelope(fields: &[u8]) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    let length = u16::try_from(fields.len()).unwrap_or(u16::MAX);
    out.put_u16_le(length);
    out.put_u32_le(crc32fast::hash(fields));
    out.put_slice(fields);
    out
}

async fn read_fields<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Vec<u8>, HandshakeError> {
    let mut magic = [0; MAGIC.len()];
    stream.read_exact(&mut magic).await?;
    if magic != MAGIC {
        return Err(HandshakeError::Refused(HandshakeRefusal::NoPeer));
    }
    let length = usize::from(stream.read_u16_le().await?);
    let sum = stream.read_u32_le().await?;
    if length > FIELDS_BYTES_MAX {
        return Err(HandshakeError::Refused(HandshakeRefusal::NoPeer));
    }
    let mut fields = vec![0; length];
    stream.read_exact(&mut fields).await?;
    if crc32fast::hash(&fields) != sum {
        return Err(HandshakeError::Refused(HandshakeRefusal::NoPeer));
    }
    Ok(fields)
}
