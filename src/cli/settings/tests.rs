//! Tests of the configuration: sources, errors, and the bounds of settings.

use super::*;

/// Returns the configuration in a file with this text.
fn from_text(text: &str) -> Result<Effective, Problems> {
    let mut source = Source::empty();
    source.add_file(Path::new("a.toml"), text);
    source.finish()
}

fn from_variables(variable: &dyn Fn(&str) -> Option<String>) -> Result<Effective, Problems> {
    let mut source = Source::empty();
    source.add_variables(variable);
    source.finish()
}

#[test]
fn variables_are_added_to_a_generated_file_but_change_nothing_in_it() {
    let additions = |variables: &[(&str, &str)]| {
        let mut source = Source::empty();
        let find = |name: &str| variables.iter().find(|(known, _)| *known == name);
        source.add_variables(&|name| Some(find(name)?.1.to_owned()));
        let generated = "pulsar.port = 1".parse().unwrap();
        source.into_additions(&generated).map_err(|problems| problems.to_string())
    };
    let added = additions(&[("SEAWALL_FORMAT_LEVEL", "7"), ("SEAWALL_BROKER_CLUSTER", "a\"b")]);
    assert_eq!(added, Ok("format_level = 7\n[broker]\ncluster = 'a\"b'".parse().unwrap()));
    for (name, value) in [("SEAWALL_PULSAR_PORT", "6650"), ("SEAWALL_FORMAT_LEVEL", "high")] {
        assert!(additions(&[(name, value)]).unwrap_err().contains(name));
    }
}

#[test]
fn every_key_can_be_set_by_a_variable() {
    let variable = |name: &str| match name {
        "SEAWALL_PULSAR_PORT" => Some("7000".to_owned()),
        "SEAWALL_BROKER_TRIM_INTERVAL" => Some("5s".to_owned()),
        "SEAWALL_DATA" => Some("/x".to_owned()),
        "SEAWALL_TRACES_RATIO" => Some("1".to_owned()),
        "SEAWALL_METADATA_ADDRESSES" => Some("a:1, b:2".to_owned()),
        _ => None,
    };
    let settings = from_variables(&variable).unwrap().config;
    assert_eq!(settings.pulsar.port, 7000);
    assert_eq!(settings.broker.trim_interval, std::time::Duration::from_secs(5));
    assert_eq!(settings.data, std::path::PathBuf::from("/x"));
    assert_eq!(settings.traces.ratio, 1.0);
    assert_eq!(settings.metadata.addresses, ["a:1", "b:2"]);
    for bad in ["", "x", "70000"] {
        let variable = |name: &str| (name == "SEAWALL_PULSAR_PORT").then(|| bad.to_owned());
        assert!(from_variables(&variable).is_err(), "{bad:?}");
    }
}

#[test]
fn later_sources_override_earlier_ones() {
    let mut source = Source::empty();
    source.add_file(Path::new("a.toml"), "# one\n[pulsar]\nport = 1\n\n[http]\nport = 2\n");
    source.add_variables(&|name| (name == "SEAWALL_HTTP_PORT").then(|| "3".to_owned()));
    source.add_text("data", "/y", Origin::Flag("data"));
    let effective = source.finish().unwrap();
    let settings = &effective.config;
    assert_eq!((settings.pulsar.port, settings.http.port), (1, 3));
    let said = |key| effective.origin(key).to_string();
    assert_eq!(said("pulsar.port"), "a.toml:3");
    assert_eq!(said("http.port"), "variable SEAWALL_HTTP_PORT");
    assert_eq!(said("data"), "flag --data");
    assert_eq!(said("http.host"), "default");
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = "dta = \"x\"\nroles = [\"king\"]\n[pulsar]\nprot = 1\nport = \"no\"\n\
                [bookie]\nwrite_cache_bytes = 5\ncheckpoint_interval = \"soon\"\n";
    let told = from_text(text).unwrap_err().to_string();
    for words in [
        "a.toml:1: unknown key dta; did you mean data?",
        "a.toml:2: roles = [\"king\"]: unknown variant `king`",
        "a.toml:4: unknown key pulsar.prot; did you mean pulsar.port?",
        "a.toml:5: pulsar.port = \"no\": ",
        "allowed: a whole number",
        "a.toml:7: bookie.write_cache_bytes = 5: ",
        "a.toml:8: bookie.checkpoint_interval = \"soon\": ",
        "allowed: a duration",
    ] {
        assert!(told.contains(words), "{words:?} is not in:\n{told}");
    }
    assert!(from_text("[pulsar\n").unwrap_err().to_string().starts_with("a.toml:1: not TOML"));
    assert!(from_text("pulsar = 1").is_err());
    assert!(from_text("[data]\nx = 1").is_err());
    assert!(from_text("[pulsar]\nport = 1").is_ok());
}

