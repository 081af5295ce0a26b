//! The JAAS file and the Kerberos settings: how clients log in by SASL, and under which id.
//!
//! Source: `docs/spec/operations.md` 8.2.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oxkeeper_security::jaas::{JaasFile, Section, source};
use oxkeeper_security::kerberos::{Naming, Profile, Rules};
use oxkeeper_security::sasl::{self, Md5, SaslServerSettings};
use oxkeeper_security::secret::Secret;

use super::security::{refused, text};
use super::settings::Settings;
use super::{LoadError, Warning, compat, keys};

/// The JAAS file. It is empty if there is none.
pub(super) struct Jaas {
    file: JaasFile,
    path: Option<PathBuf>,
    /// Whether this server may use DIGEST-MD5 to log in to other servers.
    pub(super) proving: Md5,
    /// Whether others may use DIGEST-MD5 to log in to this server.
    pub(super) checking: Md5,
}

/// How the JAAS file was found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// `java.security.auth.login.config` names it.
    Named,
    /// It is `~/.java.login.config`.
    Home,
}

impl Jaas {
    /// Reads the file that `java.security.auth.login.config` names or, as Java does without that
    /// property, `~/.java.login.config`.
    pub(super) fn read(settings: &Settings) -> Result<Jaas, LoadError> {
        let forbidden = |counts| match settings.flag("fips-mode") && counts {
            true => Md5::ForbiddenByFipsMode,
            false => Md5::Allowed,
        };
        let (proving, checking) =
            (forbidden(true), forbidden(compat::read(settings)?.logins_obey_fips));
        let mut jaas = Jaas { file: JaasFile::default(), path: None, proving, checking };
        if let Some(named) = settings.process("java.security.auth.login.config") {
            let path = source::path(&named.text, |name| java_property(settings, name));
            let path = copy_for_other_host(settings, &path).unwrap_or(path);
            jaas.load(settings, path, Origin::Named).map_err(|message| {
                named.wrong(
                    message,
                    "java.security.auth.login.config must name a valid JAAS file that the server \
                     can read",
                )
            })?;
        } else if let Some(home) = java_property(settings, "user.home")
            && let path = Path::new(&home).join(".java.login.config")
            && path.exists()
        {
            let shown = path.display().to_string();
            settings.warn(match jaas.load(settings, path, Origin::Home) {
                Ok(()) => Warning::info(format!(
                    "using the JAAS file {shown}, because java.security.auth.login.config is not \
                     set"
                )),
                Err(message) => Warning::warn(format!("{message}. This JAAS file is ignored")),
            });
        }
        Ok(jaas)
    }

    fn load(&mut self, settings: &Settings, path: PathBuf, origin: Origin) -> Result<(), String> {
        let wrong = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let text = source::read(&path).map_err(|error| wrong(&error))?;
        let file = JaasFile::parse(&text, |name| java_property(settings, name));
        let file = file.map_err(|error| wrong(&error))?;
        if let Some(found) = JaasFile::find_typographic(&text) {
            // No setting names the file in the home directory, so a doubtful one is not used.
            if origin == Origin::Home {
                return Err(wrong(&found));
            }
            settings.warn(Warning::warn(format!(
                "{}. Until then it is a part of the name or value, as in Java",
                wrong(&found)
            )));
        }
        self.file = file;
        self.path = Some(path);
        Ok(())
    }

    /// Returns the section that the setting `key` names, or else the section `default`. Fails if
    /// the setting names a section that the file does not have.
    pub(super) fn section(
        &self,
        settings: &Settings,
        key: &str,
        default: &str,
    ) -> Result<Option<&Section>, LoadError> {
        let named = settings.property(key);
        let name = named.map_or(default, |setting| &setting.text);
        match (self.file.section(name), named) {
            (None, Some(setting)) => {
                Err(setting.wrong(self.lacks(name), "Add the section, or correct its name"))
            }
            (found, _) => Ok(found),
        }
    }

    /// Says that the section `name` is missing, in the words of Apache ZooKeeper.
    pub(super) fn lacks(&self, name: &str) -> String {
        let place = self.path.as_ref().map(|path| format!(" in '{}'", path.display()));
        let place = place.unwrap_or_default();
        format!("No JAAS configuration section named '{name}' was found{place}")
    }

    /// Reports a named file that gives clients no way to log in. Apache ZooKeeper starts silently
    /// with one. `has_provider` is true if the SASL authentication provider is configured.
    pub(super) fn report_missing_server_section(
        &self,
        settings: &Settings,
        has_provider: bool,
    ) -> Result<(), LoadError> {
        if settings.process("java.security.auth.login.config").is_none() {
            return Ok(());
        }
        let names = self.file.sections.keys().filter(|name| self.file.section(name).is_some());
        let text = format!(
            "{}, so clients cannot authenticate with SASL. The sections are {:?}. If clients need \
             SASL, add a section Server, or name another in sasl.serverconfig",
            self.lacks("Server"),
            names.collect::<Vec<_>>()
        );
        let is_for_peers_only = settings.boolean("quorum.auth.enableSasl")? && !has_provider;
        settings.warn(if is_for_peers_only { Warning::info(text) } else { Warning::warn(text) });
        Ok(())
    }
}

