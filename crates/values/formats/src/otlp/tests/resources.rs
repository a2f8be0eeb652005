//! Tests that an invalid process does not affect the others of a request, and what a profiler of a machine says about itself and its
//! frames.

use super::super::wire::Scope;
use super::*;

fn sample(stack_index: i32) -> Sample {
    Sample { stack_index, values: vec![1], ..Sample::default() }
}

/// Builds a request whose first resource is changed by `spoil`, and whose second one is valid.
fn request_of_two(tables: &Dictionary, spoil: impl Fn(&mut RawResourceProfiles)) -> UndecodedExportRequest {
    let mut request = raw(tables.encode_to_vec(), vec![cpu(vec![sample(1)]).encode_to_vec()]);
    request.resource_profiles.push(request.resource_profiles[0].clone());
    spoil(&mut request.resource_profiles[0]);
    request
}

#[test]
fn a_request_without_profiles_succeeds() {
    let without_profiles = UndecodedExportRequest { dictionary: None, ..raw(Vec::new(), Vec::new()) };
    for request in [UndecodedExportRequest::default(), without_profiles] {
        let decoded = batch(&request, false, NOW).unwrap();
        assert!(decoded.series.is_empty() && decoded.refused.is_empty());
    }
}

#[test]
fn an_invalid_resource_is_refused_alone() {
    let mut tables = dictionary();
    tables.function_table.push(Function { name_strindex: 99, ..Function::default() });
    tables.location_table.push(Location { lines: vec![Line { function_index: 3, line: 1 }], ..Location::default() });
    tables.stack_table.push(Stack { location_indices: vec![3] });
    let check = |cause: &str, spoil: &dyn Fn(&mut RawResourceProfiles)| {
        let decoded = batch(&request_of_two(&tables, spoil), false, NOW).unwrap();
        assert_eq!(text(&decoded), [format!("{LABELS},service_name=shop | cpu:nanoseconds | main;work 10")]);
        let [refused] = &decoded.refused[..] else { panic!("{cause}: {:?}", decoded.refused) };
        assert!(refused.message.contains(cause) && refused.profiles == 1 && refused.service == "shop", "{refused:?}");
    };
    check("1024 attributes", &|resource| {
        resource.resource.as_mut().unwrap().attributes.resize(1025, key_value("a", "b"));
    });
    for (cause, profile) in [
        ("stack_index 7", cpu(vec![sample(7)]).encode_to_vec()),
        ("a string index of a function", cpu(vec![sample(2)]).encode_to_vec()),
        ("sample type is missing", Profile { sample_type: None, ..cpu(vec![sample(1)]) }.encode_to_vec()),
        ("failed to decode", vec![0x0a, 0x7f]),
    ] {
        check(cause, &|resource| resource.scope_profiles[0].profiles[0] = profile.clone().into());
    }
}

#[test]
fn text_that_is_not_utf8_is_repaired_wherever_it_stands() {
    let sample = Sample { attribute_indices: vec![1], ..sample(1) };
    let mut bytes = newest_raw(vec![sample]).encode_to_vec();
    for text in [&b"t1"[..], b"eu", b"work"] {
        let at = bytes.windows(text.len()).position(|window| window == text).unwrap();
        bytes[at + text.len() - 1] = 0xe8;
    }
    let line = converted(&UndecodedExportRequest::decode(&bytes[..]).unwrap()).remove(0).replace('\u{fffd}', "?");
    assert!(line.contains("region=e?,") && line.ends_with("main;wor? 10 thread.name=t?"), "{line}");
}

#[test]
fn a_profiler_of_a_machine_is_known_by_its_scope() {
    for (name, is_marked) in
        [("go.opentelemetry.io/ebpf-profiler", true), ("parca-agent", true), ("io.pyroscope", false)]
    {
        let mut request = newest_raw(vec![sample(1)]);
        request.resource_profiles[0].scope_profiles[0].scope =
            Some(Scope { name: name.to_owned(), ..Scope::default() });
        assert_eq!(converted(&request)[0].contains("__machine__=true"), is_marked, "{name}");
    }
}

#[test]
fn the_type_of_a_frame_is_kept_in_its_binary() {
    let mut tables = dictionary();
    tables.string_table.push("profile.frame.type".to_owned());
    tables.attribute_table.extend(["kernel", "v8js"].map(|kind| Attribute { key_strindex: 13, value: any(kind) }));
    tables.location_table[2].attribute_indices = vec![4];
    tables.location_table[1].attribute_indices = vec![5];
    tables.location_table[1].mapping_index = 0;
    tables.function_table[1].filename_strindex = 0;
    let decoded = batch(&raw(tables.encode_to_vec(), vec![cpu(vec![sample(1)]).encode_to_vec()]), true, NOW).unwrap();
    let profile = pprof::Profile::decode(decoded.series[0].profiles[0].content.clone().into_pprof()).unwrap();
    let binaries = profile.mapping.iter().map(|mapping| profile.string_table[mapping.filename as usize].as_str());
    assert_eq!(binaries.into_iter().collect::<Vec<_>>(), ["[kernel]/a.out", "[v8js]"]);
}
