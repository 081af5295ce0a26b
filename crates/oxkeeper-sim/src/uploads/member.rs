//! Connects the uploader of a member to its process and its disk.

use oxkeeper_backup::origin::Site;
use oxkeeper_backup::policy::Voters;
use oxkeeper_backup::upload::{Position, Role, Settings};
use oxkeeper_node::Op;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_storage::pinned_logs::{BACKUP_HOLD, PinnedLogs};
use oxkeeper_storage::{Dir, MemDisk};

use super::Uploads;
use super::agent::Agent;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::world::World;

/// The file that stands for the identity of a data directory, so that an empty disk has a new one.
pub const DIRECTORY_FILE: &str = "simulated-directory";

/// The uploader of one process of a member.
pub struct Member {
    pub agent: Agent,
    incarnation: u64,
    /// The configuration whose addresses the uploader sees.
    config: Option<EnsembleConfig>,
    kept_from: Option<Zxid>,
}

impl Cluster {
    /// Returns the position that `server` shows its uploader, if it serves from its own files.
    pub(crate) fn upload_position(&self, server: usize) -> Option<Position> {
        let process = self.servers[server].process.as_ref()?;
        let in_memory = process.seen.state == ServerState::Observing
            && self.plan.features.has(Feature::InMemoryObservers);
        oxkeeper_node::backup::position(process.replica()).filter(|_| !in_memory)
    }
}

impl World<'_> {
    /// Runs the uploader of `server`, if its process runs.
    pub(super) fn poll_member(&mut self, uploads: &mut Uploads, server: usize) {
        let me = &self.cluster.servers[server];
        let slot = &mut uploads.members[server];
        slot.take_if(|member| !me.is_running(member.incarnation));
        let Some(process) = &me.process else { return };
        if self.cluster.now < me.paused_until.max(me.frozen_until).max(me.hangs_until) {
            if let Some(member) = slot {
                member.agent.hindered_at = self.cluster.now;
            }
            return;
        }
        // Files are put in place directly, so that they do not use up the disk's faults.
        let disk = &me.disk.mem;
        let member = slot.get_or_insert_with(|| {
            let (name, token) = (format!("s{}", server + 1), uploads.rng.any());
            // Some restarts are reboots, which change the identity of the directory.
            let known = disk.bytes(Dir::Logs, DIRECTORY_FILE).filter(|_| token % 8 != 0);
            let known = known.and_then(|bytes| String::from_utf8(bytes).ok());
            let directory = known.unwrap_or_else(|| format!("{token:x}"));
            disk.put(Dir::Logs, DIRECTORY_FILE, directory.as_bytes());
            let mut settings = Settings { name, token, ..uploads.settings.clone() };
            if uploads.misconfigured == Some(server) && token % 5 != 0 {
                settings.policy.retention_ms = Some(1);
            }
            let site = Site { members: Vec::new(), directory };
            let agent = Agent::new(settings, disk.clone(), site, self.cluster.now);
            Member { agent, incarnation: me.incarnation, config: None, kept_from: None }
        });
        if let Some(zab) = process.replica().zab() {
            let config: &EnsembleConfig = zab.members().committed();
            if member.config.as_ref().is_none_or(|known| known.servers != config.servers) {
                let addresses = config.servers.values().flat_map(|server| &server.addresses);
                member.agent.window.borrow_mut().site.members =
                    addresses.map(|it| format!("{}:{}", it.host, it.quorum_port)).collect();
                let voters = Voters { me: server as ServerId + 1, all: config.voters().collect() };
                member.agent.window.borrow_mut().voters = Some(voters);
                member.config = Some(config.clone());
            }
        }
        if self.ledger.is_cut_off(&self.cluster, server) {
            member.agent.hindered_at = self.cluster.now;
        }
        let position = self.cluster.upload_position(server);
        let is_alone = |it: &EnsembleConfig| it.voters().eq([server as ServerId + 1]);
        uploads.may_shorten |=
            uploads.misconfigured == Some(server) && member.config.as_ref().is_none_or(is_alone);
        let clocks = self.cluster.clocks(server);
        let wants_snapshot = member.agent.run(
            &uploads.store,
            self.cluster.now,
            position,
            (clocks.mono_ms, clocks.wall_ms),
        );
        let wants_new_log = std::mem::take(&mut member.agent.window.borrow_mut().wants_new_log);
        let keep_from = member.agent.window.borrow().keep_from;
        if let Some(from) = keep_from.filter(|_| member.kept_from != keep_from) {
            member.kept_from = keep_from;
            let scratch = MemDisk::new("hold");
            PinnedLogs { from, limit: uploads.hold_limit }
                .write(&scratch)
                .expect("it has no faults");
            let bytes = scratch.bytes(Dir::Logs, BACKUP_HOLD).expect("it was just written");
            disk.put(Dir::Logs, BACKUP_HOLD, &bytes);
        }
        uploads.has_unproven_source |=
            member.agent.status.role == Role::Uploading && self.cluster.has_unproven_log(server);
        if uploads.uploaders().filter(|(_, agent)| agent.is_busy()).count() > 1 {
            self.summary.count_event("two members upload at once");
        }
        if wants_new_log {
            self.queue_disk(server, [Op::RollLog]);
        }
        if wants_snapshot {
            self.queue_disk(server, [Op::BackupSnapshot]);
        }
    }
}
