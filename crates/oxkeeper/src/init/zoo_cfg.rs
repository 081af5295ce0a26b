//! The text of a member's zoo.cfg.

use std::collections::BTreeSet;
use std::fmt::Display;

use oxkeeper_config::PROMETHEUS_PROVIDER;
use oxkeeper_config::properties::{escape, escape_key};

use super::plan::{JAAS_FILE, JAAS_KEY, Member, Plan, SERVER_CERTIFICATE};
use crate::certs::authority::ANCHOR;
use crate::certs::revocation::LIST;

const HEADER: &str = "\
# Written by `oxkeeper init`. `oxkeeper config explain KEY` describes a setting,
# and `oxkeeper check-config FILE` checks this file.
";

/// Returns the commented configuration of `member`.
pub fn render(plan: &Plan, member: &Member) -> String {
    let mut file = Writer { plan, member, text: HEADER.to_owned(), keys: BTreeSet::new() };
    file.storage();
    file.memory();
    file.connections();
    file.member_logins();
    file.revocation();
    file.monitoring();
    file.backup();
    file.membership();
    file.text
}

struct Writer<'a> {
    plan: &'a Plan,
    member: &'a Member,
    text: String,
    /// The keys that have been written.
    keys: BTreeSet<String>,
}

impl Writer<'_> {
    fn storage(&mut self) {
        let plan = self.plan;
        self.comment("The directory for snapshots, the transaction log and the file myid.");
        self.set("dataDir", plan.data_dir(self.member));
        if let Some(directory) = &plan.options.data_log_dir {
            self.comment("The transaction log goes here instead, preferably to its own disk.");
            self.set("dataLogDir", directory);
        }
        self.comment(
            "Delete old snapshots and logs at this interval in hours, and keep this many.",
        );
        self.set("autopurge.purgeInterval", 1);
        self.set("autopurge.snapRetainCount", 3);
    }

    fn memory(&mut self) {
        const KEY: &str = "oxkeeper.memoryLimit";
        self.comment(
            "On a host that runs other services too, limit the server's memory. 2GiB holds\n\
             about 900 MiB of data. Without a limit, it may use what the host has left.",
        );
        match self.plan.options.value_of(KEY) {
            Some(_) => self.set(KEY, ""),
            None => self.text += &format!("#{KEY}=2GiB\n"),
        }
    }

    fn connections(&mut self) {
        let options = &self.plan.options;
        self.comment(
            "A tick is in milliseconds. A follower has initLimit ticks to synchronize, and\n\
             is disconnected after syncLimit ticks of silence.",
        );
        self.set("tickTime", 2000);
        self.set("initLimit", 10);
        self.set("syncLimit", 5);
        self.comment(
            "The limit of connections from one IP address. Raise it behind a NAT or proxy.",
        );
        self.set("maxClientCnxns", 60);
        self.comment(
            "The super user bypasses all ACLs and may change the membership. Its password\n\
             is in the file super.auth on the machine where `oxkeeper init` ran.",
        );
        self.set("DigestAuthenticationProvider.superDigest", self.plan.super_digest.clone());
        if options.tls {
            self.comment("Clients connect with TLS, and need a certificate from the CA.");
            self.set("secureClientPort", options.client_port());
            self.listen_address("secureClientPortAddress");
            self.stores("ssl");
            self.comment("The servers use TLS with each other, and verify their host names.");
            self.set("sslQuorum", true);
            self.stores("ssl.quorum");
        }
    }

    fn member_logins(&mut self) {
        if self.plan.jaas.is_none() {
            return;
        }
        self.comment(
            "The servers authenticate each other with the password in this file. That needs\n\
             DIGEST-MD5, which FIPS mode forbids.",
        );
        self.set(JAAS_KEY, self.plan.installed(self.member, JAAS_FILE));
        self.set("fips-mode", false);
        self.set("quorum.auth.enableSasl", true);
        self.set("quorum.auth.learnerRequireSasl", true);
        self.set("quorum.auth.serverRequireSasl", true);
    }

    fn revocation(&mut self) {
        if !self.plan.has_revocation_list {
            return;
        }
        self.comment(
            "Refuse the certificates on this list, which `oxkeeper certs revoke` rewrites.\n\
             It must have a list from each CA in the trust store.",
        );
        for switch in ["ssl.crl", "ssl.quorum.crl"] {
            self.set(switch, true);
            if self.plan.options.value_of(switch) != Some("false") {
                self.set(
                    &format!("oxkeeper.{switch}.files"),
                    self.plan.installed(self.member, LIST),
                );
            }
        }
    }

    fn monitoring(&mut self) {
        let options = &self.plan.options;
        self.comment(
            "Read-only four-letter commands for the oxkeeper tools, health checks and Solr.\n\
             stat, cons, dump and wchc show clients, and the paths that everybody may list.",
        );
        self.set(
            "4lw.commands.whitelist",
            "srvr,ruok,isro,conf,mntr,dirs,envi,wchs,stat,cons,dump,wchc",
        );
        self.comment(
            "The AdminServer has /livez, /readyz, snapshots and diagnostics. It also shows\n\
             clients and unprotected paths, so open its port only to operators.",
        );
        self.set("admin.serverPort", options.admin_port);
        self.listen_address("admin.serverAddress");
        if options.tls {
            self.set("admin.forceHttps", true);
            self.set("admin.needClientAuth", true);
        }
        self.comment("Prometheus reads /metrics at this port.");
        self.set("metricsProvider.className", PROMETHEUS_PROVIDER);
        self.listen_address("metricsProvider.httpHost");
        if options.tls {
            self.set("metricsProvider.httpsPort", options.metrics_port);
            self.stores("metricsProvider.ssl");
            self.set("metricsProvider.ssl.need.client.auth", false);
        } else {
            self.set("metricsProvider.httpPort", options.metrics_port);
        }
    }

    fn backup(&mut self) {
        let plan = self.plan;
        let Some(url) = &plan.options.backup else {
            self.comment(
                "There is no backup. For one, name the same folder or bucket on all members.",
            );
            self.text += "#oxkeeper.backup.url=/mnt/backup/zk\n";
            return;
        };
        self.comment("The continuous backup. All members must reach the same folder or bucket.");
        self.set("oxkeeper.backup.url", url);
        if let Some(file) = plan.backup_credentials(self.member) {
            self.set("oxkeeper.backup.credentialsFile", file);
        }
    }

    /// Ends the file with the members, because the server appends the line that replaces them.
    fn membership(&mut self) {
        let plan = self.plan;
        self.comment("Allow `oxkeeper members add` and `remove`, down to a single member.");
        self.set("reconfigEnabled", true);
        self.set("standaloneEnabled", false);
        self.additional_settings();
        self.comment(
            "The members. The server moves them to the file in dynamicConfigFile. After the\n\
             first start, change them only with `oxkeeper members`.",
        );
        self.text.extend(plan.members.iter().map(|member| plan.member_line(member) + "\n"));
    }

    fn additional_settings(&mut self) {
        let settings = &self.plan.options.set;
        if settings.iter().any(|(key, _)| !self.keys.contains(key)) {
            self.comment("Additional settings.");
            settings.iter().for_each(|(key, value)| self.set(key, value));
        }
    }

    fn stores(&mut self, prefix: &str) {
        for (store, file) in [("keyStore", SERVER_CERTIFICATE), ("trustStore", ANCHOR)] {
            self.set(&format!("{prefix}.{store}.location"), self.plan.installed(self.member, file));
        }
    }

    fn listen_address(&mut self, key: &str) {
        if let Some(address) = self.plan.listen_address(self.member) {
            self.set(key, address);
        }
    }

    /// Begins a paragraph of settings.
    fn comment(&mut self, text: &str) {
        self.text.push('\n');
        self.text.extend(text.lines().map(|line| format!("# {line}\n")));
    }

    /// Writes `key` once, with the value from `--set` if there is one.
    fn set(&mut self, key: &str, default: impl Display) {
        if self.keys.insert(key.to_owned()) {
            let value = escape(self.plan.options.value_of(key).unwrap_or(&default.to_string()));
            self.text += &format!("{}={value}\n", escape_key(key));
        }
    }
}
