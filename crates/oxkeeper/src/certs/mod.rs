//! `oxkeeper certs`: creates a private CA, and certificates that are ready for zoo.cfg.

pub mod authority;
mod issued;
pub mod revocation;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli_common::{Failure, OutputArgs, errln, output};
use oxkeeper_host::units::plain_count;
use serde_json::json;

use self::authority::{ANCHOR, Authority, Holder, Made};
use self::revocation::Revoked;

const AFTER_HELP: &str = "\
First create a certificate authority (CA), then a certificate for each server and client. All \
servers and clients need the CA's certificate, ca.pem, as their trust store. Keep ca.key secret, \
because anyone who has it can issue certificates.

Each server or client gets one PEM file with its certificate and private key, which \
ssl.keyStore.location and --cert accept as it is. Only the file's owner can read it.

Examples:
  oxkeeper certs ca                                 # writes ca.pem, ca.key and crl.pem
  oxkeeper certs server zk-1.example.com 10.0.0.7   # writes zk-1.example.com.pem
  oxkeeper certs client ann                         # writes ann.pem, for the ACL id x509:CN=ann
  oxkeeper certs revoke ann                         # adds all certificates of ann to crl.pem";

/// Create a private CA, and issue or revoke TLS certificates
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
#[command(mut_arg("output", |arg| arg.global(true)), mut_arg("json", |arg| arg.global(true)))]
pub struct CertsArgs {
    #[command(subcommand)]
    command: Command,
    /// Directory of the CA and of the new files
    #[arg(long, global = true, default_value = ".")]
    dir: PathBuf,
    /// Validity in days. A certificate never outlives its CA [default: 365, or 3650 for a CA]
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36500))]
    days: Option<u32>,
    /// Overwrite existing files
    #[arg(long, global = true)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Subcommand, Debug)]
enum Command {
    #[command(flatten)]
    Create(What),
    /// Add certificates to the CA's revocation list, crl.pem
    ///
    /// Copy the list to every server afterward. Servers with ssl.crl=true and ssl.quorum.crl=true
    /// then close the connections of these certificates, and refuse new ones.
    Revoke {
        /// A name, for all certificates that were issued for it, or the PEM file of one certificate
        #[arg(required = true, value_name = "CERTIFICATE")]
        certificates: Vec<String>,
        /// Leave out the certificate in this file when revoking by name, such as the replacement
        #[arg(long, value_name = "FILE")]
        except: Option<PathBuf>,
    },
}

#[derive(Subcommand, Debug)]
enum What {
    /// Create a certificate authority, as ca.pem and ca.key, with the empty revocation list crl.pem
    Ca,
    /// Issue a server certificate, for the client port and for TLS between servers
    Server {
        /// All host names and IP addresses of the server, such as zk-1.example.com, *.zk-hs or
        /// 10.0.0.7. The file is named after the first
        #[arg(required = true, value_name = "NAME", value_parser = host)]
        names: Vec<String>,
    },
    /// Issue a client certificate
    Client {
        /// Common name (CN) of the client, by which ACLs identify it
        #[arg(value_name = "NAME", value_parser = common_name)]
        name: String,
    },
}

/// Accepts an IP address, or a host name whose first label may be `*`.
pub fn host(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    if bare.parse::<IpAddr>().is_ok() {
        return Ok(bare.to_owned());
    }
    if text.contains(':') {
        return Err("a certificate names a host, so write it without a port".to_owned());
    }
    let name = text.strip_prefix("*.").unwrap_or(text);
    let label = |label: &str| {
        let known = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        (1..=63).contains(&label.len()) && label.chars().all(known)
    };
    match name.len() <= 253 && name.split('.').all(label) {
        true => Ok(text.to_owned()),
        false => Err("expected a host name or an IP address".to_owned()),
    }
}

/// Source of the limit: RFC 5280, appendix A.1, `ub-common-name`.
fn common_name(text: &str) -> Result<String, String> {
    match (1..=64).contains(&text.chars().count()) && !text.chars().any(char::is_control) {
        true => Ok(text.to_owned()),
        false => {
            Err("a common name must have 1 to 64 characters, and no control characters".to_owned())
        }
    }
}

/// The default validity of a CA.
pub const AUTHORITY_DAYS: u32 = 3650;
/// The default validity of the certificate of a server or a client.
pub const DAYS: u32 = 365;

/// Runs `oxkeeper certs`.
pub fn run(args: &CertsArgs) -> Result<(), Failure> {
    match &args.command {
        Command::Create(what) => create(args, what),
        Command::Revoke { certificates, except } => {
            let revoked = revocation::revoke(&args.dir, certificates, except.as_deref())?;
            for file in &revoked.remaining {
                errln!("warning: {} has the same name, and was not revoked", file.display());
            }
            if revoked.is_new_list {
                errln!(
                    "warning: {} did not exist. If the servers have a list already, do not replace \
                     it with this one. Copy theirs to that file, and repeat this command.",
                    revoked.list.display()
                );
            }
            output::print(&of_revoked(&revoked, args.output.is_json()));
            Ok(())
        }
    }
}