#[test]
fn a_cluster_stores_three_copies_by_default() {
    let quorum = |text: &str| from_text(text).unwrap().config.replication.quorum();
    assert_eq!(quorum("").ensemble, 1);
    let cluster = "roles = [\"broker\"]\n[metadata]\naddresses = [\"a:1\"]\n";
    assert_eq!((quorum(cluster).ensemble, quorum(cluster).ack), (3, 2));
    let told = format!("{cluster}[replication]\nensemble = 5\n");
    assert_eq!((quorum(&told).ensemble, quorum(&told).write), (5, 3));
}

fn refusal(toml: &str) -> String {
    from_text(toml).expect_err(toml).to_string()
}

#[test]
fn defaults_and_small_values_are_valid() {
    from_text("").unwrap();
    let small = "listen = \"0.0.0.0\"\n[access]\nopen = true\n[pulsar]\nmessage_bytes_max = 262144\nadvertised = \"pulsar://a.b:6650\"\n\
                 [bookie]\njournal_file_bytes = 1048576\nwrite_cache_bytes = 1048576\n\
                 read_cache_bytes = 0\n\
                 entry_log_bytes = 1048576\nfree_space_low_bytes = 0\n\
                 scrub_bytes_per_second = 0\n[broker]\nledger_entries_max = 1\n\
                 tail_cache_bytes = 0\n";
    from_text(small).unwrap();
}

