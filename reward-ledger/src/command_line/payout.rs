//! `payout`.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use lease_core::{Fence, FenceToken, LeaseName};
use serde_json::{Value, json};

use super::other_ledgers::OtherLedgerArgs;
use super::output::{counted, list, printable, progress_every, say_progress, say_warning, text};
use super::sheet::SheetArgs;
use super::{BadArguments, Common, Ended, Failure, Intent, of_file};
use crate::json::PayoutSummary;
use crate::payout::{Payout, PayoutOptions, Unstated};
use crate::rewards::Problem;

/// Rows between two lines of progress where there is no terminal for a bar.
const PROGRESS_ROWS: u64 = 25_600;
/// Refused rows that are printed. The results file has all.
const REFUSED_SHOWN_MAX: usize = 20;
const NEEDS_LEASE: &str = "a payout needs a lease; run the command under `fence lock`, pass --resource and --fence-token, \
     or pass --unfenced to pay without one";
const UNFENCED_REFUSED: &str = "the service accepts no payout without a lease; run the command under `fence lock` and \
     without --unfenced, or start the service with --allow-unfenced";

#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(super) struct PayoutArgs {
    /// CSV file or .xlsx workbook with the columns player_id, reward_event_id, item and amount
    file: PathBuf,
    /// Name of the lease that fences the payout
    #[arg(long, env = "LEASE_NAME")]
    resource: Option<String>,
    /// Fencing token of the lease
    #[arg(long, env = "FENCE_TOKEN")]
    fence_token: Option<u64>,
    /// Pay without a lease; each row is still paid at most once. A service must run with --allow-unfenced
    #[arg(long, conflicts_with_all = ["resource", "fence_token"])]
    unfenced: bool,
    /// Check the file against the ledger and its wallet function, show the totals, and pay nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not call the wallet function, which a dry run otherwise does in transactions that it rolls back
    #[arg(long, requires = "dry_run")]
    skip_wallet: bool,
    /// CSV file for the result of each row; it is replaced [default: FILE.results.csv, or none with --dry-run]
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
    /// Accept event ids that look random; every run must use the same ids, or they are paid again
    #[arg(long)]
    allow_random_event_id: bool,
    /// Pay this item although the ledger has never had it; repeat it for each item
    #[arg(long, value_name = "ITEM")]
    new_item: Vec<String>,
    /// Pay up to this many players whom the ledger has never had; a dry run lists them
    #[arg(long, value_name = "N", default_value_t = 0)]
    max_new_players: u64,
    #[command(flatten)]
    other_ledgers: OtherLedgerArgs,
    #[command(flatten)]
    sheet: SheetArgs,
}

pub(super) async fn payout(args: PayoutArgs, common: &Common) -> Result<Ended, Failure> {
    let fence = match args.resource.as_ref().zip(args.fence_token) {
        Some((resource, token)) => Some(Fence::new(LeaseName::new(resource)?, FenceToken::new(token)?)),
        None if args.dry_run || args.unfenced => None,
        None => return Err(BadArguments(NEEDS_LEASE).into()),
    };
    let intent = if args.dry_run { Intent::Read } else { Intent::Write };
    let mut payout = read(&args, common, intent).await?;
    let path = args
        .results
        .clone()
        .or((!args.dry_run).then(|| args.file.with_added_extension("results.csv")));
    let granting = payout.rows().iter().filter(|row| !row.is_zero());
    let events = Vec::from_iter(granting.map(|row| (&row.player, &row.event)));
    args.other_ledgers.check(common, intent, &events, None).await?;
    let backend = common.open(intent).await?;
    payout.warnings().iter().for_each(|warning| say_warning(warning));
    let said = payout.warnings().len();
    // Created before anything is paid, and written only if every outcome is known.
    let results = path.as_deref().map(|path| create(path, &args)).transpose()?;
    payout
        .check_with(backend, fence.as_ref(), progress("checking", &payout))
        .await?;
    payout.check_destination(&backend.settings().await?)?;
    payout
        .warnings()
        .iter()
        .skip(said)
        .for_each(|warning| say_warning(warning));
    if args.skip_wallet {
        payout.skip_wallet();
    } else if args.dry_run {
        let progress = progress("asking the wallet", &payout);
        let asked = payout.check_wallet_with(backend, progress).await;
        asked.inspect_err(|_| say_progress("the wallet could not be asked; retry, or pass --skip-wallet"))?;
    } else {
        let progress = progress("paying", &payout);
        let paid = payout.pay_with(backend, fence.as_ref(), progress).await;
        if paid.as_ref().is_err_and(needs_lease) {
            return Err(BadArguments(UNFENCED_REFUSED).into());
        }
        paid.inspect_err(|_| report_incomplete(&payout))?;
    }
    let ended = report(&payout, &args, common)?;
    if let Some((path, file)) = path.as_deref().zip(results) {
        payout.write_results(file).map_err(of_file(path))?;
        say_progress(&format!("results are in {}", path.display()));
    }
    Ok(ended)
}

