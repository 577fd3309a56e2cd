//! Asks a running node over its admin address: one request a connection, HTTP/1.0, so that the answer ends with it.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use lease_core::text;
use lease_tls::{Blocking, Client, Roots};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// How long one address may take to be connected to.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// How long a node may say nothing. It answers within a dozen seconds, unless it was told to wait.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Bytes of an answer's head at the most.
const HEAD_BYTES_MAX: u64 = 64 * 1_024;

/// Admin API connection options.
#[derive(Debug, Clone, Args)]
pub(crate) struct AdminArgs {
    /// Admin address of any node in the cluster
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:7421")]
    pub(crate) admin: String,
    /// File that contains the password
    #[arg(long, env = "LEASE_STORE_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// CA bundle (PEM) for an https:// address [default: the system trust store]
    #[arg(long, env = "LEASE_STORE_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
}

/// A connection, encrypted or not.
pub(crate) trait Socket: Read + Write + Send {}

impl<S: Read + Write + Send> Socket for S {}

/// Why a node did not do what it was asked.
#[derive(Debug, Error)]
pub(crate) enum AskError {
    #[error("--admin must be http://HOST:PORT or https://HOST:PORT, not {given:?}")]
    Url { given: String },
    #[error("--admin must not contain credentials or a query; use --password-file")]
    Credentials,
    #[error("TLS handshake with {at} failed")]
    Handshake {
        at: String,
        #[source]
        source: io::Error,
    },
    #[error("cannot read the password file {}", path.display())]
    Password {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Tls(#[from] lease_store::TlsError),
    #[error("no node answers at {at} (check that it is running, or choose another with --admin)")]
    Unreachable {
        at: String,
        #[source]
        source: io::Error,
    },
    #[error(
        "the response was cut off, so the request may have been applied (check with `lease-store cluster status`)"
    )]
    CutOff(#[source] io::Error),
    /// In the node's own words, which say what to do.
    #[error("{detail}")]
    Refused { detail: String },
    #[error(
        "unexpected response from {at}; check that it is the admin port of a compatible lease-store, and whether it needs https://"
    )]
    Strange { at: String },
}

/// An answer whose head was read.
pub(crate) struct Answer {
    at: String,
    status: u16,
    pub(crate) body: BufReader<Box<dyn Socket>>,
}

/// What every refusal has, beside what else it says.
#[derive(Deserialize)]
struct Problem {
    detail: String,
}

