//! The client of the admin API. Each request uses its own connection.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, anyhow, bail};
use bytes::Bytes;
use clap::Args;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use lease_process::text;
use lease_tls::{Client, Roots, Stream};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The connection timeout for one address.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
const CUT_OFF: &str = "the response was cut off, so the request may have been applied (check with `lease-store cluster status`)";

/// Admin API connection options.
#[derive(Debug, Clone, Args)]
pub(crate) struct AdminArgs {
    /// Admin address of any node in the cluster
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:7421")]
    pub(crate) admin: String,
    /// File that contains the password
    #[arg(long, env = "LEASE_STORE_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// CA bundle (PEM); enables TLS unless --admin begins with http:// [default: the system trust store]
    #[arg(long, env = "LEASE_STORE_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
}

/// A response whose body is still to be read.
pub(crate) struct Answer {
    at: String,
    response: Response<Incoming>,
    patience: Duration,
    _connection: JoinSet<hyper::Result<()>>,
}

/// The field that every error response has.
#[derive(Deserialize)]
struct Problem {
    detail: String,
}

impl AdminArgs {
    /// Requests `path`, with `body` as JSON if there is one. The body of a successful response is left unread.
    /// `patience` limits each wait for the node.
    pub(crate) async fn request(&self, path: &str, body: Option<&str>, patience: Duration) -> Result<Answer> {
        let authorization = self.password_file.as_deref().map(|path| {
            authorization(path).with_context(|| format!("cannot read the password file {}", path.display()))
        });
        let answer = self
            .send(path, body, patience, authorization.transpose()?)
            .await?;
        if answer.response.status() == StatusCode::UNAUTHORIZED && self.password_file.is_none() {
            bail!("the node requires a password; pass it with --password-file");
        }
        if answer.response.status().is_success() {
            return Ok(answer);
        }
        let Problem { detail } = answer.json().await?;
        Err(Error::msg(detail))
    }

    async fn send(
        &self,
        path: &str,
        body: Option<&str>,
        patience: Duration,
        authorization: Option<HeaderValue>,
    ) -> Result<Answer> {
        let (at, socket, address) = self.connect(patience).await?;
        let mut request = match body {
            Some(_) => Request::post(path).header(CONTENT_TYPE, "application/json"),
            None => Request::get(path),
        };
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        // A node without a password refuses host names.
        let request = request
            .header(HOST, address.to_string())
            .header(ACCEPT, "application/json")
            .body(body.unwrap_or_default().to_owned())
            .map_err(|_| self.invalid_url())?;
        let (mut sender, driver) = http1::handshake(TokioIo::new(socket)).await.context(CUT_OFF)?;
        let mut connection = JoinSet::new();
        connection.spawn(driver);
        let response = timeout(patience, sender.send_request(request)).await;
        match response.map_err(io::Error::from).context(CUT_OFF)? {
            Ok(response) => Ok(Answer {
                at,
                response,
                patience,
                _connection: connection,
            }),
            Err(error) if error.is_parse() || error.is_incomplete_message() => Err(unexpected_response(&at)),
            Err(error) => Err(error).context(CUT_OFF),
        }
    }

    async fn connect(&self, patience: Duration) -> Result<(String, Stream<TcpStream>, SocketAddr)> {
        if self.admin.contains(['@', '?']) {
            bail!("--admin must not contain credentials or a query; use --password-file");
        }
        let (scheme, place) = self.admin.split_once("://").unwrap_or(("", self.admin.as_str()));
        let place = place.trim_end_matches('/');
        if !["", "http", "https"].contains(&scheme) || place.contains('/') || !place.contains(':') {
            return Err(self.invalid_url());
        }
        let (socket, address) = dial(place).await.with_context(|| {
            format!("no node answers at {place} (check that it is running, or choose another with --admin)")
        })?;
        let is_local = socket.peer_addr()?.ip().to_canonical().is_loopback();
        let socket = match (scheme, &self.tls_ca) {
            ("https", _) | ("", Some(_)) => self.encrypt(place, socket, patience).await?,
            ("", None) if self.password_file.is_some() && !is_local => bail!(
                "refusing to send the password to {place} in plain text; write https://{place}, or http://{place} if \
                 the network is trusted"
            ),
            _ => Stream::Plain(socket),
        };
        Ok((place.to_owned(), socket, address))
    }

    fn invalid_url(&self) -> Error {
        let given = &self.admin;
        anyhow!("--admin must be http://HOST:PORT or https://HOST:PORT, not {given:?}")
    }

    async fn encrypt(&self, place: &str, socket: TcpStream, patience: Duration) -> Result<Stream<TcpStream>> {
        let roots = self.tls_ca.clone().map_or(Roots::System, Roots::File);
        let host = place.rsplit_once(':').map_or(place, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let client = Client::open(&roots)?;
        let connected = timeout(patience, client.connect(host, socket)).await;
        let connected = connected.map_err(io::Error::from).flatten();
        connected.with_context(|| format!("TLS handshake with {place} failed"))
    }
}

/// Connects to the first address of `place` that accepts.
async fn dial(place: &str) -> Result<(TcpStream, SocketAddr)> {
    let mut last = anyhow!("the host name did not resolve to an address");
    for address in lookup_host(place).await? {
        let connected = timeout(CONNECT_WITHIN, TcpStream::connect(address)).await;
        match connected.map_err(io::Error::from).flatten() {
            Ok(socket) => return Ok((socket, address)),
            Err(error) => last = error.into(),
        }
    }
    Err(last)
}

fn authorization(password_file: &Path) -> Result<HeaderValue> {
    let header = format!("Bearer {}", text::read_secret(password_file)?);
    HeaderValue::from_bytes(header.as_bytes())
        .context("the password has control characters, which HTTP cannot carry")
}

impl Answer {
    /// Returns the next piece of the body, or `None` at its end.
    pub(crate) async fn next_piece(&mut self) -> io::Result<Option<Bytes>> {
        let frame = timeout(self.patience, self.response.body_mut().frame()).await;
        let frame = frame?.transpose().map_err(io::Error::other)?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    pub(crate) async fn json<T: DeserializeOwned>(mut self) -> Result<T> {
        let mut body = Vec::new();
        while let Some(piece) = self.next_piece().await.context(CUT_OFF)? {
            body.extend_from_slice(&piece);
        }
        serde_json::from_slice(&body).map_err(|_| unexpected_response(&self.at))
    }
}

pub(crate) fn unexpected_response(at: &str) -> Error {
    anyhow!(
        "unexpected response from {at}; check that it is the admin port of a compatible lease-store, and whether it needs https://"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_beyond_ascii_is_sent_as_utf8() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "비밀번호\n").unwrap();
        let header = authorization(file.path()).unwrap();
        assert_eq!(header.as_bytes(), "Bearer 비밀번호".as_bytes());
    }
}
