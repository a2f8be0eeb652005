//! Tests of the public API: YAML and flags go in, and typed values or error messages come out.

#![allow(unreachable_pub, reason = "the macro makes public structs")]

use std::time::Duration;

use crate::{
    ByteSize, CommandLineFlags, ConfigOutputMode, ConfigSection, ConfiguredValues, EnvVariableSource, Limits,
    LimitsSource, Secret, TenantLimits,
};

crate::section! {
    /// Oven: an example section with one key of each common type.
    pub struct Oven {
        /// How long to bake. 0 = no limit.
        "oven.bake-time" => pub bake_time: Duration = Duration::from_secs(5400),
        /// The capacity of the oven.
        "oven.room" | "room" => pub room: ByteSize = ByteSize(64 << 20),
        /// If true, the fan runs.
        "oven.fan-enabled" => pub fan_enabled: bool = false,
        /// The number of plates in the oven.
        "oven.plates" => pub plates: u16 = 4,
        /// The names of the dishes to bake.
        "oven.dishes" => pub dishes: Vec<String> = Vec::new(),
        /// The secret code that opens the door.
        "oven.door-code" => pub door_code: Secret = Secret::default(),
        nested {
            /// The default limits for all tenants.
            pub limits: Limits,
        }
    }
}

fn values(yaml: &str, flags: &[&str]) -> Result<ConfiguredValues, String> {
    let mut values = ConfiguredValues::new(Oven::keys());
    let environment = EnvVariableSource::Table([("TIME".to_owned(), "3m".to_owned())].into());
    let flags: Vec<String> = flags.iter().map(|flag| (*flag).to_owned()).collect();
    values.add_yaml(yaml, "oven.yaml", &environment).map_err(|error| error.to_string())?;
    let flags = CommandLineFlags::parse(&flags, &Oven::keys()).map_err(|error| error.to_string())?;
    values.add_flags(flags).map_err(|error| error.to_string())?;
    Ok(values)
}

fn load(yaml: &str, flags: &[&str]) -> Result<Oven, String> {
    Oven::load(&mut values(yaml, flags)?).map_err(|error| error.to_string())
}

#[test]
fn defaults_are_shown_as_people_write_them() {
    assert_eq!(<Oven as ConfigSection>::keys()[0].default, "1h30m");
}

#[test]
fn nothing_given_is_the_default() {
    assert_eq!(load("", &[]).unwrap(), Oven::default());
    assert_eq!(load("oven:\n", &[]).unwrap(), Oven::default());
}

#[test]
fn flags_beat_the_file() {
    let oven = load("oven: {bake_time: 1h, plates: 2}", &["-oven.bake-time=2h"]).unwrap();
    assert_eq!((oven.bake_time, oven.plates), (Duration::from_secs(7200), 2));
}

#[test]
fn keys_are_written_in_many_ways() {
    for yaml in ["oven: {bake-time: 3m}", "oven: {bake_time: 3m}", "oven.bake-time: 3m", "oven: {bake-time: '${TIME}'}"]
    {
        assert_eq!(load(yaml, &[]).unwrap().bake_time, Duration::from_secs(180), "{yaml}");
    }
    for flags in
        [&["-oven.bake-time=3m"][..], &["--oven.bake_time=3m"], &["--oven.bake-time", "3m"], &["-oven.bake-time", "3m"]]
    {
        assert_eq!(load("", flags).unwrap().bake_time, Duration::from_secs(180), "{flags:?}");
    }
    assert_eq!(load("room: 1KiB", &[]).unwrap().room, ByteSize(1024));
    assert_eq!(load("oven: {dishes: [a, b]}", &[]).unwrap().dishes, ["a", "b"]);
    assert_eq!(load("", &["-oven.dishes=a, b"]).unwrap().dishes, ["a", "b"]);
}

#[test]
fn a_boolean_flag_may_stand_alone() {
    for (flags, expected) in [
        (&["--oven.fan-enabled"][..], true),
        (&["--oven.fan-enabled=false"], false),
        (&["--oven.fan-enabled", "false"], false),
        (&["--oven.fan-enabled", "--oven.plates=3"], true),
    ] {
        assert_eq!(load("", flags).unwrap().fan_enabled, expected, "{flags:?}");
    }
}

