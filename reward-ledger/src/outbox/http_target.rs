//! The settings of an HTTP target, checked and turned into a client. `http_exchange` makes the requests.

use reqwest::Url;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};

use super::http_exchange::{Endpoint, HttpTarget, with_causes};
use super::redact::Secrets;
use crate::error::InvalidConfig;
use crate::http_client::{http_client, parse_roots};

/// Headers that differ from one request to the next.
const RESERVED_HEADERS: [&str; 6] = [
    "idempotency-key",
    "fence-token",
    "signed-amount",
    "content-type",
    "content-length",
    "transfer-encoding",
];
const PROXY_VARIABLES: [&str; 3] = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];

/// Builds an [`HttpTarget`].
// Debug output omits the URL and the token, which may be secrets.
#[derive(derive_more::Debug)]
#[debug("HttpTargetBuilder {{ .. }}")]
#[must_use = "a builder makes nothing until `build`"]
pub struct HttpTargetBuilder {
    url: String,
    token: Option<String>,
    headers: Vec<(String, String)>,
    roots: Option<Vec<u8>>,
    status_query: Option<String>,
}

impl HttpTarget {
    /// Starts building a target that posts deliveries to `url`.
    pub fn builder(url: impl Into<String>) -> HttpTargetBuilder {
        HttpTargetBuilder {
            url: url.into(),
            token: None,
            headers: Vec::new(),
            roots: None,
            status_query: None,
        }
    }

    /// Replaces the settings of this target and its clones, for example to rotate a token. Requests in flight are not
    /// affected.
    ///
    /// # Errors
    /// As for [`HttpTargetBuilder::build`]. The previous settings stay in effect.
    pub fn reconfigure(&self, settings: HttpTargetBuilder) -> Result<(), InvalidConfig> {
        self.switch_to(settings.endpoint()?);
        Ok(())
    }
}

impl HttpTargetBuilder {
    /// Sends `Authorization: Bearer TOKEN`. Credentials in the URL take precedence.
    pub fn bearer_token(mut self, token: impl Into<String>) -> Self {
        self.token = Some(token.into());
        self
    }

    /// Adds a header to every request. Its value is treated as a secret.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Trusts the CA certificates in this PEM bundle, in addition to the system's.
    pub fn root_certificates(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.roots = Some(pem.into());
        self
    }

    /// Queries the status with `GET URL?NAME=KEY` instead of `GET URL/KEY`.
    pub fn status_query(mut self, name: impl Into<String>) -> Self {
        self.status_query = Some(name.into());
        self
    }

    /// Builds the target.
    ///
    /// # Errors
    /// [`InvalidConfig::Target`] if a setting is invalid. The message contains no secret.
    pub fn build(self) -> Result<HttpTarget, InvalidConfig> {
        self.endpoint().map(HttpTarget::new)
    }

    fn endpoint(self) -> Result<Endpoint, InvalidConfig> {
        self.check().map_err(|problem| InvalidConfig::Target { problem })
    }

    fn check(self) -> Result<Endpoint, String> {
        let url = Url::parse(&self.url).map_err(|error| format!("invalid target URL: {error}"))?;
        if !matches!(url.scheme(), "http" | "https") || url.cannot_be_a_base() {
            return Err("invalid target URL: it must start with http:// or https://".to_owned());
        }
        if let Some(name) = &self.status_query
            && (name.is_empty() || url.query_pairs().any(|(taken, _)| taken == **name))
        {
            return Err(
                "the status query parameter needs a name that the target URL does not use".to_owned(),
            );
        }
        let roots = self.roots.as_deref().map(parse_roots).transpose();
        let roots = roots.map_err(|why| format!("target CA bundle: {why}"))?;
        let failed = |error| format!("cannot set up TLS for the target: {}", with_causes(error));
        let client = http_client(&url, roots.unwrap_or_default())
            .build()
            .map_err(failed)?;
        // The client turns a user and password in the URL into this header.
        let request = client.get(url.clone()).build();
        let basic = request
            .ok()
            .and_then(|request| request.headers().get(AUTHORIZATION).cloned());
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let (name, value) = parse_header(name, value).map_err(|why| format!("target header: {why}"))?;
            headers
                .try_append(name, value)
                .map_err(|_| "too many target headers")?;
        }
        if headers.contains_key(AUTHORIZATION) && (basic.is_some() || self.token.is_some()) {
            return Err(
                "the target has an Authorization header and also a token or URL credentials; keep one".into(),
            );
        }
        if let Some(token) = &self.token {
            let bearer = parse_header("authorization", &format!("Bearer {token}"));
            let (name, value) = bearer.map_err(|why| format!("target bearer token: {why}"))?;
            if basic.is_some() {
                tracing::warn!(
                    "the target's bearer token is not sent, because its URL has credentials; remove one"
                );
            } else {
                headers
                    .try_append(name, value)
                    .map_err(|_| "too many target headers")?;
            }
        }
        Ok(Endpoint {
            secrets: self.secrets(&url, basic.as_ref()),
            client,
            url,
            headers,
            status_query: self.status_query,
            status_not_before: 0.into(),
        })
    }

    fn secrets(&self, url: &Url, basic: Option<&HeaderValue>) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_url(url);
        let values = self.headers.iter().map(|(_, value)| value).chain(&self.token);
        let basic = basic.and_then(|basic| basic.to_str().ok());
        for value in values.map(String::as_str).chain(basic) {
            secrets.add(value);
        }
        let names = PROXY_VARIABLES
            .iter()
            .flat_map(|name| [name.to_string(), name.to_lowercase()]);
        for proxy in names.filter_map(|name| Url::parse(&std::env::var(name).ok()?).ok()) {
            secrets.add(proxy.password().unwrap_or_default());
        }
        secrets
    }
}

/// Checks an extra header. The error does not quote it.
pub(crate) fn parse_header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    let name =
        HeaderName::try_from(name).map_err(|_| "invalid header name; use letters, digits and hyphens")?;
    if RESERVED_HEADERS.contains(&name.as_str()) {
        return Err(format!("the publisher sets {name} itself; remove it"));
    }
    let mut value =
        HeaderValue::from_bytes(value.as_bytes()).map_err(|_| "the value contains control characters")?;
    value.set_sensitive(true);
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_beyond_ascii_is_sent_as_utf8() {
        let (_, value) = parse_header("x-shop", "상점").unwrap();
        assert_eq!(value.as_bytes(), "상점".as_bytes());
        assert!(parse_header("x-shop", "a\nb").is_err());
    }
}
