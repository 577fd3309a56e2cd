//! The reasons for which a handshake is refused.

use thiserror::Error;

use super::Versions;

/// Why two ends do not take each other for peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HandshakeRefusal {
    /// The other end is no node of a lease store, or its bytes were damaged.
    #[error("the remote endpoint does not use the lease-store peer protocol; check the peer address")]
    NoPeer,
    /// The builds have no version in common.
    #[error(
        "incompatible peer protocol: this build supports versions {ours}, the peer {theirs}; upgrade one \
         version at a time"
    )]
    Version {
        /// Of this end.
        ours: Versions,
        /// Of the other end.
        theirs: Versions,
    },
    /// The other end is in another cluster.
    #[error("cluster id mismatch: this node is in {}, the peer in {}", cluster(*ours), cluster(*theirs))]
    OtherCluster {
        /// Of this end.
        ours: Option<u64>,
        /// Of the other end.
        theirs: Option<u64>,
    },
    /// Another node answers at the address than the one that was called.
    #[error("expected node {asked} but reached node {found}; check the peer addresses")]
    OtherNode {
        /// Which was called.
        asked: u64,
        /// Which is there.
        found: u64,
    },
    /// A node has called itself, or another one has its id.
    #[error("both endpoints are node {node}; check for a wrong address or a duplicate node id")]
    Oneself {
        /// The id of both.
        node: u64,
    },
    /// The certificate of the caller is another node's.
    #[error("the certificate of node {node} does not match its id: it must be for {}", lease_tls::node_name(*node))]
    Certificate {
        /// Who the caller says that it is.
        node: u64,
    },
    /// The other end has too many connections.
    #[error("the peer has too many connections")]
    Busy,
    /// The other end refuses for a reason that this build does not know.
    #[error("the peer rejected the handshake with code {code} from a newer build")]
    Other {
        /// The number of the reason.
        code: u8,
    },
}

fn cluster(id: Option<u64>) -> String {
    id.map_or_else(|| "none".to_owned(), |id| format!("{id:016x}"))
}