#[test]
fn limits_have_their_short_names() {
    let oven = load("limits: {max_profile_size_bytes: 7, reject-older-than: 0}", &["-retention-period=7d"]).unwrap();
    assert_eq!(oven.limits.max_profile_size_bytes, 7);
    assert_eq!(oven.limits.reject_older_than, Duration::ZERO);
    assert_eq!(oven.limits.retention_period, Duration::from_secs(7 * 86_400));
    assert_eq!(load("", &["-validation.max-profile-size-bytes=9"]).unwrap().limits.max_profile_size_bytes, 9);
}

const GROUPS: &str = "distributor_usage_groups:
  checkout: '{service_name=~\"checkout.*\"}'
  team-${labels.team}: '{team=~\".+\"}'
distributor_sampling:
  usage_groups:
    checkout: {probability: 0.25}
  keep_stripped_profiles: true
";

#[test]
fn maps_are_values_of_their_keys() {
    let indented: String = GROUPS.lines().map(|line| format!("  {line}\n")).collect();
    let oven = load(&format!("limits:\n{indented}"), &[]).unwrap();
    assert_eq!(oven.limits.distributor_usage_groups.selectors_by_name().len(), 2);
    assert!(oven.limits.distributor_sampling.keep_stripped_profiles);
    let dotted = "distributor: {usage-groups: {checkout: '{service_name=\"checkout\"}'}}";
    assert_eq!(load(dotted, &[]).unwrap().limits.distributor_usage_groups.selectors_by_name().len(), 1);
    let text = r#"limits: {distributor_usage_groups: '{"checkout": "{service_name=\"checkout\"}"}'}"#;
    assert_eq!(load(text, &[]).unwrap().limits, load(dotted, &[]).unwrap().limits);
    let given = values(&format!("limits:\n{indented}"), &[]).unwrap();
    let shown = crate::render_config_as_yaml(&oven, &given, ConfigOutputMode::Diff);
    assert_eq!(load(&shown, &[]).unwrap(), oven, "{shown}");

    let error = load("limits: {distributor_usage_groups: {checkout: 'no selector'}}", &[]).unwrap_err();
    assert!(error.contains("distributor.usage-groups is") && error.contains("expected names and selectors"), "{error}");
    let error = load("limits: {max_profile_size_bytes: {a: 1}}", &[]).unwrap_err();
    assert!(error.contains("unknown key limits.max_profile_size_bytes.a"), "{error}");
}

/// Grafana Pyroscope's files use underscores, and ours mostly dashes. Both must work everywhere, including under `limits:` and inside block
/// values.
#[test]
fn dashes_and_underscores_are_the_same_everywhere() {
    let written = "oven:
  bake_time: 3m
  fan_enabled: true
limits:
  max_profile_size_bytes: 7
  ingestion_relabeling_rules: [{action: drop, source_labels: [team_a], regex: x}]
  distributor_sampling: {usage_groups: {my_shop: {probability: 0.5}}, keep_stripped_profiles: true}
  recording_rules: [{metric_name: m, matchers: ['{__profile_type__=\"process_cpu:cpu:nanoseconds:cpu:nanoseconds\"}'], group_by: [pod]}]
";
    let expected = load(written, &[]).unwrap();
    assert_eq!((expected.limits.max_profile_size_bytes, expected.fan_enabled), (7, true));
    let is_key = |word: &str| written.contains(&format!("{word}: ")) && word != "my_shop";
    let words: std::collections::BTreeSet<&str> = written
        .split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'))
        .filter(|word| word.contains('_') && is_key(word))
        .collect();
    assert_eq!(words.len(), 11, "{words:?}");
    for word in &words {
        let dashed = written.replace(&format!("{word}: "), &format!("{}: ", word.replace('_', "-")));
        assert_eq!(load(&dashed, &[]), Ok(expected.clone()), "{word}");
    }
    let both = load("oven: {bake_time: 3m, bake-time: 4m}", &[]).unwrap_err();
    assert_eq!(both, "oven.bake-time is given twice in oven.yaml: as oven.bake_time and as oven.bake-time; keep one");
}

