//! Chromium, and the tools that drive and examine the web console in it.

use std::path::Path;
use std::{env, fs};

use super::{debian, once, venv};
use crate::tools::{self, Outcome, command, compat_cache, on_path};

const PLAYWRIGHT: &str = "1.66.1";
/// The version is fixed, so that the findings do not change by themselves.
const AXE_CORE: &str = "4.14.2";

/// Installs Chromium from Debian, Playwright from PyPI and axe-core from the npm registry.
///
/// Playwright downloads no browser of its own. `$CHROMIUM` names one to use instead of Debian's.
pub fn browser() -> Outcome {
    if env::var_os("CHROMIUM").is_none() && !on_path("chromium") {
        debian::install(&["chromium"])?;
    }
    venv::add("playwright", PLAYWRIGHT)?;
    axe_core()
}

/// Installs the font of the manual's images.
pub fn screenshot_font() -> Outcome {
    match Path::new("/usr/share/doc/fonts-inter").exists() {
        true => Ok(()),
        false => debian::install(&["fonts-inter"]),
    }
}

/// Unpacks the one file that the tests need, without running any script of the package.
fn axe_core() -> Outcome {
    let directory = compat_cache().join("axe-core");
    once(&directory.join("installed.txt"), AXE_CORE, || {
        if !on_path("npm") {
            debian::install(&["npm"])?;
        }
        fs::create_dir_all(&directory)?;
        let (package, archive) =
            (format!("axe-core@{AXE_CORE}"), format!("axe-core-{AXE_CORE}.tgz"));
        let pack = ["pack", "--silent", "--ignore-scripts", &package];
        tools::run(command("npm", &pack).current_dir(&directory))?;
        let unpack = ["-xzf", &archive, "--strip-components=1", "package/axe.min.js"];
        tools::run(command("tar", &unpack).current_dir(&directory))
    })
}
