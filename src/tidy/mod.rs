//! Reads the sources as text and fails on what the compiler cannot see: imports against the layer order,
//! files that grew too long or say nothing about themselves, marks named twice, docs that name paths that
//! are gone.
#![allow(
    clippy::disallowed_methods,
    reason = "a test that reads this repository's own files, never part of the product"
)]

mod english;
mod import_cycles;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Hard limit on a file's lines.
const FILE_LINES_MAX: usize = 600;

/// Modules in layer order, lowest first. Those on one line are siblings: neither may name the other.
const LAYERS: &[&[&str]] = &[
    &["invariant", "settings"],
    &["domain"],
    &["telemetry"],
    &["runtime"],
    &["connection"],
    &["access"],
    &["rpc", "pulsar_protocol", "kafka_protocol"],
    &["bookie", "metadata"],
    &["ledger"],
    &["broker"],
    &["client", "traces"],
    &["frontend"],
    &["node"],
    &["simulator"],
    &["lab"],
    &["cli"],
];

/// Names that say nothing about what a file owns.
const EMPTY_NAMES: &[&str] =
    &["utils", "util", "helpers", "helper", "common", "impls", "misc", "core"];

fn root() -> PathBuf {
    // The variable of the run, not of the build: the tests may have been built in a copy of the sources.
    let root = std::env::var_os("CARGO_MANIFEST_DIR");
    root.map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from)
}

fn files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    let mut entries: Vec<PathBuf> = fs::read_dir(folder)
        .map(|entries| entries.flatten().map(|entry| entry.path()).collect())
        .unwrap_or_default();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            files(&path, extension, found);
        } else if path.extension().is_some_and(|end| end == extension) {
            found.push(path);
        }
    }
}

fn rust_files() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for folder in ["src", "sim-tests", "proptests", "proto"] {
        files(&root().join(folder), "rs", &mut found);
    }
    assert!(found.len() > 50, "only {} source files found", found.len());
    found
        .into_iter()
        .map(|path| {
            let text = fs::read_to_string(&path).unwrap();
            (path.strip_prefix(root()).unwrap().to_owned(), text)
        })
        .collect()
}

fn layer_of(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&module))
}

/// Every module named after `crate::` in a line, outside comments.
fn modules_named(line: &str) -> Vec<String> {
    let code = line.split("//").next().unwrap_or_default();
    code.split("crate::")
        .skip(1)
        .filter_map(|rest| {
            let name: String = rest
                .chars()
                .take_while(|character| character.is_ascii_alphanumeric() || *character == '_')
                .collect();
            (!name.is_empty()).then_some(name)
        })
        .collect()
}

#[test]
fn imports_point_down() {
    let mut wrong = Vec::new();
    let mut compared = 0;
    for (path, text) in rust_files() {
        let mut parts = path.components().map(|part| part.as_os_str().to_string_lossy());
        let (Some(top), Some(own)) = (parts.next(), parts.next()) else { continue };
        if top != "src" {
            continue;
        }
        let own = own.trim_end_matches(".rs").to_owned();
        let Some(own_layer) = layer_of(&own) else { continue };
        // Unit tests may set up the world they need; only product code is layered.
        let product = text.split("#[cfg(test)]").next().unwrap_or_default();
        for line in product.lines() {
            for named in modules_named(line) {
                let Some(named_layer) = layer_of(&named) else { continue };
                compared += 1;
                let is_sibling = named_layer == own_layer && named != own;
                if named_layer > own_layer || is_sibling {
                    wrong.push(format!("{}: {}", path.display(), line.trim()));
                }
            }
            assert!(
                !line.contains("super::super"),
                "{}: super::super hides where an import comes from",
                path.display()
            );
        }
    }
    assert!(compared > 100, "only {compared} imports compared");
    // A file of tests is a module under cfg(test) in its parent, so its own text does not say so.
    wrong.retain(|line| !line.contains("/tests.rs") && !line.contains("/testing/"));
    assert!(wrong.is_empty(), "imports against the layer order:\n{}", wrong.join("\n"));
}