#[test]
fn errors_say_what_where_and_what_instead() {
    let check = |yaml: &str, flags: &[&str], expected: &str| assert_eq!(load(yaml, flags).unwrap_err(), expected);
    check("oven: {bake-tim: 1h}", &[], "unknown key oven.bake-tim in oven.yaml; did you mean oven.bake-time?");
    check("", &["--plates=1"], "unknown key plates in flag --plates; did you mean oven.plates?");
    check("zzz: 1", &[], "unknown key zzz in oven.yaml; see --help-all for the keys that exist");
    check(
        "oven: {bake-time: 5}",
        &[],
        "oven.bake-time is \"5\" in oven.yaml, expected a duration such as 1h30m, 7d, 1.5h, 500ms or 0",
    );
    check(
        "",
        &["-oven.plates=many"],
        "oven.plates is \"many\" in flag --oven.plates, expected a whole number from 0 to 65535",
    );
    check("", &["-oven.plates"], "flag --oven.plates needs a value: --oven.plates=number");
    check("", &["plates"], "\"plates\" is not a flag; flags are written --key=value, see --help-all");
    check("room: 1\noven: {room: 2}", &[], "oven.room is given twice in oven.yaml: as room and as oven.room; keep one");
    check("oven: [1]", &[], "unknown key oven in oven.yaml; see --help-all for the keys that exist");
    check(
        "oven: {plates: '${NONE}'}",
        &[],
        "oven.plates in oven.yaml needs the environment variable NONE, which is not set; set it or write ${NONE:default}",
    );
    check("- 1", &[], "the document in oven.yaml is a list, expected a block of keys");
}

#[test]
fn secrets_come_from_files_and_are_never_shown() {
    let folder = std::env::temp_dir().join(format!("flamelake-config-{}", std::process::id()));
    std::fs::write(&folder, "canary\n").unwrap();
    let yaml = format!("oven: {{door_code_file: '{}'}}", folder.display());
    let values = values(&yaml, &[]).unwrap();
    let oven = Oven::load(&mut values.clone()).unwrap();
    std::fs::remove_file(&folder).unwrap();
    assert_eq!(oven.door_code.expose(), "canary");
    let shown = [
        format!("{oven:?}"),
        format!("{values:?}"),
        crate::render_config_as_yaml(&oven, &values, ConfigOutputMode::All),
    ]
    .concat();
    assert!(!shown.contains("canary"), "{shown}");
    assert!(shown.contains("********"));
}

#[test]
fn what_is_shown_can_be_given_again() {
    let given = values("oven: {bake_time: '${TIME}', dishes: [a, b], room: 1GiB}", &["--oven.fan-enabled"]).unwrap();
    let oven = Oven::load(&mut given.clone()).unwrap();
    let diff = crate::render_config_as_yaml(&oven, &given, ConfigOutputMode::Diff);
    assert_eq!(diff, "oven:\n  bake-time: ${TIME}\n  room: 1GiB\n  fan-enabled: true\n  dishes:\n  - a\n  - b\n");
    assert_eq!(load(&diff, &[]).unwrap(), oven);
    assert_eq!(load(&crate::render_config_as_yaml(&oven, &given, ConfigOutputMode::All), &[]).unwrap(), oven);
    assert_eq!(
        load(&crate::render_config_as_yaml(&oven, &given, ConfigOutputMode::Defaults), &[]).unwrap(),
        Oven::default()
    );
}

#[test]
fn keys_document_themselves() {
    let help = crate::render_config_help(&Oven::keys(), 80);
    assert!(help.starts_with(
        "Oven\n  An example section with one key of each common type.\n  --oven.bake-time duration (default 1h30m)\n        How long to bake. 0 = no limit.\n"
    ), "{help}");
    let page = crate::render_config_reference_markdown(&Oven::keys());
    assert!(page.contains("| `oven.room` | size | `64MiB` | The capacity of the oven. Also `room`. |"), "{page}");
    assert!(page.contains(
        "| `oven.door-code` | secret |  | The secret code that opens the door. Or `oven.door-code-file`: a file that holds it. |"
    ));
}

