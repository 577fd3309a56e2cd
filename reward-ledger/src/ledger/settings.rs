//! The stored settings, and the parsing of player ids according to them.
//!
//! Claims use the type of player id that was last read, to save a round trip. Another process can change it, so the store
//! checks each claim again, and the type is reread before an id is refused.

use super::Ledger;
use crate::error::{SettingError, StorageFailure, StoreError};
use crate::mutex::lock;
use crate::store::StoreFuture;
use crate::types::{Claim, InvalidField, PlayerId, PlayerIdType, Settings};

impl Ledger {
    /// Returns the settings that are stored in the ledger.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn settings(&self) -> Result<Settings, StoreError> {
        let settings = self.store.settings().await?;
        *lock(&self.assumed_id_type) = settings.player_id_type();
        Ok(settings)
    }

    /// Sets the type of player id for all writers, including running ones. On PostgreSQL, the role must own the ledger.
    ///
    /// # Errors
    /// [`SettingError::Refused`] for a change to or from [`PlayerIdType::Text`] if a stored player id is a number, a UUID
    /// or hexadecimal, because its events could be paid again under another spelling.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the type.
    pub async fn set_player_id_type(&self, id_type: PlayerIdType) -> Result<(), SettingError> {
        self.store
            .set_player_id_type(id_type)
            .await
            .map_err(setting_error)
    }

    pub(crate) async fn player_id_type(&self) -> Result<PlayerIdType, StoreError> {
        Ok(self.settings().await?.player_id_type())
    }

    /// The player that a lookup of this spelling means.
    pub(crate) async fn resolve(&self, player: PlayerId) -> Result<PlayerId, StoreError> {
        if !player.depends_on_type() {
            return Ok(player);
        }
        Ok(self.player_id_type().await?.widened().admit(player)?)
    }

    /// The position of the first player that the last read type refuses.
    #[cfg(feature = "service")]
    pub(crate) fn first_refused(&self, players: &[PlayerId]) -> Option<usize> {
        let id_type = *lock(&self.assumed_id_type);
        players.iter().position(|player| id_type.admit(*player).is_err())
    }

    /// Sends a write that `prepare` makes for the ledger's type of player id.
    pub(super) async fn write_typed<'a, T>(
        &self,
        prepare: impl Fn(PlayerIdType) -> Result<StoreFuture<'a, T>, InvalidField>,
    ) -> Result<T, StoreError> {
        let assumed = *lock(&self.assumed_id_type);
        if let Ok(write) = prepare(assumed) {
            match write.await {
                Err(error) if has_type_changed(&error) => {}
                result => return result,
            }
        }
        prepare(self.player_id_type().await?)?.await
    }
}

pub(super) fn setting_error(error: StoreError) -> SettingError {
    match error.public_failure() {
        Some(StorageFailure::SettingRefused { problem }) => SettingError::Refused {
            problem: problem.clone(),
        },
        Some(_) | None => error.into(),
    }
}

fn has_type_changed(error: &StoreError) -> bool {
    matches!(error.public_failure(), Some(StorageFailure::PlayerIdTypeChanged)) && !error.may_have_applied()
}

fn typed(claim: &Claim, id_type: PlayerIdType) -> Result<Claim, InvalidField> {
    let player = id_type.admit(claim.player)?;
    if player == claim.player {
        return Ok(claim.clone());
    }
    let event = claim.event.of(player);
    if event.other_player(player).is_some() {
        return Err(InvalidField::Format {
            what: "player id",
            problem: "is spelled differently in the event id, which therefore names another player",
        });
    }
    Ok(Claim {
        player,
        event,
        ..claim.clone()
    })
}

pub(super) fn all_typed(claims: &[Claim], id_type: PlayerIdType) -> Result<Vec<Claim>, InvalidField> {
    claims.iter().map(|claim| typed(claim, id_type)).collect()
}
