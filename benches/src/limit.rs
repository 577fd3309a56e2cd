//! Regression limits: a result may be worse than its reference measurement by at most a tolerance factor.
//!
//! `benches/README.md` gives the sources of the references and the reason for each tolerance.

/// The tolerance for memory and disk use.
pub(crate) const SIZE: f64 = 1.1;
/// The tolerance for a ratio of two speeds from the same run.
pub(crate) const RATIO: f64 = 1.25;
/// The tolerance for a time or rate whose reference was not measured in alternating rounds.
pub(crate) const ABSOLUTE: f64 = 4.0;

/// The worst result that passes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Limit {
    AtLeast(f64),
    AtMost(f64),
    /// The figure depends on the processor, and the run has no baseline. It is only reported.
    Unchecked,
}

/// The limit of a figure for which more is better.
pub(crate) const fn floor(reference: f64, tolerance: f64) -> Limit {
    Limit::AtLeast(reference / tolerance)
}

/// The limit of a figure for which less is better.
pub(crate) const fn ceiling(reference: f64, tolerance: f64) -> Limit {
    Limit::AtMost(reference * tolerance)
}

impl Limit {
    pub(crate) fn allows(self, measured: f64) -> bool {
        match self {
            Self::AtLeast(least) => measured >= least,
            Self::AtMost(most) => measured <= most,
            Self::Unchecked => true,
        }
    }

    /// The direction, followed by the value as `format` writes it.
    pub(crate) fn show(self, format: impl Fn(f64) -> String) -> String {
        match self {
            Self::AtLeast(least) => format!("≥ {}", format(least)),
            Self::AtMost(most) => format!("≤ {}", format(most)),
            Self::Unchecked => "none".to_owned(),
        }
    }
}
