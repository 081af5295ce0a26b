//! The commands that make an existing systemd unit run Oxkeeper, and Apache ZooKeeper again.

use std::path::{Path, PathBuf};

use super::steps::Member;
use crate::text::quote;

/// In a unit name or a path, this stands for the id of each member.
const ID: &str = "{id}";

/// The systemd service that runs Apache ZooKeeper on each host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The name of the unit, with or without `.service`. `{id}` stands for a member's id.
    pub unit: String,
    /// The absolute path of the configuration file. `{id}` stands for a member's id.
    pub config: PathBuf,
}

impl Default for Service {
    /// The service of Debian's and Ubuntu's package.
    fn default() -> Service {
        Service { unit: "zookeeper".to_owned(), config: "/etc/zookeeper/conf/zoo.cfg".into() }
    }
}

impl Service {
    /// Whether each member gets a unit of its own, as members that share a host need.
    pub fn is_per_member(&self) -> bool {
        self.unit.contains(ID)
    }

    /// The commands that stop the unit, write the drop-in file and start the unit again.
    ///
    /// The unit is stopped first, because the drop-in file removes its `ExecStop=`. A unit that
    /// systemd generates from an init script has no other way to stop the JVM, and has no `User=`.
    ///
    /// systemd can only reset all commands of a kind. The file therefore repeats the unit's hooks,
    /// such as an `ExecStartPre=` that creates a directory, except those that run a start script.
    ///
    /// The shell looks the program up, because the package and the tarball install it in different
    /// directories.
    pub fn replace(&self, member: &Member) -> Vec<String> {
        let config = for_member(&self.config.to_string_lossy(), member);
        let arguments = arguments(Path::new(&config));
        let exec_start = match arguments.contains(['"', '$', '`', '\\', '!']) {
            true => format!("\"ExecStart=$(command -v oxkeeper) \"{}", quote(&arguments)),
            false => format!("\"ExecStart=$(command -v oxkeeper) {arguments}\""),
        };
        let (unit, directory) = self.names(member);
        let (unit, file) = (quote(&unit), quote(&format!("{directory}/oxkeeper.conf")));
        vec![
            format!("# On {}:", member.host),
            format!("sudo systemctl stop {unit}"),
            format!("sudo mkdir -p {}", quote(&directory)),
            format!(r"hooks=$(systemctl cat {unit} | sed -nE -e '/^\s*[#;]/d' \"),
            r"  -e ':a; /\\$/{N; s/\n\s*[#;].*//; s/\\\n/ /; ba}' \".to_owned(),
            r"  -e '/zkServer|-server-(start|stop)|init\.d\/(zk|zoo)/d' \".to_owned(),
            r"  -e '/^\s*Exec(Condition|StartPre|StartPost|StopPost)\s*=/p')".to_owned(),
            "printf '%s\\n' '[Service]' Type=simple PIDFile= SuccessExitStatus=143 ExecStart= \
             ExecStop= \\"
                .to_owned(),
            r#"  ExecReload= ExecCondition= ExecStartPre= ExecStartPost= ExecStopPost= "$hooks" \"#
                .to_owned(),
            format!("  {exec_start} \\"),
            r#"  "ExecReload=$(command -v oxkeeper) reload --pid \$MAINPID" \"#.to_owned(),
            format!("  | sudo tee {file}"),
            format!("if systemctl show -p SourcePath {unit} | grep -q init.d; then"),
            "  printf '%s\\n' User=zookeeper RemainAfterExit=no Restart=on-failure RestartSec=5 \\"
                .to_owned(),
            format!("    RestartPreventExitStatus=2 | sudo tee -a {file}"),
            "fi".to_owned(),
            "sudo systemctl daemon-reload".to_owned(),
            format!("sudo systemctl start {unit}"),
        ]
    }

    /// The commands that stop the unit, remove the drop-in file and start the unit again.
    pub fn roll_back(&self, member: &Member) -> Vec<String> {
        let (unit, directory) = self.names(member);
        vec![
            format!("# On {}:", member.host),
            format!("sudo systemctl stop {}", quote(&unit)),
            format!("sudo rm {}", quote(&format!("{directory}/oxkeeper.conf"))),
            "sudo systemctl daemon-reload".to_owned(),
            format!("sudo systemctl start {}", quote(&unit)),
        ]
    }

    /// The member's unit, and the directory for its drop-in files.
    fn names(&self, member: &Member) -> (String, String) {
        let unit = for_member(self.unit.strip_suffix(".service").unwrap_or(&self.unit), member);
        let directory = format!("/etc/systemd/system/{unit}.service.d");
        (unit, directory)
    }
}

fn for_member(template: &str, member: &Member) -> String {
    member.id().map_or_else(|| template.to_owned(), |id| template.replace(ID, &id.to_string()))
}

/// The arguments in `ExecStart=` that run a server with the file `config`.
fn arguments(config: &Path) -> String {
    // systemd expands `%` and `$` also between quotes.
    let word =
        |text: &str| oxkeeper_common::quote_literal(text).replace('%', "%%").replace('$', "$$");
    let directory = word(&config.parent().unwrap_or(Path::new("/")).to_string_lossy());
    let name = config.file_name().filter(|name| *name != "zoo.cfg");
    let name = name.map(|name| format!(" {}", word(&name.to_string_lossy()))).unwrap_or_default();
    format!("control --config {directory} start-foreground{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(unit: &str, config: &str) -> String {
        let (name, role, host) = ("server 2".to_owned(), "follower".to_owned(), "zk".to_owned());
        let member = Member { name, role, host, address: None };
        let service = Service { unit: unit.to_owned(), config: config.into() };
        [service.replace(&member), service.roll_back(&member)].concat().join("\n")
    }

    #[test]
    fn the_given_unit_runs_the_given_configuration() {
        let text = commands("confluent-zk.service", "/etc/kafka/zk.properties");
        assert!(text.contains("--config /etc/kafka start-foreground zk.properties\""), "{text}");
        assert_eq!(text.matches("/confluent-zk.service.d/oxkeeper.conf").count(), 3, "{text}");
        assert!(!text.replace("User=zookeeper", "").contains("zookeeper"), "{text}");
    }

    #[test]
    fn members_on_one_host_get_their_own_unit_and_configuration() {
        let text = commands("zk@{id}", "/srv/zk{id}/zoo.cfg");
        assert!(text.contains("--config /srv/zk2 start-foreground\""), "{text}");
        assert!(text.ends_with("systemctl start zk@2"), "{text}");
    }

    #[test]
    fn the_drop_in_resets_all_commands_and_keeps_hooks_that_run_no_start_script() {
        let unit = "[Service]\nExecStartPre=/bin/mkdir \\\n# Why\n-p $DIR\n\
                    ExecStartPost=/bin/sh \\\n /zk/bin/zkServer.sh status\n\
                    ExecReload=/zk/bin/zkServer.sh restart\n\
                    ExecStopPost=/kafka/bin/zookeeper-server-stop.sh\n";
        let mocks = r#"systemctl() { [ $1 != cat ] || printf %s "$UNIT"; }
                       sudo() { [ $1 != tee ] || cat; }"#;
        let script = format!("{mocks}\n{}", commands("zk", "/zk/zoo.cfg"));
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-ec", &script]).env("UNIT", unit).output().unwrap();
        let file = String::from_utf8(output.stdout).unwrap();
        for kind in ["Condition", "StartPre", "Start", "StartPost", "Reload", "Stop", "StopPost"] {
            assert!(file.contains(&format!("\nExec{kind}=\n")), "{kind}: {file}");
        }
        assert!(file.contains("=\nExecStartPre=/bin/mkdir  -p $DIR\nExecStart="), "{file}");
        assert!(file.ends_with(" reload --pid $MAINPID\n"), "{file}");
    }

    #[test]
    fn neither_the_shell_nor_systemd_expands_a_path() {
        let text = commands("zk", "/srv/$a%b/zoo.cfg");
        assert!(text.contains(r#""'control --config '\''/srv/$$a%%b'\'' start-"#), "{text}");
    }
}
