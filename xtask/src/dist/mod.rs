//! `cargo xtask dist`: builds the files of a release. `docs/internals/releasing.md` lists them.
//!
//! The same executables and sources give the same archives: entries are sorted, owners are root,
//! and every time stamp is that of the commit, or `SOURCE_DATE_EPOCH`.

mod chart;
mod deb;
mod layout;
mod multiarch;
mod payload;
mod pgo;
mod prerequisites;
#[cfg(feature = "rpm")]
mod rpm;
mod tarball;
mod wheel;

use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::{Args, ValueEnum};
use flate2::Compression;

use self::payload::Payload;
pub use self::prerequisites::debian_packages;
use crate::binary::{self, Kind, Target};
use crate::image::{self, Image};
use crate::notices::Notices;
use crate::publish::Registry;
use crate::tools::{self, Outcome, VERSION, command, output, root, target_dir};

/// The file with the checksums, in the format of `sha256sum`.
pub const CHECKSUMS: &str = "SHA256SUMS";

/// The builds of a release, for each processor.
const KINDS: [Kind; 3] = [Kind::Static, Kind::Kerberos, Kind::Operator];

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Artifact {
    /// The static executable with the scripts, man pages and the manual
    Tarball,
    /// The Debian package, with Kerberos and a systemd unit
    Deb,
    /// The RPM package, with the static executable and a systemd unit
    Rpm,
    /// The static executable and a pytest fixture, for pip
    Wheel,
    /// The production image
    Image,
    /// The production image with Kerberos
    KerberosImage,
    /// The image for Compose files, with a shell and tools
    ComposeImage,
    /// The Helm chart
    Chart,
    /// The third-party licenses and the SBOM of the static executable, without building it
    Notices,
    /// The operator's static executable, for `oxkeeper-operator adopt`
    OperatorTarball,
    /// The operator's image
    OperatorImage,
    /// The operator's Helm chart
    OperatorChart,
    /// The third-party licenses and the SBOM of the operator, without building it
    OperatorNotices,
}

impl Artifact {
    /// The build of the executable that the artifact contains.
    fn kind(self) -> Option<Kind> {
        match self {
            Artifact::Tarball
            | Artifact::Rpm
            | Artifact::Wheel
            | Artifact::Image
            | Artifact::ComposeImage => Some(Kind::Static),
            Artifact::Deb | Artifact::KerberosImage => Some(Kind::Kerberos),
            Artifact::OperatorTarball | Artifact::OperatorImage => Some(Kind::Operator),
            Artifact::Chart
            | Artifact::Notices
            | Artifact::OperatorChart
            | Artifact::OperatorNotices => None,
        }
    }

    /// The image that the artifact is, if it is one.
    fn image(self) -> Option<Image> {
        match self {
            Artifact::Image | Artifact::KerberosImage => Some(Image::Production),
            Artifact::ComposeImage => Some(Image::Compose),
            Artifact::OperatorImage => Some(Image::Operator),
            _ => None,
        }
    }
}

#[derive(Args)]
pub struct DistArgs {
    /// Build only these artifacts [default: all]
    artifacts: Vec<Artifact>,
    /// Cargo's profile for the executables
    #[arg(long, default_value = "dist")]
    profile: String,
    /// Use profile-guided optimization, as releases do. It builds each server twice
    #[arg(long, conflicts_with = "target")]
    pgo: bool,
    /// The processors to build for, such as `amd64,arm64`. If the output directory then has an
    /// image for both, they are also joined under one image index [default: this machine's]
    #[arg(long, value_delimiter = ',')]
    target: Vec<Target>,
    /// Package this static executable instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Package this executable with Kerberos support instead of building one
    #[arg(long, value_name = "FILE")]
    kerberos_binary: Option<PathBuf>,
    /// Package this static executable of the operator instead of building one
    #[arg(long, value_name = "FILE")]
    operator_binary: Option<PathBuf>,
    /// The registry that the charts take their images from, as HOST/NAMESPACE [default: none]
    #[arg(long)]
    registry: Option<Registry>,
    /// Where to write the files [default: target/packages]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl DistArgs {
    fn given(&self, kind: Kind) -> Option<&Path> {
        match kind {
            Kind::Static => self.binary.as_deref(),
            Kind::Kerberos => self.kerberos_binary.as_deref(),
            Kind::Operator => self.operator_binary.as_deref(),
        }
    }
}

/// The default output directory.
pub fn packages() -> PathBuf {
    root().join(target_dir()).join("packages")
}

