//! Installs each package of `cargo xtask dist` into an empty root and uses it there. Needs root.

use serde_json::Value;

use crate::cli::shell::Shell;

/// Gives `root` the packages' dependencies, the C library and libgcc.
const LIBRARIES: &str = "cp -L --parents $(ldd $(which watershed) | grep -o '/[^ ]*') root";

/// Runs in its own network namespace, so the packaged settings can keep their ports.
const MAIN_JOB: &str = r#"
ip link set lo up
unset WATERSHED_ENDPOINT
watershed="env PATH=/usr/local/bin:/usr/bin $(which chroot) --userspec=$1:$1 root watershed"
$watershed serve --config /etc/watershed/watershed.toml &
node=$!
trap 'kill $node; wait $node' EXIT
curl -sf --retry 60 --retry-delay 1 --retry-all-errors -o /dev/null http://127.0.0.1:4318/readyz
$watershed send --count 20
$watershed query --format csv 'SELECT count(*) AS n FROM events'
"#;

#[test]
fn archive_deb_and_image_work_in_an_empty_root() {
    watershed_test_support::require_root();
    let shell = Shell::new();
    shell.ok("xtask dist --binary $(which watershed) --out . --compression 1 && sha256sum --check SHA256SUMS");
    std::fs::write(shell.dir.path().join("job.sh"), MAIN_JOB).unwrap();
    let archive = format!(
        "mkdir -p root/usr/local; {LIBRARIES}
        tar -xzf watershed-*-linux.tar.gz --strip-components=1 -C root/usr/local
        install -Dm644 root/usr/local/share/doc/watershed/watershed.toml root/etc/watershed/watershed.toml"
    );
    let deb = format!(
        "mkdir -p root/var/lib/dpkg; {LIBRARIES}
        dpkg --root=$PWD/root --log=dpkg.log --force-depends --force-script-chrootless --path-include='*' --install watershed_*.deb
        cmp root/usr/share/watershed/watershed-client.tgz watershed-client-*.tgz
        zgrep -q vertical root/usr/share/man/man1/watershed-query.1.gz
        user=$(sed -n s/^User=//p root/usr/lib/systemd/system/watershed.service)
        grep -q ^$user:.*:/var/lib/watershed: root/etc/passwd
        source root/usr/share/bash-completion/completions/watershed; complete -p watershed"
    );
    let image = "mkdir oci; tar -xf watershed-*.oci.tar -C oci
        grep -q 'io.containerd.image.name.:.docker.io/library/watershed:' oci/index.json
        umoci raw unpack --image oci:$(umoci list --layout oci) root";
    for (install, user) in [(&*archive, 0), (&deb, 0), (image, 65_532)] {
        shell.ok(&format!("rm -rf root\n{install}"));
        assert_eq!(
            shell
                .ok(&format!("unshare --net bash -e job.sh {user}"))
                .stdout,
            "n\n20\n",
            "{install}"
        );
    }
    let sbom: Value = serde_json::from_str(&shell.ok("cat watershed-*.cdx.json").stdout).unwrap();
    let component = |name: &str| {
        sbom["components"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["name"] == name)
    };
    assert_eq!(
        component("rusqlite").unwrap()["licenses"][0]["expression"],
        "MIT"
    );
    assert_eq!(component("proptest"), None);
}
