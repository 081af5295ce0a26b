//! `cargo xtask image`: container images (docs/spec/kubernetes.md 3) as archives, without an engine or a registry.
//!
//! The same sources, packages and compiler give the same bytes: entries are sorted, owners are numbers, and every time
//! is that of the commit, or `SOURCE_DATE_EPOCH`.

mod archive;
mod contents;
pub mod debian;
mod index;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;

use self::archive::{Archive, Parts};
use self::contents::Contents;
pub use self::contents::Image;
pub use self::index::join;
use crate::binary::{self, Kind, Target};
use crate::notices::Notices;
use crate::tools::{self, Failure, Outcome, VERSION, command, output, root, target_dir};
use crate::tree::Node;

/// The libraries of MIT Kerberos; apt adds what they need. Debian has them for dynamic binaries only.
const KERBEROS: &str = "libgssapi-krb5-2";

/// Where it notes the tickets that it has seen: in a folder that a pod can write to.
const REPLAYS: &str = "KRB5RCACHEDIR=/tmp";

/// What of Debian is in an image.
const PACKAGES: &str = "/usr/share/oxkeeper/packages.txt";

/// Images keep the names of functions for the backtrace of a panic, because a symbol file cannot
/// be added to a running container.
const KEEP_FUNCTION_NAMES: &str = "--strip-debug";

