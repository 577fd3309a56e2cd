//! Writes the result of each row as CSV.

use std::io::{self, Write};

use csv::WriterBuilder;

use super::Payout;
use crate::table::cells::inert;

impl Payout {
    /// Writes one line for each item of each row, with the file's delimiter, as UTF-8 with a byte-order mark. Text that a spreadsheet
    /// would evaluate gets a leading apostrophe.
    ///
    /// # Errors
    /// Any error of `out`.
    pub fn write_results(&self, mut out: impl Write) -> io::Result<()> {
        out.write_all("\u{feff}".as_bytes())?;
        let mut writer = WriterBuilder::new().delimiter(self.delimiter).from_writer(out);
        writer.write_record([
            "row",
            "player_id",
            "reward_event_id",
            "item",
            "amount",
            "result",
            "claim_id",
            "detail",
        ])?;
        for row in &self.rows {
            for line in row.lines() {
                let cells = [
                    row.number.to_string(),
                    row.player.to_string(),
                    row.event.to_string(),
                    line.item.to_string(),
                    line.amount.to_string(),
                    line.result.to_owned(),
                    line.claim_id.map(|id| id.to_string()).unwrap_or_default(),
                    row.detail(),
                ];
                writer.write_record(cells.map(inert))?;
            }
        }
        writer.flush()
    }
}
