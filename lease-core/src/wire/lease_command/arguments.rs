//! Takes the arguments of one request in order, each checked where it is taken.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::limits::{FENCE_TOKEN_MAX, WAIT_MS_MAX};
use crate::types::{
    FenceToken, InvalidValue, LeaseName, Metadata, OwnerId, RequestId, SharedBytes, Ttl, check_length,
};
use crate::wire::decimal::parse_u64;
use crate::wire::{CommandError, LeaseVerb, Request};

/// The arguments that were not taken yet.
pub(super) struct Arguments<'a> {
    verb: LeaseVerb,
    request: &'a Request,
    taken: usize,
}

impl<'a> Arguments<'a> {
    /// Those behind the command's name.
    pub(super) const fn of(verb: LeaseVerb, request: &'a Request) -> Self {
        Self {
            verb,
            request,
            taken: 1,
        }
    }

    pub(super) const fn left(&self) -> usize {
        self.request.len().saturating_sub(self.taken)
    }

    /// The next argument, if there is one.
    pub(super) fn next(&mut self) -> Option<&'a [u8]> {
        let argument = self.request.arg(self.taken)?;
        self.taken = self.taken.saturating_add(1);
        Some(argument)
    }

    /// The next argument, which the command cannot do without.
    pub(super) fn required(&mut self) -> Result<&'a [u8], CommandError> {
        self.next().ok_or_else(|| self.wrong_arity())
    }

    pub(super) const fn wrong_arity(&self) -> CommandError {
        CommandError::WrongArity { verb: self.verb }
    }

    /// Nothing may be left.
    pub(super) fn end(&self) -> Result<(), CommandError> {
        if self.left() == 0 {
            Ok(())
        } else {
            Err(self.wrong_arity())
        }
    }

    pub(super) fn name(&mut self) -> Result<LeaseName, CommandError> {
        LeaseName::new(self.required()?).map_err(|invalid| CommandError::Name { invalid })
    }

    /// A name as `SET` takes it.
    pub(super) fn key(&mut self) -> Result<LeaseName, CommandError> {
        LeaseName::redis_key(self.required()?).map_err(|invalid| CommandError::Name { invalid })
    }

    pub(super) fn owner(&mut self) -> Result<OwnerId, CommandError> {
        OwnerId::new(self.required()?).map_err(|invalid| CommandError::Name { invalid })
    }

    pub(super) fn token(&mut self) -> Result<FenceToken, CommandError> {
        let number = self.number("token", 1, FENCE_TOKEN_MAX)?;
        FenceToken::new(number).map_err(as_value)
    }

    pub(super) fn ttl(&mut self) -> Result<Ttl, CommandError> {
        let millis = parse_u64(self.required()?).ok_or(CommandError::Ttl)?;
        Ttl::from_millis(millis).map_err(|_| CommandError::Ttl)
    }

    pub(super) fn request_id(&mut self) -> Result<RequestId, CommandError> {
        RequestId::new(self.required()?).map_err(as_value)
    }

    pub(super) fn metadata(&mut self) -> Result<Metadata, CommandError> {
        Metadata::new(self.required()?).map_err(as_value)
    }

    pub(super) fn wait_ms(&mut self) -> Result<u64, CommandError> {
        self.number("WAIT in milliseconds", 0, WAIT_MS_MAX)
    }

    pub(super) fn number(&mut self, what: &'static str, min: u64, max: u64) -> Result<u64, CommandError> {
        parse_u64(self.required()?)
            .filter(|number| (min..=max).contains(number))
            .ok_or(CommandError::Number { what, min, max })
    }

    /// Reads the remaining arguments as options, each one of `known` in either case. `read_value` takes an option's value.
    pub(super) fn options(
        &mut self,
        known: &[&'static str],
        mut read_value: impl FnMut(&mut Self, &'static str) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let (verb, mut seen) = (self.verb, SmallVec::<[&str; 4]>::new());
        while let Some(given) = self.next() {
            let Some(option) = find_option(known, given) else {
                let option = CommandError::quoted(given);
                return Err(CommandError::UnknownOption { verb, option });
            };
            if self.left() == 0 {
                return Err(CommandError::MissingValue { verb, option });
            }
            read_value(self, option)?;
            if seen.contains(&option) {
                return Err(CommandError::DuplicateOption { verb, option });
            }
            seen.push(option);
        }
        Ok(())
    }

    /// Like [`Self::options`], for a command that has only one.
    pub(super) fn option<T>(
        &mut self,
        name: &'static str,
        read_value: fn(&mut Self) -> Result<T, CommandError>,
    ) -> Result<Option<T>, CommandError> {
        let mut value = None;
        self.options(&[name], |this, _| read_value(this).map(|read| value = Some(read)))?;
        Ok(value)
    }
}

pub(super) fn find_option(known: &[&'static str], given: &[u8]) -> Option<&'static str> {
    let mut known = known.iter().copied();
    known.find(|option| given.eq_ignore_ascii_case(option.as_bytes()))
}

pub(super) fn bounded(what: &'static str, bytes: &[u8], max: usize) -> Result<SharedBytes, InvalidValue> {
    check_length(what, 0, max, bytes.len()).map(|()| SharedBytes::from(bytes))
}

/// A number as an argument.
pub(super) fn decimal(number: u64) -> Cow<'static, [u8]> {
    Cow::Owned(number.to_string().into_bytes())
}

pub(super) const fn as_value(invalid: InvalidValue) -> CommandError {
    CommandError::Value { invalid }
}
