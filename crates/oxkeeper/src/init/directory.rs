//! The directory with the generated files. No file in it is ever overwritten or deleted.
//!
//! ```text
//! init.json                    the options and the super user's digest, for `--add`
//! super.auth, admin.env        the super user's password, and the variables for the tools
//! ca.pem, ca.key, admin.pem    with TLS: the CA, and the operator's certificate
//! ca.issued/                   with TLS: a copy of each certificate, without its key
//! crl.pem, HOST/crl.pem        with TLS: the revocation list
//! jaas.conf, HOST/jaas.conf    without TLS: the members' password
//! HOST/zoo.cfg, HOST/myid      the files of one member
//! HOST/ca.pem, HOST/server.pem with TLS: its trust store and its key store
//! HOST~N/                      the files that a member had before `--rebuild`
//! ```

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use oxkeeper_config::read_my_id;
use serde::{Deserialize, Serialize};

use super::plan::{
    ADMIN_CERTIFICATE, AUTH_FILE, ENVIRONMENT_FILE, JAAS_FILE, Member, Options, Plan,
    SERVER_CERTIFICATE, parse_host,
};
use super::steps;
use crate::certs::authority::{self, ANCHOR, Authority, Holder};
use crate::certs::revocation::LIST;
use crate::certs::{AUTHORITY_DAYS, DAYS};

const SAVED_FILE: &str = "init.json";
/// The version of the format of [`SAVED_FILE`].
const VERSION: u32 = 1;

#[derive(Deserialize, Serialize)]
struct Saved {
    version: u32,
    super_digest: String,
    options: Options,
}

/// Creates the directory and the files that belong to no member. `credentials` is `user:password`.
pub fn create(plan: &Plan, credentials: &str) -> Result<(), Failure> {
    let dir = &plan.dir;
    DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(cannot("create", dir))?;
    if fs::read_dir(dir).map_err(cannot("read", dir))?.next().is_some() {
        return Err(Failure::new(format!("{} is not empty, and was not changed", dir.display()))
            .hint("Choose another directory with --dir, or add a member with --add HOST."));
    }
    write_private(&dir.join(AUTH_FILE), &format!("digest:{credentials}\n"))?;
    write_private(
        &dir.join(ENVIRONMENT_FILE),
        &(steps::exports(plan.environment()).join("\n") + "\n"),
    )?;
    if plan.options.tls {
        authority::make(dir, AUTHORITY_DAYS, false)?;
        let (pem, _) = Authority::open(dir)?.sign(&Holder::Client("admin"), DAYS)?;
        write_private(&dir.join(ADMIN_CERTIFICATE), &pem)?;
    }
    if let Some(jaas) = &plan.jaas {
        write_private(&dir.join(JAAS_FILE), jaas)?;
    }
    let saved = Saved {
        version: VERSION,
        super_digest: plan.super_digest.clone(),
        options: plan.options.clone(),
    };
    write_private(&dir.join(SAVED_FILE), &oxkeeper_cli_common::output::json(&saved))
}

/// Reads the plan of an earlier run. Each subdirectory with a `myid` is a member.
pub fn read(dir: &Path) -> Result<Plan, Failure> {
    let path = dir.join(SAVED_FILE);
    let Saved { super_digest, options, .. } = read_saved(&path).map_err(|error| {
        cannot("read", &path)(error)
            .hint("Name the directory of the first `oxkeeper init` with --dir.")
    })?;
    let mut plan = Plan::new(dir.to_owned(), options, super_digest);
    plan.jaas = read_if_present(&dir.join(JAAS_FILE))?;
    plan.has_revocation_list = dir.join(LIST).exists();
    for entry in fs::read_dir(dir).map_err(cannot("read", dir))? {
        let entry = entry.map_err(cannot("read", dir))?;
        let Ok(host) = parse_host(&entry.file_name().to_string_lossy()) else { continue };
        let id = read_my_id(&entry.path()).map_err(|error| Failure::new(error.to_string()))?;
        if id.is_some() {
            plan.add(&host, id)?;
        }
    }
    // A server that lists only itself would form an ensemble of its own.
    if plan.members.is_empty() {
        return Err(Failure::new(format!("{} has no member's directory", dir.display()))
            .hint("It needs a file HOST/myid for each current member."));
    }
    plan.members.sort_by_key(|member| member.id);
    Ok(plan)
}