async fn read(args: &PayoutArgs, common: &Common, intent: Intent) -> Result<Payout, Failure> {
    let stated = args.sheet.options()?;
    let file = fs::read(&args.file).map_err(of_file(&args.file))?;
    let options = PayoutOptions {
        player_id_type: common.player_id_type(intent).await?,
        allow_random_event_id: args.allow_random_event_id,
        new_items: args.new_item.clone(),
        max_new_players: args.max_new_players,
        ..stated
    };
    let payout = Payout::read(&file, &options).map_err(|error| {
        format!(
            "nothing was paid, because {} cannot be used:\n{error}",
            args.file.display()
        )
    })?;
    match payout.unstated().filter(|_| !args.dry_run) {
        Some(unstated) => Err(required(unstated).into()),
        None => Ok(payout),
    }
}

/// No remedy has a value from the file. A value that is copied from it checks nothing.
const fn required(unstated: Unstated) -> BadArguments {
    BadArguments(match unstated {
        Unstated::Events => {
            "nothing was paid, because the command names no event id; give the ids that the file's author states with \
             --event ID or --event-file FILE, or their common start with --event-prefix PREFIX"
        }
        Unstated::Total => {
            "nothing was paid, because an expected total is missing; give the sum that the file's author states as \
             --expect-total N"
        }
        Unstated::ItemTotals => {
            "nothing was paid, because each of the file's items needs an expected total; give the sums that the file's \
             author states as --expect-total ITEM=N, once for each item"
        }
    })
}

fn needs_lease(error: &Failure) -> bool {
    let problem = error.downcast_ref::<Problem>();
    problem.is_some_and(|problem| problem.kind == "unfenced-not-allowed")
}

fn create(path: &Path, args: &PayoutArgs) -> Result<File, Failure> {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    let inputs = [Some(&args.file), args.sheet.event_file.as_ref()];
    let mut inputs = inputs.into_iter().flatten().filter_map(|input| identity(input));
    if inputs.any(|input| Some(input) == identity(path)) {
        return Err(BadArguments("--results would overwrite an input file; choose another name").into());
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path);
    file.map_err(|error| {
        format!(
            "cannot create {}: {error}; choose another file with --results",
            path.display()
        )
        .into()
    })
}

/// A bar on a terminal, and occasional lines elsewhere.
fn progress(action: &'static str, payout: &Payout) -> impl FnMut(u64) + use<> {
    let style = ProgressStyle::with_template("{msg} {wide_bar} {pos}/{len} rows, {eta} left");
    let bar = ProgressBar::new(payout.rows().len() as u64)
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        .with_message(action)
        .with_finish(ProgressFinish::AndClear);
    let mut lines = progress_every(PROGRESS_ROWS);
    move |rows| match io::stderr().is_terminal() {
        true => bar.set_position(rows),
        false => lines(rows),
    }
}

fn report_incomplete(payout: &Payout) {
    for row in payout
        .rows()
        .iter()
        .filter(|row| row.is_unpaid())
        .take(REFUSED_SHOWN_MAX)
    {
        say_progress(&format!(
            "row {}: {} of player {}: not confirmed",
            row.number, row.event, row.player
        ));
    }
    for line in event_lines(&json!(PayoutSummary::from(payout))) {
        say_progress(&line);
    }
    say_progress("the payout is incomplete; run it again to pay the remaining rows");
}

fn event_lines(summary: &Value) -> Vec<String> {
    let line = |event: &Value| {
        let [id, paid, unpaid] =
            ["reward_event_id", "paid_rows", "unpaid_rows"].map(|field| text(event, field));
        let paid = counted(paid, "row", "rows");
        format!("event {}: {paid} paid, {unpaid} unpaid", printable(id))
    };
    let mut lines = Vec::from_iter(list(summary, "events").map(line));
    let (shown, count) = (lines.len().to_string(), text(summary, "event_count"));
    if shown != count {
        lines.push(format!("these are the first {shown} of {count} event ids"));
    }
    lines
}

fn report(payout: &Payout, args: &PayoutArgs, common: &Common) -> Result<Ended, Failure> {
    for row in payout.refused().take(REFUSED_SHOWN_MAX) {
        say_progress(&format!(
            "row {}: {} of player {}: {}",
            row.number,
            row.event,
            row.player,
            printable(&row.detail())
        ));
    }
    if let Some(reason) = payout.wallet_not_asked() {
        say_progress(&format!("the wallet was not asked: {}", printable(reason)));
    }
    let summary = json!(PayoutSummary::from(payout));
    let line = |total: &Value| {
        let [result, amount, item, rows] =
            ["result", "amount", "item", "rows"].map(|field| text(total, field));
        let rows = counted(rows, "row", "rows");
        format!("\n{result}: {amount} {} in {rows}", printable(item))
    };
    let new = payout.new_players();
    let heading = match args.dry_run {
        true => String::from_iter(new.iter().map(|player| format!("new player: {player}\n"))) + "dry run: ",
        false => String::new(),
    };
    let of_them = match new.len() {
        0 => String::new(),
        count => format!(", {count} of them new"),
    };
    let words = format!(
        "{heading}{} for {}{of_them}{}\n{}",
        counted(text(&summary, "rows"), "row", "rows"),
        counted(text(&summary, "players"), "player", "players"),
        String::from_iter(list(&summary, "totals").map(line)),
        event_lines(&summary).join("\n"),
    );
    common.say(&words, summary)?;
    Ok(payout.refused().next().map_or(Ended::Done, |_| Ended::Refused))
}
