//! A fail point at which servers wait until the test lets them go on.

use tempfile::NamedTempFile;

/// Servers with its setting wait for as long as it exists.
pub struct Hold {
    _file: NamedTempFile,
    fail_point: &'static str,
}

impl Hold {
    #[must_use]
    pub fn at(fail_point: &str) -> Self {
        let file = NamedTempFile::new().expect("creates a file");
        Self {
            fail_point: format!("{fail_point}=return({})", file.path().display()).leak(),
            _file: file,
        }
    }

    #[must_use]
    pub fn setting(&self) -> (&'static str, &'static str) {
        ("FAILPOINTS", self.fail_point)
    }
}
