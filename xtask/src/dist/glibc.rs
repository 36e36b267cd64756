//! Builds for the oldest glibc that packages support, and checks the result.

use std::env::consts::ARCH;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::prepare::unpacked::OLD_GLIBC;
use crate::process::output;

/// That of RHEL 8 and Debian 10.
const MINOR_MAX: u32 = 28;

/// The C compiler and the libraries of that version.
pub(super) struct Toolchain {
    compiler: PathBuf,
}

impl Toolchain {
    pub(super) fn install(root: &Path) -> anyhow::Result<Self> {
        let compiler = OLD_GLIBC.program(root)?;
        Ok(Self { compiler })
    }

    /// Cargo puts the programs into a folder with this name.
    pub(super) fn target() -> String {
        format!("{ARCH}-unknown-linux-gnu")
    }

    /// `cargo build`, which compiles C and links with it.
    pub(super) fn build(&self) -> Command {
        let linker = format!("-Clinker={}", self.compiler.display());
        // The compiler's other specs would put its folder into the program's search path.
        // Nodes tell builds apart by the id.
        let flags = [
            &linker,
            "-Clink-arg=-specs=builtin.specs",
            "-Clink-arg=-Wl,--build-id",
        ];
        let mut cargo = crate::without_lints();
        cargo.args(["build", "--target", &Self::target()]);
        cargo.env(format!("CC_{}", Self::target()), &self.compiler);
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
        cargo
    }

    /// The command line that starts `program` with the old loader and libraries.
    pub(super) fn loading(&self, program: &Path) -> anyhow::Result<[OsString; 4]> {
        let sysroot = output(Command::new(&self.compiler).arg("-print-sysroot"))?;
        let libraries = Path::new(sysroot.trim()).join("lib64");
        // The machine's libgcc may need a newer glibc.
        let libgcc = self.compiler.with_file_name("../lib");
        let path = std::env::join_paths([&libraries, &libgcc])?;
        let loader = libraries.join(format!("ld-2.{MINOR_MAX}.so"));
        Ok([loader.into(), "--library-path".into(), path, program.into()])
    }
}

/// Fails unless the headers of `binary` suit all systems with that glibc.
pub(super) fn check(binary: &Path) -> anyhow::Result<()> {
    let minor = minor(binary)?;
    anyhow::ensure!(
        minor <= MINOR_MAX,
        "{} needs glibc 2.{minor}, and the limit is 2.{MINOR_MAX}",
        binary.display()
    );
    let headers = output(Command::new("readelf").args(["-dn", "--wide"]).arg(binary))?;
    anyhow::ensure!(headers.contains("Build ID"), "it has no build id");
    anyhow::ensure!(!headers.contains("PATH)"), "it names a folder of libraries");
    Ok(())
}

/// The newest version of glibc whose symbols the binary uses.
pub(super) fn minor(binary: &Path) -> anyhow::Result<u32> {
    let headers = output(Command::new("objdump").arg("-p").arg(binary))?;
    let versions = headers.split_whitespace().filter_map(|name| match name {
        // Packed relocations.
        "GLIBC_ABI_DT_RELR" => Some(36),
        _ => name
            .strip_prefix("GLIBC_2.")?
            .split('.')
            .next()?
            .parse()
            .ok(),
    });
    versions.max().context("the binary is not linked to glibc")
}

#[cfg(test)]
mod long {
    use std::fs;

    use super::*;

    /// Threads and `hypot` have newer symbols in newer versions.
    const PROGRAM: &str = r#"fn main() {
        let side = std::hint::black_box(3_f64);
        println!("{}", std::thread::spawn(move || side.hypot(4.0)).join().unwrap());
    }"#;

    #[test]
    fn only_a_build_for_the_old_glibc_passes_and_starts_with_its_loader() {
        let toolchain = Toolchain::install(&crate::root()).unwrap();
        let project = tempfile::tempdir().unwrap();
        let manifest = "package.name = 'small'\nbin = [{ name = 'small', path = 'main.rs' }]";
        fs::write(project.path().join("Cargo.toml"), manifest).unwrap();
        fs::write(project.path().join("main.rs"), PROGRAM).unwrap();
        let mut build = toolchain.build();
        output(build.arg("--target-dir=.").current_dir(&project)).unwrap();
        let start = |program: &Path| {
            let [loader, arguments @ ..] = toolchain.loading(program).unwrap();
            Command::new(loader).args(arguments).output().unwrap()
        };
        let small = project.path().join(Toolchain::target()).join("debug/small");
        check(&small).unwrap();
        assert_eq!(start(&small).stdout, b"5\n");

        let ordinary = std::env::current_exe().unwrap();
        let refusal = check(&ordinary).unwrap_err().to_string();
        assert!(refusal.contains("the limit is 2.28"), "{refusal}");
        let message = String::from_utf8(start(&ordinary).stderr).unwrap();
        assert!(message.contains("GLIBC_2."), "{message}");
    }
}
