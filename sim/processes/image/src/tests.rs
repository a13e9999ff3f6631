use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

use crate::digest::Digest;
use crate::{Cache, Error, Image, Progress, User};

/// An entry of a layer. Its text is the content, or the target of a link.
struct Item(EntryType, &'static str, &'static str);

const fn file(name: &'static str, text: &'static str) -> Item {
    Item(EntryType::Regular, name, text)
}

const fn link(name: &'static str, target: &'static str) -> Item {
    Item(EntryType::Symlink, name, target)
}

fn header(kind: EntryType, name: &str, size: u64) -> Header {
    let mut header = Header::new_old();
    // The setters refuse `..`.
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_entry_type(kind);
    header.set_mode(0o644);
    header.set_size(size);
    header.set_cksum();
    header
}

fn layer(items: &[Item]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for Item(kind, name, text) in items {
        let content = if kind.is_file() { text.as_bytes() } else { b"" };
        let mut header = header(*kind, name, content.len().try_into().unwrap());
        if !kind.is_file() {
            header.set_link_name_literal(text).unwrap();
            header.set_cksum();
        }
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// A directory with a layout and a cache.
struct Place(PathBuf);

impl Place {
    fn new(name: &str) -> Place {
        let path = std::env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id()));
        fs::create_dir_all(path.join("layout/blobs/sha256")).unwrap();
        fs::write(path.join("layout/oci-layout"), "{}").unwrap();
        Place(path)
    }

    fn blob_path(&self, bytes: &[u8]) -> PathBuf {
        self.0.join("layout/blobs/sha256").join(Digest::of(bytes).hex())
    }

    fn add_blob(&self, bytes: &[u8]) -> Value {
        fs::write(self.blob_path(bytes), bytes).unwrap();
        json!({"mediaType": "a/b", "digest": Digest::of(bytes).to_string(), "size": bytes.len()})
    }

    fn write_for(&self, architecture: &str, layers: &[Vec<u8>]) {
        let digests = Vec::from_iter(layers.iter().map(|layer| Digest::of(layer).to_string()));
        let configuration = json!({
            "os": "linux",
            "architecture": architecture,
            "config": {"Cmd": ["run"], "Entrypoint": null, "Env": ["A=b=c"], "Volumes": {"/v": {}}},
            "rootfs": {"type": "layers", "diff_ids": digests},
        });
        let manifest = json!({
            "schemaVersion": 2,
            "config": self.add_blob(configuration.to_string().as_bytes()),
            "layers": Vec::from_iter(layers.iter().map(|layer| self.add_blob(&gzip(layer)))),
        });
        let manifests = [self.add_blob(manifest.to_string().as_bytes())];
        let index = json!({"schemaVersion": 2, "manifests": manifests});
        fs::write(self.0.join("layout/index.json"), index.to_string()).unwrap();
    }

    fn write(&self, layers: &[Vec<u8>]) {
        self.write_for(&oci_spec::image::Arch::default().to_string(), layers);
    }

    fn archive(&self) -> Vec<u8> {
        let mut builder = Builder::new(Vec::new());
        builder.append_dir_all(".", self.0.join("layout")).unwrap();
        builder.into_inner().unwrap()
    }

    fn load_until(&self, name: &str, is_interrupted: &dyn Fn() -> bool) -> Result<Image, Error> {
        let progress = Progress::new(&|_| {}, is_interrupted);
        Cache::new(&self.0.join("cache")).load(name, &self.0, progress)
    }

    fn load(&self, name: &str) -> Result<Image, Error> {
        self.load_until(name, &|| false)
    }

    fn cached_layers(&self) -> usize {
        self.0.join("cache/layers").read_dir().unwrap().count()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).unwrap();
    }
}

fn read(image: &Image, path: &str) -> Option<String> {
    fs::read_to_string(image.locate(Path::new(path))?).ok()
}

