//! Long tests, which the gate leaves to the rotation.

use tokio::net::{TcpStream, UnixListener};
use watershed_test_support::r2::R2;
use watershed_test_support::servers::seaweed::WRITER;

use super::*;

#[test]
fn examples_in_the_help_run() {
    let section = |arguments: &[&str], title: &str| -> Vec<String> {
        let output = Command::new(watershed_tests::binary())
            .args(arguments)
            .output()
            .unwrap();
        let help = String::from_utf8(output.stdout).unwrap();
        let lines = help.lines().skip_while(|line| *line != title).skip(1);
        lines
            .take_while(|line| line.starts_with("  "))
            .map(|line| line.trim().to_owned())
            .collect()
    };
    let commands = section(&["--help"], "Commands:");
    let names = commands.iter().filter_map(|line| line.split(' ').next());
    assert_all_run(
        names
            .chain(["--help"])
            .map(|name| section(&[name, "--help"], "Examples:").join("\n")),
    );
}

/// Runs every indented line as it is written, and after each step its check in `production.sh`.
#[tokio::test(flavor = "multi_thread")]
async fn production_on_r2_works_word_for_word() {
    let page = std::fs::read_to_string(Path::new(ROOT).join(PRODUCTION)).unwrap();
    let mut script = String::new();
    for (step, text) in page.split("\n## ").enumerate() {
        for line in text.lines().filter_map(|line| line.strip_prefix("    ")) {
            script += &format!("{line}\n");
        }
        script += &format!("check_step {step}\n");
    }

    // The hosts have a network of their own, which only a socket file leads out of.
    let (r2, dir) = (R2::start().await, tempfile::tempdir().unwrap());
    let (bucket, socket) = (r2.bucket.address, dir.path().join("r2"));
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move {
        while let Ok((mut inside, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut outside = TcpStream::connect(bucket).await?;
                tokio::io::copy_bidirectional(&mut inside, &mut outside).await
            });
        }
    });

    let setup = format!(
        "production.sh '{}' {} {}",
        socket.display(),
        WRITER.0,
        WRITER.1
    );
    let output = tokio::task::block_in_place(|| run_after(&setup, &script)).unwrap();
    assert!(output.ends_with("step 6 holds\n"), "{output}");
}
