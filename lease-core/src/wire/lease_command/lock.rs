use std::borrow::Cow;

use bytes::BytesMut;

use super::arguments::{Arguments, as_value, decimal, find_option};
use crate::limits::{LOCK_NAMES_MAX, PERMITS_MAX};
use crate::types::{LeaseNames, Metadata, OwnerId, RequestId, Sharing, Ttl};
use crate::wire::{CommandError, LeaseVerb, Request, encode_request};

const OPTIONS: [&str; 5] = ["SHARED", "LIMIT", "PERMITS", "WAIT", "META"];

/// `LEASE.LOCK numnames name [name ...] owner ttl-ms request-id [SHARED | LIMIT n [PERMITS k]] [WAIT ms] [META bytes]`
///
/// It is not a [`LeaseCommand`](super::LeaseCommand), because that enum is closed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LockCommand {
    /// The leases, which are granted together or not at all.
    pub names: LeaseNames,
    /// The requester's owner id.
    pub owner: OwnerId,
    /// The TTL of each lease, measured from the grant.
    pub ttl: Ttl,
    /// The request id. A retry with the same id returns the same tokens.
    pub request: RequestId,
    /// The mode for each name. `None` is exclusive.
    pub sharing: Option<Sharing>,
    /// How long to wait in the queues, in milliseconds. 0 returns immediately.
    pub wait_ms: u64,
    /// Metadata that other clients can read.
    pub metadata: Option<Metadata>,
}

impl LockCommand {
    /// The command's name.
    pub const NAME: &str = "LEASE.LOCK";
    /// The documented argument syntax.
    pub const ARGUMENTS: &str = "numnames name [name ...] owner ttl-ms request-id [SHARED | LIMIT n [PERMITS k]] [WAIT ms] [META bytes]";

    /// An exclusive request that does not wait.
    #[must_use]
    pub const fn new(names: LeaseNames, owner: OwnerId, ttl: Ttl, request: RequestId) -> Self {
        Self {
            names,
            owner,
            ttl,
            request,
            sharing: None,
            wait_ms: 0,
            metadata: None,
        }
    }

    /// Parses the arguments of a request.
    ///
    /// # Errors
    /// [`CommandError`] if the arguments are invalid. Nothing was applied.
    pub fn parse(request: &Request) -> Result<Self, CommandError> {
        Self::read(&mut Arguments::of(LeaseVerb::Acquire, request)).map_err(|error| {
            match matches!(error, CommandError::WrongArity { .. }) {
                true => syntax("an argument is missing".to_owned()),
                false => error,
            }
        })
    }

    fn read(arguments: &mut Arguments<'_>) -> Result<Self, CommandError> {
        let count = arguments.number("numnames", 1, LOCK_NAMES_MAX as u64)?;
        let names: Vec<_> = (0..count).map(|_| arguments.name()).collect::<Result<_, _>>()?;
        let names = LeaseNames::try_from(names).map_err(|invalid| CommandError::Name { invalid })?;
        let mut command = Self::new(
            names,
            arguments.owner()?,
            arguments.ttl()?,
            arguments.request_id()?,
        );
        let (mut seen, mut limit, mut permits) = (Vec::new(), None, None);
        while let Some(given) = arguments.next() {
            let unknown = || syntax(format!("unknown option '{}'", CommandError::quoted(given)));
            let option = find_option(&OPTIONS, given).ok_or_else(unknown)?;
            if seen.contains(&option) {
                return Err(syntax(format!("{option} is given twice")));
            }
            seen.push(option);
            let mut count = || {
                arguments
                    .number(option, 1, PERMITS_MAX.into())
                    .map(|count| u32::try_from(count).ok())
            };
            match option {
                "SHARED" => command.sharing = Some(Sharing::SHARED),
                "LIMIT" => limit = count()?,
                "PERMITS" => permits = count()?,
                "WAIT" => command.wait_ms = arguments.wait_ms()?,
                _ => command.metadata = Some(arguments.metadata()?),
            }
        }
        match (limit, command.sharing) {
            (Some(_), Some(_)) => return Err(syntax("SHARED and LIMIT exclude each other".to_owned())),
            (Some(limit), None) => {
                let sharing = Sharing::semaphore(limit, permits.unwrap_or(1));
                command.sharing = Some(sharing.map_err(as_value)?);
            }
            (None, _) if permits.is_some() => return Err(syntax("PERMITS needs LIMIT".to_owned())),
            (None, _) => {}
        }
        Ok(command)
    }

    /// Appends the request in wire format.
    pub fn encode(&self, out: &mut BytesMut) {
        let word = |word: &'static str| Cow::from(word.as_bytes());
        let mut all = vec![word(Self::NAME), decimal(self.names.iter().count() as u64)];
        all.extend(self.names.iter().map(|name| name.as_bytes().into()));
        all.push(self.owner.as_bytes().into());
        all.extend([decimal(self.ttl.as_millis()), self.request.as_bytes().into()]);
        match self.sharing.map(|sharing| (sharing.limit(), sharing.permits())) {
            Some((Some(limit), permits)) => {
                all.extend([
                    word("LIMIT"),
                    decimal(limit.into()),
                    word("PERMITS"),
                    decimal(permits.into()),
                ]);
            }
            Some((None, _)) => all.push(word("SHARED")),
            None => {}
        }
        if self.wait_ms > 0 {
            all.extend([word("WAIT"), decimal(self.wait_ms)]);
        }
        if let Some(metadata) = &self.metadata {
            all.extend([word("META"), metadata.as_bytes().into()]);
        }
        encode_request(&all, out);
    }
}

const fn syntax(problem: String) -> CommandError {
    CommandError::LockSyntax { problem }
}
