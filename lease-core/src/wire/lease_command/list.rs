use std::borrow::Cow;

use bytes::BytesMut;

use super::arguments::{Arguments, bounded, decimal};
use crate::limits::{LIST_COUNT_MAX, NAME_BYTES_MAX};
use crate::types::SharedBytes;
use crate::wire::{CommandError, HoldersReply, ListCursor, encode_request};

/// `LEASE.LIST [PREFIX p] [CURSOR c] [COUNT n]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListCommand {
    /// The name prefix, at most [`NAME_BYTES_MAX`] bytes. An empty prefix matches all names.
    pub prefix: SharedBytes,
    /// The position to resume from, or `None` for the first page.
    pub cursor: Option<ListCursor>,
    /// Maximum number of leases to return, 1 to [`LIST_COUNT_MAX`]. `None` uses the server default.
    pub count: Option<u64>,
}

impl ListCommand {
    /// Appends a `LEASE.HOLDERS` request with these options to `out`.
    pub fn encode_holders(&self, out: &mut BytesMut) {
        let mut words = vec![HoldersReply::COMMAND.as_bytes().into()];
        self.write(&mut words);
        encode_request(&words, out);
    }

    pub(super) fn read(arguments: &mut Arguments<'_>) -> Result<Self, CommandError> {
        let (mut prefix, mut cursor, mut count) = (SharedBytes::from(""), None, None);
        arguments.options(&["PREFIX", "CURSOR", "COUNT"], |arguments, option| {
            match option {
                "PREFIX" => {
                    let bounded = bounded("prefix", arguments.required()?, NAME_BYTES_MAX);
                    prefix = bounded.map_err(|invalid| CommandError::Name { invalid })?;
                }
                "CURSOR" => {
                    cursor = ListCursor::read(arguments.required()?).map_err(|_| CommandError::Cursor)?
                }
                _ => count = Some(arguments.number("COUNT", 1, LIST_COUNT_MAX)?),
            }
            Ok(())
        })?;
        Ok(Self {
            prefix,
            cursor,
            count,
        })
    }

    pub(super) fn write<'a>(&'a self, out: &mut Vec<Cow<'a, [u8]>>) {
        if !self.prefix.is_empty() {
            out.extend([b"PREFIX".as_slice().into(), self.prefix.as_slice().into()]);
        }
        if self.cursor.is_some() {
            let cursor = ListCursor::write(self.cursor.as_ref());
            out.extend([b"CURSOR".as_slice().into(), cursor.into()]);
        }
        if let Some(count) = self.count {
            out.extend([b"COUNT".as_slice().into(), decimal(count)]);
        }
    }
}
