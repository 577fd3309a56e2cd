//! How `fence lock` itself ends.

use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitCode, ExitStatus};

use rustix::process::Signal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
    Code(u8),
    /// This signal has ended the command, or cut the job short.
    Signal(i32),
}

impl Exit {
    pub(super) const SUCCESS: Self = Self::Code(0);

    pub(super) fn of(status: ExitStatus) -> Self {
        let code = status.code().and_then(|code| u8::try_from(code).ok());
        status
            .signal()
            .map_or(Self::Code(code.unwrap_or(u8::MAX)), Self::Signal)
    }

    /// Returns the code that a shell would report. After SIGINT, this process dies of that signal instead, because bash
    /// otherwise continues its script.
    pub(super) fn carry_out(self) -> ExitCode {
        if self == Self::Signal(Signal::INT.as_raw()) {
            // Safe code can remove a handler only by `exec`.
            let _ = Command::new("/bin/sh")
                .args(["-c", "kill -INT $$; exit 130"])
                .exec();
        }
        ExitCode::from(match self {
            Self::Code(code) => code,
            Self::Signal(signal) => u8::try_from(128 + signal).unwrap_or(u8::MAX),
        })
    }
}
