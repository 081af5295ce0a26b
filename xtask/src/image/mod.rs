//! `cargo xtask image`: container images (docs/spec/kubernetes.md 3) as archives, without an engine or a registry.
//!
//! The same sources, packages and compiler give the same bytes: entries are sorted, owners are numbers, and every time
//! is that of the commit, or `SOURCE_DATE_EPOCH`.

mod archive;
mod binary;
mod contents;
mod debian;
mod tree;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;

use self::archive::{Archive, Parts};
use self::binary::{Kind, SERVER};
use self::contents::{Contents, Image};
use self::tree::Node;
use crate::tools::{Failure, Outcome, command, output, root, target_dir};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The libraries of MIT Kerberos; apt adds what they need. Debian has them for dynamic binaries only.
const KERBEROS: &str = "libgssapi-krb5-2";

/// Where it notes the tickets that it has seen: in a folder that a pod can write to.
const REPLAYS: &str = "KRB5RCACHEDIR=/tmp";

/// What of Debian is in an image.
const PACKAGES: &str = "/usr/share/oxkeeper/packages.txt";

#[derive(Args)]
pub struct ImageArgs {
    /// Which image
    image: Image,
    /// With Kerberos: a dynamic binary, and Debian's libraries for it
    #[arg(long)]
    kerberos: bool,
    /// Where to write the archive; by default `images` in the target directory
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Cargo's profile for the binary
    #[arg(long, default_value = "dist")]
    profile: String,
}

/// The chore.
pub fn run(args: &ImageArgs) -> Outcome {
    let directory = args.out.clone().unwrap_or_else(images);
    let kind = if args.kerberos { Kind::Kerberos } else { Kind::Static };
    let server = binary::build(SERVER, kind, &args.profile)?;
    build(args.image, kind, &server, &directory, true)
}

/// Builds both images around a static server, in the directory where the tests look for them.
pub fn build_for_tests(server: &Path) -> Outcome {
    binary::check(server, Kind::Static)?;
    // The symbols of unoptimized code alone would push the image over the size that is tested.
    let stripped = server.with_extension("stripped");
    output(command("strip", &["-o"]).arg(&stripped).arg(server))?;
    build(Image::Production, Kind::Static, &stripped, &images(), false)?;
    build(Image::Tutorial, Kind::Static, &stripped, &images(), false)
}

/// Where archives are written.
pub fn images() -> PathBuf {
    target_dir().join("images")
}

/// Writes the archive of an image. With `describe`, also prints its packages and its sizes, for
/// which each layer is compressed.
fn build(image: Image, kind: Kind, server: &Path, directory: &Path, describe: bool) -> Outcome {
    let time = time()?;
    let mut contents = Contents::read(&table(), image)?;
    let kerberos = kind == Kind::Kerberos;
    let binary = fs::read(server)?;
    if kerberos {
        contents.packages.push(KERBEROS.to_owned());
        contents.env.push(REPLAYS.to_owned());
    }
    let mut own = contents.tree(&table(), &binary)?;
    let mut layers = Vec::new();
    if !contents.packages.is_empty() {
        let (base, packages) = debian::tree(&contents.packages, &images().join("debian"))?;
        let list = debian::list(&packages);
        if describe {
            print!("{list}");
        }
        own.insert(PACKAGES, Node::file(0o644, list.into_bytes()))?;
        layers.push(("Debian packages", base));
    }
    layers.push(("oxkeeper", own));

    let revision = revision();
    let tag = if image == Image::Tutorial { "tutorial" } else { VERSION };
    let more = if kerberos { "-kerberos" } else { "" };
    let mut parts = Parts {
        name: &format!("oxkeeper:{tag}{more}"),
        version: VERSION,
        revision: revision.as_deref(),
        time,
        contents: &contents,
        layers: Vec::new(),
    };
    let mut sizes = Vec::new();
    for (kind, tree) in layers {
        let mut bytes = Vec::new();
        tree.write(&mut bytes, time)?;
        if describe {
            sizes.push((kind, bytes.len() as u64, archive::compressed_size(&bytes)?));
        }
        parts.layers.push((kind, bytes));
    }
    let name = parts.name.to_owned();
    let Archive { bytes, id, digest } = archive::write(parts)?;
    fs::create_dir_all(directory)?;
    let path = directory.join(format!("{}.tar", name.replace(':', "-")));
    fs::write(&path, bytes).map_err(|error| Failure(format!("{}: {error}", path.display())))?;
    if !describe {
        return Ok(());
    }

    println!("image    {name}\nid       {id}\ndigest   {digest}");
    println!("{:<20} {:>14} {:>14}", "layer", "bytes", "gzip");
    let mut total = (0, 0);
    for (kind, plain, compressed) in sizes {
        println!("{kind:<20} {plain:>14} {compressed:>14}");
        total = (total.0 + plain, total.1 + compressed);
    }
    println!("{:<20} {:>14} {:>14}", "total", total.0, total.1);
    println!("written  {}", path.display());
    Ok(())
}

/// Folder of the image's sources.
fn deploy() -> PathBuf {
    root().join("deploy/image")
}

fn table() -> PathBuf {
    deploy().join("contents")
}

/// Time of everything in the image, in seconds of 1970: `SOURCE_DATE_EPOCH`, or that of the commit.
fn time() -> Outcome<u64> {
    let (said, by) = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(time) => (time, "SOURCE_DATE_EPOCH"),
        Err(_) => {
            let log = output(&mut command("git", &["log", "-1", "--format=%ct"]));
            (log.map_err(|Failure(why)| format!("{why}; set SOURCE_DATE_EPOCH"))?, "the commit")
        }
    };
    said.trim()
        .parse()
        .map_err(|_| Failure(format!("{by} says {said:?}, which is no time in seconds")))
}

fn revision() -> Option<String> {
    let said = output(&mut command("git", &["rev-parse", "HEAD"])).ok()?;
    Some(said.trim().to_owned())
}
