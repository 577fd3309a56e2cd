//! A caller of etcd over gRPC. A lock is a key that is put with a lease if it does not exist. The mutex of etcd's
//! `concurrency` package sends such a transaction too, with one more read.
//!
//! Contended names use etcd's lock service, which runs that mutex inside the server and so saves its round trips. A
//! renewal is a keep-alive on a long-lived stream. Each caller has its own connection, as with the other systems.

use std::net::SocketAddr;

use futures_util::stream::poll_fn;
use tokio::sync::mpsc;
use tonic::Streaming;

use super::etcd_messages::{
    Compare, Key, Lease, LeaseGrantRequest, LeaseResponse, LockRequest, LockResponse, PutRequest,
    RangeResponse, RequestOp, StatusResponse, TxnRequest, TxnResponse,
};
use super::grpc::Channel;
use super::work::{Caller, Held, TTL_MS};
use crate::Error;

const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const TXN: &str = "/etcdserverpb.KV/Txn";
const RANGE: &str = "/etcdserverpb.KV/Range";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";
const LOCK: &str = "/v3lockpb.Lock/Lock";
const UNLOCK: &str = "/v3lockpb.Lock/Unlock";

/// `Compare.CREATE`.
const CREATE: i32 = 1;
/// The create revision of a key that does not exist.
const ABSENT: i64 = 0;

/// How a caller's locks expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leases {
    /// Each lock has its own TTL, as in lease-store. An acquire takes two writes.
    PerLock,
    /// All of a caller's locks expire together, as in a `concurrency.Session`. An acquire takes one write.
    PerCaller,
}

/// One caller. The number of a [`Held`] is the lock's own lease, or its create revision if the lease is shared.
#[derive(Debug)]
pub(super) struct EtcdCaller {
    channel: Channel,
    owner: String,
    shared: Option<Lease>,
    keep_alive: Option<(mpsc::Sender<Lease>, Streaming<LeaseResponse>)>,
}

/// Whether the member at this address is the leader.
///
/// # Errors
/// The connection or the request fails.
pub(super) async fn leads(address: SocketAddr) -> Result<bool, Error> {
    let status: StatusResponse = Channel::open(address).await?.call(STATUS, ()).await?;
    Ok(status.leader != 0 && status.header.member_id == status.leader)
}

impl EtcdCaller {
    /// Connects, and obtains the shared lease if there is to be one.
    ///
    /// # Errors
    /// The connection or the request fails.
    pub(super) async fn open(address: SocketAddr, leases: Leases, number: usize) -> Result<Self, Error> {
        let mut caller = Self {
            channel: Channel::open(address).await?,
            owner: format!("owner:{number:08}"),
            shared: None,
            keep_alive: None,
        };
        if leases == Leases::PerCaller {
            caller.shared = Some(caller.grant().await?);
        }
        Ok(caller)
    }

    async fn grant(&mut self) -> Result<Lease, Error> {
        let ttl = i64::try_from(TTL_MS / 1_000)?;
        let granted: LeaseResponse = self.channel.call(GRANT, LeaseGrantRequest { ttl }).await?;
        if granted.id == 0 || granted.ttl != ttl {
            return Err(format!("not granted: {granted:?}").into());
        }
        Ok(Lease { id: granted.id })
    }

    /// Ends a lease, which deletes its keys.
    async fn revoke(&mut self, lease: Lease) -> Result<(), Error> {
        self.channel.call(REVOKE, lease).await
    }

    /// Applies `success` to the key `name`, which must have this create revision. Returns the write's revision.
    async fn write(&mut self, name: &str, create_revision: i64, success: RequestOp) -> Result<i64, Error> {
        let compare = Compare {
            target: CREATE,
            key: name.into(),
            create_revision: Some(create_revision),
        };
        let response: TxnResponse = self.channel.call(TXN, TxnRequest { compare, success }).await?;
        if !response.succeeded {
            return Err(format!("the create revision of {name} is not {create_revision}").into());
        }
        Ok(response.header.revision)
    }

    fn lease_of(&self, held: &Held) -> Lease {
        let id = held.number.cast_signed();
        self.shared.unwrap_or(Lease { id })
    }
}

impl Caller for EtcdCaller {
    async fn acquire(&mut self, name: String) -> Result<Held, Error> {
        let lease = match self.shared {
            Some(lease) => lease,
            None => self.grant().await?,
        };
        let put = RequestOp {
            request_put: Some(PutRequest {
                key: name.clone(),
                value: self.owner.clone(),
                lease: lease.id,
            }),
            request_delete_range: None,
        };
        let revision = self.write(&name, ABSENT, put).await?;
        let number = if self.shared.is_some() { revision } else { lease.id }.cast_unsigned();
        Ok(Held { name, number })
    }

    async fn release(&mut self, held: Held) -> Result<(), Error> {
        if self.shared.is_none() {
            return self.revoke(self.lease_of(&held)).await;
        }
        let key = held.name.clone();
        let delete = RequestOp {
            request_put: None,
            request_delete_range: Some(Key { key }),
        };
        self.write(&held.name, held.number.cast_signed(), delete).await?;
        Ok(())
    }

    async fn renew(&mut self, held: &Held) -> Result<(), Error> {
        let lease = self.lease_of(held);
        let renewed = if let Some((requests, responses)) = &mut self.keep_alive {
            requests.send(lease).await?;
            responses.message().await?
        } else {
            let (requests, mut queue) = mpsc::channel(1);
            // etcd sends the response headers only after the first request.
            requests.send(lease).await?;
            let queue = poll_fn(move |context| queue.poll_recv(context));
            let responses = self.channel.stream(KEEP_ALIVE, queue).await?;
            self.keep_alive.insert((requests, responses)).1.message().await?
        };
        match renewed {
            Some(renewed) if renewed.id == lease.id && renewed.ttl > 0 => Ok(()),
            other => Err(format!("not renewed: {other:?}").into()),
        }
    }

    async fn look(&mut self, held: &Held) -> Result<(), Error> {
        let key = held.name.clone();
        let found: RangeResponse = self.channel.call(RANGE, Key { key }).await?;
        match found.kvs.as_slice() {
            [pair] if pair.value == self.owner => Ok(()),
            other => Err(format!("held by {other:?}").into()),
        }
    }

    async fn acquire_in_turn(&mut self, name: String, own: &Held) -> Result<Held, Error> {
        let lease = self.lease_of(own).id;
        let expected = format!("{name}/{lease:x}");
        let LockResponse { key } = self.channel.call(LOCK, LockRequest { name, lease }).await?;
        if key != expected {
            return Err(format!("locked {key} instead of {expected}").into());
        }
        Ok(Held { name: key, number: 0 })
    }

    async fn release_in_turn(&mut self, held: Held) -> Result<(), Error> {
        self.channel.call(UNLOCK, Key { key: held.name }).await
    }

    async fn release_all(&mut self, leases: Vec<Held>) -> Result<(), Error> {
        if let Some(shared) = self.shared {
            return self.revoke(shared).await;
        }
        for held in leases {
            self.release(held).await?;
        }
        Ok(())
    }
}
