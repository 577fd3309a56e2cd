//! `settings`, and the parsing of player ids according to the stored settings.

use std::str::FromStr;

use clap::Args;

use super::backend::Backend;
use super::output::printable;
use super::{BadArguments, Common, Ended, Failure, Intent};
use crate::error::SettingError;
use crate::ledger::Ledger;
use crate::types::{InvalidField, PlayerId, PlayerIdType};

#[derive(Args)]
pub(super) struct SettingsArgs {
    /// Set the type of player id: integer, uuid, text (compared exactly) or auto (guessed from each id). On PostgreSQL,
    /// run it as the owner of the tables
    #[arg(long, value_name = "TYPE")]
    player_id_type: Option<PlayerIdType>,
    /// Write the entries to the outbox, for serve --target; refused if the ledger has kept balances or a wallet function
    #[arg(long)]
    outbox: bool,
}

pub(super) async fn settings(args: SettingsArgs, common: &Common) -> Result<Ended, Failure> {
    let intent = match args.outbox || args.player_id_type.is_some() {
        true => Intent::Write,
        false => Intent::Read,
    };
    let backend = common.open(intent).await?;
    if intent == Intent::Write {
        let Backend::Local(ledger) = backend else {
            return Err(BadArguments(
                "--store: changing a setting needs the storage itself, not a service's URL",
            )
            .into());
        };
        match change(ledger, args).await {
            Err(SettingError::Refused { problem }) => return common.refuse(&problem),
            changed => changed?,
        }
    }
    let values = backend.settings().await?.values();
    let lines = values
        .iter()
        .map(|(name, value)| printable(&format!("{name} = {value}")));
    common.end(Ended::Done, &Vec::from_iter(lines).join("\n"), &values)
}

async fn change(ledger: &Ledger, args: SettingsArgs) -> Result<(), SettingError> {
    if let Some(id_type) = args.player_id_type {
        ledger.set_player_id_type(id_type).await?;
    }
    if args.outbox {
        ledger.use_outbox().await?;
    }
    Ok(())
}

impl Common {
    /// Opens the ledger and returns its type of player id.
    pub(super) async fn player_id_type(&self, intent: Intent) -> Result<PlayerIdType, Failure> {
        self.open(intent).await?.player_id_type().await
    }
}

/// A player id as it was typed.
#[derive(Clone, Copy)]
pub(super) struct PlayerArg(PlayerId);

impl FromStr for PlayerArg {
    type Err = InvalidField;

    fn from_str(text: &str) -> Result<Self, InvalidField> {
        PlayerId::parse_untyped(text).map(Self)
    }
}

impl PlayerArg {
    /// The player of a claim or void. With the type auto, an argument may write a number as `+7` or `007`.
    pub(super) fn to_write(self, id_type: PlayerIdType) -> Result<PlayerId, InvalidField> {
        let number = self
            .0
            .to_string()
            .parse()
            .ok()
            .filter(|_| id_type == PlayerIdType::Auto);
        id_type
            .admit(self.0)
            .or_else(|error| number.map(PlayerId::new).ok_or(error))
    }

    /// The player to search for, whose claims may be older than the type.
    pub(super) fn to_find(self, id_type: PlayerIdType) -> Result<PlayerId, InvalidField> {
        self.to_write(id_type)
            .or_else(|_| id_type.widened().admit(self.0))
    }
}