#[test]
fn later_layers_replace_and_delete_files() {
    let place = Place::new("layers");
    let lower = [file("a/old", "1"), file("b", "1"), file("c", "1"), link("d", "/../e")];
    let upper = [file("a/.wh..wh..opq", ""), file("a/new", "2"), file(".wh.b", ""), file("e", "2")];
    place.write(&[layer(&lower), layer(&upper), layer(&[file("./c", "3")])]);
    fs::write(place.0.join("app.tgz"), gzip(&place.archive())).unwrap();
    for name in ["app.tgz", "layout"] {
        let image = place.load(name).unwrap();
        let found = ["/a/old", "/a/new", "/b", "/c", "/d"].map(|path| read(&image, path));
        assert_eq!(found.map(Option::unwrap_or_default), ["", "2", "", "3", "2"]);
        assert_eq!(image.variables["A"], "b=c");
        assert_eq!([image.command, image.volumes], [["run"], ["/v"]]);
    }
}

#[test]
fn no_entry_changes_anything_outside_its_layer() {
    let place = Place::new("outside");
    let victim = place.0.join("victim");
    fs::write(&victim, "kept").unwrap();
    for items in [
        &[file("../../../victim", "changed")][..],
        &[link("up", "../../.."), file("up/victim", "changed")],
        &[link("up", "../../.."), Item(EntryType::Link, "copy", "up/victim")],
        &[Item(EntryType::Link, "copy", "../../../victim")],
    ] {
        place.write(&[layer(items)]);
        assert!(matches!(place.load("layout"), Err(Error::Outside { number: 1, .. })));
    }
    let links = layer(&[link("up", "../../.."), link("f", "../../../victim"), file("f", "new")]);
    place.write(&[links, layer(&[file("up/.wh.victim", ""), file(".wh...", "")])]);
    assert_eq!(read(&place.load("layout").unwrap(), "/f").unwrap(), "new");
    assert_eq!(fs::read_to_string(victim).unwrap(), "kept");
}

#[test]
fn a_bad_image_has_its_own_error_and_is_not_cached() {
    let place = Place::new("bad");
    let layers = [layer(&[file("a", "1")])];
    place.write_for("s390x", &layers);
    assert!(matches!(place.load("layout"), Err(Error::Platform { .. })));
    place.write(&layers);
    let archive = place.archive();
    for length in (1_100..archive.len() - 2_048).step_by(700) {
        fs::write(place.0.join("cut.tar"), &archive[..length]).unwrap();
        assert!(matches!(place.load("cut.tar"), Err(Error::Truncated)), "{length}");
    }
    fs::write(place.0.join("text.tar"), "text").unwrap();
    assert!(matches!(place.load("text.tar"), Err(Error::Format)));
    fs::write(place.blob_path(&gzip(&layers[0])), layer(&[file("a", "2")])).unwrap();
    assert!(matches!(place.load("layout"), Err(Error::Digest { .. })));
    place.write(&[header(EntryType::Regular, "huge", 17 << 30).as_bytes().to_vec()]);
    assert!(matches!(place.load("layout"), Err(Error::TooLarge)));
    assert_eq!(place.cached_layers(), 0);
}

#[test]
fn an_interrupted_unpacking_is_repeated() {
    let place = Place::new("interrupted");
    place.write(&[layer(&[file("a", "1")]), layer(&[file("b", "2")])]);
    let result = place.load_until("layout", &|| place.cached_layers() == 1);
    assert!(matches!(result, Err(Error::Interrupted)));
    // A killed process leaves this.
    fs::create_dir_all(place.0.join("cache/partial/layer/b")).unwrap();
    assert_eq!(read(&place.load("layout").unwrap(), "/b").unwrap(), "2");
}

#[test]
fn a_user_comes_from_the_files_of_the_image() {
    let place = Place::new("user");
    let accounts = [file("etc/passwd", "app:x:7:8::/app:/bin/sh"), file("etc/group", "ops:x:9:")];
    place.write(&[layer(&accounts)]);
    let image = place.load("layout").unwrap();
    let user = |id, group, home: &str| User { id, group, home: home.into() };
    assert_eq!(image.find_user("app").unwrap(), user(7, 8, "/app"));
    assert_eq!(image.find_user("7:ops").unwrap(), user(7, 9, "/app"));
    assert_eq!(image.find_user("").unwrap(), user(0, 0, "/"));
    assert!(matches!(image.find_user("nobody"), Err(Error::UnknownUser { .. })));
}
