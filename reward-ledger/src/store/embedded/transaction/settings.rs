//! The stored settings.

use super::Transaction;
use crate::error::StorageFailure;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::embedded::queries;
use crate::store::embedded::rows::Rows as _;
use crate::store::schema::{Range, Row, Tables as _};
use crate::store::{ArchivedClaim, Cursor, Query};
use crate::types::{PlayerId, PlayerIdType, Settings};

/// Which writes the settings allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifecycle {
    /// All but entries, which have no destination yet.
    New,
    Live,
    /// None, after a move.
    Sealed,
}

impl Lifecycle {
    pub(super) fn of(settings: &Settings) -> Self {
        if settings.seal().is_some() {
            Self::Sealed
        } else if settings.lack_destination() {
            Self::New
        } else {
            Self::Live
        }
    }
}

impl Transaction<'_> {
    pub(crate) fn settings(&self) -> Result<Settings, StorageFailure> {
        Ok(self.rows.settings()?.unwrap_or_default())
    }

    pub(crate) fn update_settings(
        &mut self,
        update: impl FnOnce(&mut Settings),
    ) -> Result<(), StorageFailure> {
        let before = self.settings()?;
        let mut settings = before.clone();
        update(&mut settings);
        if settings != before {
            self.id_type = settings.player_id_type();
            self.keeps_balances = settings.keeps_balances();
            self.lifecycle = Lifecycle::of(&settings);
            self.rows.put(Row::Settings(settings));
        }
        Ok(())
    }

    /// Stores an export's settings. The ledger counts as new, unless its owner or the export has chosen a destination.
    pub(crate) fn restore_settings(&mut self, exported: Settings) -> Result<(), StorageFailure> {
        self.update_settings(|settings| {
            let own = std::mem::replace(settings, Settings::of_new_ledger());
            settings.merge(own);
            settings.merge(exported);
        })
    }

    pub(crate) fn use_outbox(&mut self) -> Result<(), StorageFailure> {
        if self.keeps_balances {
            let problem = "this ledger keeps balances, which the outbox does not replace".to_owned();
            return Err(StorageFailure::SettingRefused { problem });
        }
        self.update_settings(Settings::use_outbox)
    }

    /// Fails unless the ledger serves requests that may write. That includes replays, whose caller means to write.
    pub(crate) fn check_writable(&self) -> Result<(), StorageFailure> {
        self.refuse_unfinished_import()?;
        self.refuse_if_sealed()
    }

    pub(super) const fn refuse_if_sealed(&self) -> Result<(), StorageFailure> {
        match self.lifecycle {
            Lifecycle::Sealed => Err(StorageFailure::Sealed),
            Lifecycle::New | Lifecycle::Live => Ok(()),
        }
    }

    /// Fails if a new entry would credit nobody.
    pub(super) fn check_destination(&self) -> Result<(), StorageFailure> {
        if self.lifecycle == Lifecycle::New {
            let problem = Settings::NO_DESTINATION.to_owned();
            return Err(StorageFailure::NoDestination { problem });
        }
        Ok(())
    }

    /// Fails if the player was read by another type than the ledger's.
    pub(super) fn check_player(&self, player: PlayerId) -> Result<(), StorageFailure> {
        match self.id_type.admit(player) == Ok(player) {
            true => Ok(()),
            false => Err(StorageFailure::PlayerIdTypeChanged),
        }
    }

    /// Checks a page of claims and returns the next, or sets the type after the last. New claims are added at the end, so
    /// other requests can run between the pages.
    pub(crate) fn set_player_id_type(
        &mut self,
        id_type: PlayerIdType,
        after: Option<&Cursor>,
    ) -> Result<Option<Cursor>, StorageFailure> {
        if id_type.widened() != self.id_type.widened() {
            let page = queries::find(&self.rows, &Query::All, after, QUERY_ROWS_MAX)?;
            let mut players = Vec::from_iter(page.records.iter().map(|record| record.receipt.player()));
            if page.next.is_none() {
                players.extend(self.voided_players()?);
            }
            if let Some(player) = players.into_iter().find(|player| player.has_spellings()) {
                let problem = format!(
                    "the type of player id cannot change from {} to {id_type}: the events of player {player} could be \
                     paid again under another spelling of that id",
                    self.id_type
                );
                return Err(StorageFailure::SettingRefused { problem });
            }
            if page.next.is_some() {
                return Ok(page.next);
            }
        }
        self.update_settings(|settings| settings.player_id_type = id_type)?;
        Ok(None)
    }

    fn voided_players(&self) -> Result<Vec<PlayerId>, StorageFailure> {
        let mut players = Vec::new();
        for row in self.rows.scan(&Range::Voids, None, usize::MAX)? {
            let Row::Void(player, key, void) = &row else {
                return Err(row.unreadable());
            };
            if let ArchivedClaim::Voided(void) =
                void.archived(*player, key).map_err(|it| row.key().corrupt(it))?
            {
                players.push(void.player);
            }
        }
        Ok(players)
    }
}
