//! Value types. Each is validated on construction and again when decoded.

mod attachment;
mod database;
mod fence;
mod fence_token;
mod invalid;
mod lease_key;
mod lease_name;
mod lease_names;
mod machine_version;
mod metadata;
mod owner_id;
mod request_id;
mod score;
mod shared_bytes;
mod sharing;
mod timestamp;
mod ttl;

pub use attachment::Attachment;
pub use database::Database;
pub use fence::Fence;
pub use fence_token::FenceToken;
pub use invalid::InvalidValue;
pub(crate) use invalid::check_length;
pub use lease_key::LeaseKey;
pub use lease_name::LeaseName;
pub use lease_names::LeaseNames;
pub use machine_version::MachineVersion;
pub use metadata::Metadata;
pub use owner_id::OwnerId;
pub use request_id::RequestId;
pub(crate) use score::Score;
pub use shared_bytes::SharedBytes;
pub use sharing::Sharing;
pub use timestamp::Timestamp;
pub use ttl::Ttl;

#[cfg(test)]
mod tests;
