//! `KEYS`, `SCAN`, `DBSIZE`, `FLUSHDB`, `FLUSHALL`: for operators and test suites.

use lease_core::Database;
use lease_core::machine::LeaseKey;
use lease_core::redis::{matches, read_integer, read_pattern, syntax_error};
use lease_core::wire::{ErrorWord, Reply, Request};

use super::connection::Connection;
use super::listener::Flushing;
use super::plan::Plan;
use super::verb::{Verb, err, is, parse};
use crate::api::store::LeaseStore;
use crate::runtime::{TimeSlice, Tokio};

/// The maximum number of keys that `KEYS` returns. It is meant for small stores and tests; others use `SCAN`.
const KEYS_ANSWERED_MAX: usize = 10_000;
/// The number of keys that `SCAN` examines without `COUNT`, as in Redis.
const SCAN_COUNT_DEFAULT: u64 = 10;

/// `DBSIZE`
pub(super) fn size(connection: &Connection) -> Plan {
    let (store, database) = (connection.store.clone(), connection.session.database);
    Plan::read(async move { Ok(Reply::count(store.count_keys(database).await?)) })
}

/// `KEYS pattern`
pub(super) fn keys(connection: &Connection, request: &Request) -> Result<Plan, Reply> {
    let pattern = read_pattern(request.arg(1).unwrap_or_default())?.to_vec();
    let (store, database) = (connection.store.clone(), connection.session.database);
    Ok(Plan::read(async move {
        let wanted = |name: &[u8]| matches(&pattern, name);
        let found = store.find_keys(database, wanted, KEYS_ANSWERED_MAX).await?;
        Ok(match found {
            Some(keys) => Reply::Array(keys.iter().map(|key| Reply::bulk(key.name.as_bytes())).collect()),
            None => Reply::error(
                ErrorWord::Limit,
                format_args!("more than {KEYS_ANSWERED_MAX} keys match; use SCAN"),
            ),
        })
    }))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(super) fn scan(connection: &Connection, request: &Request) -> Result<Plan, Reply> {
    let scan = read_scan(request)?;
    let (store, database) = (connection.store.clone(), connection.session.database);
    Ok(Plan::read(async move {
        let page = store.scan_keys(database, scan.cursor, scan.count).await?;
        let (mut wanted, mut slice) = (Vec::new(), TimeSlice::<Tokio>::begin());
        for lease in &page.leases {
            if scan.wants(&store, &LeaseKey::new(database, lease.name.clone())) {
                wanted.push(Reply::bulk(lease.name.as_bytes()));
            }
            slice.yield_if_over().await;
        }
        Ok(Reply::Array(vec![
            Reply::bulk(page.next_cursor.to_string()),
            Reply::Array(wanted),
        ]))
    }))
}

struct Scan {
    cursor: u32,
    count: u64,
    pattern: Option<Vec<u8>>,
    /// A type name, as `TYPE` returns it.
    kind: Option<Vec<u8>>,
}

impl Scan {
    fn wants(&self, store: &LeaseStore, key: &LeaseKey) -> bool {
        let fits = |pattern: &[u8]| matches(pattern, key.name.as_bytes());
        let is_kind = |wanted: &[u8]| {
            let kind = store.read_local(|machine| machine.type_name(key));
            kind.is_some_and(|kind| wanted.eq_ignore_ascii_case(kind.as_bytes()))
        };
        self.pattern.as_deref().is_none_or(fits) && self.kind.as_deref().is_none_or(is_kind)
    }
}

fn read_scan(request: &Request) -> Result<Scan, Reply> {
    let cursor = request.arg(1).and_then(parse);
    let mut scan = Scan {
        cursor: cursor.ok_or_else(|| err("invalid cursor"))?,
        count: SCAN_COUNT_DEFAULT,
        pattern: None,
        kind: None,
    };
    for pair in Vec::from_iter(request.args().skip(2)).chunks(2) {
        match pair {
            [option, value] if is(option, "COUNT") => {
                let count = u64::try_from(read_integer(value)?).ok();
                scan.count = count.filter(|count| *count > 0).ok_or_else(syntax_error)?;
            }
            [option, value] if is(option, "MATCH") => scan.pattern = Some(read_pattern(value)?.to_vec()),
            [option, value] if is(option, "TYPE") => scan.kind = Some(value.to_vec()),
            _ => return Err(syntax_error().into()),
        }
    }
    Ok(scan)
}

/// `FLUSHDB [ASYNC | SYNC]`, `FLUSHALL [ASYNC | SYNC]`
pub(super) fn flush(connection: &Connection, verb: Verb, request: &Request) -> Plan {
    let mode = request
        .arg(1)
        .is_none_or(|mode| is(mode, "ASYNC") || is(mode, "SYNC"));
    if request.len() > 2 || !mode {
        return Plan::Now(syntax_error().into());
    }
    if connection.facts.flushing == Flushing::Refused {
        let text = "FLUSHDB and FLUSHALL are disabled; start a test server with --allow-flush to enable them";
        return Plan::Now(Reply::error(ErrorWord::NoPerm, text));
    }
    let (store, selected) = (connection.store.clone(), connection.session.database);
    let all = (0..u64::from(connection.session.databases)).flat_map(Database::new);
    let databases = if verb == Verb::Flushall {
        all.collect()
    } else {
        vec![selected]
    };
    Plan::read(async move {
        for database in databases {
            store.flush_database(database).await?;
        }
        Ok(Reply::OK)
    })
}