/// Returns the copy of the JAAS file `installed` that lies next to a zoo.cfg for another host, as in
/// the directories of `oxkeeper init`.
fn copy_for_other_host(settings: &Settings, installed: &Path) -> Option<PathBuf> {
    let copy = Path::new(&settings.file).with_file_name(installed.file_name()?);
    (settings.is_for_any_host && copy.exists()).then_some(copy)
}

/// Returns the system property `name` as the JVM of Apache ZooKeeper would have it. It copies the
/// keys of zoo.cfg that it does not parse itself into properties named `zookeeper.<key>`.
fn java_property(settings: &Settings, name: &str) -> Option<String> {
    let key = name.strip_prefix("zookeeper.").filter(|key| keys::becomes_property(key));
    let setting = key.and_then(|key| settings.get(key)).or_else(|| settings.properties.get(name));
    setting.map(|setting| setting.text.clone()).or_else(|| source::standard_property(name))
}

/// Reads how clients log in. Returns `None` if the JAAS file has no section for them.
pub(super) fn of_clients(
    settings: &Settings,
    jaas: &Jaas,
) -> Result<Option<Arc<SaslServerSettings>>, LoadError> {
    let Some(section) = jaas.section(settings, "sasl.serverconfig", "Server")? else {
        return Ok(None);
    };
    let port = sasl::Port::Client(naming(settings, section)?);
    let mut logins =
        SaslServerSettings::from_section(section, port, jaas.checking).map_err(refused)?;
    if section.kerberos_module().is_none() && users(section).next().is_none() {
        settings.warn(Warning::warn(format!(
            "JAAS section '{}' has no user_NAME=\"password\" option, so no client can \
             authenticate with SASL. Add one for each user",
            section.name
        )));
    }
    if let Some(password) = text(settings, "SASLAuthenticationProvider.superPassword") {
        logins = logins.with_super_password(Secret::new(password));
    }
    Ok(Some(Arc::new(logins)))
}

fn users(section: &Section) -> impl Iterator<Item = &str> {
    let keys = section.modules.iter().flat_map(|module| module.options.keys());
    keys.filter_map(|key| key.strip_prefix("user_"))
}

/// Reads how the principals that log in through `section` become ids.
fn naming(settings: &Settings, section: &Section) -> Result<Naming, LoadError> {
    let mut profile = profile(settings);
    let rules = settings.property("security.auth_to_local");
    let remove_host = settings.flag("kerberos.removeHostFromPrincipal");
    let remove_realm = settings.flag("kerberos.removeRealmFromPrincipal");
    if profile.default_realm.is_none() && rules.is_none() && (remove_host || remove_realm) {
        profile.warnings.push(
            "there is no default Kerberos realm, so kerberos.removeHostFromPrincipal and \
             kerberos.removeRealmFromPrincipal have no effect. Set default_realm in the section \
             [libdefaults] of krb5.conf; Oxkeeper does not look it up in DNS"
                .to_owned(),
        );
    }
    // The realm does not matter if all users have plain names.
    if section.kerberos_module().is_some() || users(section).any(|user| user.contains('@')) {
        profile.warnings.into_iter().for_each(|text| settings.warn(Warning::warn(text)));
    }
    let rules = rules.map_or("DEFAULT", |setting| &setting.text);
    let rules = Rules::parse(rules, &profile.default_realm.unwrap_or_default()).map_err(refused)?;
    Ok(Naming { rules, remove_host, remove_realm })
}

/// Finds the default realm: in the properties, and otherwise in `krb5.conf`.
fn profile(settings: &Settings) -> Profile {
    let realm = settings.process("java.security.krb5.realm");
    let kdc = settings.process("java.security.krb5.kdc");
    if let (Some(realm), Some(_)) = (realm, kdc) {
        return Profile { default_realm: Some(realm.text.clone()), warnings: Vec::new() };
    }
    let mut profile = match krb5_conf(settings).or_else(|| env::var("KRB5_CONFIG").ok()) {
        // The Kerberos library takes a list of files.
        Some(files) => Profile::read(files.split(':').map(PathBuf::from)),
        None => Profile::read(
            [PathBuf::from("/etc/krb5.conf")].into_iter().filter(|file| file.exists()),
        ),
    };
    if let Some(alone) = realm.or(kdc) {
        profile.warnings.push(format!(
            "{} is ignored: set both java.security.krb5.realm and java.security.krb5.kdc, or neither",
            alone.place
        ));
    }
    profile
}

/// Returns the `krb5.conf` that Java would use, unless the Kerberos library finds it by itself.
pub(super) fn krb5_conf(settings: &Settings) -> Option<String> {
    if let Some(named) = settings.process("java.security.krb5.conf") {
        return Some(named.text.clone());
    }
    let home = java_property(settings, "java.home")?;
    // The second and third place are those of Java 8.
    let mut files =
        ["conf", "lib", "jre/lib"].iter().map(|dir| format!("{home}/{dir}/security/krb5.conf"));
    files.find(|file| Path::new(file).is_file()).filter(|_| env::var_os("KRB5_CONFIG").is_none())
}
