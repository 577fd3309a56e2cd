//! `fence completions`.

use std::io;

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;

use crate::Cli;
use crate::output::{Ended, Failure};

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
    shell: Shell,
}

pub(crate) fn completions(args: &CompletionsArgs) -> Result<Ended, Failure> {
    clap_complete::generate(args.shell, &mut Cli::command(), "fence", &mut io::stdout().lock());
    Ok(Ended::Done)
}
