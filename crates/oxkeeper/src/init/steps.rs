//! The next steps that `oxkeeper init` prints, with commands that can be pasted into a shell.

use std::path::Path;

use oxkeeper_common::{quote, quote_literal, shell_word};
use oxkeeper_config::BackupLocation;

use super::plan::{
    AUTH_FILE, ENVIRONMENT_FILE, Member, PACKAGE_CONFIG_DIR, PACKAGE_DATA_DIR, Plan,
    SERVER_CERTIFICATE,
};
use crate::certs::DAYS;

/// The directory in the operator's home to which a host's files are copied.
const UPLOAD: &str = "oxkeeper-files";
const OWNER: &str = "-o oxkeeper -g oxkeeper";

/// Returns the steps that start a new ensemble.
pub fn for_ensemble(plan: &Plan) -> String {
    let text = format!(
        "Wrote the configuration to {}\n\
         Keep that directory private. The super user's password is in {AUTH_FILE}.\n",
        plan.dir.display()
    );
    let mut steps = Steps { plan, text, count: 0 };
    steps.start_servers(&plan.members);
    steps.add(
        "On this machine, connect as the super user:",
        [steps.load_environment(), "oxkeeper status".to_owned()],
    );
    let security = match plan.options.tls {
        true => format!(
            "The certificates expire in {DAYS} days. Issue one for each application:\n  \
             oxkeeper certs client NAME --dir {}",
            shell_path(&plan.dir)
        ),
        false => {
            "Without --tls nothing is encrypted, so use this only on a trusted network.".to_owned()
        }
    };
    format!("{}\n{security}\n", steps.text)
}

/// Returns the steps that bring back `member` on a new host. They follow `text`.
pub fn for_rebuilt_member(plan: &Plan, member: &Member, text: String) -> String {
    let mut steps = Steps { plan, text, count: 0 };
    steps.add(
        "Make sure that the old server stays off, and that the others have a leader.\n   \
         Without a leader, stop here and follow the advice of this command:",
        [steps.load_environment(), "oxkeeper status".to_owned()],
    );
    steps.start_servers(std::slice::from_ref(member));
    if plan.has_revocation_list {
        let new = shell_path(plan.dir.join(&member.host).join(SERVER_CERTIFICATE));
        let (host, dir) = (quote(&member.host), shell_path(&plan.dir));
        steps.add(
            "Revoke the lost host's certificates, and give the new list to every server.\n   \
             If your own CA has issued them, use its tools instead of this command:",
            [format!("oxkeeper certs revoke {host} --except {new} --dir {dir}")],
        );
    }
    steps.compare_settings();
    steps.text
}

/// Returns the steps that add `member` to a running ensemble. They follow `text`.
pub fn for_added_member(plan: &Plan, member: &Member, text: String) -> String {
    let mut steps = Steps { plan, text, count: 0 };
    steps.start_servers(std::slice::from_ref(member));
    let add = format!("oxkeeper members add {}", quote(&plan.member_line(member)));
    steps.add("On this machine, make it a member:", [steps.load_environment(), add]);
    steps.add(
        &format!("Add it to your clients and to Prometheus, and update {ENVIRONMENT_FILE}:"),
        exports(plan.address_variables()),
    );
    steps.compare_settings();
    steps.text
}

/// Returns the shell commands that set these variables.
pub fn exports(variables: Vec<(&str, String)>) -> Vec<String> {
    variables
        .iter()
        .map(|(name, value)| format!("export {name}={}", quote_literal(value)))
        .collect()
}

/// Quotes an absolute path, and shortens it if it is below the working directory.
fn shell_path(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let relative = std::env::current_dir().ok().and_then(|here| path.strip_prefix(here).ok());
    shell_word(&Path::new(".").join(relative.unwrap_or(path)).to_string_lossy())
}

/// Quotes a path for a systemd unit, in which `%` begins a specifier.
fn unit_word(path: &str) -> String {
    quote_literal(path).replace('%', "%%")
}

/// A numbered list of steps.
struct Steps<'a> {
    plan: &'a Plan,
    text: String,
    count: usize,
}

