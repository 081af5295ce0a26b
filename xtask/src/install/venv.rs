//! The virtual environment of the Python tests. Creating it needs no root.

use std::path::PathBuf;
use std::process::Command;

use super::{once, python};
use crate::tools::{self, Failure, Outcome, command, compat_cache, read_text, root};

const PYTHON: &str = "python3";
/// Prints the version. It fails in an interpreter that is too old, or that cannot put pip into a
/// virtual environment.
const PROBE: &str =
    "import ensurepip, sys, venv; print(sys.version); sys.exit(sys.version_info < (3, 15))";
const NO_PYTHON: &str = "the tests need Python 3.15 or later as `python3` on the path, with its \
                         modules venv and ensurepip";

/// The version of the Python from which the environment is created.
///
/// # Errors
///
/// Says what the tests need if the Python on the path is not usable.
pub fn interpreter() -> Outcome<String> {
    version_of(PYTHON)
}

fn version_of(python: &str) -> Outcome<String> {
    tools::output(&mut command(python, &["-c", PROBE])).map_err(|_| Failure::from(NO_PYTHON))
}

/// Creates the environment if it is missing or has another Python, and installs
/// `compat/requirements.txt` into it.
pub fn python_packages() -> Outcome {
    once(&directory().join("interpreter.txt"), &interpreter()?, || {
        tools::run(command(PYTHON, &["-m", "venv", "--clear"]).arg(directory()))
    })?;
    let wanted = read_text(&root().join("compat/requirements.txt"))?;
    once(&directory().join("installed.txt"), &wanted, || {
        tools::run(pip_install().args(["-r", "compat/requirements.txt"]))
    })
}

/// Adds one package to the environment, which must exist.
pub fn add(name: &str, version: &str) -> Outcome {
    let release = format!("{name}=={version}");
    once(&directory().join(format!("{name}.txt")), &release, || {
        tools::run(pip_install().arg(&release))
    })
}

/// `pip install` in the environment, without a package.
pub fn pip_install() -> Command {
    command(python(), &["-m", "pip", "install", "-q", "--disable-pip-version-check"])
}

fn directory() -> PathBuf {
    compat_cache().join("venv")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_python_is_refused_with_the_version_that_is_needed() {
        for python in ["/nonexistent/python3", "false"] {
            assert!(version_of(python).unwrap_err().0.contains("Python 3.15"));
        }
    }
}
