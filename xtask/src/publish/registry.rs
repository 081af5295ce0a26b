//! Pushes the images with skopeo and the charts with Helm.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::str::FromStr;
use std::{env, net};

use crate::binary::{Kind, Target};
use crate::image::Image;
use crate::tools::{self, Failure, Outcome, VERSION, command};
use crate::{dist, install};

/// The images of a release.
pub const IMAGES: [(Image, Kind); 4] = [
    (Image::Production, Kind::Static),
    (Image::Production, Kind::Kerberos),
    (Image::Compose, Kind::Static),
    (Image::Operator, Kind::Operator),
];
/// The programs that have a chart.
const CHARTS: [Kind; 2] = [Kind::Static, Kind::Operator];

/// A container registry with a namespace, as `HOST/NAMESPACE`.
#[derive(Clone)]
pub struct Registry(String);

impl FromStr for Registry {
    type Err = String;

    fn from_str(text: &str) -> Result<Registry, String> {
        let is_part = |part: &str| {
            !part.is_empty()
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        };
        if !text.contains('/') || !text.split('/').all(is_part) {
            return Err("a registry has the form HOST/NAMESPACE, without a scheme".to_owned());
        }
        // The name of an image has no capitals, but that of a repository's owner may.
        Ok(Registry(text.to_ascii_lowercase()))
    }
}

impl Registry {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn host(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }

    /// A registry on loopback is reached without TLS, as Docker does.
    pub fn is_on_loopback(&self) -> bool {
        self.host().parse().is_ok_and(|address: net::SocketAddr| address.ip().is_loopback())
    }

    /// Pushes the images for `target`, or for both processors, and then the charts that use them.
    /// It pushes nothing unless all of them are among the `verified` files.
    ///
    /// A dry run logs in, and lets skopeo and Helm read each file instead of pushing it.
    pub fn push(
        &self,
        packages: &Path,
        verified: &[String],
        target: Option<Target>,
        dry_run: bool,
    ) -> Outcome {
        let machine = target.map_or("multiarch", Target::machine);
        let images = IMAGES.map(|(image, kind)| dist::image_name(image, kind, machine));
        let charts = CHARTS.map(|kind| format!("{}-{VERSION}.tgz", kind.program()));
        if let Some(name) = images.iter().chain(&charts).find(|name| !verified.contains(name)) {
            return Err(Failure(format!("{name} is not among the files of the release")));
        }
        dist::debian_packages(&["skopeo"])?;
        install_helm()?;
        let logins = tempfile::tempdir()?;
        let tool = |program: &str, args: &[&str], plain_http: &str| {
            let mut tool = command(program, args);
            tool.env("PATH", install::search_path()).current_dir(packages);
            tool.env("REGISTRY_AUTH_FILE", logins.path().join("skopeo.json"));
            tool.env("HELM_REGISTRY_CONFIG", logins.path().join("helm.json"));
            tool.args(self.is_on_loopback().then_some(plain_http));
            tool
        };
        self.log_in(tool("skopeo", &["login"], "--tls-verify=false"), logins.path())?;
        self.log_in(tool("helm", &["registry", "login"], "--plain-http"), logins.path())?;

        for ((image, kind), file) in IMAGES.into_iter().zip(images) {
            let tag = format!("{VERSION}{}{}", kind.suffix(), image.suffix());
            let from = format!("oci-archive:{file}");
            let mut to = format!("docker://{}/{}:{tag}", self.0, kind.program());
            let unpacked = tempfile::tempdir()?;
            if dry_run {
                println!("Dry run: {file} is not pushed to {to}.");
                to = format!("oci:{}", unpacked.path().display());
            }
            let copy = ["copy", "--quiet", "--all", "--retry-times=3", &from, &to];
            tools::run(&mut tool("skopeo", &copy, "--dest-tls-verify=false"))?;
        }
        let to = format!("oci://{}/charts", self.0);
        for file in &charts {
            let args = if dry_run {
                println!("Dry run: {file} is not pushed to {to}.");
                ["show", "chart", file]
            } else {
                ["push", file, &to]
            };
            tools::run(&mut tool("helm", &args, "--plain-http"))?;
        }
        Ok(())
    }

    /// Runs a login command, if there is a password. It is passed on standard input, where other
    /// processes and the log cannot see it.
    fn log_in(&self, mut login: Command, private: &Path) -> Outcome {
        let Ok(password) = env::var("REGISTRY_PASSWORD") else { return Ok(()) };
        let user = env::var("REGISTRY_USER").map_err(|_| "REGISTRY_USER is not set")?;
        let file = private.join("password");
        fs::write(&file, password)?;
        login.args(["--username", &user, "--password-stdin", self.host()]);
        tools::run(login.stdin(File::open(file)?))
    }
}

/// Installs Helm, unless it is on the path.
///
/// # Errors
///
/// Helm cannot be installed. The tests would skip it, but images without charts are no release.
fn install_helm() -> Outcome {
    install::kubernetes_tools()?;
    if tools::on_path("helm") || tools::compat_cache().join("bin/helm").exists() {
        return Ok(());
    }
    Err("cannot install Helm; put helm, micromamba or go on the path".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_registry_on_loopback_is_reached_without_tls() {
        let registry = |text: &str| text.parse::<Registry>().unwrap();
        assert!(registry("127.0.0.1:5000/a").is_on_loopback());
        assert!(!registry("127.0.0.1.invalid:5000/a").is_on_loopback());
        assert_eq!(registry("registry.invalid/Owner").as_str(), "registry.invalid/owner");
        for wrong in ["registry.invalid", "registry.invalid/", "https://a.invalid/b", "a/b c"] {
            assert!(wrong.parse::<Registry>().is_err(), "{wrong}");
        }
    }
}
