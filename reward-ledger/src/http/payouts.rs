//! A payout from a CSV file or a workbook in the request body.

use axum::body::Body;
use axum::extract::Query;
use axum::http::Uri;
use lease_core::Fence;
use serde::Deserialize;
use serde_json::json;
use utoipa::IntoParams;

use super::bulk::Bulk;
use super::problem::Problem;
use super::request::{Flag, ok, read_body};
use super::{Reply, State, roles};
use crate::event_id::RewardEventId;
use crate::json::{self, BadField, Fields};
use crate::limits::BOOKS_BYTES_MAX;
use crate::payout::{Payout, PayoutOptions, PayoutRow, Unstated, check_prefix};
use crate::types::{Authority, PlayerIdType, counted};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct PayoutParams {
    /// Fenced resource; required unless it is a dry run or unfenced
    resource: Option<json::Resource>,
    /// Fencing token; required with the resource
    fence_token: Option<json::Token>,
    /// Pay without a lease; the service must allow this
    #[param(value_type = Option<bool>)]
    unfenced: Option<Flag>,
    /// Check the file against the ledger and its wallet function, and pay nothing
    #[param(value_type = Option<bool>)]
    dry_run: Option<Flag>,
    /// Do not call the wallet function in a dry run
    #[param(value_type = Option<bool>)]
    skip_wallet: Option<Flag>,
    /// Accept event ids that look random
    #[param(value_type = Option<bool>)]
    allow_random_event_id: Option<Flag>,
    /// Sheet to read, if the workbook has several that are visible
    sheet: Option<String>,
    /// Encoding of a CSV file without a byte-order mark, such as cp949; UTF-8 by default
    encoding: Option<String>,
    /// Accept player ids that look rounded and event ids that look respelled, with a warning
    #[param(value_type = Option<bool>)]
    allow_suspect_cells: Option<Flag>,
    /// Mark that separates thousands in amounts: a comma, a period, a space or an apostrophe
    thousands_separator: Option<String>,
    /// Name of the `player_id` column in the file's header
    player_id_column: Option<String>,
    /// Name of the `reward_event_id` column in the file's header
    reward_event_id_column: Option<String>,
    /// Name of the `item` column in the file's header
    item_column: Option<String>,
    /// Name of the `amount` column in the file's header
    amount_column: Option<String>,
    /// Item of every row, for a file without that column
    item: Option<json::Item>,
    /// Refuse the file unless it has this many rows, including those that grant nothing
    expect_rows: Option<json::Count>,
    /// How many players may be paid although the ledger has never had them; 0 by default
    max_new_players: Option<json::Count>,
}

/// The parameters that can be repeated.
#[derive(Default, IntoParams)]
#[into_params(parameter_in = Query)]
struct Lists {
    /// An event id that rows may have. A real run requires this or `event_prefix`, and a file without that column exactly one
    #[param(required = false)]
    event: Vec<String>,
    /// The start of event ids that differ by row; it starts with a letter and ends in a colon
    #[param(required = false)]
    event_prefix: Vec<String>,
    /// The sum that the amounts must have, as N, or as ITEM=N for each of several items; required unless it is a dry run
    #[param(required = false)]
    expect_total: Vec<String>,
    /// An item and the column with its amounts, as ITEM=NAME; each row is then granted as one bundle
    #[param(required = false)]
    bundle_column: Vec<String>,
    /// An item that may be paid although the ledger has never had it
    #[param(required = false)]
    new_item: Vec<String>,
}

fn parameters(uri: &Uri) -> Result<(PayoutParams, Lists), BadField> {
    let pairs = Query::<Vec<(String, String)>>::try_from_uri(uri);
    let Query(pairs) = pairs.map_err(|error| BadField::new("query", error.body_text()))?;
    let (mut single, mut lists) = (Vec::new(), Lists::default());
    for (name, value) in pairs {
        match name.as_str() {
            "event" => {
                RewardEventId::parse_untyped(&value)
                    .map_err(|why| BadField::new("event", why.to_string()))?;
                lists.event.push(value);
            }
            "event_prefix" => {
                check_prefix(&value).map_err(|why| BadField::new("event_prefix", why))?;
                lists.event_prefix.push(value);
            }
            "expect_total" => lists.expect_total.push(value),
            "bundle_column" => lists.bundle_column.push(value),
            "new_item" => lists.new_item.push(value),
            _ => single.push((name, value)),
        }
    }
    Ok((Fields::of_pairs(single)?.read()?, lists))
}

impl PayoutParams {
    fn fence(&self) -> Result<Option<Fence>, BadField> {
        let is_unfenced = self.unfenced == Some(Flag::True);
        match (&self.resource, &self.fence_token) {
            (None, None) if is_unfenced || self.dry_run == Some(Flag::True) => Ok(None),
            _ if is_unfenced => Err(BadField::new(
                "unfenced",
                "replaces resource and fence_token; omit them",
            )),
            (Some(resource), Some(token)) => Ok(Some(Fence::new(resource.0.clone(), token.0))),
            (Some(_), None) => Err(BadField::new("fence_token", "is required with resource")),
            (None, _) => Err(BadField::new("resource", "is required unless unfenced is true")),
        }
    }

