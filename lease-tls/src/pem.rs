//! Reads PEM files. A damaged section is reported with its line instead of being skipped.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use lease_core::text::{self, Lines};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};

use crate::error::TlsError;

/// Far more than a bundle of all public CAs.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads all certificates in a PEM file.
///
/// # Errors
/// The file is unreadable, is damaged or contains no certificate.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let (first, rest) = read(path, "certificate")?;
    Ok(std::iter::once(first).chain(rest).collect())
}

/// Returns the first object of the wanted kind, and any others.
pub(crate) fn read<T: PemObject>(path: &Path, wanted: &'static str) -> Result<(T, Vec<T>), TlsError> {
    let invalid = |problem| TlsError::File {
        path: path.to_owned(),
        wanted,
        problem,
    };
    let mut found = Vec::new();
    let mut unsupported = None;
    for (line, section) in sections(&read_text(path).map_err(invalid)?).map_err(invalid)? {
        let begin = section.lines().next().unwrap_or_default();
        if !begin.contains(&wanted.to_uppercase()) {
            continue;
        }
        let problem = match T::from_pem_slice(section.as_bytes()) {
            Ok(object) => {
                found.push(object);
                continue;
            }
            Err(_) if section.contains("ENCRYPTED") => "the key is encrypted; decrypt it with `openssl pkey`",
            Err(pem::Error::NoItemsFound) => {
                "unsupported section type; convert it with `openssl x509` or `openssl pkey`"
            }
            Err(_) => {
                return Err(invalid(format!(
                    "line {line}: the PEM section is damaged; copy it again"
                )));
            }
        };
        unsupported = Some(format!("line {line}: {problem}"));
    }
    let mut found = found.into_iter();
    let Some(first) = found.next() else {
        let none =
            || format!("the file contains no {wanted} in PEM format; convert DER or PKCS#12 with openssl");
        return Err(invalid(unsupported.unwrap_or_else(none)));
    };
    if let Some(problem) = unsupported {
        tracing::warn!("ignoring part of {}: {problem}", path.display());
    }
    Ok((first, found.collect()))
}

fn read_text(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("the file exceeds the limit of {FILE_BYTES_MAX} bytes"));
    }
    // Text between sections, such as the attributes that `openssl pkcs12` writes, may be in any encoding.
    Ok(text::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).replace('\0', "")))
}

/// Returns each BEGIN..END section with the number of its first line.
fn sections(text: &str) -> Result<Vec<(u64, String)>, String> {
    let unterminated = |line| format!("line {line}: BEGIN has no matching END line; the file is incomplete");
    let mut sections = Vec::new();
    let mut open: Option<(u64, String)> = None;
    for line in Lines::new(text.as_bytes()).map_err(|error| error.to_string())? {
        let (number, line) = line.map_err(|error| error.to_string())?;
        // `cat` joins END and BEGIN when the first file has no final newline.
        let line = line
            .replace('\u{feff}', "")
            .replace("----------BEGIN ", "-----\n-----BEGIN ");
        for line in line.lines() {
            if line.starts_with("-----BEGIN ")
                && let Some((start, _)) = open.replace((number, String::new()))
            {
                return Err(unterminated(start));
            }
            if let Some((_, section)) = &mut open {
                section.extend([line, "\n"]);
            }
            if line.starts_with("-----END ") {
                let stray = || {
                    format!("line {number}: END has no matching BEGIN line; restore or remove the section")
                };
                sections.push(open.take().ok_or_else(stray)?);
            }
        }
    }
    open.map_or(Ok(sections), |(start, _)| Err(unterminated(start)))
}
