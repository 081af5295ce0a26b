//! Finds out for which image a container was made. Source: `docs/spec/kubernetes.md` 4.4.
//!
//! Variables are weak evidence, because each image ignores those of the others and containers often
//! carry leftovers. So a configuration that the user wrote decides first, then the place of the
//! data, and variables only if there is no data yet. If two places have data, the variables and the
//! times of the files must agree on one.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use oxkeeper_common::bounded;
use rustix::fs::{Access, access};

use super::variables::Variables;
use super::{bitnami, confluent, data, files, official, options};
use crate::control;

/// The configuration of this image, where a user may mount one.
pub const OWN_CONFIG: &str = "/opt/zookeeper/conf/zoo.cfg";
/// The volume of this image.
const OWN_VOLUME: &str = "/var/lib/zookeeper";
/// Exists in the image that takes the place of others, and nowhere else.
const OTHERS_CONF: &str = "/conf";
/// Exists only in the image for Compose files.
const COMPOSE_SCRIPT: &str = "/docker-entrypoint.sh";

/// The image for which a container was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// This image, with a configuration at [`OWN_CONFIG`].
    Own,
    Bitnami,
    Official,
    Confluent,
    /// This image or the tutorial's, for `start-zookeeper`.
    Pod,
}

/// The images that generate a configuration. Where the evidence is equal, the first one is chosen.
const IMAGES: [Kind; 4] = [Kind::Bitnami, Kind::Official, Kind::Confluent, Kind::Pod];

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Own | Kind::Pod => "start-zookeeper",
            Kind::Bitnami => "Bitnami's image",
            Kind::Official => "the official image",
            Kind::Confluent => "Confluent's image",
        }
    }

    /// Does this image read the variable `name`?
    fn reads(self, name: &str) -> bool {
        match self {
            Kind::Own => false,
            Kind::Bitnami => oxkeeper_config::bitnami::reads(name),
            Kind::Official => official::reads(name),
            Kind::Confluent => confluent::reads(name),
            Kind::Pod => name == "ZK_ENSEMBLE" || options::variables().any(|own| own == name),
        }
    }
}

/// The directories that one image would use in this container.
struct Place {
    kind: Kind,
    data_dir: PathBuf,
    log_dir: PathBuf,
    /// The directories are those of a configuration file that the user wrote.
    is_configured: bool,
}

/// The variables, files and mounts of a container.
pub struct Container {
    pub variables: Variables,
    /// `/`, except in tests.
    root: PathBuf,
    /// The text of `/proc/self/mountinfo`.
    mounts: String,
}

impl Container {
    /// Returns the container that this process runs in.
    pub fn this() -> Container {
        let mounts = bounded::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        Container { variables: Variables::of_process(), root: "/".into(), mounts }
    }

