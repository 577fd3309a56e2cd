//! `.xlsx` workbooks.

use std::io::{Cursor, Write as _};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::payout::fixtures::{HEADER, options, read, read_with};
use crate::types::PlayerIdType;

const RELATIONSHIPS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
/// A cell with the second style is a date.
const STYLES: &str = r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs></styleSheet>"#;

/// A cell is text unless it starts with its kind, as `number:5` does.
fn cell(cell: &str) -> String {
    match cell.split_once(':') {
        Some(("number", value)) => format!("<c><v>{value}</v></c>"),
        Some(("date", value)) => format!(r#"<c s="1"><v>{value}</v></c>"#),
        Some(("truth", value)) => format!(r#"<c t="b"><v>{value}</v></c>"#),
        Some(("error", value)) => format!(r#"<c t="e"><v>{value}</v></c>"#),
        Some(("formula", result)) => format!("<c><f>A1</f><v>{result}</v></c>"),
        Some(("xml", xml)) => xml.to_owned(),
        Some(_) | None => format!(r#"<c t="inlineStr"><is><t>{cell}</t></is></c>"#),
    }
}

/// A workbook whose sheets are named `Sheet1` and so on. Each is written as CSV. A sheet that starts with `hidden;` is
/// hidden, and a line may start with its row's attributes and `|`.
fn workbook(sheets: &[&str]) -> Vec<u8> {
    let (mut parts, mut names, mut links) = (Vec::new(), String::new(), String::new());
    let link = |id: &str, kind: &str, target: &str| {
        format!(r#"<Relationship Id="{id}" Type="{RELATIONSHIPS}/{kind}" Target="{target}"/>"#)
    };
    for (number, sheet) in (1..).zip(sheets) {
        let (state, sheet) = sheet.split_once(';').unwrap_or(("visible", sheet));
        let row = |line: &str| {
            let (attributes, line) = line.split_once('|').unwrap_or(("", line));
            format!(
                "<row {attributes}>{}</row>",
                String::from_iter(line.split(',').map(cell))
            )
        };
        let (rows, path) = (
            String::from_iter(sheet.lines().map(row)),
            format!("worksheets/sheet{number}.xml"),
        );
        names +=
            &format!(r#"<sheet name="Sheet{number}" sheetId="{number}" state="{state}" r:id="r{number}"/>"#);
        links += &link(&format!("r{number}"), "worksheet", &path);
        parts.push((
            format!("xl/{path}"),
            format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        ));
    }
    let root = link("r1", "officeDocument", "xl/workbook.xml");
    let book = format!(r#"<workbook xmlns:r="{RELATIONSHIPS}"><sheets>{names}</sheets></workbook>"#);
    parts.extend([
        (
            "_rels/.rels".into(),
            format!("<Relationships>{root}</Relationships>"),
        ),
        (
            "xl/_rels/workbook.xml.rels".into(),
            format!("<Relationships>{links}</Relationships>"),
        ),
        ("xl/workbook.xml".into(), book),
        ("xl/styles.xml".into(), STYLES.into()),
    ]);
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in parts {
        let stored = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        archive.start_file(name, stored).unwrap();
        archive.write_all(xml.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn with_row(row: &str) -> Vec<u8> {
    workbook(&[&format!("{HEADER}\n{row}")])
}

fn find(bytes: &[u8], part: &[u8]) -> usize {
    bytes.windows(part.len()).position(|it| it == part).unwrap()
}

#[test]
fn cells_are_read_as_the_spreadsheet_shows_them() {
    let sheet = format!(
        "Season,number:34,date:46381\n\n{HEADER},note\n76561198000000001,0042, gold ,number:1500,error:#N/A,aside\n\n\
         7,3-4,3001,formula:110.00000000000001\n8,e,gold,1 500\n9,e,gold,number:0"
    );
    assert_eq!(
        read(workbook(&[&sheet])),
        "76561198000000001 0042 gold 1500 / 7 3-4 3001 110 / 8 e gold 1500 / 9 e gold 0"
    );
}

#[test]
fn any_other_cell_is_refused_by_its_address() {
    for (row, expected) in [
        (
            "number:7,e,gold,5",
            "cell A2: player_id 7: is a number, but the ledger's type",
        ),
        (
            "date:7,e,gold,5",
            "cell A2: player_id is a date or a time, not text",
        ),
        (
            "7,number:42,gold,5",
            "cell B2: reward_event_id 42: is a number, not text",
        ),
        (
            "7,date:46381,gold,5",
            "cell B2: reward_event_id is a date or a time",
        ),
        ("7,truth:1,gold,5", "cell B2: reward_event_id is a truth value"),
        ("7,e,number:3001,5", "cell C2: item 3001: is a number, not text"),
        ("7,e,error:#N/A,5", "cell C2: item is an error value"),
        (
            "7,e,gold,number:12.5",
            "cell D2: amount 12.5: must be 0 or a positive whole",
        ),
        ("7,e,gold,number:-5", "cell D2: amount -5: must be"),
        (
            "7,e,gold,number:1E+15",
            "cell D2: amount 1000000000000000: must be",
        ),
        ("7,e,gold,date:500", "cell D2: amount is a date"),
        ("7,e,gold,formula:", "cell D2: amount \"\": is empty"),
    ] {
        let problem = read(with_row(row));
        assert!(problem.starts_with(expected), "{row}: {problem}");
    }
    let far = r#"player_id,reward_event_id,item,xml:<c r="AB1" t="str"><v>amount</v></c>"#;
    assert!(read(workbook(&[&format!("{far}\n7,e,gold")])).starts_with("cell AB2: amount"));
}

#[test]
fn a_numeric_player_id_needs_the_type_integer_and_at_most_15_digits() {
    let integer = options(|it| it.player_id_type = PlayerIdType::Integer);
    let read = |player| read_with(with_row(&format!("number:{player},e,gold,5")), &integer);
    assert_eq!(read("999999999999999"), "999999999999999 e gold 5");
    assert_eq!(read("-7"), "-7 e gold 5");
    for player in ["1000000000000000", "7.6561198E+16", "7.5"] {
        assert!(read(player).contains("at most 15 digits"), "{player}");
    }
}

#[test]
fn several_sheets_need_a_name() {
    let file = workbook(&[
        &format!("{HEADER}\n1,old,gold,5"),
        &format!("{HEADER}\n1,new,gold,5"),
    ]);
    let named = |name: &str| options(|it| it.sheet = Some(name.into()));
    let problem = r#"the workbook has the sheets ["Sheet1", "Sheet2"]; name one with --sheet"#;
    assert_eq!(read(&file), problem);
    assert_eq!(read_with(&file, &named("Sheet3")), problem);
    assert_eq!(read_with(&file, &named("Sheet2")), "1 new gold 5");
    assert!(read_with(HEADER, &named("Sheet1")).contains("omit --sheet"));
}

#[test]
fn a_hidden_sheet_is_read_only_by_its_name() {
    let file = workbook(&[
        &format!("hidden;{HEADER}\n1,old,gold,5"),
        &format!("{HEADER}\n1,new,gold,5"),
        "veryHidden;lookups",
    ]);
    assert_eq!(read(&file), "1 new gold 5");
    assert_eq!(
        read_with(&file, &options(|it| it.sheet = Some("Sheet1".into()))),
        "1 old gold 5"
    );
}

#[test]
fn a_hidden_row_with_a_value_is_refused() {
    let audit = options(|it| it.allow_hidden_rows = true);
    for (attributes, number) in [
        (r#"hidden="1""#, 3),
        (r#"r="7" hidden="true""#, 7),
        (r#"ht="0" customHeight="1""#, 3),
    ] {
        let file = with_row(&format!("1,e,gold,5\n{attributes}|2,e,gold,5\n3,e,gold,5"));
        let expected = format!(
            "row {number} is hidden or filtered out; delete the row if it must not be paid, or else show it"
        );
        assert_eq!(read(&file), expected);
        assert_eq!(read_with(&file, &audit), "1 e gold 5 / 2 e gold 5 / 3 e gold 5");
    }
}

#[test]
fn other_hidden_rows_do_not_matter() {
    let hidden = r#"hidden="1"|"#;
    let file = workbook(&[
        &format!("{hidden}a\n{hidden}b\n{hidden}c\n{hidden}d"),
        &format!("{hidden}Title\n{hidden}{HEADER}\nhidden=\"false\"|1,e,gold,5\n{hidden},,,"),
    ]);
    assert_eq!(
        read_with(&file, &options(|it| it.sheet = Some("Sheet2".into()))),
        "1 e gold 5"
    );
}

#[test]
fn a_damaged_or_oversized_workbook_is_refused() {
    let file = with_row("7,e,gold,number:1500");
    let changed = |at: usize, bytes: &[u8]| {
        let mut file = file.clone();
        file[at..at + bytes.len()].copy_from_slice(bytes);
        read(file)
    };
    // The unpacked size of the first part is in its own header and in the archive's directory.
    let with_size = |size: u32| {
        let mut file = file.clone();
        for at in [22, find(&file, b"PK\x01\x02") + 24] {
            file[at..at + 4].copy_from_slice(&size.to_le_bytes());
        }
        read(file)
    };
    assert!(
        with_size((128 << 20) + 1).contains("limit of 128 MiB"),
        "{}",
        with_size((128 << 20) + 1)
    );
    for problem in [
        with_size(10),
        changed(find(&file, b">1500<"), b">9"),
        changed(0, b"\xd0\xcf\x11\xe0"),
        read(&file[..file.len() / 2]),
    ] {
        assert!(
            problem.starts_with("the file is not a readable .xlsx workbook"),
            "{problem}"
        );
    }
}
