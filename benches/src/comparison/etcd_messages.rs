//! The fields of etcd's `rpc.proto`, `kv.proto` and `v3lock.proto` that the comparison uses.
//!
//! Its keys and values are text, and its transactions have one comparison and one operation. So `bytes` fields are
//! declared as strings and repeated request fields as single ones, which gives the same encoding.

use prost::Message;

#[derive(Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    pub(super) member_id: u64,
    #[prost(int64, tag = "3")]
    pub(super) revision: i64,
}

#[derive(Message)]
pub(super) struct StatusResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(uint64, tag = "4")]
    pub(super) leader: u64,
}

#[derive(Message)]
pub(super) struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    pub(super) ttl: i64,
}

/// `LeaseRevokeRequest` and `LeaseKeepAliveRequest`.
#[derive(Clone, Copy, Message)]
pub(super) struct Lease {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
}

/// `LeaseGrantResponse` and `LeaseKeepAliveResponse`.
#[derive(Message)]
pub(super) struct LeaseResponse {
    #[prost(int64, tag = "2")]
    pub(super) id: i64,
    #[prost(int64, tag = "3")]
    pub(super) ttl: i64,
}

/// The operator is left at its default, `EQUAL`.
#[derive(Message)]
pub(super) struct Compare {
    #[prost(int32, tag = "2")]
    pub(super) target: i32,
    #[prost(string, tag = "3")]
    pub(super) key: String,
    #[prost(int64, optional, tag = "5")]
    pub(super) create_revision: Option<i64>,
}

#[derive(Message)]
pub(super) struct PutRequest {
    #[prost(string, tag = "1")]
    pub(super) key: String,
    #[prost(string, tag = "2")]
    pub(super) value: String,
    #[prost(int64, tag = "3")]
    pub(super) lease: i64,
}

/// Exactly one field is set.
#[derive(Message)]
pub(super) struct RequestOp {
    #[prost(message, optional, tag = "2")]
    pub(super) request_put: Option<PutRequest>,
    #[prost(message, optional, tag = "3")]
    pub(super) request_delete_range: Option<Key>,
}

#[derive(Message)]
pub(super) struct TxnRequest {
    #[prost(message, required, tag = "1")]
    pub(super) compare: Compare,
    #[prost(message, required, tag = "2")]
    pub(super) success: RequestOp,
}

#[derive(Message)]
pub(super) struct TxnResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
}

/// `RangeRequest`, `DeleteRangeRequest` and `UnlockRequest`.
#[derive(Message)]
pub(super) struct Key {
    #[prost(string, tag = "1")]
    pub(super) key: String,
}

#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(string, tag = "5")]
    pub(super) value: String,
}

#[derive(Message)]
pub(super) struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
}

#[derive(Message)]
pub(super) struct LockRequest {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(int64, tag = "2")]
    pub(super) lease: i64,
}

#[derive(Message)]
pub(super) struct LockResponse {
    #[prost(string, tag = "2")]
    pub(super) key: String,
}
