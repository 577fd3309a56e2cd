//! A `reward-ledger serve` process that is filled through batch HTTP, restarted, audited and exported.

use std::io::{BufRead as _, BufReader};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::Value;

use crate::rewards::Reward;
use crate::stopwatch::Stopwatch;
use crate::{Error, host, programs};

const BATCH_CLAIMS: u32 = 250;
/// Batches in flight.
const CLIENTS: usize = 4;

/// What one ledger cost.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    /// Over all claims.
    pub claims_per_second: f64,
    /// The service's CPU time per claim in microseconds, over the first and the last tenth of the claims.
    pub cpu_us: (f64, f64),
    /// The service's peak resident memory while it was filled.
    pub filling_bytes: u64,
    /// The same after the restart, the audit and the export.
    pub reading_bytes: u64,
    /// From the restart to the `ready` line.
    pub opening: Duration,
    /// `GET /v1/audit`.
    pub audit: Duration,
    /// `GET /v1/export`.
    pub export: Duration,
}

/// Measures the empty ledger at `store`, with the `reward-ledger` binary `program` or a new build.
///
/// # Errors
/// The service fails, or its answers do not account for exactly `claims` claims.
pub fn measure(program: Option<&Path>, store: &str, claims: u32) -> Result<Scale, Error> {
    let program = program.map_or_else(
        || programs::build("reward-ledger"),
        |path| Ok(PathBuf::from(path)),
    )?;
    let service = Service::start(&program, store)?;
    let (tenth, watch) = (claims / 10, Stopwatch::start());
    let first = service.fill(0..tenth)?;
    service.fill(tenth..claims - tenth)?;
    let cpu_us = (first, service.fill(claims - tenth..claims)?);
    let claims_per_second = f64::from(claims) / watch.elapsed().as_secs_f64();
    let filling_bytes = host::peak_resident_bytes_of(service.process.id());
    drop(service);

    let (service, opening) = timed(|| Service::start(&program, store))?;
    let (report, audit) = timed(|| service.last_line("audit"))?;
    if report.get("clean") != Some(&true.into()) || report.get("claims") != Some(&claims.to_string().into()) {
        return Err(format!("the audit of {claims} claims reported {report}").into());
    }
    let (end, export) = timed(|| service.last_line("export"))?;
    // A fence, a claim and an attempt for each, and the first line.
    if end.get("lines") != Some(&(3 * claims + 1).to_string().into()) {
        return Err(format!("the export of {claims} claims ended with {end}").into());
    }
    Ok(Scale {
        claims_per_second,
        cpu_us,
        filling_bytes,
        reading_bytes: host::peak_resident_bytes_of(service.process.id()),
        opening,
        audit,
        export,
    })
}

fn timed<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<(T, Duration), Error> {
    let watch = Stopwatch::start();
    Ok((work()?, watch.elapsed()))
}

/// Killed when dropped.
struct Service {
    process: Child,
    url: String,
    agent: ureq::Agent,
}

impl Service {
    fn start(program: &Path, store: &str) -> Result<Self, Error> {
        let mut command = Command::new(program);
        command.args(["serve", "--listen", "127.0.0.1:0", "--store", store]);
        let mut service = Self {
            process: command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?,
            url: String::new(),
            agent: ureq::Agent::config_builder().proxy(None).build().into(),
        };
        let mut ready = String::new();
        BufReader::new(service.process.stdout.as_mut().ok_or("no output")?).read_line(&mut ready)?;
        let url = ready.trim_end().strip_prefix("ready http=");
        service.url = format!("{}/v1", url.ok_or("the service did not start")?);
        Ok(service)
    }

    /// Grants these rewards, and returns the service's CPU time per claim in microseconds.
    fn fill(&self, numbers: Range<u32>) -> Result<f64, Error> {
        let (next, cpu_before) = (
            AtomicU32::new(numbers.start),
            host::cpu_time(&[self.process.id()])?,
        );
        let client = || loop {
            match next.fetch_add(BATCH_CLAIMS, Ordering::Relaxed) {
                from if from < numbers.end => self.claim(from..numbers.end.min(from + BATCH_CLAIMS))?,
                _ => return Ok::<_, Error>(()),
            }
        };
        std::thread::scope(|scope| {
            let clients = [(); CLIENTS].map(|()| scope.spawn(client));
            clients
                .into_iter()
                .try_for_each(|client| client.join().map_err(|_| "a client panicked")?)
        })?;
        let cpu = host::cpu_time(&[self.process.id()])? - cpu_before;
        Ok(cpu.as_secs_f64() * 1e6 / f64::from(numbers.end - numbers.start))
    }

    fn claim(&self, numbers: Range<u32>) -> Result<(), Error> {
        let claims = numbers.clone().map(Reward::number).map(|Reward { player, resource, event, attempt }| {
            format!(
                r#"{{"resource":"{resource}","fence_token":"1","player_id":"{player}","reward_event_id":"{event}","attempt_id":"{attempt}","item":"gold","amount":"500"}}"#
            )
        });
        let body = format!(
            r#"{{"mode":"each","claims":[{}]}}"#,
            Vec::from_iter(claims).join(",")
        );
        let request = self.agent.post(format!("{}/claims/batch", self.url));
        let response = request
            .content_type("application/json")
            .send(body)?
            .body_mut()
            .read_to_string()?;
        match response.matches(r#""outcome":"applied""#).count() == numbers.len() {
            true => Ok(()),
            false => Err(format!("not all were applied: {response}").into()),
        }
    }

    fn last_line(&self, route: &str) -> Result<Value, Error> {
        let response = self.agent.get(format!("{}/{route}", self.url)).call()?;
        let mut lines = BufReader::with_capacity(1 << 16, response.into_body().into_reader()).split(b'\n');
        Ok(serde_json::from_slice(
            &lines.try_fold(Vec::new(), |_, line| line)?,
        )?)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}