impl AdminArgs {
    /// Asks for `path`, with `body` as JSON if there is one, and reads the answer. The node was told to wait for `wait`.
    pub(crate) fn ask<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&str>,
        wait: Duration,
    ) -> Result<T, AskError> {
        let mut answer = self.request(path, body, SILENCE_MAX.saturating_add(wait))?;
        let mut text = String::new();
        answer.body.read_to_string(&mut text).map_err(AskError::CutOff)?;
        serde_json::from_str(&text).map_err(|_| AskError::Strange { at: answer.at })
    }

    /// Asks for `path`, and leaves the answer's body to be read. The node may be silent for as long as `patience`.
    pub(crate) fn request(
        &self,
        path: &str,
        body: Option<&str>,
        patience: Duration,
    ) -> Result<Answer, AskError> {
        let mut passwords = self.passwords()?.into_iter();
        let mut answer = self.send(path, body, patience, passwords.next())?;
        if answer.status == 401
            && let Some(literal) = passwords.next()
        {
            answer = self.send(path, body, patience, Some(literal))?;
        }
        answer.or_refusal()
    }

    fn send(
        &self,
        path: &str,
        body: Option<&str>,
        patience: Duration,
        password: Option<Vec<u8>>,
    ) -> Result<Answer, AskError> {
        let (at, mut socket, host) = self.connect(patience)?;
        let method = if body.is_some() { "POST" } else { "GET" };
        let mut head = format!("{method} {path} HTTP/1.0\r\nhost: {host}\r\naccept: application/json\r\n");
        if let Some(body) = body {
            head.push_str(&format!(
                "content-type: application/json\r\ncontent-length: {}\r\n",
                body.len()
            ));
        }
        let mut request = head.into_bytes();
        if let Some(password) = password {
            request.extend_from_slice(b"authorization: Bearer ");
            request.extend_from_slice(&password);
            request.extend_from_slice(b"\r\n");
        }
        request.extend_from_slice(b"\r\n");
        request.extend_from_slice(body.unwrap_or_default().as_bytes());
        let sent = socket.write_all(&request).and_then(|()| socket.flush());
        sent.map_err(AskError::CutOff)?;
        Answer::read(at, socket)
    }

    /// By the address, not by the name: a node without a password answers to no other.
    fn connect(&self, patience: Duration) -> Result<(String, Box<dyn Socket>, SocketAddr), AskError> {
        if self.admin.contains(['@', '?']) {
            return Err(AskError::Credentials);
        }
        let encrypted = self.admin.strip_prefix("https://");
        let plain = || self.admin.strip_prefix("http://").unwrap_or(&self.admin);
        let place = encrypted.unwrap_or_else(plain);
        let place = place.trim_end_matches('/');
        let wrong = || AskError::Url {
            given: self.admin.clone(),
        };
        if place.contains('/') || !place.contains(':') {
            return Err(wrong());
        }
        let unreachable = |source| AskError::Unreachable {
            at: place.to_owned(),
            source,
        };
        let mut last = io::Error::new(
            io::ErrorKind::NotFound,
            "the host name did not resolve to an address",
        );
        for address in place.to_socket_addrs().map_err(unreachable)? {
            match TcpStream::connect_timeout(&address, CONNECT_WITHIN) {
                Ok(socket) => {
                    socket.set_read_timeout(Some(patience)).map_err(unreachable)?;
                    let socket: Box<dyn Socket> = match encrypted {
                        Some(_) => Box::new(self.encrypt(place, socket)?),
                        None => Box::new(socket),
                    };
                    return Ok((place.to_owned(), socket, address));
                }
                Err(error) => last = error,
            }
        }
        Err(unreachable(last))
    }

    fn encrypt(&self, place: &str, socket: TcpStream) -> Result<Blocking, AskError> {
        let roots = self.tls_ca.clone().map_or(Roots::System, Roots::File);
        let host = place.rsplit_once(':').map_or(place, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Client::open(&roots)?
            .connect_blocking(host, socket)
            .map_err(|source| AskError::Handshake {
                at: place.to_owned(),
                source,
            })
    }

    /// The file's line of text, then its literal content if that differs: a server may count padding as part of the password.
    fn passwords(&self) -> Result<Vec<Vec<u8>>, AskError> {
        let Some(path) = &self.password_file else {
            return Ok(Vec::new());
        };
        let unreadable = |source| AskError::Password {
            path: path.clone(),
            source,
        };
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(HEAD_BYTES_MAX).read_to_end(&mut bytes))
            .map_err(unreadable)?;
        let text = text::secret(&bytes).map(String::into_bytes);
        let mut forms: Vec<_> = text
            .iter()
            .cloned()
            .chain([bytes.trim_ascii_end().to_vec()])
            .collect();
        forms.dedup();
        forms.retain(|form| form.iter().all(|byte| *byte == b'\t' || !byte.is_ascii_control()));
        if forms.is_empty() {
            let control = || io::Error::other("the password has control characters, which HTTP cannot carry");
            return Err(unreadable(text.err().map_or_else(control, Into::into)));
        }
        Ok(forms)
    }
}

impl Answer {
    fn read(at: String, socket: Box<dyn Socket>) -> Result<Self, AskError> {
        let mut body = BufReader::new(socket);
        let mut status = None;
        let mut head = (&mut body).take(HEAD_BYTES_MAX);
        loop {
            let mut line = String::new();
            let read = head.read_line(&mut line).map_err(AskError::CutOff)?;
            let line = line.trim_end();
            if status.is_none() {
                status = line
                    .strip_prefix("HTTP/1.")
                    .and_then(|rest| rest.get(2..5)?.parse().ok());
            }
            match (read, status) {
                (0, _) | (_, None) => return Err(AskError::Strange { at }),
                (_, Some(status)) if line.is_empty() => return Ok(Self { at, status, body }),
                _ => {}
            }
        }
    }

    fn or_refusal(mut self) -> Result<Self, AskError> {
        if (200..300).contains(&self.status) {
            return Ok(self);
        }
        let mut text = String::new();
        self.body.read_to_string(&mut text).map_err(AskError::CutOff)?;
        match serde_json::from_str(&text) {
            Ok(Problem { detail }) => Err(AskError::Refused { detail }),
            Err(_) => Err(AskError::Strange { at: self.at }),
        }
    }
}
