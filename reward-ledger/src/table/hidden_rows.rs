//! Finds the rows of a sheet that a filter or a person has hidden. The workbook's parser does not report them.

use std::error::Error;
use std::io::{BufReader, Cursor};

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use zip::ZipArchive;

type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;
type Failure = Box<dyn Error>;

/// Returns their numbers, sorted.
pub(super) fn find(file: &[u8], sheet: &str) -> Result<Vec<u64>, Failure> {
    let mut archive = ZipArchive::new(Cursor::new(file))?;
    let part = sheet_part(&mut archive, sheet)?;
    let (mut hidden, mut number) = (Vec::new(), 0_u64);
    for_each(&mut archive, &part, "row", |row| {
        number = match attribute(row, "r")?.as_str() {
            "" => number.saturating_add(1),
            stated => stated.parse()?,
        };
        let has_no_height = attribute(row, "ht")?.parse() == Ok(0.0);
        if has_no_height || matches!(attribute(row, "hidden")?.as_str(), "1" | "true") {
            hidden.push(number);
        }
        Ok(())
    })?;
    hidden.sort_unstable();
    Ok(hidden)
}

/// The path of a sheet in the archive.
fn sheet_part(archive: &mut Archive<'_>, name: &str) -> Result<String, Failure> {
    let workbook = related(archive, "", |link| {
        Ok(attribute(link, "Type")?.ends_with("/officeDocument"))
    })?;
    let mut id = None;
    for_each(archive, &workbook, "sheet", |sheet| {
        if id.is_none() && attribute(sheet, "name")? == name {
            id = Some(attribute(sheet, "id")?);
        }
        Ok(())
    })?;
    related(archive, &workbook, |link| Ok(Some(attribute(link, "Id")?) == id))
}

/// The path that one of a part's relationships leads to. The archive itself is the part with the empty path.
fn related(
    archive: &mut Archive<'_>,
    part: &str,
    is_wanted: impl Fn(&BytesStart<'_>) -> Result<bool, Failure>,
) -> Result<String, Failure> {
    let (folder, name) = part.split_at(part.rfind('/').map_or(0, |at| at + 1));
    let (links, mut target) = (format!("{folder}_rels/{name}.rels"), None);
    for_each(archive, &links, "Relationship", |link| {
        if is_wanted(link)? {
            target = Some(attribute(link, "Target")?);
        }
        Ok(())
    })?;
    let target = target.ok_or("a relationship is missing")?;
    Ok(match target.strip_prefix('/') {
        Some(absolute) => absolute.to_owned(),
        None => format!("{folder}{target}"),
    })
}

/// Visits a part's elements with this name, in any namespace.
fn for_each(
    archive: &mut Archive<'_>,
    part: &str,
    name: &str,
    mut visit: impl FnMut(&BytesStart<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // Paths ignore case, and some programs write them with backslashes.
    let plain = |path: &[u8]| {
        String::from_utf8_lossy(path)
            .replace('\\', "/")
            .to_ascii_lowercase()
    };
    let wanted = plain(part.as_bytes());
    let index = archive.file_names_raw().position(|path| plain(path) == wanted);
    let content = archive.by_index(index.ok_or("a part is missing")?)?;
    let (mut reader, mut buffer) = (Reader::from_reader(BufReader::new(content)), Vec::new());
    loop {
        let event = reader.read_event_into(&mut buffer)?;
        if let Event::Start(element) | Event::Empty(element) = &event
            && element.local_name().as_ref() == name
        {
            visit(element)?;
        }
        if matches!(event, Event::Eof) {
            return Ok(());
        }
        buffer.clear();
    }
}

/// The value of an attribute in any namespace. It is empty if the attribute is absent.
fn attribute(element: &BytesStart<'_>, name: &str) -> Result<String, Failure> {
    for attribute in element.attributes().with_checks(false) {
        let attribute = attribute?;
        if attribute.key.local_name().as_ref() == name {
            return Ok(attribute.normalized_value(XmlVersion::Implicit1_0)?.into_owned());
        }
    }
    Ok(String::new())
}