impl Steps<'_> {
    fn add(&mut self, title: &str, lines: impl IntoIterator<Item = String>) {
        self.count += 1;
        self.text += &format!("\n{}. {title}\n", self.count);
        self.text.extend(lines.into_iter().map(|line| format!("     {line}\n")));
    }

    fn load_environment(&self) -> String {
        format!(". {}", shell_path(self.plan.path(ENVIRONMENT_FILE)))
    }

    fn compare_settings(&mut self) {
        self.add(
            "Check that it serves, and that no setting is reported to differ:",
            ["oxkeeper status".to_owned()],
        );
    }

    fn start_servers(&mut self, members: &[Member]) {
        let plan = self.plan;
        if plan.options.local {
            self.provide_backup_credentials(members);
            if let Some(BackupLocation::Folder(folder)) = plan.options.backup_location() {
                let create = format!("mkdir -p {}", quote(&folder.display().to_string()));
                self.add("Create the backup folder, for which new servers wait:", [create]);
            }
            let start = |member| {
                format!("oxkeeper server {}", shell_path(plan.installed(member, "zoo.cfg")))
            };
            return self.add("Start each server in its own terminal:", members.iter().map(start));
        }
        self.open_ports();
        self.install(members);
        self.provide_backup_credentials(members);
        self.change_unit();
        let config = quote(&format!("{}/zoo.cfg", plan.options.config_dir));
        self.add(
            "On each new host, check the configuration and start the server:",
            [
                format!("sudo -u oxkeeper \"$(command -v oxkeeper)\" check {config}"),
                "sudo systemctl enable --now oxkeeper".to_owned(),
            ],
        );
    }

    fn open_ports(&mut self) {
        let options = &self.plan.options;
        self.add(
            "Install the Oxkeeper package on each new host, and open these ports:",
            [
                format!(
                    "{} and {} for the other members",
                    options.quorum_port, options.election_port
                ),
                format!("{} for clients, operators and the other members", options.client_port()),
                format!(
                    "{} for operators, and {} for Prometheus",
                    options.admin_port, options.metrics_port
                ),
            ],
        );
    }

    fn install(&mut self, members: &[Member]) {
        let plan = self.plan;
        let copies = members.iter().map(|Member { host, .. }| {
            let target = if host.contains(':') { format!("'[{host}]'") } else { host.clone() };
            format!("scp -r {} {target}:{UPLOAD}", shell_path(plan.path(host)))
        });
        self.add("Copy the files:", copies);
        let (config, data) = (quote(&plan.options.config_dir), quote(&plan.options.data_dir));
        let directories = self.other_directories().into_iter();
        let create =
            directories.map(|dir| format!("sudo install -d -m 750 {OWNER} {}", quote(&dir)));
        let install = [
            format!("sudo install -m 600 {OWNER} {UPLOAD}/* {config}"),
            format!("sudo mv {config}/myid {data}/myid"),
            format!("rm -r {UPLOAD}"),
        ];
        let title = match plan.options.backup_location() {
            Some(BackupLocation::Folder(_)) => {
                "On each new host, mount its disks and the backup folder, and install the files:"
            }
            _ => "On each new host, mount its disks, and install the files:",
        };
        self.add(title, create.chain(install));
    }

    fn provide_backup_credentials(&mut self, members: &[Member]) {
        let mut files: Vec<_> =
            members.iter().filter_map(|it| self.plan.backup_credentials(it)).collect();
        files.dedup();
        if !files.is_empty() {
            self.add(
                "Give each server the bucket's credentials, in a file that only it can read:",
                files,
            );
        }
    }

    fn change_unit(&mut self) {
        let directories = self.other_directories();
        if directories.is_empty() {
            return;
        }
        let options = &self.plan.options;
        // A missing backup folder must not keep the server from starting.
        let needed =
            [&options.config_dir, &options.data_dir].into_iter().chain(&options.data_log_dir);
        let mounts = needed.filter(|dir| directories.contains(dir));
        let mut lines =
            Vec::from_iter(mounts.map(|dir| format!("RequiresMountsFor={}", unit_word(dir))));
        if !lines.is_empty() {
            lines.insert(0, "[Unit]".to_owned());
        }
        lines.push("[Service]".to_owned());
        lines.extend(directories.iter().map(|dir| format!("ReadWritePaths=-{}", unit_word(dir))));
        let config = unit_word(&options.config_dir);
        if config != PACKAGE_CONFIG_DIR {
            lines.push("ExecStart=".to_owned());
            lines.push(format!("ExecStart=oxkeeper control --config {config} start-foreground"));
        }
        self.add("On each new host, add these lines with `sudo systemctl edit oxkeeper`:", lines);
    }

    /// Returns the directories that the server writes to and the package does not provide.
    fn other_directories(&self) -> Vec<String> {
        let options = &self.plan.options;
        let mut all = vec![options.config_dir.clone(), options.data_dir.clone()];
        all.extend(options.data_log_dir.clone());
        if let Some(BackupLocation::Folder(folder)) = options.backup_location() {
            all.push(folder.display().to_string());
        }
        all.retain(|dir| dir != PACKAGE_CONFIG_DIR && dir != PACKAGE_DATA_DIR);
        all
    }
}