    fn options(&self, lists: Lists, player_id_type: PlayerIdType) -> Result<PayoutOptions, BadField> {
        let names = [
            ("player_id", &self.player_id_column),
            ("reward_event_id", &self.reward_event_id_column),
            ("item", &self.item_column),
            ("amount", &self.amount_column),
        ];
        let columns = names.map(|(column, name)| Some((column.to_owned(), name.clone()?)));
        let separator = self.thousands_separator.as_deref().map(str::parse).transpose();
        if self.item.as_ref().is_some_and(|item| item.0.as_str().is_empty()) {
            return Err(BadField::new(
                "item",
                "is empty; name the item, or omit the parameter",
            ));
        }
        let mut options = PayoutOptions {
            player_id_type,
            sheet: self.sheet.clone(),
            encoding: self.encoding.clone(),
            allow_random_event_id: self.allow_random_event_id == Some(Flag::True),
            allow_suspect_cells: self.allow_suspect_cells == Some(Flag::True),
            thousands_separator: separator
                .map_err(|_| BadField::new("thousands_separator", "must be one character"))?,
            columns: columns.into_iter().flatten().collect(),
            events: lists.event,
            event_prefixes: lists.event_prefix,
            item: self.item.as_ref().map(|item| item.0.to_string()),
            expect_rows: self.expect_rows.as_ref().map(|rows| rows.0),
            new_items: lists.new_item,
            max_new_players: self.max_new_players.as_ref().map_or(0, |count| count.0),
            ..PayoutOptions::default()
        };
        for total in &lists.expect_total {
            options
                .add_total(total)
                .map_err(|why| BadField::new("expect_total", why))?;
        }
        for column in &lists.bundle_column {
            options.add_bundle_column(column);
        }
        Ok(options)
    }
}

fn bad_body(error: impl std::error::Error) -> BadField {
    BadField::new("body", error.to_string())
}

fn required(unstated: Unstated) -> BadField {
    let (field, remedy) = match unstated {
        Unstated::Events => (
            "event",
            "repeat it for each event id that the file's author states, or give event_prefix",
        ),
        Unstated::Total => ("expect_total", "give the sum that the file's author states"),
        Unstated::ItemTotals => (
            "expect_total",
            "give each item's sum that the file's author states, as ITEM=N",
        ),
    };
    BadField::new(field, format!("is required unless dry_run is true; {remedy}"))
}

fn read(file: &[u8], options: &PayoutOptions, bulk: &Bulk) -> Result<Payout, Problem> {
    if Payout::is_longer_than(bulk.rows_max, file, options).map_err(bad_body)? {
        let remedy = "pay the file with `reward-ledger payout`, which has no such limit, split it";
        return Err(bulk.too_many_rows("body", remedy));
    }
    Ok(Payout::read(file, options).map_err(bad_body)?)
}

/// Pay the rows of a CSV file or an .xlsx workbook, each at most once
///
/// Nothing is paid unless every row passes the check. An invalid file gets 400. If the response is lost, send the same
/// file again. Repeat a parameter to give it several values, as in `expect_total=gold=500&expect_total=gems=20`.
#[utoipa::path(
    post, path = "/v1/payouts", operation_id = "payOut", params(PayoutParams, Lists),
    request_body(content = String, content_type = "text/csv", description = "A workbook is recognized by its content"),
    responses(
        (status = 200, description = "The summary, and a result for each row", body = json::PayoutReport),
        (status = 422, description = "Rows were refused (payout-refused); the problem has the summary and results"),
    ),
)]
pub(super) async fn pay(state: State, uri: Uri, body: Body) -> Reply {
    let (params, lists) = parameters(&uri)?;
    if params.skip_wallet == Some(Flag::True) && params.dry_run != Some(Flag::True) {
        return Err(BadField::new("skip_wallet", "requires dry_run").into());
    }
    let fence = params.fence()?;
    if params.unfenced == Some(Flag::True) {
        state.ledger.check_authority(&Authority::Unfenced)?;
    }
    let reservation = state.bulk.writes.reserve_for(&body).await;
    let file = read_body(body, BOOKS_BYTES_MAX).await?;
    let options = params.options(lists, state.ledger.player_id_type().await?)?;
    let bulk = state.bulk.clone();
    // The task holds the reservation, because it continues if the client disconnects.
    let task = tokio::task::spawn_blocking(move || (reservation, read(&file, &options, &bulk)));
    let (_reservation, payout) = task.await.map_err(bad_body)?;
    let mut payout = payout?;
    match params.dry_run {
        Some(Flag::True) => {
            payout.check(&state.ledger, fence.as_ref(), |_| {}).await?;
            match params.skip_wallet {
                Some(Flag::True) => payout.skip_wallet(),
                Some(Flag::False) | None => payout.check_wallet(&state.ledger, |_| {}).await?,
            }
        }
        Some(Flag::False) | None => {
            if let Some(unstated) = payout.unstated() {
                return Err(required(unstated).into());
            }
            payout
                .check_and_pay(&state.ledger, fence.as_ref(), |_| {})
                .await?;
            roles::record_grants(payout.rows().iter().flat_map(PayoutRow::outcomes));
        }
    }
    let report = json::PayoutReport::from(&payout);
    match payout.refused().count() {
        0 => ok(report),
        rows => Err(Problem::unprocessable(
            "payout-refused",
            format!(
                "{} refused; see results",
                counted(&rows.to_string(), "row was", "rows were")
            ),
        )
        .with(json!(report))),
    }
}
