//! Implements openraft's network traits over any [`PeerTransport`].
//!
//! [`crate::peers`] manages the connections and enforces the timeouts. [`super::peer_service`] is the serving
//! side.

use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{Backoff, RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2, Snapshot};
use openraft_rt::Select2;

use super::codec::CodecError;
use super::commit_notices::CommitNotices;
use super::node::Timings;
use super::peer_rpc::{
    AppendAnswer, SnapshotAnswer, SnapshotBegin, SnapshotChunk, SnapshotEnd, decode, decode_transfer_answer,
    decode_vote_answer, encode, encode_append, encode_transfer, encode_vote, vote_to_adopt,
};
use super::records::SnapshotRecord;
use super::snapshot::{SnapshotData, SnapshotError};
use super::throughput::Throughput;
use super::types::{LeaderId, Member, Membership, Types, Vote};
use crate::peers::{Kind, Lane, NotSent, PeerError, PeerTransport};
use crate::runtime::Rt;

/// The shortest deadline for entries to arrive and be synced, before the allowance for their size.
const APPEND_WITHIN: Duration = Duration::from_millis(500);
/// The slowest expected rate of installing a snapshot.
const BYTES_PER_SECOND_MIN: u64 = 8 * 1_024 * 1_024;
/// Peers decode at most 1 MiB per chunk, including its header.
const CHUNK_BYTES_MAX: usize = 1_020 * 1_024;
const CHUNK_HEADER_BYTES_MAX: usize = 64;
/// The deadline for one chunk, before the allowance for its size.
const CHUNK_WITHIN: Duration = Duration::from_secs(5);
/// The backoff after a peer was unreachable, in milliseconds. The last value repeats. It is below the
/// election timeout, so that a restarted peer hears from the leader before it campaigns.
const PAUSES_MS: [u64; 4] = [50, 100, 200, 400];

type Appended<'s, C> = BoxStream<'s, Result<AppendResult<C>, RPCError<C>>>;

/// Creates openraft's clients on the transport `T`.
#[derive(Debug, Clone)]
pub(super) struct PeerNetwork<T> {
    node: u64,
    transport: T,
    notices: CommitNotices,
    timings: Timings,
    is_muted: Arc<AtomicBool>,
}

impl<T> PeerNetwork<T> {
    pub(super) fn new(node: u64, transport: T, notices: CommitNotices, timings: Timings) -> Self {
        Self {
            node,
            transport,
            notices,
            timings,
            is_muted: Arc::default(),
        }
    }

    /// While this is set, no entries or heartbeats are sent.
    pub(super) fn mute_switch(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_muted)
    }
}

/// The client for one peer and lane.
pub(super) struct PeerClient<R, O, T> {
    node: u64,
    target: u64,
    lane: Lane,
    transport: T,
    notices: CommitNotices,
    timings: Timings,
    is_muted: Arc<AtomicBool>,
    throughput: Throughput,
    types: PhantomData<Types<R, O>>,
}

impl<T: PeerTransport> PeerNetwork<T> {
    fn client<R, O>(&self, target: u64, member: &Member, lane: Lane) -> PeerClient<R, O, T> {
        self.transport.introduce(target, &member.address);
        PeerClient {
            node: self.node,
            target,
            lane,
            transport: self.transport.clone(),
            notices: self.notices.clone(),
            timings: self.timings,
            is_muted: self.mute_switch(),
            throughput: Throughput::UNKNOWN,
            types: PhantomData,
        }
    }
}