/// Builds the selected artifacts, and writes the checksums of the output directory.
pub fn run(args: &DistArgs) -> Outcome {
    let targets = if args.target.is_empty() { &[Target::host()?][..] } else { &args.target };
    let artifacts =
        if args.artifacts.is_empty() { Artifact::value_variants() } else { &args.artifacts };
    if targets.len() > 1 && KINDS.iter().any(|kind| args.given(*kind).is_some()) {
        return Err("an executable is for one processor; package each target in its own run".into());
    }
    if artifacts.contains(&Artifact::Rpm) && !cfg!(feature = "rpm") {
        return rerun_with_rpm_feature();
    }
    for target in targets {
        prerequisites::install(artifacts, args, *target)?;
    }
    let out = std::path::absolute(args.out.clone().unwrap_or_else(packages))?;
    fs::create_dir_all(&out)?;

    for target in targets {
        write_for_target(args, artifacts, *target, &out)?;
    }
    for artifact in artifacts {
        if let Some((image, kind)) = artifact.image().zip(artifact.kind()) {
            multiarch::write(&out, image, kind)?;
        }
        match artifact {
            Artifact::Chart => write_chart(args, &out, Kind::Static)?,
            Artifact::OperatorChart => write_chart(args, &out, Kind::Operator)?,
            _ => {}
        }
    }
    write_checksums(&out)?;
    println!("The files are in {}.", out.display());
    Ok(())
}

/// Writes those of the artifacts that depend on the processor.
fn write_for_target(
    args: &DistArgs,
    artifacts: &[Artifact],
    target: Target,
    out: &Path,
) -> Outcome {
    for kind in KINDS {
        let mut wanted = artifacts.iter().filter(|one| one.kind() == Some(kind)).peekable();
        if wanted.peek().is_none() {
            continue;
        }
        let payload = prepare(args, kind, target, out)?;
        for artifact in wanted {
            let (name, bytes) = match artifact {
                Artifact::Tarball => tarball::build(&payload, Compression::best())?,
                Artifact::Deb => deb::build(&payload)?,
                #[cfg(feature = "rpm")]
                Artifact::Rpm => rpm::build(&payload)?,
                Artifact::Wheel => wheel::build(&payload)?,
                Artifact::OperatorTarball => tarball::operator(&payload)?,
                _ => {
                    let image = artifact.image().ok_or("this artifact has no executable")?;
                    let archive = image::released(image, &payload.unstripped, kind, target)?;
                    let name = image_name(image, kind, target.machine());
                    (name, tools::gzip(&archive, Compression::default())?)
                }
            };
            write(out, &name, &bytes)?;
        }
    }
    for (kind, notices) in
        [(Kind::Static, Artifact::Notices), (Kind::Operator, Artifact::OperatorNotices)]
    {
        let is_built = artifacts.iter().any(|artifact| artifact.kind() == Some(kind));
        if artifacts.contains(&notices) && !is_built {
            write_notices(out, &stem(kind, target.machine()), &Notices::collect(kind, target)?)?;
        }
    }
    Ok(())
}

fn write_chart(args: &DistArgs, out: &Path, kind: Kind) -> Outcome {
    let (name, bytes) = chart::build(kind.program(), args.registry.as_ref())?;
    write(out, &name, &bytes)
}

/// Compiles xtask with the library that writes the rpm, and runs the same command line with it.
fn rerun_with_rpm_feature() -> Outcome {
    let run = ["run", "--quiet", "--profile=quick", "--package=xtask", "--features=rpm", "--"];
    // The arguments may contain relative paths.
    tools::run(tools::cargo(&run).args(env::args_os().skip(1)).current_dir(env::current_dir()?))
}

/// Builds the tarball around a static server, beside the images for the tests.
pub fn build_for_tests(server: &Path) -> Outcome {
    let payload = Payload::new(server, Kind::Static, Target::host()?, None)?;
    let (name, bytes) = tarball::build(&payload, Compression::none())?;
    fs::create_dir_all(image::images())?;
    Ok(fs::write(image::images().join(name), bytes)?)
}

/// Builds the executable unless one is given, and writes its symbols and notices into `out`.
fn prepare(args: &DistArgs, kind: Kind, target: Target, out: &Path) -> Outcome<Payload> {
    let executable = match args.given(kind) {
        Some(file) => std::path::absolute(file)?,
        None if args.pgo && kind != Kind::Operator => pgo::build(kind, &args.profile)?,
        None => binary::build(kind, target, &args.profile)?,
    };
    binary::check(&executable, kind, target)?;
    let stem = stem(kind, target.machine());
    let symbols = format!("{stem}.debug");
    let options = ["--only-keep-debug", "--compress-debug-sections=zlib"];
    write(out, &symbols, &binary::objcopy(&executable, target, &options)?)?;
    let payload = Payload::new(&executable, kind, target, Some(&out.join(symbols)))?;
    write_notices(out, &stem, &payload.notices)?;
    Ok(payload)
}

/// The beginning of the names of the files that belong to one build of the executable.
fn stem(kind: Kind, machine: &str) -> String {
    format!("{}-{VERSION}{}-linux-{machine}", kind.program(), kind.suffix())
}

