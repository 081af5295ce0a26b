//! `oxkeeper certs`: an authority of one's own and certificates with the right names, ready for zoo.cfg.

pub mod authority;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli::Failure;

use self::authority::{ANCHOR, Authority, Holder, Made};

const AFTER_HELP: &str = "\
Each certificate is one PEM file with its key, as ssl.keyStore.location wants it; only its owner can
read it. ca.pem says who is trusted. Whoever has ca.key can issue certificates.

Examples:
  oxkeeper certs ca                             ca.pem, ca.key
  oxkeeper certs server zk-1.example.com 10.0.0.7   zk-1.example.com.pem
  oxkeeper certs client ann                     ann.pem: the server knows her as x509:CN=ann";

/// Make certificates for TLS, with an authority of your own
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CertsArgs {
    #[command(subcommand)]
    what: What,
    /// Folder of the authority and all files
    #[arg(long, global = true, default_value = ".")]
    dir: PathBuf,
    /// How long they are good [default: 3650 for an authority, else 365]
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36500))]
    days: Option<u32>,
    /// Replace files that are there
    #[arg(long, global = true)]
    force: bool,
}

#[derive(Subcommand, Debug)]
enum What {
    /// An authority: whoever trusts it trusts all whom it issues certificates
    Ca,
    /// A certificate of a server, for clients and for other servers
    Server {
        /// Names and addresses by which it is reached, such as zk-1.example.com, *.zk-hs, 10.0.0.7
        #[arg(required = true, value_name = "NAME", value_parser = host)]
        names: Vec<String>,
    },
    /// A certificate of a client
    Client {
        /// Who it is
        #[arg(value_name = "NAME", value_parser = common_name)]
        name: String,
    },
}

/// A name of a host, perhaps with `*` as its first label, or an address.
fn host(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    if bare.parse::<IpAddr>().is_ok() {
        return Ok(bare.to_owned());
    }
    if text.contains(':') {
        return Err("write it without a port: a certificate is for a host".to_owned());
    }
    let name = text.strip_prefix("*.").unwrap_or(text);
    let label = |label: &str| {
        let known = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        (1..=63).contains(&label.len()) && label.chars().all(known)
    };
    match name.len() <= 253 && name.split('.').all(label) {
        true => Ok(text.to_owned()),
        false => Err("must be the name of a host or an address".to_owned()),
    }
}

/// Source of the limit: RFC 5280, appendix A.1, `ub-common-name`.
fn common_name(text: &str) -> Result<String, String> {
    match (1..=64).contains(&text.chars().count()) && !text.chars().any(char::is_control) {
        true => Ok(text.to_owned()),
        false => Err("must have 1 to 64 characters".to_owned()),
    }
}

const AUTHORITY_DAYS: u32 = 3650;
const DAYS: u32 = 365;

/// Makes what is asked for, and says what to do with it.
pub fn run(args: &CertsArgs) -> Result<(), Failure> {
    let CertsArgs { what, dir, days, force } = args;
    let issue = |holder| Authority::open(dir)?.issue(&holder, days.unwrap_or(DAYS), *force);
    let text = match what {
        What::Ca => {
            of_authority(dir, &authority::make(dir, days.unwrap_or(AUTHORITY_DAYS), *force)?)
        }
        What::Server { names } => of_server(names, &issue(Holder::Server(names))?),
        What::Client { name } => of_client(name, &issue(Holder::Client(name))?),
    };
    print!("{text}");
    Ok(())
}

fn of_authority(dir: &Path, made: &Made) -> String {
    let option =
        if dir == Path::new(".") { String::new() } else { format!(" --dir {}", dir.display()) };
    format!(
        "Made an authority, good until {}:\n  \
         {}  for every server and client: whom they trust\n  \
         {}  for you alone: whoever has it can issue certificates\n\n\
         Next, with all names and addresses by which a server is reached:\n  \
         oxkeeper certs server{option} NAME ADDRESS\n",
        made.ends,
        made.path.display(),
        made.path.with_extension("key").display(),
    )
}

fn of_server(names: &[String], made: &Made) -> String {
    let (own, anchor) = (absolute(&made.path), absolute(&made.path.with_file_name(ANCHOR)));
    let stores = |prefix: &str| {
        format!("  {prefix}.keyStore.location={own}\n  {prefix}.trustStore.location={anchor}\n")
    };
    let mut text = format!(
        "Made {}: key and certificate of {}, good until {}.\n\n\
         In zoo.cfg, for clients; without clientPort nobody comes in unprotected:\n  \
         secureClientPort=2281\n",
        made.path.display(),
        names.join(", "),
        made.ends
    );
    text.push_str(&stores("ssl"));
    text.push_str(
        "And for the servers among themselves (one that runs: step by step, as docs/security.md says):\n  \
         sslQuorum=true\n  ssl.quorum.hostnameVerification=true\n",
    );
    text.push_str(&stores("ssl.quorum"));
    // Writing to a String does not fail.
    let _ = writeln!(text, "\nNext, for each client: oxkeeper certs client NAME");
    text
}

fn of_client(name: &str, made: &Made) -> String {
    let files = ClientFiles {
        anchor: made.path.with_file_name(ANCHOR).display().to_string(),
        own: made.path.display().to_string(),
    };
    format!(
        "Made {}: key and certificate of a client, good until {}.\n\
         ACLs name it x509:CN={name}\n\n\
         Connect, with the server's name for HOST:\n  \
         oxkeeper shell --connect HOST:2281 {}\n  \
         python3: KazooClient('HOST:2281', {})\n",
        files.own,
        made.ends,
        files.flags(),
        files.of_kazoo()
    )
}

/// What a client needs, as words for others.
#[derive(Clone)]
pub struct ClientFiles {
    /// Whom it trusts.
    pub anchor: String,
    /// Its own key and certificate.
    pub own: String,
}

impl ClientFiles {
    /// For commands of this program.
    pub fn flags(&self) -> String {
        format!("--ca {} --cert {}", self.anchor, self.own)
    }

    /// For a Python client.
    pub fn of_kazoo(&self) -> String {
        format!(
            "use_ssl=True, check_hostname=True, ca='{}', certfile='{1}', keyfile='{1}'",
            self.anchor, self.own
        )
    }
}

/// zoo.cfg is read from any folder.
fn absolute(path: &Path) -> String {
    std::path::absolute(path).as_deref().unwrap_or(path).display().to_string()
}