#[test]
fn every_invalid_value_is_refused() {
    let huge = "9000000000000000000";
    for (section, key, values) in [
        ("pulsar", "message_bytes_max", ["0", "1073741824"]),
        ("pulsar", "advertised", ["\"nonsense\"", "\":1\""]),
        ("pulsar", "advertised", ["\"a:0\"", "\"a:70000\""]),
        ("bookie", "journal_file_bytes", ["1", huge]),
        ("bookie", "journal_group_bytes", ["64", huge]),
        ("bookie", "journal_queue_bytes", ["0", "2000000"]),
        ("bookie", "write_cache_bytes", ["0", "2000000"]),
        ("bookie", "read_cache_bytes", ["-1", huge]),
        ("bookie", "entry_log_bytes", ["1", huge]),
        ("bookie", "checkpoint_interval", ["\"0s\"", "\"2h\""]),
        ("bookie", "garbage_interval", ["\"0s\"", "\"1000years\""]),
        ("ledger", "pending_bytes_max", ["0", "2000000"]),
        ("ledger", "pending_entries_max", ["0", huge]),
        ("ledger", "add_timeout", ["\"0s\"", "\"9000years\""]),
        ("ledger", "read_timeout", ["\"0s\"", "\"9000years\""]),
        ("broker", "ledger_age_max", ["\"0s\"", "\"9000years\""]),
        ("broker", "trim_interval", ["\"0s\"", "\"9000years\""]),
        ("broker", "cursor_flush_interval", ["\"0s\"", "\"9000years\""]),
        ("broker", "topic_pending_max", ["0", huge]),
        ("broker", "bundles", ["0", "129"]),
        ("broker", "session_time_to_live", ["\"0s\"", "\"2h\""]),
        ("broker", "cluster", ["\"\"", "\"a/b\""]),
    ] {
        for value in values {
            let text = refusal(&format!("[{section}]\n{key} = {value}\n"));
            assert!(text.contains(&format!("{section}.{key}")), "{key} = {value}: {text}");
        }
    }
    assert!(refusal("data = \"\"").contains("data"));
    assert!(refusal("listen = \" \"").contains("listen"));
    assert!(refusal("format_level = 0").contains("format_level = 0: too small"));
    assert!(refusal("format_level = 8").contains("allowed: 1 to 7"));
    assert_eq!(from_text("format_level = 1").unwrap().config.format_level, 1);
    assert!(refusal("[broker]\nledger_entries_max = 0").contains("broker.ledger_entries_max"));
    assert!(refusal("[http]\nport = 6650").contains("http.port = 6650: pulsar.port is the same"));
    assert!(refusal("[grpc]\nport = 6650").contains("grpc.port = 6650"));
    assert!(refusal("[grpc]\nadvertised = \"x\"").contains("grpc.advertised"));
    for (directories, words) in [
        ("journal_directories = [\"a\", \"a\"]", "listed twice"),
        ("journal_directories = [\"\"]", "empty"),
        ("journal_directories = [\"a\"]\njournal_directory = \"b\"", "is set, too"),
    ] {
        let text = refusal(&format!("[bookie]\n{directories}"));
        assert!(text.contains("bookie.journal_directories"), "{text}");
        assert!(text.contains(words), "{text}");
    }
    let same = "[bookie]\njournal_directories = [\"a\", \"b\"]\nledger_directory = \"b\"";
    assert!(refusal(same).contains("bookie.ledger_directory"));
    for (directories, words) in [
        ("ledger_directories = [\"a\", \"a\"]", "listed twice"),
        ("ledger_directories = [\"\"]", "empty"),
        ("ledger_directories = [\"a\"]\nledger_directory = \"b\"", "is set, too"),
        ("ledger_directories = [\"a\"]\njournal_directory = \"a\"", "also a journal directory"),
        (
            "ledger_directories = [\"a\"]\njournal_directories = [\"b\", \"a\"]",
            "also a journal directory",
        ),
    ] {
        let text = refusal(&format!("[bookie]\n{directories}"));
        assert!(text.contains("bookie.ledger_directories"), "{text}");
        assert!(text.contains(words), "{text}");
    }
    let many: Vec<String> = (0..17).map(|number| format!("\"{number}\"")).collect();
    for kind in ["journal", "ledger"] {
        let many = format!("[bookie]\n{kind}_directories = [{}]", many.join(", "));
        assert!(refusal(&many).contains("16 at most"));
    }
    let bound = "[bookie]\njournal_file_bytes = 5300000";
    assert!(refusal(bound).contains("one message together"));
}

#[test]
fn only_this_machine_can_connect_unless_configured_otherwise() {
    let exposed = |text: &str| {
        let open = format!("{text}\n[access]\nopen = true");
        let addresses = from_text(&open).unwrap().config.exposed_addresses();
        // Without access control it must be said.
        assert_eq!(from_text(text).is_err(), !addresses.is_empty(), "{text}");
        addresses
    };
    let cluster = "roles = [\"metadata\", \"broker\"]\n";
    assert_eq!(exposed(""), [""; 0]);
    assert_eq!(exposed(cluster), [""; 0]);
    assert_eq!(exposed("listen = \"localhost\"\n[http]\nhost = \"::1\""), [""; 0]);
    assert_eq!(exposed("[http]\nhost = \"10.0.0.1\""), ["10.0.0.1:8080"]);
    let all = ["0.0.0.0:6650", "0.0.0.0:9090", "0.0.0.0:9092", "0.0.0.0:8080", "0.0.0.0:7000"];
    assert_eq!(exposed(&format!("listen = \"0.0.0.0\"\n{cluster}")), all);
    assert_eq!(exposed("listen = \"0.0.0.0\""), all[..4]);
    // An address advertised to other machines is of no use if they cannot connect.
    let advertised = "[pulsar]\nadvertised = \"pulsar://a:6650\"";
    assert!(refusal(advertised).contains("listen = \"127.0.0.1\": other machines cannot connect"));
    from_text(&format!("listen = \"127.0.0.1\"\n{advertised}")).unwrap();
    from_text("[pulsar]\nadvertised = \"localhost:6651\"").unwrap();
}

