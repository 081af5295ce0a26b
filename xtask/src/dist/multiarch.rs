//! The image archives for both processors. They are made from the files in the output directory,
//! so the two images may come from different runs or machines.

use std::fs::{self, File};
use std::path::Path;

use clap::ValueEnum;
use flate2::Compression;
use flate2::read::GzDecoder;

use super::image_name;
use crate::binary::{Kind, Target};
use crate::image::{self, Image};
use crate::tools::{self, Outcome};

/// Writes the archive with an image index, if `out` has this image for every processor.
pub fn write(out: &Path, image: Image, kind: Kind) -> Outcome {
    let name = image_name(image, kind, "multiarch");
    // The index of an earlier run must not outlive its images.
    if out.join(&name).exists() {
        fs::remove_file(out.join(&name))?;
    }
    let mut images = Vec::new();
    for target in Target::value_variants() {
        let path = out.join(image_name(image, kind, target.machine()));
        if !path.exists() {
            println!("To get {name}, also build with `--target {}`.", target.architecture());
            return Ok(());
        }
        images.push(GzDecoder::new(File::open(path)?));
    }
    let joined = image::join(images, tools::source_time()?)
        .map_err(|why| format!("cannot make {name}: {why}. Build both images again"))?;
    let Some(archive) = joined else {
        println!("To get {name}, build the images of both processors from the same commit.");
        return Ok(());
    };
    super::write(out, &name, &tools::gzip(&archive, Compression::default())?)
}
