//! The JSON of the service, the command line and exports. The OpenAPI description is derived from the same types.
//!
//! 64-bit integers are strings, because most languages' numbers are not exact in that range. Output passes through
//! `serde_json::Value`, which sorts keys, so the order of a struct's fields does not affect its bytes.

mod archive;
mod books;
mod client;
mod deserializer;
mod fields;
mod line;
mod objects;
#[cfg(feature = "server")]
mod payout;
mod period_report;
mod report;
mod rewards;
mod scalars;
mod shapes;
mod statement;
mod support;
mod unique;

pub(crate) use archive::{read_archived, write_archived};
pub(crate) use books::{BookKind, Books};
#[cfg(feature = "server")]
pub(crate) use client::bundle_request;
pub(crate) use client::{Response, claim_request, merged, without_nulls};
pub(crate) use fields::{BadField, Fields, lease_name};
pub(crate) use line::read_line;
pub(crate) use objects::all;
#[cfg(feature = "server")]
pub(crate) use payout::{PayoutReport, PayoutSummary};
pub(crate) use period_report::Report;
pub(crate) use report::{AuditReport, Violation};
pub(crate) use rewards::{
    Balance, Balances, HistoryPage, PartialRefundResult, RefundResult, RewardRecord, RewardResult,
};
pub(crate) use scalars::*;
pub(crate) use shapes::*;
#[cfg(feature = "server")]
pub(crate) use statement::{Purchase, StatementEntry};
pub(crate) use statement::{PurchaseChain, PurchaseChains, Statement, StatementRequest};
pub(crate) use support::*;
pub(crate) use unique::Raw;