/// The name of an image's archive. `machine` is a processor, or `multiarch`.
pub fn image_name(image: Image, kind: Kind, machine: &str) -> String {
    format!("{}{}.image.tar.gz", stem(kind, machine), image.suffix())
}

fn write_notices(out: &Path, stem: &str, notices: &Notices) -> Outcome {
    write(out, &format!("{stem}.licenses.txt"), notices.licenses.as_bytes())?;
    write(out, &format!("{stem}.cdx.json"), notices.sbom.as_bytes())
}

fn write(out: &Path, name: &str, bytes: &[u8]) -> Outcome {
    let path = out.join(name);
    fs::write(&path, bytes).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    println!("{:>12}  {name}", bytes.len());
    Ok(())
}

/// Writes the checksums of the output directory.
pub fn write_checksums(out: &Path) -> Outcome {
    write(out, CHECKSUMS, checksums(out)?.as_bytes())
}

/// Unpacks the server from the tarball in `packages`, or with Kerberos from the deb, and returns
/// its path.
pub fn unpack_server(packages: &Path, kind: Kind, target: Target) -> Outcome<PathBuf> {
    let stem = stem(kind, target.machine());
    let directory = root().join(target_dir()).join("unpacked").join(&stem);
    fs::create_dir_all(&directory)?;
    if kind == Kind::Kerberos {
        let deb = packages.join(format!("oxkeeper_{VERSION}_{}.deb", target.architecture()));
        output(command("dpkg-deb", &["--extract"]).arg(deb).arg(&directory))?;
        return Ok(directory.join("usr/bin/oxkeeper"));
    }
    let mut tar = command("tar", &["--extract", "--strip-components=1", "--file"]);
    output(tar.arg(packages.join(format!("{stem}.tar.gz"))).current_dir(&directory))?;
    Ok(directory.join("bin/oxkeeper"))
}

/// The checksums of this version's files in `out`, including those of earlier runs, so that the
/// files for several platforms can be collected in one directory.
fn checksums(out: &Path) -> Outcome<String> {
    let starts =
        ["oxkeeper-", "oxkeeper_", "oxkeeper-operator-"].map(|name| format!("{name}{VERSION}"));
    let mut lines = String::new();
    for name in tools::files_below(out)? {
        if !name.contains('/') && starts.iter().any(|start| name.starts_with(start)) {
            let digest = tools::sha256(&tools::read(&out.join(&name))?);
            lines.push_str(&format!("{digest}  {name}\n"));
        }
    }
    Ok(lines)
}

/// Reads a file in `packaging/`, and fills in its `@NAME@` placeholders.
fn template(file: &str, values: &[(&str, &str)]) -> Outcome<String> {
    let text = tools::read_text(&root().join("packaging").join(file))?;
    let values = values.iter().chain(&[("VERSION", VERSION)]);
    Ok(values.fold(text, |text, (name, value)| text.replace(&format!("@{name}@"), value)))
}

/// The packages' maintainer: `DEBFULLNAME` and `DEBEMAIL`, or else the last commit's committer.
fn maintainer() -> Outcome<String> {
    if let (Ok(name), Ok(address)) = (env::var("DEBFULLNAME"), env::var("DEBEMAIL")) {
        return Ok(format!("{name} <{address}>"));
    }
    let committer = output(&mut command("git", &["log", "-1", "--format=%cn <%ce>"]))
        .map_err(|why| format!("{why}; name the maintainer in DEBFULLNAME and DEBEMAIL"))?;
    Ok(committer.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_cover_the_files_of_this_version_only() {
        let out = tempfile::tempdir().unwrap();
        let ours = format!("oxkeeper-{VERSION}.tgz");
        let operator = format!("oxkeeper-operator-{VERSION}.tgz");
        for name in [ours.as_str(), &operator, "oxkeeper-0.0.1.tgz", CHECKSUMS] {
            fs::write(out.path().join(name), "abc").unwrap();
        }
        let digest = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(
            checksums(out.path()).unwrap(),
            format!("{digest}  {ours}\n{digest}  {operator}\n")
        );
    }

    #[test]
    fn the_chart_and_the_manifests_have_the_version_of_the_workspace() {
        for (file, before) in [
            ("helm/oxkeeper/Chart.yaml", "\nversion: "),
            ("helm/oxkeeper/Chart.yaml", "\nappVersion: "),
            ("helm/oxkeeper-operator/Chart.yaml", "\nversion: "),
            ("helm/oxkeeper-operator/Chart.yaml", "\nappVersion: "),
            ("kubernetes/migrate_there_and_back", "\"oxkeeper:"),
            ("kubernetes/production/base/kustomization.yaml", "newTag: "),
            ("kubernetes/production/base/statefulset.yaml", "image: oxkeeper:"),
        ] {
            let text = tools::read_text(&root().join("deploy").join(file)).unwrap();
            assert!(text.contains(&format!("{before}{VERSION}")), "{file}");
        }
    }
}
