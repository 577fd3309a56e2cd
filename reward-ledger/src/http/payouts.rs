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
use crate::json::{self, BadField, Fields};
use crate::limits::BOOKS_BYTES_MAX;
use crate::payout::{Payout, PayoutOptions, PayoutRow};
use crate::types::PlayerIdType;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct PayoutParams {
    /// Fenced resource
    resource: json::Resource,
    /// Fencing token
    fence_token: json::Token,
    /// Check the file against the ledger and its wallet function, and pay nothing
    #[param(value_type = Option<bool>)]
    dry_run: Option<Flag>,
    /// Do not call the wallet function in a dry run
    #[param(value_type = Option<bool>)]
    skip_wallet: Option<Flag>,
    /// Accept event ids that look random
    #[param(value_type = Option<bool>)]
    allow_random_event_id: Option<Flag>,
    /// Sheet to read, if the workbook has several
    sheet: Option<String>,
    /// Encoding of a CSV file without a byte-order mark, such as cp949; UTF-8 by default
    encoding: Option<String>,
    /// Accept ids that look damaged by a spreadsheet, with a warning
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
    /// Event id of every row, for a file without that column
    event: Option<json::Event>,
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
    /// The sum that the amounts must have, as N, or as ITEM=N for each item; required unless it is a dry run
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
            "expect_total" => lists.expect_total.push(value),
            "bundle_column" => lists.bundle_column.push(value),
            "new_item" => lists.new_item.push(value),
            _ => single.push((name, value)),
        }
    }
    Ok((Fields::of_pairs(single)?.read()?, lists))
}

impl PayoutParams {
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
            event: self.event.as_ref().map(|event| event.0.to_string()),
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

fn read(file: &[u8], options: &PayoutOptions, bulk: &Bulk) -> Result<Payout, Problem> {
    if Payout::is_longer_than(bulk.rows_max, file, options).map_err(bad_body)? {
        let remedy = "pay the file with `reward-ledger payout`, which has no such limit, split it";
        return Err(bulk.too_many_rows("body", remedy));
    }
    Ok(Payout::read(file, options).map_err(bad_body)?)
}

/// Pay the rows of a CSV file or an .xlsx workbook, each at most once
///
/// Nothing is paid unless every row passes the check. If the response is lost, send the same file again.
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
    let reservation = state.bulk.writes.reserve_for(&body).await;
    let file = read_body(body, BOOKS_BYTES_MAX).await?;
    let options = params.options(lists, state.ledger.player_id_type().await?)?;
    let (bulk, has_totals) = (state.bulk.clone(), options.has_totals());
    // The task holds the reservation, because it continues if the client disconnects.
    let task = tokio::task::spawn_blocking(move || (reservation, read(&file, &options, &bulk)));
    let (_reservation, payout) = task.await.map_err(bad_body)?;
    let mut payout = payout?;
    let fence = Fence::new(params.resource.0, params.fence_token.0);
    match params.dry_run {
        Some(Flag::True) => {
            payout.check(&state.ledger, Some(&fence), |_| {}).await?;
            match params.skip_wallet {
                Some(Flag::True) => payout.skip_wallet(),
                Some(Flag::False) | None => payout.check_wallet(&state.ledger, |_| {}).await?,
            }
        }
        Some(Flag::False) | None if !has_totals => {
            let why = "is required unless dry_run is true; give the sum that the file's author states, as N or as ITEM=N \
                       for each item. bundle_column needs the latter";
            return Err(BadField::new("expect_total", why).into());
        }
        Some(Flag::False) | None => {
            payout.pay(&state.ledger, &fence, |_| {}).await?;
            roles::record_grants(payout.rows().iter().flat_map(PayoutRow::outcomes));
        }
    }
    let report = json::PayoutReport::from(&payout);
    match payout.refused().count() {
        0 => ok(report),
        rows => Err(Problem::unprocessable(
            "payout-refused",
            format!("{rows} rows were refused; see results"),
        )
        .with(json!(report))),
    }
}
