//! Reads PEM files. A damaged section is reported with its line instead of being skipped.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use lease_process::text::Lines;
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

/// Parses all certificates in the content of a PEM file.
///
/// # Errors
/// A message, if the content is damaged or contains no certificate.
pub fn parse_certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let (first, rest) = parse(bytes, "certificate", None)?;
    Ok(std::iter::once(first).chain(rest).collect())
}

/// Returns the first object of the wanted kind, and any others.
pub(crate) fn read<T: PemObject>(path: &Path, wanted: &'static str) -> Result<(T, Vec<T>), TlsError> {
    let objects = read_bytes(path).and_then(|bytes| parse(&bytes, wanted, Some(path)));
    objects.map_err(|problem| TlsError::File {
        path: path.to_owned(),
        wanted,
        problem,
    })
}

fn parse<T: PemObject>(bytes: &[u8], wanted: &str, path: Option<&Path>) -> Result<(T, Vec<T>), String> {
    // Text between sections, such as the attributes that `openssl pkcs12` writes, may be in any encoding. Inside a
    // section, a replaced character is reported as damage.
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    let mut found = Vec::new();
    let mut unsupported = None;
    for (line, section) in sections(&text)? {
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
            Err(_) => return Err(format!("line {line}: the PEM section is damaged; copy it again")),
        };
        unsupported = Some(format!("line {line}: {problem}"));
    }
    let mut found = found.into_iter();
    let Some(first) = found.next() else {
        let none =
            || format!("the file contains no {wanted} in PEM format; convert DER or PKCS#12 with openssl");
        return Err(unsupported.unwrap_or_else(none));
    };
    if let Some(problem) = unsupported {
        let file = path.map(|path| tracing::field::display(path.display()));
        tracing::warn!(file, "ignoring part of a PEM file: {problem}");
    }
    Ok((first, found.collect()))
}

fn read_bytes(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("the file exceeds the limit of {FILE_BYTES_MAX} bytes"));
    }
    Ok(bytes)
}

/// Returns each BEGIN..END section with the number of its first line.
fn sections(text: &str) -> Result<Vec<(u64, String)>, String> {
    let unterminated = |line| format!("line {line}: BEGIN has no matching END line; the file is incomplete");
    let mut sections = Vec::new();
    let mut open: Option<(u64, String)> = None;
    for line in Lines::new(text.as_bytes()) {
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
