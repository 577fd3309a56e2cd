//! The checksums of an export.
//!
//! A line's checksum depends on neither its position nor its deliveries, which have their own. An import changes the
//! deliveries and each store has its own order, so the rest of two exports can be compared to verify a move.

use serde_json::{Value, json};

use crate::json::BadField;

const CHECKSUM: &str = "checksum";
const DELIVERIES: [&str; 2] = ["delivery", "reversal_delivery"];

/// The wrapping sums of the checksums so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sums {
    rows: u32,
    deliveries: u32,
}

impl Sums {
    /// Returns `line` with its checksums, and adds them to the sums.
    pub(super) fn seal(&mut self, mut line: Value) -> Value {
        line.sort_all_objects();
        let deliveries = DELIVERIES.map(|name| {
            let delivery = line.get_mut(name).filter(|delivery| delivery.is_object());
            (name, delivery.map(Value::take))
        });
        let mut crc = add_checksum(&mut line, 0);
        self.rows = self.rows.wrapping_add(crc);
        for (name, delivery) in deliveries {
            if let (Some(mut delivery), Some(place)) = (delivery, line.get_mut(name)) {
                // Continuing the line's CRC ties the delivery to its line.
                crc = add_checksum(&mut delivery, crc);
                self.deliveries = self.deliveries.wrapping_add(crc);
                *place = delivery;
            }
        }
        line
    }

    /// Verifies `sealed`, returns it without its checksums, and adds them to the sums.
    pub(super) fn unseal(&mut self, sealed: &Value) -> Result<Value, BadField> {
        let mut line = sealed.clone();
        remove_checksum(&mut line);
        for name in DELIVERIES {
            line.get_mut(name).into_iter().for_each(remove_checksum);
        }
        if self.seal(line.clone()) != *sealed {
            let problem = "mismatch: the line was changed after the export; import an unmodified copy";
            return Err(BadField::new(CHECKSUM, problem));
        }
        Ok(line)
    }

    /// The sum without the deliveries, which is the same in a ledger and its imported copy.
    pub(super) const fn of_rows(self) -> u32 {
        self.rows
    }

    /// The unsealed last line of an export with `lines` lines before it.
    pub(super) fn end(self, lines: u64) -> Value {
        json!({
            "row": "end",
            "lines": lines.to_string(),
            "sum": hex(self.rows),
            "delivery": { "sum": hex(self.deliveries) },
        })
    }
}

fn add_checksum(object: &mut Value, initial: u32) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(initial);
    let mut text = Vec::with_capacity(1_024);
    write_json(&mut text, object);
    hasher.update(&text);
    let crc = hasher.finalize();
    if let Some(fields) = object.as_object_mut() {
        fields.insert(CHECKSUM.to_owned(), hex(crc).into());
    }
    crc
}

/// Appends compact JSON, much faster than `to_string`.
pub(super) fn write_json(text: &mut Vec<u8>, value: &Value) {
    // Neither a `Value` nor a `Vec` can fail.
    let _ = serde_json::to_writer(text, value);
}

fn remove_checksum(object: &mut Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(CHECKSUM);
    }
}

fn hex(crc: u32) -> String {
    format!("{crc:08x}")
}
