//! Runs a PostgreSQL primary and its synchronous standby for a test in another language.
//!
//! It prints the ports of the primary and the standby on one line, at the start and after each command. The commands are
//! lines of standard input, named after the methods of [`PostgresPair`]: `stall`, `freeze`, `resume`, `kill` and `promote`.
//! Both servers listen on 127.0.0.1 and trust every role. When the input ends, they are removed.

use std::error::Error;
use std::io::{self, Write as _};

use reward_ledger::testing::server::PostgresPair;

fn print_ports(pair: &PostgresPair) -> io::Result<()> {
    let [primary, standby] = pair.ports();
    writeln!(io::stdout(), "{primary} {standby}")
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut pair = PostgresPair::start().await?;
    print_ports(&pair)?;
    for line in io::stdin().lines() {
        match line?.as_str() {
            "stall" => pair.stall().await?,
            "freeze" => pair.freeze().await?,
            "resume" => pair.resume(),
            "kill" => pair.kill().await?,
            "promote" => pair.promote().await?,
            unknown => return Err(format!("unknown command {unknown:?}").into()),
        }
        print_ports(&pair)?;
    }
    Ok(())
}
