//! Names of functions, the choice of a map, stack traces, and damaged input.

use std::io::{Cursor, Write as _};

use proptest::prelude::*;
use serde_json::json;
use sourcemap::SourceMapBuilder;
use watershed_grouping::{culprit, fingerprint};

use crate::functions::Lines;
use crate::*;

#[test]
fn lines_have_the_innermost_named_function() {
    let text = "const top = items.map((one) => one.x);        //
export default async function load(id) {            //load
  if (id) {                                         //load
    return rows.map((row) => {                      //load
      throw row;                                    //load

    });                                             //load
  }                                                 //load
  const price = (item: Item): number => item.cents; //price
  describe('x', () => {                             //load
class Cart {                                        //
  private async total(items: Item[]): Promise<number> {//total
    for (const item of items) {                     //total
  onDrop = async (event) => {                       //onDrop
export const Page = ({                              //Page
  title,                                            //Page
}: Props) => {                                      //Page
  return <a onClick={() => alert(title.x)} />;      //Page
each(items, function add(item) {                    //
  each(item.parts, function (part) {                //add
  });                                               //add
});                                                 //
module.exports.run = function () {                  //run
const routes = {                                    //
  fetch: (request) => request.url,                  //fetch";
    let (lines, names): (Vec<_>, Vec<_>) = text
        .lines()
        .map(|line| line.split_once("//").unwrap_or(("", "load")))
        .unzip();
    let code = lines.join("\r\n");
    let found = Lines::of(&code);
    assert_eq!(
        Vec::from_iter(
            (0..)
                .take(names.len())
                .map(|line| found.function(&code, line))
        ),
        names
    );
}

const CODE: &str =
    "function Ticket() {\n  alert(ticket.report.rows);\n  alert(ticket.owner.name);\n}";

/// Each `shift` is another bundle of the same code.
fn map(shift: u32) -> Vec<u8> {
    let mut builder = SourceMapBuilder::new(None);
    let sources = [
        "webpack://shop/./src/ticket.js",
        "../../node_modules/react/index.js",
        "../sdk/queue.js",
    ]
    .map(|name| builder.add_source(name));
    builder.set_source_contents(sources[0], Some(CODE));
    builder.add_to_ignore_list(sources[2]);
    for (column, source, line) in [(0, 2, 0), (600, 0, 1), (700, 0, 2), (800, 1, 40)] {
        builder.add_raw(
            0,
            column + shift,
            line,
            2,
            Some(sources[source]),
            None,
            false,
        );
    }
    let mut json = Vec::new();
    builder.into_sourcemap().to_writer(&mut json).unwrap();
    json
}

fn mapped(stack: &str, shift: u32) -> Resolved {
    let map = Map::decode(&map(shift)).unwrap();
    resolve(stack, "", true, |path| path.contains("app").then_some(&map))
}

#[test]
fn one_bug_is_one_group_in_all_bundles_and_browsers() {
    let chromium = "TypeError: x at 1:2\n    at q (https://a.test/app.js:1:5)\n    at y0 (https://a.test/app.js:1:605)\n    at async https://a.test/app.js:1:805\n    at https://a.test/other.js:1:900\n    at z (https://a.test/app.js:2:1)";
    let resolved = mapped(chromium, 0);
    assert_eq!(
        resolved.stack.as_deref().unwrap(),
        "TypeError: x at 1:2\n    at q (sdk/queue.js:1:3) [library]\n    at Ticket (src/ticket.js:2:3)\n      | alert(ticket.report.rows);\n    at node_modules/react/index.js:41:3\n    at https://a.test/other.js:1:900\n    at z (https://a.test/app.js:2:1)"
    );
    assert_eq!(
        Vec::from_iter(&resolved.missing),
        ["https://a.test/other.js"]
    );
    assert_eq!(
        json!(resolved.excerpts),
        json!([{ "function": "Ticket", "file": "src/ticket.js", "line": 2, "first_line": 1, "lines": Vec::from_iter(CODE.lines()) }])
    );
    assert_eq!(
        culprit(resolved.stack.as_ref().unwrap()).unwrap(),
        "Ticket (ticket.js)"
    );

    let group = |stack: &str, shift, message| {
        fingerprint("TypeError", message, &mapped(stack, shift).stack.unwrap())
    };
    let firefox = "Gp/<@https://a.test/app-2.js:1:1605\n@https://a.test/app-2.js:1:1805";
    assert_eq!(
        group(chromium, 0, "x"),
        group(firefox, 1_000, "ticket.report is undefined")
    );
    assert_ne!(
        group(chromium, 0, "x"),
        group(&chromium.replace("605", "705"), 0, "x")
    );
}

#[test]
fn map_is_chosen_by_debug_id_or_by_release_service_and_path() {
    let mut index = Index::default();
    for (file, script, release, service, debug_id) in [
        ("any", "app.js", "", "", ""),
        ("one", "assets/app.js", "1", "", "aa"),
        ("admin", "admin/app.js", "1", "", ""),
        ("worker", "dist/app.js", "1", "edge", ""),
        ("two", "assets/app.js", "2", "", ""),
    ] {
        let [file, script, release, service, debug_id] =
            [file, script, release, service, debug_id].map(str::to_owned);
        index.add(
            &[Entry {
                file,
                script,
                release,
                service,
                debug_id,
                ..Entry::default()
            }],
            Some("sum"),
        );
    }
    let url = "https://a.test/assets/app.js?v=1";
    for (path, debug_id, release, service, file) in [
        (url, None, "1", "web", Some("one")),
        (url, None, "2", "web", Some("two")),
        (url, None, "3", "", Some("any")),
        (url, None, "3", "web", None),
        ("renamed.js", Some("AA"), "", "", Some("one")),
        (url, Some("bb"), "1", "", Some("any")),
        ("app.js", None, "1", "edge", Some("worker")),
        ("https://a.test/myapp.js", None, "1", "", None),
    ] {
        let found = index.find(Script {
            path,
            tag: "",
            debug_id,
            release,
            service,
        });
        assert_eq!(found.map(|entry| &*entry.file), file, "{path} {release}");
    }
    assert_eq!(index.expire(1), 3);
    assert_eq!(Vec::from_iter(index.files().into_keys()), ["two", "worker"]);
    assert!(!index.has_bundle("sum"));
}

#[test]
fn latest_release_of_each_application_outlives_retention() {
    let mut index = Index::default();
    for (project, release) in [
        ("", "admin@1.0"),
        ("", "shop@1.0"),
        ("", "shop@2.0"),
        ("blog", "1a"),
        ("blog", "2b"),
        ("help", "3c"),
    ] {
        let entry = Entry {
            project: project.to_owned(),
            release: release.to_owned(),
            ..Entry::default()
        };
        index.add(&[entry], None);
    }
    assert_eq!(index.expire(1), 2);
    let left = Vec::from_iter(index.maps().iter().map(|entry| &entry.release));
    assert_eq!(left, ["admin@1.0", "shop@2.0", "2b", "3c"]);
}

#[test]
fn projects_with_the_same_script_keep_their_own_maps() {
    let mut index = Index::default();
    for (project, release) in [("admin", "1"), ("shop", "1"), ("shop", "2")] {
        let [script, file, project, release] =
            ["app.js", project, project, release].map(str::to_owned);
        index.add(
            &[Entry {
                script,
                file,
                project,
                release,
                ..Entry::default()
            }],
            None,
        );
    }
    for (service, file) in [("admin", Some("admin")), ("web", None)] {
        let found = index.find(Script {
            path: "app.js",
            debug_id: None,
            release: "1",
            tag: "",
            service,
        });
        assert_eq!(found.map(|entry| &*entry.file), file);
    }
    assert_eq!(index.expire(1), 1);
    assert_eq!(index.maps()[0].project, "admin");
}

#[test]
fn hashes_of_bundlers_differ_from_words() {
    let hashed =
        "index-Bq_x-abc.js index-Dabcdefg.js BxKdaQzt.js app-QWERTYUI.js main.0a1b2c3d.chunk.js
        page-452d8ca6cbc667b5.js 1xntalyeouqxb.js turbopack-3rhbaw-qaijzz.js bundle.a1b2c.js";
    let plain =
        "index.js _worker.js service-handlers.js OrderService.js Checkout.js oauth2-worker.js
        430.js app.min.js facade.js größe-é.js";
    for (names, has_hash) in [(hashed, true), (plain, false)] {
        for name in names.split_whitespace() {
            assert_eq!(paths::has_hash(name), has_hash, "{name}");
        }
    }
}

#[test]
fn script_gets_its_map_or_the_nearest_miss() {
    let mut index = Index::default();
    for (script, release, service) in [
        ("items/[id]/größe.js", "1", "web"),
        ("client/assets/index-Bq3xYabc.js", "", ""),
        ("client/main.js", "1", "web"),
        ("a/worker.js", "1", ""),
        ("b/worker.js", "1", ""),
        ("own/edge.js", "", "web"),
        ("edge.js", "1", ""),
        ("tagged.js", "v1", ""),
        ("index.js", "", ""),
        ("old.js", "0", "web"),
        ("old.js", "1", "admin"),
        ("admin.js", "1", "admin"),
        ("server.js", "7", "admin"),
    ] {
        let [file, script, release, service] =
            [script, script, release, service].map(str::to_owned);
        index.add(
            &[Entry {
                file,
                script,
                release,
                service,
                ..Entry::default()
            }],
            None,
        );
    }
    let script = |path| Script {
        path,
        debug_id: None,
        release: "1",
        tag: "v1",
        service: "web",
    };
    for (path, file) in [
        (
            "https://a.test/items/%5Bid%5d/gr%C3%B6%C3%9Fe.js?a=/b",
            "items/[id]/größe.js",
        ),
        (
            "https://a.test/assets/index-Bq3xYabc.js",
            "client/assets/index-Bq3xYabc.js",
        ),
        (r"C:\shop\client\main.js", "client/main.js"),
        ("/srv/a/worker.js", "a/worker.js"),
        ("edge.js", "own/edge.js"),
        ("tagged.js", "tagged.js"),
    ] {
        assert_eq!(
            index.find(script(path)).map(|entry| &*entry.file),
            Some(file)
        );
    }
    for (path, reason) in [
        (
            "https://a.test/main.js",
            "client/main.js is in another folder",
        ),
        ("worker.js", "a/worker.js and b/worker.js both fit"),
        ("index.js", "may be another service's"),
        ("old.js", r#"release "0", but the event has "v1""#),
        ("admin.js", r#"service "admin", but the event has "web""#),
        ("server.js", r#""web"; it has the release "7""#),
        ("%ff%.js", "only maps of other scripts"),
    ] {
        assert_eq!(index.find(script(path)), None);
        let found = index.near_miss(script(path), true).unwrap();
        assert!(found.contains(reason), "{found}");
    }
    for readable in ["server.js", "other.js", ""] {
        assert_eq!(index.near_miss(script(readable), false), None);
    }
}

#[test]
fn each_frame_of_the_application_has_its_original_code() {
    let frames = "    at a (app.js:1:605)\n      | minified()\n".repeat(9);
    let stack = |frames: &str| format!("Error: outer\n{frames}  [cause]: Error: inner\n{frames}}}");
    let original = "    at Ticket (src/ticket.js:2:3)\n      | alert(ticket.report.rows);\n";
    assert_eq!(
        mapped(&stack(&frames), 0).stack.unwrap(),
        stack(&original.repeat(9))
    );
}

#[test]
fn sources_have_the_paths_of_the_project() {
    for (source, frame) in [
        (
            "turbopack:///[project]/app/[id]/page.js",
            "app/[id]/page.js:1:1",
        ),
        ("dist/../src/a.ts", "src/a.ts:1:1"),
        ("node_modules/b/../a.ts", "node_modules/b/../a.ts:1:1"),
        ("../../app/%5Bid%5D/page.js", "app/[id]/page.js:1:1"),
        ("webpack://_N_E/./src/client/a.ts", "src/client/a.ts:1:1"),
        (
            "webpack://_N_E/../../src/client/a.ts",
            "src/client/a.ts:1:1 [library]",
        ),
    ] {
        let map = json!({ "version": 3, "sources": [source], "names": [], "mappings": "AAAA" });
        let map = Map::decode(map.to_string().as_bytes()).unwrap();
        let stack = resolve("at app.js:1:1", "", false, |_| Some(&map)).stack;
        assert_eq!(stack.unwrap(), format!("    at {frame}"));
    }
}

#[test]
fn memory_of_a_map_is_known_before_it_is_decoded() {
    let bomb =
        json!({ "mappings": "", "sourceRoot": "r".repeat(100_000), "sources": vec![""; 100_000] });
    assert!(Map::memory_bytes(bomb.to_string().as_bytes()).unwrap() > 10_000_000_000);
    for file in [
        "{}",
        "<html>",
        r#"{"sections":[{"url":"https://a.test/a.map"}]}"#,
    ] {
        assert!(
            Map::memory_bytes(file.as_bytes())
                .unwrap_err()
                .0
                .contains("is not a source map"),
            "{file}"
        );
    }
    let inner: serde_json::Value = serde_json::from_slice(&map(0)).unwrap();
    let sections = format!(
        "\u{feff})]}}'\n{}",
        json!({ "sections": [{ "offset": { "line": 3, "column": 10 }, "map": inner }] })
    );
    Map::memory_bytes(sections.as_bytes()).unwrap();
    assert_eq!(
        Map::decode(sections.as_bytes())
            .unwrap()
            .place(3, 610)
            .unwrap()
            .line,
        1
    );
}

fn bundle(content: &[u8]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let manifest = json!({ "release": "1", "project": "shop", "files": {
        "a": { "type": "minified_source", "url": "~/js/app.js", "headers": { "Sourcemap": "main.map", "debug-id": "AB" } },
        "b": { "type": "source_map", "url": "~/js/main.map" },
    } });
    for (name, content) in [
        ("b", content),
        ("manifest.json", manifest.to_string().as_bytes()),
    ] {
        archive
            .start_file(name, zip::write::SimpleFileOptions::default())
            .unwrap();
        archive.write_all(content).unwrap();
    }
    [
        b"SYSB\x02\0\0\0",
        &archive.finish().unwrap().into_inner()[..],
    ]
    .concat()
}

#[test]
fn bundle_names_the_script_of_each_map_and_refuses_large_ones() {
    let mut read = Bundle::open(bundle(&map(0))).unwrap();
    let (name, entry) = read.maps[0].clone();
    assert_eq!(
        [entry.script, entry.release, entry.project, entry.debug_id],
        ["js/app.js", "1", "shop", "ab"]
    );
    assert_eq!(read.read(&name).unwrap(), map(0));
    let refused = Bundle::open(bundle(&vec![b' '; MAP_BYTES_MAX + 1]))
        .unwrap()
        .read("b");
    assert!(refused.unwrap_err().0.contains("limit 50331648"));
}

fn changed(mut bytes: Vec<u8>, changes: Vec<(usize, u8)>) -> Vec<u8> {
    for (at, byte) in changes {
        let at = at % bytes.len();
        bytes[at] = byte;
    }
    bytes
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(62, 2_000))]

    #[test]
    fn damaged_bundle_is_refused_or_has_the_same_map(changes in prop::collection::vec((any::<usize>(), any::<u8>()), 1..4)) {
        if let Ok(content) = Bundle::open(changed(bundle(&map(0)), changes)).and_then(|mut bundle| bundle.read("b")) {
            prop_assert_eq!(content, map(0));
        }
    }

    #[test]
    fn any_map_and_stack_keep_the_lines_that_are_no_frames(
        changes in prop::collection::vec((any::<usize>(), prop::sample::select(b"ADgz/+9,;\"\\n[0".to_vec())), 0..4),
        frames in prop::collection::vec("( +at )?(é|async |f@|g \\()?app[:/ é]{0,3}:[0-2]:[0-9]{1,10}\\)?", 0..6),
    ) {
        let file = changed(map(0), changes);
        if let Ok(map) = Map::memory_bytes(&file).and_then(|_| Map::decode(&file)) {
            let stack = format!("Error: first\n{}\nlast", frames.join("\n"));
            let text = resolve(&stack, "", true, |_| Some(&map)).stack.unwrap_or(stack.clone());
            prop_assert!(text.starts_with("Error: first\n") && text.ends_with("\nlast"));
            prop_assert!(text.lines().count() - stack.lines().count() <= frames.len());
        }
    }
}
