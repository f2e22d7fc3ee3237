//! Files in the encodings and with the line endings that editors produce.

use super::{load_files, variables};

const FILES: [(&str, &str); 4] = [
    (
        "compose.yaml",
        "services:
  app:
    image: x
    env_file: [a.env, {path: raw.env, format: raw}]
    environment:
      MODE: ${MODE:-lax}
      TEXT: |
        é
        b
",
    ),
    (".env", "MODE=strict\nINHERITED='Émile'\n"),
    ("a.env", "A=\"a\" # comment\nINHERITED\n"),
    ("raw.env", "RAW=\"b\"\n"),
];

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn files_mean_the_same_however_they_are_saved() {
    let ways: [fn(&str) -> Vec<u8>; 6] = [
        |text| text.into(),
        |text| format!("\u{feff}{text}").into(),
        |text| text.replace('\n', "\r\n").into(),
        |text| format!("\n \n{text}\n\n").into(),
        |text| utf16(&format!("\u{feff}{text}").replace('\n', "\r\n"), u16::to_le_bytes),
        |text| utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
    ];
    for save in ways {
        let service = load_files(&FILES.map(|(name, text)| (name, save(text)))).unwrap();
        assert_eq!(variables(&service), "A=a INHERITED=Émile MODE=strict RAW=\"b\" TEXT=é\nb\n");
    }
}

#[test]
fn file_that_is_not_text_is_named_with_the_expected_encoding() {
    for (index, (name, text)) in FILES.into_iter().enumerate() {
        let latin1 = [b"# \xc9mile\n", text.as_bytes()].concat();
        for bytes in [latin1, utf16(text, u16::to_le_bytes)] {
            let mut files = FILES.map(|(name, text)| (name, Vec::from(text)));
            files[index].1 = bytes;
            let message = load_files(&files).unwrap_err().message;
            assert!(message.contains(&format!("/{name}: line 1 is not UTF-8 text")), "{message}");
        }
    }
}