#[test]
fn a_node_of_a_cluster_needs_addresses_and_a_group() {
    let good = "listen = \"0.0.0.0\"\nroles = [\"bookie\"]\n[access]\nopen = true\n[rpc]\nadvertised = \"b1:7000\"\n\
                [metadata]\naddresses = [\"m1:7000\", \"m2:7000\"]\n";
    from_text(good).unwrap();
    for (from, to, words) in [
        ("[\"bookie\"]", "[\"bookie\", \"bookie\"]", "roles = bookie: listed twice"),
        ("[\"m1:7000\", \"m2:7000\"]", "[]", "this node has no metadata role"),
        ("m2:7000", "m2", "metadata.addresses = \"m2\": not an address"),
        ("b1:7000", "", "rpc.advertised = \"\": the port listens on all addresses"),
    ] {
        let text = refusal(&good.replace(from, to));
        assert!(text.contains(words), "{words:?} is not in {text}");
    }
    let group = good
        .replace("bookie", "metadata")
        .replace("[metadata]", "[metadata]\nmember = 2\nfounders = [\"1@m1:7000\", \"2@m2:7000\"]");
    from_text(&group).unwrap();
    for (from, to, words) in [
        ("member = 2", "member = 3", "metadata.member = 3: not among"),
        ("member = 2", "member = 0", "outside the group"),
        ("2@m2:7000", "1@m2:7000", "another founder has the same id"),
        ("2@m2:7000", "m2:7000", "metadata.founders = \"m2:7000\": not a member"),
        ("[\"metadata\"]", "[\"broker\"]", "only a node with the metadata role"),
    ] {
        let text = refusal(&group.replace(from, to));
        assert!(text.contains(words), "{words:?} is not in {text}");
    }
    let quorum = format!("{good}[replication]\nensemble = 3\nwrite_quorum = 4\nack_quorum = 5");
    let text = refusal(&quorum);
    assert!(text.contains("replication.ensemble = 3: less than replication.write_quorum"));
    assert!(text.contains("replication.write_quorum = 4: less than replication.ack_quorum"));
    assert!(refusal("[replication]\nensemble = 3").contains("one bookie"));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "reads a file of this repository")]
fn the_sample_file_is_up_to_date_and_contains_the_defaults() {
    let file = std::fs::read_to_string("docs/operating/server.toml").unwrap();
    let expected = sample();
    assert!(
        file == expected,
        "docs/operating/server.toml is out of date; run `seawall config sample > docs/operating/server.toml`, \
         which prints:\n{expected}"
    );
    let is_setting = |line: &&str| {
        let name = line.strip_prefix('#').and_then(|line| line.split_once(" = "));
        name.is_some_and(|(name, _)| {
            name.chars().all(|letter| letter == '_' || letter.is_ascii_lowercase())
        })
    };
    let lines = file.lines().map(|line| if is_setting(&line) { &line[1..] } else { line });
    let text: String = lines.map(|line| format!("{line}\n")).collect();
    let mut effective = from_text(&text).unwrap();
    let expected = Source::empty().defaults;
    assert_eq!(effective.origins.keys().collect::<Vec<_>>(), expected.keys().collect::<Vec<_>>());
    each_setting(&mut effective.config, &mut |setting| {
        assert_eq!(setting.value(), expected[&setting.key()], "{}", setting.key());
    });
}
