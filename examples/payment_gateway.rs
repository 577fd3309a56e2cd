//! A mock payment gateway with idempotency keys, a status route and fault injection.
//!
//! Run `cargo run -p examples --example payment_gateway`, then `POST /charges` with an `Idempotency-Key`. Each key is charged
//! once. `GET /charges/KEY` returns its status and `GET /effects` lists all effects. `PUT /switches` changes the faults
//! of `--help` at run time, for example `{"slow_ms": 100, "lose_answers": 3, "busy": true}`.

use std::error::Error;
use std::io::Write as _;
use std::net::SocketAddr;

use clap::Parser;
use examples::outside::{Outside, Switches};
use tokio::net::TcpListener;

#[derive(Debug, Parser)]
struct Cli {
    /// The address to listen on
    #[arg(long, default_value = "127.0.0.1:7441")]
    listen: SocketAddr,
    #[command(flatten)]
    switches: Switches,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cli = Cli::parse();
    let socket = TcpListener::bind(cli.listen).await?;
    let address = socket.local_addr()?;
    writeln!(std::io::stdout(), "ready http=http://{address}/charges")?;
    Outside::new("charge", cli.switches)
        .serve(socket, "/charges")
        .await?;
    Ok(())
}
