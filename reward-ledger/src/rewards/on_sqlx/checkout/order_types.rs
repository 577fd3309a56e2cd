//! Notices two checkouts that the ledger cannot tell apart.

use std::any::TypeId;
use std::collections::{HashMap, HashSet};
use std::sync::Mutex;

use super::request::Terms;
use crate::mutex::lock;

type GatewayAndKind = (String, Option<String>);

/// The implementations of [`Orders`](super::Orders) in the checkouts of one ledger. A checkout that is created for each
/// request therefore counts once.
#[derive(Debug, Default)]
pub(in crate::rewards::on_sqlx) struct OrderTypes(Mutex<HashMap<GatewayAndKind, HashSet<TypeId>>>);

impl OrderTypes {
    pub(super) fn add(&self, terms: &Terms, orders: TypeId) {
        let mut all = lock(&self.0);
        let types = all
            .entry((terms.gateway.clone(), terms.kind.clone()))
            .or_default();
        if types.insert(orders) && types.len() > 1 {
            tracing::warn!(
                gateway = terms.gateway.as_str(),
                "two checkouts with the same gateway and kind share their order ids, so one can record the other's \
                 payment; give each type of order its own Orders::kind"
            );
        }
    }
}