#[test]
fn overrides_start_from_the_defaults_and_a_bad_file_keeps_the_last() {
    let file = std::env::temp_dir().join(format!("flamelake-overrides-{}.yaml", std::process::id()));
    let limits_of =
        |limits: &TenantLimits, tenant: &str| limits.for_tenant(&flamelake_model::TenantId::parse(tenant).unwrap());
    std::fs::write(&file, "overrides:\n  a: {max_query_length: 2d}\n  7: {ingestion_rate_mb: 8}\n").unwrap();
    let defaults = Limits { max_profile_size_bytes: 5, ..Limits::default() };
    let limits = TenantLimits::open(defaults.clone(), Some(file.clone())).unwrap();
    assert_eq!(*limits_of(&limits, "b"), defaults);
    assert_eq!(*limits_of(&limits, "a"), Limits { max_query_length: Duration::from_secs(172_800), ..defaults.clone() });
    assert_eq!(limits_of(&limits, "7").ingestion_rate_mb, 8.0);
    assert!(!limits.reload_if_changed().unwrap(), "nothing changed");

    let indented: String = GROUPS.lines().map(|line| format!("    {line}\n")).collect();
    std::fs::write(&file, format!("overrides:\n  a:\n    max_query_length: 2d\n{indented}")).unwrap();
    assert!(limits.reload_if_changed().unwrap());
    assert_eq!(limits_of(&limits, "a").distributor_usage_groups.selectors_by_name().len(), 2);

    std::fs::write(&file, "overrides: {a: {max_query_lenght: 1d}}").unwrap();
    let error = limits.reload_if_changed().unwrap_err().to_string();
    assert!(error.contains("did you mean") && error.contains("overrides of a"), "{error}");
    assert_eq!(limits_of(&limits, "a").max_query_length, Duration::from_secs(172_800));
    assert!(limits.reload_if_changed().is_err(), "bad until it is good");

    std::fs::write(&file, "overrides: {}").unwrap();
    assert!(limits.reload_if_changed().unwrap());
    assert_eq!(*limits_of(&limits, "a"), defaults);
    std::fs::remove_file(&file).unwrap();
    assert!(limits.reload_if_changed().is_err());
}

/// Loads `text` as a runtime configuration file, and returns each tenant's retention in days.
fn retentions(text: &str) -> Result<Vec<(String, u64)>, String> {
    let file = std::env::temp_dir().join(format!("flamelake-tiers-{}-{:p}.yaml", std::process::id(), text));
    std::fs::write(&file, text).unwrap();
    let limits = TenantLimits::open(Limits::default(), Some(file.clone())).map_err(|error| error.to_string());
    std::fs::remove_file(&file).unwrap();
    let days = |limits: &Limits| limits.retention_period.as_secs() / 86_400;
    Ok(limits?.overrides().iter().map(|(tenant, limits)| (tenant.to_string(), days(limits))).collect())
}

#[test]
fn a_second_retention_below_the_first_is_refused() {
    let of = |limits: &str| retentions(&format!("overrides: {{a: {{{limits}}}}}"));
    assert!(of("hourly_retention_period: 13d").unwrap_err().contains("at least the retention-period of 30d"));
    assert!(
        of("hourly_retention_period: 13d, retention_period: 7d").is_ok() && of("hourly_retention_period: 0").is_ok()
    );
    let limits = TenantLimits::open(Limits::default(), None).unwrap();
    let tenant = flamelake_model::TenantId::anonymous();
    let set = |text: &str| {
        limits.validate_retention_overrides(&tenant, &[("hourly_retention_period".into(), text.into())].into())
    };
    assert!(set("13d").is_err() && set("400d").is_ok());
}

#[test]
fn names_that_look_like_numbers_stay_as_written() {
    let names = ["007", "0x10", "1.1", "1.10", "1e3", "True", "null"];
    let lines: String =
        (1..).zip(names).map(|(days, name)| format!("  {name}: {{retention_period: {days}d}}\n")).collect();
    let expected: Vec<(String, u64)> = names.map(str::to_owned).into_iter().zip(1..).collect();
    assert_eq!(retentions(&format!("overrides:\n{lines}")), Ok(expected));
    let oven = load("oven: {dishes: [1.10, 1e3], door_code: 1e5, plates: 0x10}", &[]).unwrap();
    assert_eq!(
        (&oven.dishes[..], oven.door_code.expose(), oven.plates),
        (&["1.10", "1e3"].map(str::to_owned)[..], "1e5", 16)
    );
}