impl<R: Rt, O: Send + Sync + 'static, T: PeerTransport> RaftNetworkFactory<Types<R, O>> for PeerNetwork<T> {
    type Network = PeerClient<R, O, T>;

    async fn new_client(&mut self, target: u64, member: &Member) -> PeerClient<R, O, T> {
        self.client(target, member, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> PeerClient<R, O, T> {
        self.client(target, member, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> PeerClient<R, O, T> {
        self.client(target, member, Lane::Snapshot)
    }
}

impl<R: Rt, O: Send + Sync + 'static, T: PeerTransport> PeerClient<R, O, T> {
    async fn call(
        &mut self,
        (lane, kind): (Lane, Kind),
        action: RPCTypes,
        body: Result<Bytes, CodecError>,
        within: Duration,
    ) -> Result<Bytes, RPCError<Types<R, O>>> {
        let body = body.map_err(|error| unreachable(&error))?;
        let (bytes, sent_at) = (body.len(), R::now());
        let within = match lane {
            Lane::Append | Lane::Snapshot => within + self.throughput.allowance(bytes),
            Lane::Heartbeat | Lane::Request | Lane::Formation => within,
        };
        let answer = self.transport.call(self.target, lane, kind, body, within).await;
        match answer {
            Ok(_) => self.throughput.acknowledged(bytes, R::now() - sent_at),
            Err(_) => self.throughput.failed(),
        }
        answer.map_err(|error| self.error(&error, action, within))
    }

    /// Raft backs off after `Unreachable` and retries the other errors at once, so those are used only where
    /// an immediate retry is likely to succeed.
    fn error(&self, error: &PeerError, action: RPCTypes, timeout: Duration) -> RPCError<Types<R, O>> {
        match error {
            PeerError::NoAnswer { .. }
            | PeerError::NotSent {
                reason: NotSent::NoTime,
                ..
            } => RPCError::Timeout(Timeout {
                action,
                id: self.node,
                target: self.target,
                timeout,
            }),
            PeerError::Broken { .. } => RPCError::Network(NetworkError::from_string(error)),
            PeerError::NotSent { .. } | PeerError::Refused { .. } => unreachable(error),
        }
    }

    async fn send_snapshot(
        &mut self,
        vote: &Vote,
        snapshot: Snapshot<LeaderId, Membership, SnapshotData>,
    ) -> Result<Vote, StreamingError<Types<R, O>>> {
        let Snapshot { meta, snapshot } = snapshot;
        let opened = R::run_blocking(move || snapshot.outgoing()).await;
        let mut outgoing = read(opened)?;
        let begin = SnapshotBegin {
            session: R::random_u64(),
            vote: vote.into(),
            covers: SnapshotRecord::new(&meta, None),
            bytes: outgoing.bytes(),
        };
        let session = begin.session;
        if let Some(over) = self
            .offer(Kind::SnapshotBegin, encode(&begin), CHUNK_WITHIN)
            .await?
        {
            return Ok(over);
        }
        let mut sum = crc32fast::Hasher::new();
        let mut offset = 0_u64;
        loop {
            let size = (self.throughput.budget() - CHUNK_HEADER_BYTES_MAX).min(CHUNK_BYTES_MAX);
            let reading = R::run_blocking(move || {
                let piece = outgoing.next(size);
                piece.map(|piece| (outgoing, piece))
            });
            let (back, bytes) = read(reading.await)?;
            outgoing = back;
            if bytes.is_empty() {
                break;
            }
            sum.update(&bytes);
            let length = bytes.len() as u64;
            let chunk = encode(&SnapshotChunk {
                session,
                offset,
                bytes,
            });
            if let Some(over) = self.offer(Kind::SnapshotChunk, chunk, CHUNK_WITHIN).await? {
                return Ok(over);
            }
            offset = offset.saturating_add(length);
        }
        let end = encode(&SnapshotEnd {
            session,
            checksum: sum.finalize(),
        });
        // The peer decodes and installs the snapshot before it answers. The call still has its own deadline,
        // so that a lost message does not leave the peer behind for as long as Raft would wait.
        let within = CHUNK_WITHIN + time_for(offset);
        match self.offer(Kind::SnapshotEnd, end, within).await? {
            Some(over) => Ok(over),
            None => Err(unreachable(&"the peer did not confirm the snapshot installation").into()),
        }
    }

    /// Sends one message of a snapshot transfer. Returns the peer's vote if the transfer has ended.
    async fn offer(
        &mut self,
        kind: Kind,
        body: Result<Bytes, CodecError>,
        within: Duration,
    ) -> Result<Option<Vote>, StreamingError<Types<R, O>>> {
        let action = RPCTypes::InstallSnapshot;
        let answer = self.call((Lane::Snapshot, kind), action, body, within).await?;
        match decode(&answer).map_err(|error| unreachable(&error))? {
            SnapshotAnswer::GoOn => Ok(None),
            SnapshotAnswer::Over { vote } => Ok(Some(vote.into())),
            SnapshotAnswer::Failed { reason } => {
                tracing::error!(peer = self.target, reason, "peer rejected the snapshot");
                Err(unreachable(&reason).into())
            }
        }
    }
}

impl<R: Rt, O: Send + Sync + 'static, T: PeerTransport> RaftNetworkV2<Types<R, O>> for PeerClient<R, O, T> {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types<R, O>>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types<R, O>>, RPCError<Types<R, O>>> {
        if self.is_muted.load(Ordering::Relaxed) {
            return Err(unreachable(&"this leader hears no quorum"));
        }
        let (body, count) =
            encode_append(&request, self.throughput.budget()).map_err(|error| unreachable(&error))?;
        let within = if self.lane == Lane::Heartbeat {
            self.timings.call_timeout()
        } else {
            APPEND_WITHIN.max(self.timings.call_timeout())
        };
        let path = (self.lane, Kind::Append);
        let answer = self.call(path, RPCTypes::AppendEntries, Ok(body), within).await?;
        let answer: AppendAnswer = decode(&answer).map_err(|error| unreachable(&error))?;
        let answer = answer.for_leader(request.vote, self.target);
        // Entries beyond `count` follow in the next call.
        let last_sent = request.entries.get(..count).and_then(<[_]>::last);
        let last = last_sent.map(|entry| entry.log_id).or(request.prev_log_id);
        let result = answer.into_result(request.prev_log_id, last);
        result.ok_or_else(|| unreachable(&"the peer's answer does not match the request"))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Appended<'s, Types<R, O>>, RPCError<Types<R, O>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types<R, O>>> + OptionalSend + Unpin + 'static,
    {
        if self.lane != Lane::Append {
            return stream_append_sequential(self, requests, option);
        }
        let merged = self
            .notices
            .merge::<R, S>(self.target, requests, |request| request.entries.is_empty());
        stream_append_sequential(self, Box::pin(merged), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types<R, O>>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types<R, O>>, RPCError<Types<R, O>>> {
        let (path, body) = ((Lane::Heartbeat, Kind::Vote), encode_vote(&request));
        let answer = self
            .call(path, RPCTypes::Vote, body, self.timings.call_timeout())
            .await?;
        let mut response = decode_vote_answer(&answer).map_err(|error| unreachable(&error))?;
        response.vote = vote_to_adopt(request.vote, self.target, response.vote);
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types<R, O>>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types<R, O>>, RPCError<Types<R, O>>> {
        let (path, body) = ((Lane::Heartbeat, Kind::PreVote), encode_vote(&request));
        let answer = self
            .call(path, RPCTypes::Vote, body, self.timings.pre_vote_timeout())
            .await?;
        decode_vote_answer(&answer).map_err(|error| unreachable(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<LeaderId, Membership, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types<R, O>>, StreamingError<Types<R, O>>> {
        let cancel = pin!(cancel);
        let target = self.target;
        let sending = pin!(self.send_snapshot(&vote, snapshot));
        match R::select2(cancel, sending).await {
            Select2::First(closed) => Err(StreamingError::Closed(closed)),
            Select2::Second(sent) => Ok(SnapshotResponse::new(vote_to_adopt(vote, target, sent?))),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types<R, O>>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<R, O>>, RPCError<Types<R, O>>> {
        let (path, body) = ((Lane::Heartbeat, Kind::TransferLeader), encode_transfer(&request));
        let answer = self
            .call(path, RPCTypes::TransferLeader, body, self.timings.call_timeout())
            .await?;
        decode_transfer_answer(&answer).map_err(|error| unreachable(&error))
    }

    fn backoff(&self) -> Option<Backoff> {
        let last = PAUSES_MS.last().copied();
        let pauses = PAUSES_MS
            .into_iter()
            .chain(std::iter::repeat_with(move || last.unwrap_or(1)));
        Some(Backoff::new(pauses.map(Duration::from_millis)))
    }
}

/// How long a snapshot of this size may take to install.
const fn time_for(bytes: u64) -> Duration {
    Duration::from_millis(bytes.saturating_mul(1_000) / BYTES_PER_SECOND_MIN)
}

fn unreachable<C: openraft::RaftTypeConfig>(error: &impl ToString) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::from_string(error.to_string()))
}

/// Converts the result of a blocking snapshot read. An unreadable file has most likely been superseded and
/// removed, and Raft's retry then sends the newer one. A disk error here is not fatal, because the other
/// nodes have their own snapshots.
fn read<C: openraft::RaftTypeConfig, V>(
    done: io::Result<Result<V, SnapshotError>>,
) -> Result<V, StreamingError<C>> {
    let failed = match done {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "cannot read the snapshot for sending"
            );
            error.to_string()
        }
        Err(error) => error.to_string(),
    };
    Err(StreamingError::Network(NetworkError::from_string(failed)))
}
