//! Imports small images, and damages their copies in the cache.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use serde_json::json;

use super::cache::Cache;
use super::digest::Digest;
use super::manifest::{Blob, Manifest, PLATFORM, Parts, Source};
use super::unpacked::Image;
use crate::Result;

/// A source in which every blob has these bytes.
struct OneBlob(Vec<u8>);

impl Source for OneBlob {
    fn open(&self, _: &Blob) -> Result<Box<dyn Read>> {
        Ok(Box::new(std::io::Cursor::new(self.0.clone())))
    }
}

/// A layer with one file, which claims to have `size` bytes.
fn layer(path: &str, size: u64) -> OneBlob {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(size);
    let mut builder = tar::Builder::new(Vec::new());
    builder.append_data(&mut header, path, &b"hello"[..]).unwrap();
    OneBlob(builder.into_inner().unwrap())
}

/// Imports an image that has one layer `count` times.
fn import(cache: &Path, layer: &OneBlob, count: usize) -> Result<Image> {
    let (os, architecture) = PLATFORM.split_once('/').unwrap();
    let digests = vec![Digest::of(&layer.0).to_string(); count];
    let config = json!({"os": os, "architecture": architecture, "rootfs": {"diff_ids": digests}});
    let layers = (0..count).map(|_| Blob::Named("layer".to_owned())).collect();
    Cache::open(cache)?.import(layer, &Parts { config: config.to_string().into(), layers })
}

#[test]
#[cfg(unix)]
fn damaged_image_is_unpacked_again() {
    fn truncate(path: &Path, size: u64) {
        let file = File::options().write(true).open(path).unwrap();
        let modified = file.metadata().unwrap().modified().unwrap();
        file.set_len(size).and_then(|()| file.set_modified(modified)).unwrap();
    }
    let damages: [fn(&Path); 7] = [
        |entry| truncate(&entry.join("root/etc/greeting"), 0),
        |entry| truncate(&entry.join("root/etc/greeting"), 4),
        |entry| truncate(&entry.join("attributes.json"), 0),
        |entry| truncate(&entry.join("seal"), 0),
        |entry| fs::write(entry.join("root/etc/greeting"), "HELLO").unwrap(),
        |entry| fs::remove_file(entry.join("root/etc/greeting")).unwrap(),
        |entry| fs::write(entry.join("root/etc/added"), "").unwrap(),
    ];
    let cache = tempfile::tempdir().unwrap();
    let layer = layer("etc/greeting", 5);
    let image = import(cache.path(), &layer, 1).unwrap();
    let root = Path::new(&image.root);
    let load = || Cache::open(cache.path())?.load(&image.id.clone().try_into()?);
    for damage in damages {
        damage(root.parent().unwrap());
        assert_eq!(load().unwrap_err().message, "the cache has no intact copy");

        import(cache.path(), &layer, 1).unwrap();
        assert_eq!(fs::read_to_string(root.join("etc/greeting")).unwrap(), "hello");
        assert!(!root.join("etc/added").exists());
        assert_eq!(load().unwrap().root, image.root);
    }
}

#[test]
#[cfg(unix)]
fn image_past_a_limit_is_refused() {
    let cache = tempfile::tempdir().unwrap();
    let error = |layer, count| import(cache.path(), &layer, count).unwrap_err().message;
    assert_eq!(error(layer("a", 5), 1001), "the number of layers exceeds the limit of 1000");
    assert!(error(layer("a", 1 << 40), 1).ends_with("exceeds the limit of 128 GiB"));
    assert!(error(layer(&"a/".repeat(3000), 5), 1).ends_with("exceeds the limit of 4096 bytes"));
}

#[test]
fn document_is_decoded_like_other_text_files() {
    let read = |bytes: &[u8]| {
        Manifest::read(&OneBlob(bytes.to_vec()), &Blob::Named("index.json".to_owned())).err()
    };
    assert_eq!(read(b"\xff\xfe{\0}\0"), None);
    assert!(read(b"{\0}\0").unwrap().message.starts_with("index.json: line 1 is not UTF-8"));
    assert!(read(&vec![b' '; 17 << 20]).unwrap().message.ends_with("the limit of 16 MiB"));
}