/// Other locks stop no thread in interleaved tests.
#[test]
fn nodes_take_their_locks_from_the_runtime() {
    let others = ["invariant", "telemetry", "runtime", "simulator", "lab"];
    for (path, text) in rust_files() {
        let is_other = others.iter().any(|other| path.starts_with(Path::new("src").join(other)));
        let has_own = path.starts_with("src")
            && !is_other
            && text.lines().any(|line| line.trim_start().starts_with("use parking_lot"));
        assert!(!has_own, "{}: use the locks of crate::runtime", path.display());
    }
}

#[test]
fn front_ends_do_not_name_each_other() {
    let mut wrong = Vec::new();
    for (path, text) in rust_files() {
        let mut parts = path.iter().skip(1).map(|part| part.to_string_lossy());
        if parts.next().as_deref() != Some("frontend") {
            continue;
        }
        let Some(own) = parts.next() else { continue };
        for rest in text.split("crate::frontend::").skip(1) {
            if !rest.starts_with(own.as_ref()) {
                let other = rest.lines().next().unwrap_or_default();
                wrong.push(format!("{} names {other}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "front ends that import each other:\n{}", wrong.join("\n"));
}

/// The state of a topic is kept through `src/broker/topic_state`, which alone knows what is behind it.
#[test]
fn users_of_a_topics_state_do_not_name_its_storage() {
    let users = ["compaction", "cursor", "dispatch", "subscription", "topic", "transaction"];
    let mut seen = BTreeSet::new();
    let mut wrong = Vec::new();
    for (path, text) in rust_files() {
        let Ok(inside) = path.strip_prefix("src/broker") else { continue };
        let own = users.iter().find(|user| inside.starts_with(user));
        // Non-persistent topics have no state, only a record.
        let Some(own) = own.filter(|_| !inside.starts_with("topic/transient")) else { continue };
        seen.insert(own);
        let product = text.split("#[cfg(test)]").next().unwrap_or_default();
        for line in product.lines() {
            let named = modules_named(line);
            if named.iter().any(|module| ["ledger", "metadata"].contains(&module.as_str())) {
                wrong.push(format!("{}: {}", path.display(), line.trim()));
            }
        }
    }
    assert_eq!(seen.len(), users.len(), "a folder is gone");
    assert!(
        wrong.is_empty(),
        "users of a topic's state that name its storage:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn files_are_small_and_say_what_they_own() {
    for (path, text) in rust_files() {
        let lines = text.lines().count();
        assert!(lines <= FILE_LINES_MAX, "{} has {lines} lines", path.display());
        assert!(text.starts_with("//!"), "{} does not begin with //!", path.display());
        let name = path.file_stem().unwrap().to_string_lossy();
        assert!(!EMPTY_NAMES.contains(&name.as_ref()), "{} is named after nothing", path.display());
    }
}

#[test]
fn marks_are_named_once_and_listed() {
    let mut seen: BTreeMap<String, PathBuf> = BTreeMap::new();
    for (path, text) in rust_files() {
        if path.starts_with("src/invariant") || path.ends_with("tidy.rs") {
            continue;
        }
        for rest in text.split("reached!(\"").skip(1) {
            let name = rest.split('"').next().unwrap_or_default().to_owned();
            if let Some(other) = seen.insert(name.clone(), path.clone()) {
                panic!("mark {name:?} is in {} and in {}", other.display(), path.display());
            }
        }
    }
    seen.remove("…");
    let named: BTreeSet<&str> = seen.keys().map(String::as_str).collect();
    let listed: Vec<&str> =
        crate::simulator::mark_list::MARKS.iter().map(|mark| mark.name).collect();
    for list in crate::simulator::mark_list::LISTS {
        assert!(list.is_sorted_by_key(|mark| mark.name), "each list is in the order of names");
    }
    let listed: BTreeSet<&str> = listed.into_iter().collect();
    let unlisted: Vec<_> = named.difference(&listed).collect();
    assert!(unlisted.is_empty(), "not in src/simulator/mark_list.rs: {unlisted:#?}");
    let gone: Vec<_> = listed.difference(&named).collect();
    assert!(gone.is_empty(), "in src/simulator/mark_list.rs and nowhere else: {gone:#?}");
}

#[test]
fn docs_name_paths_that_exist() {
    let mut documents = vec![root().join("README.md")];
    files(&root().join("docs"), "md", &mut documents);
    let tops: BTreeSet<&str> = ["src", "sim-tests", "proptests", "proto", "docs", ".ci"].into();
    let mut checked = 0;
    for document in documents {
        let text = fs::read_to_string(&document).unwrap();
        for quoted in text.split('`').skip(1).step_by(2) {
            let path = quoted.trim_end_matches('/');
            let top = path.split('/').next().unwrap_or_default();
            let plain = path
                .chars()
                .all(|character| character.is_ascii_alphanumeric() || "/_-.".contains(character));
            if !plain || !path.contains('/') || !tops.contains(top) {
                continue;
            }
            checked += 1;
            assert!(root().join(path).exists(), "{}: no {path}", document.display());
        }
    }
    assert!(checked > 20, "only {checked} paths checked");
}

/// Constants that begin with a slash are keys or prefixes of metadata in these modules.
#[test]
fn metadata_keys_are_documented() {
    let document = fs::read_to_string(root().join("docs/internals/metadata.md")).unwrap();
    let mut checked = 0;
    for (path, text) in rust_files() {
        let owners = ["src/bookie", "src/broker", "src/ledger", "src/metadata", "src/node"];
        let is_test = path.iter().any(|part| part == "tests" || part == "tests.rs");
        if is_test || !owners.iter().any(|owner| path.starts_with(owner)) {
            continue;
        }
        for key in text.split(": &str = \"/").skip(1) {
            let key = key.split('"').next().unwrap_or_default();
            checked += 1;
            assert!(document.contains(&format!("| `/{key}")), "{}: /{key}", path.display());
        }
    }
    assert!(checked > 15, "only {checked} keys checked");
}

/// The planted bugs are edits of the sources (`docs/internals/planted_bugs.md`).
#[test]
fn planted_bugs_match_the_sources() {
    #[derive(serde::Deserialize)]
    struct Rows {
        bug: Vec<Bug>,
    }
    #[derive(serde::Deserialize)]
    struct Bug {
        name: String,
        edits: Vec<Edit>,
    }
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
    struct Edit {
        file: String,
        find: String,
        replace: String,
    }

    let mut tables = Vec::new();
    files(&root().join("sim-tests/planted"), "toml", &mut tables);
    let mut names = BTreeSet::new();
    let mut planted = BTreeSet::new();
    let mut wrong = Vec::new();
    for table in tables {
        let rows: Rows = toml::from_str(&fs::read_to_string(&table).unwrap()).unwrap();
        for Bug { name, edits } in rows.bug {
            if edits.is_empty() {
                wrong.push(format!("{name} edits nothing"));
            }
            if !planted.insert(BTreeSet::from_iter(edits.clone())) {
                wrong.push(format!("{name} has the edits of another bug"));
            }
            for Edit { file, find, .. } in edits {
                let text = fs::read_to_string(root().join(&file)).unwrap_or_default();
                let found = text.matches(&find).count();
                if found != 1 {
                    wrong.push(format!("{name}: found {found} times in {file}: {find:?}"));
                }
            }
            if !names.insert(name.clone()) {
                wrong.push(format!("{name} is there twice"));
            }
        }
    }
    assert!(names.len() > 100, "only {} planted bugs", names.len());
    assert!(wrong.is_empty(), "rows of sim-tests/planted to repair:\n{}", wrong.join("\n"));
}