fn of_revoked(Revoked { list, certificates, total, .. }: &Revoked, is_json: bool) -> String {
    let files = Vec::from_iter(certificates.iter().map(|file| absolute(file)));
    if is_json {
        return output::json(&json!({ "revoked": files, "list": absolute(list), "total": total }));
    }
    format!(
        "Revoked {}.\n{} now lists {}.\n\n\
         Next, copy that file to every server, as /etc/oxkeeper/crl.pem. A server then closes\n\
         these connections within two seconds. It needs these lines in zoo.cfg, which\n\
         `oxkeeper init --tls` writes, and a restart if you add them:\n  \
         ssl.crl=true\n  oxkeeper.ssl.crl.files=/etc/oxkeeper/crl.pem\n  \
         ssl.quorum.crl=true\n  oxkeeper.ssl.quorum.crl.files=/etc/oxkeeper/crl.pem\n",
        files.join(", "),
        list.display(),
        plain_count(*total, "certificate"),
    )
}

/// Creates the CA or certificate, and prints how to use it.
fn create(args: &CertsArgs, what: &What) -> Result<(), Failure> {
    let CertsArgs { dir, days, force, output: format, .. } = args;
    let issue = |holder| Authority::open(dir)?.issue(&holder, days.unwrap_or(DAYS), *force);
    let made = match what {
        What::Ca => authority::make(dir, days.unwrap_or(AUTHORITY_DAYS), *force)?,
        What::Server { names } => issue(Holder::Server(names))?,
        What::Client { name } => issue(Holder::Client(name))?,
    };
    let dir_flag = match dir == Path::new(".") {
        true => String::new(),
        false => format!(" --dir {}", dir.display()),
    };
    output::print(&match what {
        _ if format.is_json() => to_json(what, &made),
        What::Ca => of_authority(&dir_flag, &made),
        What::Server { names } => of_server(&dir_flag, names, &made),
        What::Client { name } => of_client(name, &made),
    });
    Ok(())
}

fn to_json(what: &What, made: &Made) -> String {
    let (kind, names, key) = match what {
        What::Ca => ("ca", &[][..], made.path.with_extension("key")),
        What::Server { names } => ("server", &names[..], made.path.clone()),
        What::Client { name } => ("client", std::slice::from_ref(name), made.path.clone()),
    };
    output::json(&json!({
        "kind": kind,
        "names": names,
        "certificate": absolute(&made.path),
        "key": absolute(&key),
        "ca": absolute(&made.path.with_file_name(ANCHOR)),
        "expires": made.ends,
    }))
}

fn of_authority(dir_flag: &str, made: &Made) -> String {
    format!(
        "Created a certificate authority (CA) that expires on {}:\n  \
         {}  The CA certificate. Copy it to every server and client.\n  \
         {}  The CA's private key. Keep it secret: it can issue certificates.\n\n\
         Next, issue a certificate for each server, with all of its host names and addresses:\n  \
         oxkeeper certs server{dir_flag} NAME ADDRESS\n",
        made.ends,
        made.path.display(),
        made.path.with_extension("key").display(),
    )
}

fn of_server(dir_flag: &str, names: &[String], made: &Made) -> String {
    let (own, anchor) = (absolute(&made.path), absolute(&made.path.with_file_name(ANCHOR)));
    let stores = |prefix: &str| {
        format!("  {prefix}.keyStore.location={own}\n  {prefix}.trustStore.location={anchor}\n")
    };
    format!(
        "Created {} with the private key and certificate for {}. It expires on {}.\n\n\
         Copy it and the CA's certificate to the server, where the server's user can read them, and\n\
         adjust the paths below.\n\n\
         For TLS with clients, add these lines to zoo.cfg. To refuse plaintext, also remove \
         clientPort.\n  \
         secureClientPort=2281\n{}\n\
         For TLS between servers, add these lines. If the ensemble is already running, follow\n\
         \"Enabling TLS on a running ensemble\" in the manual instead.\n  \
         sslQuorum=true\n  ssl.quorum.hostnameVerification=true\n{}\n\
         Next, issue a certificate for each client:\n  oxkeeper certs client{dir_flag} NAME\n",
        made.path.display(),
        names.join(", "),
        made.ends,
        stores("ssl"),
        stores("ssl.quorum"),
    )
}

fn of_client(name: &str, made: &Made) -> String {
    let files = ClientFiles {
        anchor: made.path.with_file_name(ANCHOR).display().to_string(),
        own: made.path.display().to_string(),
    };
    format!(
        "Created {} with the client's private key and certificate. It expires on {}.\n\
         In ACLs, this client is x509:CN={name}\n\n\
         To connect, replace HOST by a name in the server's certificate:\n  \
         oxkeeper shell --connect HOST:2281 {}\n  \
         In Python: KazooClient('HOST:2281', {})\n",
        files.own,
        made.ends,
        files.flags(),
        files.of_kazoo()
    )
}

/// The paths of the files that a client needs, for the commands that are suggested to the user.
#[derive(Clone)]
pub struct ClientFiles {
    /// The CA certificate.
    pub anchor: String,
    /// The client's private key and certificate.
    pub own: String,
}

impl ClientFiles {
    /// Returns the flags for an `oxkeeper` command.
    pub fn flags(&self) -> String {
        format!("--ca {} --cert {}", self.anchor, self.own)
    }

    /// Returns the arguments for a `KazooClient` in Python.
    pub fn of_kazoo(&self) -> String {
        format!(
            "use_ssl=True, check_hostname=True, ca='{}', certfile='{1}', keyfile='{1}'",
            self.anchor, self.own
        )
    }
}

/// Paths in zoo.cfg must be absolute, because the server can start in any directory.
fn absolute(path: &Path) -> String {
    std::path::absolute(path).as_deref().unwrap_or(path).display().to_string()
}
