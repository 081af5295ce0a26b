//! Finds the JVM flags that can restrict what Apache ZooKeeper exposes, and that Oxkeeper ignores.

use super::{Flag, listed, property};

/// A part of Java that the server does not have.
#[derive(Debug)]
pub struct Subject {
    /// The beginnings of its properties.
    prefixes: &'static [&'static str],
    /// Its name in a message.
    pub name: &'static str,
    /// What to do instead.
    pub remedy: &'static str,
}

/// A property belongs to the first subject that matches it.
static SUBJECTS: [Subject; 5] = [
    Subject {
        prefixes: &["java.security.manager", "java.security.policy"],
        name: "Java's security manager",
        remedy: "restrict the server with a firewall and its systemd unit instead",
    },
    Subject {
        prefixes: &["sun.security.krb5.", "sun.security.jgss.", "jdk.security.krb5."],
        name: "Java's Kerberos library",
        remedy: "use krb5.conf instead",
    },
    Subject {
        prefixes: &[
            "javax.net.ssl.",
            "jdk.tls.",
            "java.security.",
            "jdk.security.",
            "jdk.certpath.",
            "sun.security.",
            "com.sun.security.",
            "com.sun.net.ssl.",
            "com.ibm.jsse2.",
            "com.redhat.fips",
            "org.bouncycastle.",
        ],
        name: "Java's own security providers",
        remedy: "use the ssl.* settings instead",
    },
    Subject {
        prefixes: &[
            "java.net.preferIPv6Addresses",
            "jdk.net.hosts.file",
            "sun.net.spi.nameservice.",
            "socksProxy",
        ],
        name: "the addresses and proxies that Java uses",
        remedy: "write IP addresses into the configuration, and check the firewall",
    },
    Subject {
        prefixes: &["org.eclipse.jetty."],
        name: "Jetty, the HTTP server of Apache ZooKeeper",
        remedy: "use the admin.* and metricsProvider.* settings instead",
    },
];

fn subject_of(name: &str) -> Option<usize> {
    let is_harmless =
        name == "java.security.egd" || name.ends_with(".debug") || name.contains(".log.");
    let matches = |subject: &Subject| subject.prefixes.iter().any(|it| name.starts_with(it));
    SUBJECTS.iter().position(matches).filter(|_| !is_harmless && !property::is_setting(name))
}

/// Returns each subject that `flags` configure, with the list of those flags for a message.
pub fn ignored(flags: &[Flag]) -> impl Iterator<Item = (&'static Subject, String)> {
    SUBJECTS.iter().enumerate().filter_map(|(index, subject)| {
        let names = flags.iter().filter_map(|flag| Some(property::split(&flag.text)?.0));
        let names = listed(names.filter(|name| subject_of(name) == Some(index)));
        (!names.is_empty()).then_some((subject, names))
    })
}
