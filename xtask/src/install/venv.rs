//! The virtual environment of the Python tests. Creating it needs no root.

use std::fs;
use std::path::PathBuf;

use super::{once, python};
use crate::tools::{self, Failure, Outcome, command, compat_cache, read_text, root};

/// The preferred interpreter, because Debian's python3-kerberos is compiled for it.
const SYSTEM_PYTHON: &str = "/usr/bin/python3";
/// Fails in an interpreter that is too old, or that cannot put pip into a virtual environment.
const PROBE: &str = "import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 11))";
const NO_PYTHON: &str = "the tests need Python 3.11 or later with its modules venv and ensurepip; \
                         on Debian and Ubuntu, install the package python3-venv";

/// Finds the Python from which the environment is created.
///
/// # Errors
///
/// Names the package to install if neither the system's Python nor that on the path is usable.
pub fn interpreter() -> Outcome<&'static str> {
    first_usable(&[SYSTEM_PYTHON, "python3"])
}

fn first_usable<'a>(candidates: &[&'a str]) -> Outcome<&'a str> {
    let is_usable = |python: &&str| {
        command(python, &["-c", PROBE]).output().is_ok_and(|probe| probe.status.success())
    };
    candidates.iter().copied().find(is_usable).ok_or_else(|| Failure::from(NO_PYTHON))
}

/// Creates the environment if it is missing, and installs `compat/requirements.txt` into it.
pub fn python_packages() -> Outcome {
    let interpreter = interpreter()?;
    // The environment is replaced when the system's Python becomes usable.
    let stamp = directory().join("interpreter.txt");
    let created_by = fs::read_to_string(&stamp).unwrap_or_else(|_| SYSTEM_PYTHON.to_owned());
    if created_by != interpreter || !directory().join("bin/pip").exists() {
        tools::run(command(interpreter, &["-m", "venv", "--clear"]).arg(directory()))?;
        fs::write(stamp, interpreter)?;
    }
    let wanted = read_text(&root().join("compat/requirements.txt"))?;
    once(&directory().join("installed.txt"), &wanted, || {
        let pip = ["-m", "pip", "install", "-q", "--disable-pip-version-check", "-r"];
        tools::run(command(python(), &pip).arg("compat/requirements.txt"))
    })
}

fn directory() -> PathBuf {
    compat_cache().join("venv")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_python_is_passed_over_and_the_package_is_named() {
        assert_eq!(first_usable(&["/nonexistent/python3", "false", "true"]).unwrap(), "true");
        assert!(first_usable(&["false"]).unwrap_err().0.contains("python3-venv"));
    }
}
