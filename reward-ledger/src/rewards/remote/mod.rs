//! The client of a ledger service, for `Rewards` and the command line. Each call is one request, and the service decides it.

mod calls;
mod failures;
mod problem;
#[cfg(test)]
#[cfg(feature = "service")]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::{Client, ClientBuilder, Response, Url};
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(crate) use self::problem::Problem;
use crate::error::Certainty;
use crate::http_client::{http_client, parse_roots};
use crate::limits::VERSION_HEADER;
use crate::reward_error::RewardError;

/// The service itself gives up on a request after 30 s.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(35);
const OLDER: &str =
    "the server is older than this program, or is not a ledger's service; upgrade it, or check the URL";

/// A ledger that another process serves over HTTP. Clones share their connections, and ignore proxy variables.
///
/// ```
/// # use reward_ledger::{RemoteLedger, RewardError, Rewards};
/// # fn example(token: &str) -> Result<(), RewardError> {
/// let ledger = RemoteLedger::builder("https://game-1.internal:7430").bearer_token(token).build()?;
/// # Ok(())
/// # }
/// ```
///
/// Pass it to `Rewards::new`. If a reply is lost, the error [may have applied](RewardError::may_have_applied); repeat the
/// call to learn its outcome. Calls without a lease need a service whose ledger
/// [allows them](crate::LedgerBuilder::allow_unfenced).
///
/// An error is [retryable](RewardError::is_retryable) if the service is unreachable or failing, but not if the token, the
/// URL or the certificate authority is wrong.
#[derive(Clone, derive_more::Debug)]
#[debug("RemoteLedger({})", url.origin().ascii_serialization())]
pub struct RemoteLedger {
    client: Client,
    url: Url,
    /// Set once the service has reported its version.
    is_current: Arc<OnceLock<()>>,
}

/// Builds a [`RemoteLedger`].
#[derive(Clone, derive_more::Debug)]
#[debug("RemoteLedgerBuilder {{ .. }}")]
#[must_use = "a builder makes nothing until `build`"]
pub struct RemoteLedgerBuilder {
    url: String,
    token: Option<String>,
    ca: Option<Vec<u8>>,
    timeout: Duration,
}

impl RemoteLedger {
    /// Uses the service at `url`, without a token. It connects at the first call.
    ///
    /// # Errors
    /// See [`RemoteLedgerBuilder::build`].
    pub fn new(url: impl Into<String>) -> Result<Self, RewardError> {
        Self::builder(url).build()
    }

    /// Returns a builder for the service at `url`, such as `http://127.0.0.1:7430`.
    pub fn builder(url: impl Into<String>) -> RemoteLedgerBuilder {
        RemoteLedgerBuilder {
            url: url.into(),
            token: None,
            ca: None,
            timeout: DEFAULT_TIMEOUT,
        }
    }