    fn at(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    fn mount_points(&self) -> impl Iterator<Item = &Path> {
        self.mounts.lines().filter_map(|line| line.split(' ').nth(4)).map(Path::new)
    }

    /// Is `path` on a volume, so that its contents outlive the container?
    fn is_on_volume(&self, path: &Path) -> bool {
        self.mount_points().any(|point| point != Path::new("/") && path.starts_with(point))
    }

    /// Is `path` a configuration file that Oxkeeper has not generated?
    pub fn is_written_by_user(&self, path: impl AsRef<Path>) -> bool {
        let path = self.at(path);
        path.exists() && !files::is_generated(&path)
    }

    /// Is this the production image, which takes the place of others?
    pub fn replaces_others(&self) -> bool {
        self.at(OTHERS_CONF).exists()
    }

    /// Is this the image for Compose files? It starts as root, and declares Confluent's volumes.
    pub fn is_for_compose(&self) -> bool {
        self.at(COMPOSE_SCRIPT).exists()
    }

    /// Fails if a variable names `dir`, and it is an unused volume of the image for Compose that
    /// covers a part of the user's volume. The server would start without the data that is there.
    pub fn check_not_hidden(&self, dir: &Path) -> Result<(), String> {
        let is_mounted = |dir: &Path| self.mount_points().any(|point| point == dir);
        let names_it =
            |name: &&str| self.variables.get(name).is_some_and(|it| Path::new(it) == dir);
        let Some(variable) = ["ZOO_DATA_DIR", "ZOO_DATA_LOG_DIR"].into_iter().find(names_it) else {
            return Ok(());
        };
        let parent = Path::new(OWN_VOLUME);
        let is_declared = ["data", "log"].iter().any(|name| parent.join(name) == dir);
        let is_hiding =
            self.is_for_compose() && is_declared && is_mounted(dir) && is_mounted(parent);
        if !is_hiding || self.at(dir).join("version-2").exists() {
            return Ok(());
        }
        let dir = dir.display();
        Err(format!(
            "{variable} names {dir}, which is an empty volume. It hides the directory of that name \
             in the volume at {OWN_VOLUME}, which may have your data. Use the image without \
             \"-compose\" in its tag, or mount the subdirectory itself at {dir} in place of its \
             parent. To start without data, create {dir}/version-2"
        ))
    }

    /// Would `kind` ignore a `ZOO_…` variable that another image reads?
    fn ignores_a_setting(&self, kind: Kind) -> bool {
        self.ignored(kind).any(|name| name.starts_with("ZOO_"))
    }

    fn ignored(&self, kind: Kind) -> impl Iterator<Item = &str> {
        let is_of_other =
            move |name: &&str| !kind.reads(name) && IMAGES.iter().any(|it| it.reads(name));
        self.variables.names().filter(is_of_other)
    }

    fn place(&self, kind: Kind) -> Place {
        let variable = |name: &str| self.variables.get(name);
        let (config, data_dir, log_dir): (PathBuf, _, _) = match kind {
            Kind::Bitnami => {
                let (data_dir, log_dir) = bitnami::directories(&self.variables);
                (Path::new(bitnami::CONF_DIR).join("zoo.cfg"), data_dir, log_dir)
            }
            Kind::Official => {
                let (data_dir, log_dir) = official::directories(&self.variables);
                (official::conf_dir(&self.variables).join("zoo.cfg"), data_dir, Some(log_dir))
            }
            Kind::Confluent => {
                (confluent::CONFIG.into(), confluent::DATA_DIR, Some(confluent::DATA_LOG_DIR))
            }
            Kind::Own | Kind::Pod => (
                OWN_CONFIG.into(),
                variable("ZK_DATA_DIR").unwrap_or(confluent::DATA_DIR),
                variable("ZK_DATA_LOG_DIR").or(Some(confluent::DATA_LOG_DIR)),
            ),
        };
        let is_configured = self.is_written_by_user(&config);
        // The official image and Bitnami's also keep a configuration that they generated.
        let counts = is_configured || matches!(kind, Kind::Bitnami | Kind::Official);
        let entries = if counts { control::read(&self.at(&config)) } else { Vec::new() };
        let (data_dir, log_dir) = match control::value(&entries, "dataDir") {
            Some(data_dir) => (data_dir, control::value(&entries, "dataLogDir")),
            None => (data_dir, log_dir),
        };
        let log_dir = log_dir.unwrap_or(data_dir).into();
        Place { kind, data_dir: data_dir.into(), log_dir, is_configured }
    }

    /// Returns the places that have data. Snapshots count first, then transaction logs alone, and
    /// then directories that this user may not look into.
    fn with_data<'a>(&self, places: &'a [Place]) -> Vec<(&'a Place, &'a Path)> {
        let find = |dir: fn(&Place) -> &Path, is_readable: bool| -> Vec<_> {
            let has_data = |path: &Path| data::has_data(&self.at(path)).unwrap_or(!is_readable);
            places
                .iter()
                .map(|place| (place, dir(place)))
                .filter(|(_, dir)| has_data(dir))
                .collect()
        };
        let rounds = [
            find(|place| &place.data_dir, true),
            find(|place| &place.log_dir, true),
            find(|place| &place.data_dir, false),
        ];
        rounds.into_iter().find(|found| !found.is_empty()).unwrap_or_default()
    }

    /// Is a variable set that points to this image?
    fn is_hinted(&self, kind: Kind) -> bool {
        match kind {
            Kind::Bitnami => bitnami::is_meant(&self.variables),
            Kind::Pod if files::is_generated(&self.at(OWN_CONFIG)) => true,
            _ => self.variables.names().any(|name| kind.reads(name)),
        }
    }

    /// Returns when the data of `place` was last written, or `None` if that cannot be seen.
    fn last_write(&self, place: &Place) -> Option<SystemTime> {
        let dirs = [&place.data_dir, &place.log_dir, &place.data_dir.join("log")];
        dirs.iter().filter_map(|dir| data::last_write(&self.at(dir))).max()
    }