/// Returns the content of a file, or `None` if it does not exist.
pub fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, Failure> {
    match bounded::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some).map_err(cannot("read", path)),
    }
}

fn read_saved(path: &Path) -> io::Result<Saved> {
    let saved: serde_json::Value = serde_json::from_slice(&bounded::read(path)?)?;
    if saved["version"] != VERSION {
        return Err(io::Error::other(format!("this release reads only format version {VERSION}")));
    }
    Ok(serde_json::from_value(saved)?)
}

/// The names and contents of the files of one member.
type Files = Vec<(&'static str, Vec<u8>)>;

/// Returns the files of `member`. `alternative_names` are pairs of a host and another name for it.
pub fn member_files(
    plan: &Plan,
    member: &Member,
    zoo_cfg: Vec<u8>,
    alternative_names: &[(String, String)],
) -> Result<Files, Failure> {
    let mut files = vec![("zoo.cfg", zoo_cfg)];
    if plan.options.tls {
        let others = alternative_names.iter().filter(|(host, _)| *host == member.host);
        let mut names = vec![member.host.clone()];
        names.extend(others.map(|(_, name)| name.clone()));
        // Connections between loopback addresses come from this address.
        names.extend(member.is_loopback().then(|| "127.0.0.1".to_owned()));
        names.dedup();
        let (pem, _) = Authority::open(&plan.dir)?.sign(&Holder::Server(&names), DAYS)?;
        files.push((SERVER_CERTIFICATE, pem.into()));
        for name in [ANCHOR].into_iter().chain(plan.has_revocation_list.then_some(LIST)) {
            let path = plan.dir.join(name);
            files.push((
                name,
                bounded::read_up_to(&path, bounded::TABLE).map_err(cannot("read", &path))?,
            ));
        }
    }
    files.extend(plan.jaas.clone().map(|jaas| (JAAS_FILE, jaas)));
    // This file is last, so that an incomplete directory does not count as a member.
    files.push(("myid", format!("{}\n", member.id).into()));
    Ok(files)
}

/// Renames the directory of `member`, if there is one, to a name that no host can have.
pub fn retire_member(plan: &Plan, member: &Member) -> Result<(), Failure> {
    let old = plan.dir.join(&member.host);
    if old.join("version-2").exists() {
        return Err(Failure::new(format!(
            "{} holds a server's data, and was not changed",
            old.display()
        ))
        .hint("Start that server again, or stop it and move its directory elsewhere."));
    }
    let mut names = (1..u32::MAX).map(|number| plan.dir.join(format!("{}~{number}", member.host)));
    match names.find(|name| !name.exists()).filter(|_| old.exists()) {
        Some(unused) => fs::rename(&old, unused).map_err(cannot("rename", &old)),
        None => Ok(()),
    }
}

/// Writes the directory of `member`, which must not exist.
pub fn write_member(plan: &Plan, member: &Member, files: &Files) -> Result<(), Failure> {
    let dir = plan.dir.join(&member.host);
    DirBuilder::new().mode(0o700).create(&dir).map_err(cannot("create", &dir))?;
    files.iter().try_for_each(|(name, text)| write_private(&dir.join(name), text))
}

/// Creates a file that only its owner can read. It fails if the file exists.
fn write_private(path: &Path, text: &impl AsRef<[u8]>) -> Result<(), Failure> {
    let write = || {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(text.as_ref())?;
        file.sync_all()
    };
    write().map_err(cannot("write", path))
}

/// Returns a function that describes an error of this action on `path`.
pub fn cannot(action: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure + use<> {
    let what = format!("cannot {action} {}", path.display());
    move |error| Failure::new(format!("{what}: {error}"))
}