#[derive(Args)]
pub struct ImageArgs {
    /// Which image
    image: Image,
    /// With Kerberos: a dynamic binary, and Debian's libraries for it
    #[arg(long)]
    kerberos: bool,
    /// The processor to build for [default: this machine's]
    #[arg(long)]
    target: Option<Target>,
    /// Where to write the archive; by default target/images, or its folder for another processor
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Cargo's profile for the binary
    #[arg(long, default_value = "dist")]
    profile: String,
    /// Package this executable instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// Builds the executable and one image, and prints the image's packages and sizes.
pub fn run(args: &ImageArgs) -> Outcome {
    let host = Target::host()?;
    let target = args.target.unwrap_or(host);
    // The tests expect this machine's images in `images`.
    let default = if target == host { images() } else { images().join(target.architecture()) };
    let directory = args.out.clone().unwrap_or(default);
    let kind = match (args.image, args.kerberos) {
        (Image::Operator, true) => return Err("the operator has no build with Kerberos".into()),
        (Image::Operator, false) => Kind::Operator,
        (_, true) => Kind::Kerberos,
        (_, false) => Kind::Static,
    };
    crate::cross::install_tools(target)?;
    let executable = match &args.binary {
        Some(file) => std::path::absolute(file)?,
        None => binary::build(kind, target, &args.profile)?,
    };
    binary::check(&executable, kind, target)?;
    let inputs = Inputs::new(&executable, kind, target, KEEP_FUNCTION_NAMES)?;
    inputs.write(args.image, &directory, true)
}

/// Builds the images of the server and the tarball around a static server, where the tests look for them.
pub fn build_for_tests(server: &Path) -> Outcome {
    let target = Target::host()?;
    binary::check(server, Kind::Static, target)?;
    // Unoptimized code has many symbols, and the tests would copy them into every container.
    let inputs = Inputs::new(server, Kind::Static, target, "--strip-all")?;
    for image in [Image::Production, Image::Tutorial, Image::Compose] {
        inputs.write(image, &images(), false)?;
    }
    crate::dist::build_for_tests(server)
}

/// Returns the archive of an image of a release.
pub fn released(image: Image, executable: &Path, kind: Kind, target: Target) -> Outcome<Vec<u8>> {
    let inputs = Inputs::new(executable, kind, target, KEEP_FUNCTION_NAMES)?;
    Ok(inputs.archive(image, false)?.bytes)
}

/// Downloads the Debian packages that an image contains, and returns their files.
pub fn debian_files(image: Image, kind: Kind, target: Target) -> Outcome<Vec<PathBuf>> {
    let wanted = contents_of(image, kind)?.packages;
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    Ok(debian::tree(&wanted, target)?.1.into_iter().map(|package| package.file).collect())
}

fn contents_of(image: Image, kind: Kind) -> Outcome<Contents> {
    let mut contents = Contents::read(&table(), image)?;
    if kind == Kind::Kerberos {
        contents.packages.push(KERBEROS.to_owned());
        contents.env.push(REPLAYS.to_owned());
    }
    Ok(contents)
}

/// Where archives are written.
pub fn images() -> PathBuf {
    target_dir().join("images")
}

/// The parts that all images with one executable share.
struct Inputs {
    kind: Kind,
    target: Target,
    binary: Vec<u8>,
    /// The files that the table calls `generated`, by name.
    generated: [(&'static str, Vec<u8>); 4],
}

impl Inputs {
    /// `strip` is the option of `objcopy` that removes symbols from the executable.
    fn new(executable: &Path, kind: Kind, target: Target, strip: &str) -> Outcome<Inputs> {
        let notices = Notices::collect(kind, target)?;
        let (certificates, copyright) = debian::ca_bundle(&root().join(images()).join("debian"))?;
        let generated = [
            ("THIRD-PARTY-LICENSES.txt", notices.licenses.into_bytes()),
            ("sbom.cdx.json", notices.sbom.into_bytes()),
            ("ca-certificates.crt", certificates),
            ("ca-certificates.copyright", copyright),
        ];
        Ok(Inputs {
            kind,
            target,
            binary: binary::objcopy(executable, target, &[strip])?,
            generated,
        })
    }

    fn tag(&self, image: Image) -> String {
        let tag = if image == Image::Tutorial { "tutorial" } else { VERSION };
        format!("{tag}{}{}", self.kind.suffix(), image.suffix())
    }

    fn write(&self, image: Image, directory: &Path, describe: bool) -> Outcome {
        let Archive { bytes, id, digest } = self.archive(image, describe)?;
        let (program, tag) = (self.kind.program(), self.tag(image));
        fs::create_dir_all(directory)?;
        let path = directory.join(format!("{program}-{tag}.tar"));
        fs::write(&path, bytes).map_err(|error| Failure(format!("{}: {error}", path.display())))?;
        if describe {
            println!("image    {program}:{tag}\nid       {id}\ndigest   {digest}");
            println!("written  {}", path.display());
        }
        Ok(())
    }

    /// With `describe`, also prints the image's packages and the sizes of its layers.
    fn archive(&self, image: Image, describe: bool) -> Outcome<Archive> {
        let time = tools::source_time()?;
        let contents = contents_of(image, self.kind)?;
        let mut own = contents.tree(&table(), &self.binary, &self.generated)?;
        let mut layers = Vec::new();
        if !contents.packages.is_empty() {
            let (mut base, packages) = debian::tree(&contents.packages, self.target)?;
            base.retain(|path| !debian::is_trimmed(path));
            let list = debian::list(&packages);
            if describe {
                print!("{list}");
            }
            own.insert(PACKAGES, Node::file(0o644, list.into_bytes()))?;
            layers.push(("Debian packages", base.tar(time)?));
        }
        layers.push((self.kind.program(), own.tar(time)?));
        if describe {
            print_sizes(&layers)?;
        }
        archive::write(Parts {
            name: &format!("{}:{}", self.kind.program(), self.tag(image)),
            version: VERSION,
            architecture: self.target.architecture(),
            revision: revision().as_deref(),
            time,
            contents: &contents,
            layers,
        })
    }
}

/// Prints the size of each layer, unpacked and as a registry sends it.
fn print_sizes(layers: &[(&str, Vec<u8>)]) -> Outcome {
    println!("{:<20} {:>14} {:>14}", "layer", "bytes", "gzip");
    let mut total = (0, 0);
    for (name, bytes) in layers {
        let compressed = tools::gzip(bytes, Compression::default())?.len();
        println!("{name:<20} {:>14} {compressed:>14}", bytes.len());
        total = (total.0 + bytes.len(), total.1 + compressed);
    }
    println!("{:<20} {:>14} {:>14}", "total", total.0, total.1);
    Ok(())
}

/// Folder of the image's sources.
fn deploy() -> PathBuf {
    root().join("deploy/image")
}

fn table() -> PathBuf {
    deploy().join("contents")
}

fn revision() -> Option<String> {
    let said = output(&mut command("git", &["rev-parse", "HEAD"])).ok()?;
    Some(said.trim().to_owned())
}