    /// Returns the directory that is in use among several with data. It must have been written
    /// last, variables must point to its image, and nothing may point to the image of another one.
    fn in_use<'a>(&self, with_data: &[(&Place, &'a Path)]) -> Option<&'a Path> {
        let (latest, dir) = *with_data.iter().max_by_key(|(place, _)| self.last_write(place))?;
        let written = self.last_write(latest)?;
        let (users, others): (Vec<_>, Vec<_>) =
            with_data.iter().partition(|(_, other)| self.is_same(dir, other));
        let is_read_by_user =
            |name: &str| users.iter().any(|(place, _): &&(&Place, &Path)| place.kind.reads(name));
        let is_leftover = |place: &Place| {
            !place.is_configured
                && self.last_write(place).is_some_and(|time| time < written)
                && self
                    .variables
                    .names()
                    .all(|name| !place.kind.reads(name) || is_read_by_user(name))
        };
        let is_hinted = users.iter().any(|(place, _)| self.is_hinted(place.kind));
        (is_hinted && others.iter().all(|(place, _)| is_leftover(place))).then_some(dir)
    }

    /// Ranks the evidence other than data. Members and protection come first, because ignoring
    /// them does the most harm.
    fn rank(&self, place: &Place) -> [bool; 8] {
        let variables = &self.variables;
        let (names_members, protects) = match place.kind {
            Kind::Bitnami => {
                (bitnami::names_members(variables), bitnami::asks_for_protection(variables))
            }
            Kind::Official => (official::names_members(variables), false),
            Kind::Confluent => {
                (confluent::names_members(variables), confluent::asks_for_protection(variables))
            }
            Kind::Own | Kind::Pod => {
                let replicas =
                    variables.get("ZK_REPLICAS").is_some_and(|count| count.trim() != "1");
                (replicas || variables.has("ZK_ENSEMBLE"), false)
            }
        };
        let data_dir = self.at(&place.data_dir);
        let has_volume = data_dir.join("myid").exists()
            || match place.kind {
                // A volume that the image declares shows nothing.
                Kind::Official => false,
                Kind::Pod | Kind::Confluent if self.is_for_compose() => false,
                Kind::Pod => self.mount_points().any(|point| point.starts_with(OWN_VOLUME)),
                _ => self.is_on_volume(&place.data_dir),
            };
        // Compose files keep Bitnami's volume when they move to the official image.
        let has_bitnamis_volume =
            place.kind == Kind::Bitnami && has_volume && !self.is_for_compose();
        let is_hinted = self.is_hinted(place.kind)
            || has_bitnamis_volume && variables.names().any(oxkeeper_config::bitnami::reads);
        let existing = data_dir.ancestors().find(|dir| dir.exists());
        let fits = match self.is_for_compose() {
            // The answer must be the same before and after the switch from root to another user.
            true => !self.ignores_a_setting(place.kind),
            false => existing.is_some_and(|dir| access(dir, Access::WRITE_OK).is_ok()),
        };
        [
            place.is_configured,
            names_members,
            protects,
            is_hinted && has_volume,
            is_hinted && fits,
            is_hinted,
            // Without its variables, Confluent's image does not start.
            has_volume && (is_hinted || place.kind != Kind::Confluent),
            !is_hinted && matches!(place.kind, Kind::Official | Kind::Pod),
        ]
    }

    /// Returns the image that this container was made for.
    ///
    /// # Errors
    ///
    /// Fails if two places have data, and neither a configuration nor the variables and the
    /// times of the files say which one is meant.
    pub fn kind(&self) -> Result<Kind, String> {
        if !self.replaces_others() {
            let is_confluent = self.is_hinted(Kind::Confluent);
            return Ok(if is_confluent { Kind::Confluent } else { Kind::Pod });
        }
        if self.is_written_by_user(OWN_CONFIG) {
            return Ok(Kind::Own);
        }
        let places = IMAGES.map(|kind| self.place(kind));
        let mut with_data = self.with_data(&places);
        let configured: Vec<_> = places.iter().filter(|place| place.is_configured).collect();
        // A file that is mounted for one image is a leftover if variables and data are another's.
        let is_rival = |(place, _): &(&Place, &Path)| {
            !place.is_configured
                && configured.iter().all(|other| other.data_dir != place.data_dir)
                && self.variables.names().any(|name| {
                    place.kind.reads(name) && !configured.iter().any(|other| other.kind.reads(name))
                })
        };
        if let ([only], false) = (&configured[..], with_data.iter().any(is_rival)) {
            return Ok(only.kind);
        }
        if let Some(in_use) = self.in_use(&with_data) {
            with_data.retain(|(_, dir)| self.is_same(in_use, dir));
        }
        if let Some((first, dir)) = with_data.first()
            && let Some((second, other)) =
                with_data.iter().find(|(_, other)| !self.is_same(dir, other))
        {
            return Err(format!(
                "two directories contain ZooKeeper data: {}, which {} uses, and {}, which {} \
                 uses. Unmount the wrong one, or mount a configuration at {OWN_CONFIG} whose \
                 dataDir names the right one",
                dir.display(),
                first.kind.name(),
                other.display(),
                second.kind.name()
            ));
        }
        let candidates: Vec<&Place> = match with_data.is_empty() {
            true => places.iter().collect(),
            false => with_data.iter().map(|(place, _)| *place).collect(),
        };
        // `max_by_key` returns the last of equals.
        let best = candidates.into_iter().rev().max_by_key(|place| self.rank(place));
        Ok(best.map_or(Kind::Official, |place| place.kind))
    }

    /// Returns the image of a container whose command is the entry point of `called`. That settles
    /// what variables would, but a configuration of the user and data in another place still
    /// decide.
    pub fn kind_called_as(&self, called: Kind) -> Result<Kind, String> {
        let found = self.kind()?;
        let place = self.place(found);
        let is_elsewhere = !self.is_same(&place.data_dir, &self.place(called).data_dir)
            && !self.with_data(std::slice::from_ref(&place)).is_empty();
        Ok(if found == Kind::Own || is_elsewhere { found } else { called })
    }

    /// Is `file` in the default configuration directory of an image other than this one?
    pub fn is_image_config(&self, file: &Path) -> bool {
        let dirs = [OTHERS_CONF, bitnami::CONF_DIR, confluent::CONF_DIR].map(Path::new);
        let is_named = self.variables.has("ZOOCFG");
        !is_named && file.parent().is_some_and(|dir| dirs.contains(&dir))
    }

    /// Returns `log` in the data directory of a pod if the transaction logs are there and not in
    /// the default place. The manifest of the Kubernetes tutorial puts them there by a flag.
    pub fn nested_log_dir(&self) -> Option<PathBuf> {
        let place = self.place(Kind::Pod);
        let has_logs = |dir: &Path| data::has_file(&self.at(dir), &["log."]).unwrap_or(false);
        let nested = place.data_dir.join("log");
        let is_default = !self.variables.has("ZK_DATA_LOG_DIR");
        (is_default && !has_logs(&place.log_dir) && has_logs(&nested)).then_some(nested)
    }

    /// Are these one directory? A volume may be mounted at two paths.
    fn is_same(&self, one: &Path, other: &Path) -> bool {
        one == other || files::is_same_file(&self.at(one), &self.at(other))
    }

    /// Returns warnings about what a start as `kind` ignores or may lose.
    ///
    /// # Errors
    ///
    /// Fails if the transaction logs of Confluent's image were left behind in another volume.
    pub fn warnings(&self, kind: Kind) -> Result<Vec<String>, String> {
        let ignored: Vec<_> = self.ignored(kind).collect();
        let place = self.place(kind);
        let data_dir = place.data_dir.display();
        let mut warnings = Vec::new();
        if !ignored.is_empty() && kind != Kind::Own {
            warnings.push(format!(
                "these variables are not applied: {}. They belong to another image, and this \
                 container follows the conventions of {}, with its data in {data_dir}",
                ignored.join(", "),
                kind.name()
            ));
        }
        let places = IMAGES.map(|kind| self.place(kind));
        let is_other = |dir: &&Path| {
            ![&place.data_dir, &place.log_dir].iter().any(|own| self.is_same(own, dir))
        };
        let unused = self.with_data(&places).into_iter().map(|(_, dir)| dir).find(is_other);
        if let Some(unused) = unused.filter(|_| !place.is_configured) {
            warnings.push(format!(
                "{} also contains ZooKeeper data, which is not used. The server uses {data_dir}, as \
                 {} does. Unmount the directory that you do not need",
                unused.display(),
                kind.name()
            ));
        }
        if kind != Kind::Confluent || self.is_on_volume(&place.log_dir) {
            return Ok(warnings);
        }
        // Confluent's image declares both directories as volumes. This image cannot, because they
        // would hide the contents of a volume that is mounted at their parent.
        let remedy = "An anonymous volume of Confluent's image is not carried over to this image. \
                      Mount it by its name, which `docker inspect` shows for the old container";
        let log_dir = place.log_dir.display();
        let has_snapshot =
            data::has_file(&self.at(&place.data_dir), &["snapshot."]).unwrap_or(false);
        let has_logs = data::has_file(&self.at(&place.data_dir), &["log."]).unwrap_or(false);
        if has_snapshot && !has_logs && !self.at(&place.log_dir).join("version-2").exists() {
            return Err(format!(
                "{data_dir} has snapshots, but {log_dir} is not a volume and has no transaction \
                 logs, so the newest writes would be missing. {remedy}"
            ));
        }
        warnings.push(format!(
            "{log_dir} is not a volume, so the data is lost when the container is removed. {remedy}"
        ));
        Ok(warnings)
    }
}

#[cfg(test)]
mod tests;