    /// Ids go into the query, with `-` in their place in `route`, because a path cannot carry all of them unchanged.
    pub(crate) fn url(&self, route: &str, query: &[(&str, String)]) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}/v1/{route}", self.url.path().trim_end_matches('/')));
        for (name, value) in query {
            url.query_pairs_mut().append_pair(name, value);
        }
        url
    }

    async fn get<T: DeserializeOwned>(&self, url: Url) -> Reply<T> {
        self.call(url, None).await
    }

    async fn post<T: DeserializeOwned>(&self, url: Url, body: Value) -> Result<T, RewardError> {
        if self.is_current.get().is_none() {
            self.check_version().await??;
        }
        Ok(self.call(url, Some(&body)).await??)
    }

    /// Refuses a service that is older than this library.
    pub(crate) async fn check_version(&self) -> Reply<()> {
        match self.send(self.url("settings", &[]), None).await? {
            Ok(response) if response.headers().contains_key(VERSION_HEADER) => {
                self.is_current.get_or_init(|| ());
                Ok(Ok(()))
            }
            Ok(_) => Err(RewardError::Invalid {
                problem: OLDER.to_owned(),
            }),
            Err(problem) => Ok(Err(problem)),
        }
    }

    /// Sends a request as [`RemoteLedger::send`] does, and reads its result.
    pub(crate) async fn call<T: DeserializeOwned>(&self, url: Url, body: Option<&Value>) -> Reply<T> {
        match self.send(url, body).await? {
            Ok(response) => read(response, once_sent(body), |bytes| {
                serde_json::from_slice(bytes).ok()
            })
            .await
            .map(Ok),
            Err(problem) => Ok(Err(problem)),
        }
    }

    /// Sends a POST request with `body`, or a GET request without one. A successful response is left unread.
    pub(crate) async fn send(&self, url: Url, body: Option<&Value>) -> Reply<Response> {
        let request = match body {
            Some(body) => self
                .client
                .post(url)
                .header(CONTENT_TYPE, "application/json")
                .body(body.to_string()),
            None => self.client.get(url),
        };
        let response = request.send().await;
        let response = response.map_err(|error| failures::of_connection(error, once_sent(body)))?;
        if response.status().is_success() {
            return Ok(Ok(response));
        }
        let problem = |bytes: &[u8]| Problem::of(serde_json::from_slice(bytes).ok()?);
        read(response, once_sent(body), problem).await.map(Err)
    }
}

/// The ledger's result or problem, unless the request got neither.
type Reply<T> = Result<Result<T, Problem>, RewardError>;

/// What is known of a request that gets no reply from the ledger itself.
const fn once_sent(body: Option<&Value>) -> Certainty {
    match body {
        Some(_) => Certainty::Unknown,
        None => Certainty::NotApplied,
    }
}

async fn read<T>(
    response: Response,
    once_sent: Certainty,
    parse: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<T, RewardError> {
    let (status, body) = (response.status(), response.bytes().await);
    let body = body.map_err(|error| failures::of_connection(error, once_sent))?;
    parse(&body).ok_or_else(|| failures::of_foreign_reply(status, &body, once_sent))
}

impl RemoteLedgerBuilder {
    /// Sets the service's token. White space and a byte order mark around it are ignored.
    pub fn bearer_token(mut self, token: impl AsRef<str>) -> Self {
        self.token = Some(token.as_ref().trim_start_matches('\u{feff}').trim().to_owned());
        self
    }

    /// Trusts the authorities in a PEM bundle, in addition to the system's.
    pub fn ca_pem(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.ca = Some(pem.into());
        self
    }

    /// Sets how long a call waits for its reply. Default: 35 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Builds the ledger.
    ///
    /// # Errors
    /// [`RewardError::Invalid`] if the URL, the token or the bundle is invalid.
    pub fn build(self) -> Result<RemoteLedger, RewardError> {
        let timeout = self.timeout;
        self.build_with(|client| client.no_proxy().timeout(timeout))
    }

    /// `configure` sets the client's time limits and proxies.
    pub(crate) fn build_with(
        self,
        configure: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<RemoteLedger, RewardError> {
        let invalid = |problem: &str| RewardError::Invalid {
            problem: problem.to_owned(),
        };
        let is_usable = |url: &Url| matches!(url.scheme(), "http" | "https") && url.query().is_none();
        let url = Url::parse(&self.url).ok().filter(is_usable);
        let url = url.ok_or_else(|| {
            invalid("the ledger's URL must look like http://HOST:PORT or https://HOST:PORT")
        })?;
        let roots = self.ca.as_deref().map(parse_roots).transpose();
        let roots = roots.map_err(|problem| invalid(&format!("the CA bundle is invalid: {problem}")))?;

        let mut headers = HeaderMap::new();
        if let Some(token) = &self.token {
            let value = HeaderValue::from_bytes(format!("Bearer {token}").as_bytes());
            let mut value = value.map_err(|_| invalid("the bearer token contains a control character"))?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let client = http_client(&url, roots.unwrap_or_default()).default_headers(headers);
        let client = configure(client).build().map_err(RewardError::invalid)?;
        Ok(RemoteLedger {
            client,
            url,
            is_current: Arc::default(),
        })
    }
}
