//! A mock item server with idempotency keys, a status route and fault injection.
//!
//! Run `cargo run -p examples --example item_server`, then `POST /items` with an `Idempotency-Key`. Each key is granted
//! once. `GET /items/KEY` returns its status and `GET /effects` lists all effects. `PUT /switches` changes the faults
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
    #[arg(long, default_value = "127.0.0.1:7440")]
    listen: SocketAddr,
    #[command(flatten)]
    switches: Switches,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cli = Cli::parse();
    let socket = TcpListener::bind(cli.listen).await?;
    let address = socket.local_addr()?;
    writeln!(std::io::stdout(), "ready http=http://{address}/items")?;
    Outside::new("item", cli.switches).serve(socket, "/items").await?;
    Ok(())
}