#[test]
fn tiers_are_merged() {
    let expected = |a, b| Ok(vec![("a".to_owned(), a), ("b".to_owned(), b)]);
    let tenants = "overrides:\n  a: *gold\n  b: {retention_period: 7d, <<: *gold}\n";
    for home in [
        "x-gold: &gold {retention_period: 365d}",
        "gold: &gold {retention_period: 365d}",
        "tiers: {gold: &gold {retention_period: 365d}, unused: {}}",
    ] {
        assert_eq!(retentions(&format!("{home}\n{tenants}")), expected(365, 7), "{home}");
    }
    let chained = "x-tiers: [&long {retention_period: 90d}, &gold {<<: *long}]\noverrides:\n  a: &own {retention_period: 5d}\n  b: {<<: [*gold, *own]}\n";
    assert_eq!(retentions(chained), expected(5, 90));
    assert!(
        retentions("overrides: {}\noverides: {a: {retention_period: 9d}}")
            .unwrap_err()
            .contains("did you mean overrides")
    );
    assert_eq!(
        load("x-slow: &slow {bake-time: 3m}\noven: {<<: *slow}", &[]).unwrap().bake_time,
        Duration::from_secs(180)
    );
}

#[test]
fn what_is_left_empty_is_refused() {
    for text in ["", "\n", "# rendered by a tool\n", "---\n", "{}", "overrides:\n"] {
        assert!(retentions(text).unwrap_err().contains("write `overrides: {}`"), "{text:?}");
    }
    assert!(retentions("overrides:\n  a:\n").unwrap_err().contains("overrides.a"));
    assert!(retentions("overrides:\n  a:\n    retention_period:\n").unwrap_err().contains("retention_period in"));
    let error = load("limits:\n  retention_period:\n", &[]).unwrap_err();
    assert_eq!(
        error,
        "limits.retention_period in oven.yaml is nothing, expected a value; leave the key out to get its default"
    );
    assert_eq!(load("limits:\noven:\n  dishes:\n", &[]), Ok(Oven::default()), "an empty list or section is a value");
}

#[test]
fn text_in_rules_does_not_need_quotes() {
    let selector = r#"'{__profile_type__="process_cpu:cpu:nanoseconds:cpu:nanoseconds"}'"#;
    let write = |text: &str| {
        let relabel = format!(
            "[{{action: Keep, source_labels: [a], regex: {text}}}, {{target_label: b, replacement: {text}}}, \
             {{action: hashMod, source_labels: [a], separator: {text}, modulus: 4, target_label: c}}]"
        );
        let recording = format!("[{{metric_name: m, matchers: [{selector}], external_labels: {{version: {text}}}}}]");
        let file = format!("limits: {{ingestion_relabeling_rules: {relabel}, recording_rules: {recording}}}");
        (
            file,
            [
                format!("--distributor.ingestion-relabeling-rules={relabel}"),
                format!("--recording-rules.static={recording}"),
            ],
        )
    };
    for text in ["true", "False", "200", "1.10", "007", "0x1F", "1e3", "-1", ".inf"] {
        let expected = load(&write(&format!("'{text}'")).0, &[]).unwrap();
        assert_eq!(expected.limits.ingestion_relabeling_rules.configs().next().unwrap().regex, text);
        let (file, [relabel, recording]) = write(text);
        assert_eq!(load(&file, &[]).as_ref(), Ok(&expected), "{text}");
        assert_eq!(load("", &[&relabel, &recording]), Ok(expected), "{text}");
    }
    // An empty value usually comes from a template with an unset variable, and this rule would then drop every profile.
    assert!(load("limits: {ingestion_relabeling_rules: [{action: keep, source_labels: [a], regex: }]}", &[]).is_err());
}

#[test]
fn a_limit_of_pyroscope_is_named_as_it_must_be_written_in_each_place() {
    let of_file = load("limits: {compactor_blocks_retention_period: 90d}", &[]).unwrap_err();
    assert!(of_file.ends_with("; use limits.retention_period instead"), "{of_file}");
    let of_flag = load("", &["-compactor.blocks-retention-period=90d"]).unwrap_err();
    assert!(of_flag.ends_with("; use retention-period instead"), "{of_flag}");

    let of_overrides = retentions("overrides: {a: {compactor_blocks_retention_period: 90d}}").unwrap_err();
    assert!(of_overrides.ends_with("; use retention_period instead"), "{of_overrides}");
    let limits = TenantLimits::open(Limits::default(), None).unwrap();
    let of_api = limits.validate_override_and_resolve_name("compactor_blocks_retention_period", None).unwrap_err();
    assert!(of_api.ends_with("; use retention_period instead"), "{of_api}");
}
