//! What arrives at a client, and whether it may.

use std::rc::Rc;

use oxkeeper_proto::client::{
    ConnectResponse, EventKind, ReplyHeader, WatcherEvent, XID_NOTIFICATION, XID_PING,
};
use oxkeeper_proto::{Decode, DecodeError, ErrorCode, Reader, Zxid};
use oxkeeper_replica::NewSessions;

use crate::check::offers;
use crate::check::reads::{Reading, SetWatch};
use crate::check::watches::bits_of_kind;
use crate::clients::keeper::{Offer, keeper_event};
use crate::clients::ops::{Mode, Op};
use crate::clients::session::{Purpose, Sent, Session};
use crate::clients::wide_xids;
use crate::clients::workload::LAST_OF_SETUP;
use crate::net::ConnId;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// Nodes under chosen names that a client remembers.
const MADE: usize = 8;

pub(super) fn unreadable(error: DecodeError) -> Violation {
    Rule::Semantics.broken(format!("a reply cannot be read: {error}"))
}

impl World<'_> {
    /// A frame has arrived on a connection that the client may have given up since.
    pub fn frame(&mut self, client: usize, conn: ConnId, frame: &[u8]) -> Result<(), Violation> {
        let Some(link) = self.cluster.clients[client].link_of(conn) else { return Ok(()) };
        let narrow = link.xid_base.filter(|_| link.established);
        let narrow = narrow.map(|base| wide_xids::narrow_reply(frame, base)).transpose()?;
        let frame = narrow.as_deref().unwrap_or(frame);
        if link.xid_base.is_some() && !link.established {
            wide_xids::check_response(frame)?;
            self.summary.count_event("connection with 64-bit xids");
        }
        if link.foreign {
            return self.foreign_frame(client, conn, frame);
        }
        if !link.established {
            return self.connected(client, conn, frame);
        }
        let mut reader = Reader::new(frame);
        let header = ReplyHeader::decode(&mut reader).map_err(unreadable)?;
        let body = reader.rest();
        if header.xid == XID_NOTIFICATION {
            return self.notified(client, conn, header, body);
        }
        if header.xid == XID_PING && (header.zxid == -1 || link.early_pings.is_some()) {
            *link.early_pings.get_or_insert(0) += 1;
            link.skip_answered_pings();
            self.summary.count_event("ping answered under a rate limit");
            return Ok(());
        }
        let Some(sent) = link.sent.pop_front() else {
            return Err(Rule::Fifo.broken(format!("a reply {header:?} to nothing")));
        };
        link.waits_since = self.cluster.now;
        link.skip_answered_pings();
        if sent.xid != header.xid {
            return Err(
                Rule::Fifo.broken(format!("reply {header:?} is out of order; {sent:?} was first"))
            );
        }
        self.reply(client, conn, &sent, header, body)
            .map_err(|broken| broken.by(format_args!("{:?} answered {header:x?}", sent.op)))?;
        self.application_replied(client, &sent.op, header.err, body)
    }

    /// A frame of a foreign server, which no model describes.
    fn foreign_frame(
        &mut self,
        client: usize,
        conn: ConnId,
        frame: &[u8],
    ) -> Result<(), Violation> {
        let me = &mut self.cluster.clients[client];
        let is_new = me.session.id == 0;
        let Some(link) = me.link_of(conn) else { return Ok(()) };
        if link.established {
            let header = ReplyHeader::decode(&mut Reader::new(frame)).map_err(unreadable)?;
            if header.xid != XID_NOTIFICATION {
                link.sent.pop_front();
                link.waits_since = self.cluster.now;
            }
            return Ok(());
        }
        let response = ConnectResponse::from_bytes(frame).map_err(unreadable)?;
        if response.timeout_ms <= 0 || !is_new {
            self.forget_session(client);
            return Ok(());
        }
        link.established = true;
        me.session = Session { id: response.session, foreign: true, ..Session::default() };
        self.begin(client, conn);
        Ok(())
    }

    fn notified(
        &mut self,
        client: usize,
        conn: ConnId,
        header: ReplyHeader,
        body: &[u8],
    ) -> Result<(), Violation> {
        let event = WatcherEvent::from_bytes(body).map_err(unreadable)?;
        let kinds = [
            EventKind::NodeCreated,
            EventKind::NodeDeleted,
            EventKind::NodeDataChanged,
            EventKind::NodeChildrenChanged,
        ];
        let kind = kinds.into_iter().find(|kind| *kind as i32 == event.kind);
        let Some(kind) = kind.filter(|_| event.state == 3 && header.err == 0) else {
            return Err(Rule::Watches.broken(format!("no notification is like {event:?}")));
        };
        self.summary.notifications += 1;
        let me = &mut self.cluster.clients[client];
        let Some(link) = me.links.iter_mut().find(|link| link.conn == conn) else { return Ok(()) };
        let told = (kind, Rc::from(&*event.path));
        if !link.unchecked {
            // Notifications of changes are held back until the last step of a setWatches.
            if header.zxid != -1
                && let Some(Op::SetWatches { seen, watches }) = link.sent.front().map(|it| &*it.op)
            {
                let checks = &self.ledger.clients;
                link.watching.run_steps(&checks.history, &checks.model, *seen, watches);
            }
            link.watching.notified(&self.ledger.clients.history, header.zxid, told)?;
        }
        if link.purpose == Purpose::Work {
            me.session.held.used_up(kind, &event.path);
        }
        if let Some(application) = &mut me.application {
            application.recipe.notified();
        }
        Ok(())
    }

    fn connected(&mut self, client: usize, conn: ConnId, frame: &[u8]) -> Result<(), Violation> {
        let response = ConnectResponse::from_bytes(frame).map_err(unreadable)?;
        let me = &mut self.cluster.clients[client];
        let old = me.session.id;
        let Some(link) = me.link_of(conn) else { return Ok(()) };
        let (purpose, shown, wanted) = (link.purpose, link.last_zxid, link.timeout_ms);
        if response.timeout_ms <= 0 {
            return self.refused(client, conn, purpose, shown);
        }
        if purpose == Purpose::Intrude {
            return Err(Rule::Sessions.broken(format!("{old:#x} was given for a wrong password")));
        }
        if response.timeout_ms != wanted {
            return Err(Rule::Sessions
                .broken(format!("a timeout of {} ms, not of {wanted} ms", response.timeout_ms)));
        }
        (link.established, link.sent_at) = (true, self.cluster.now);
        self.ledger.clients.writes.established(conn);
        link.read_only = response.read_only == Some(true);
        if link.read_only {
            self.summary.count_event("read-only connection");
        }
        if std::mem::replace(&mut me.granted_ms, wanted) != wanted && old != 0 {
            self.summary.count_event("session timeout renegotiated");
        }
        let server = self.cluster.conns.get(&conn).map_or(0, |conn| conn.nodes[1]);
        let global = self.ledger.clients.lives.global.contains(&response.session);
        if old != 0 && !global && server != me.session.maker {
            return Err(Rule::Sessions.broken(format!(
                "s{} has resumed {old:#x}, which is local to another server",
                server + 1
            )));
        }
        if old == 0 {
            self.summary.sessions += 1;
            if !global {
                self.summary.count_event("local session");
            }
            let (id, password, seen) = (response.session, response.password, me.session.seen);
            me.session = Session { id, maker: server, password, seen, ..Session::default() };
            if self.ledger.clients.presented.insert(id, 1).is_some() {
                return Err(
                    Rule::Sessions.broken(format!("session id {id:#x} was given out twice"))
                );
            }
        } else if old != response.session {
            return Err(
                Rule::Sessions.broken(format!("resumed {old:#x}, got {:#x}", response.session))
            );
        } else {
            self.summary.resumed += 1;
        }
        if purpose == Purpose::Move {
            self.summary.moved += 1;
            for link in &mut self.cluster.clients[client].links {
                link.purpose = if link.conn == conn { Purpose::Work } else { Purpose::Left };
            }
        }
        self.begin(client, conn);
        Ok(())
    }

    /// The session was refused: its password is wrong, or its end was proposed. `shown`: what the client had
    /// seen when it asked.
    fn refused(
        &mut self,
        client: usize,
        conn: ConnId,
        purpose: Purpose,
        shown: i64,
    ) -> Result<(), Violation> {
        self.hang_up_client(client, conn);
        if purpose == Purpose::Intrude {
            self.summary.intrusions += 1;
            return Ok(());
        }
        let id = self.cluster.clients[client].session.id;
        // A leader that was replaced without noticing may not know of a session; it turns away those who
        // show that they have seen more than itself, but a client that had seen nothing yet cannot.
        let ends = self.ledger.clients.lives.ending.contains(&id);
        let created = self.ledger.clients.model.sessions.get(&id).map(|record| record.created);
        if !ends && created.is_some_and(|created| created <= shown) {
            return Err(
                Rule::Sessions.broken(format!("{id:#x} is refused, but nobody has ended it"))
            );
        }
        // Only applications are checked, because a server in read-only mode shows uncommitted closes.
        let checks = &self.ledger.clients;
        let may_survive = checks.model.sessions.get(&id).is_some_and(|record| {
            record.created <= shown && record.closed.is_none() && !record.is_ending_at(i64::MAX)
        });
        let has_one_history = checks.restores.is_empty() && self.cluster.disaster.is_none();
        if may_survive && has_one_history && self.cluster.clients[client].application.is_some() {
            return Err(Rule::Sessions
                .broken(format!("{id:#x} is reported as expired before its end is committed")));
        }
        self.summary.expired += 1;
        self.note(|| format!("client {client}: session {id:#x} has expired"));
        self.lose_session(client);
        Ok(())
    }

    /// The client begins anew. What it has seen it has seen: no server may show it less.
    fn lose_session(&mut self, client: usize) {
        self.hang_up_all(client);
        let seen = self.cluster.clients[client].session.seen;
        self.cluster.clients[client].session = Session { seen, ..Session::default() };
    }

    fn reply(
        &mut self,
        client: usize,
        conn: ConnId,
        sent: &Sent,
        header: ReplyHeader,
        body: &[u8],
    ) -> Result<(), Violation> {
        let ReplyHeader { zxid, err, .. } = header;
        if matches!(*sent.op, Op::Auth(_)) {
            return match (zxid, err) {
                (0, 0) => Ok(()),
                _ => Err(Rule::Semantics.broken("an authentication that cannot fail")),
            };
        }
        let checks = &mut self.ledger.clients;
        let me = &mut self.cluster.clients[client];
        let (ben, node, session) = (me.ben, me.node, &mut me.session);
        let Some(link) = me.links.iter_mut().find(|link| link.conn == conn) else { return Ok(()) };
        let record = checks.model.sessions.get(&session.id);
        let closes = matches!(*sent.op, Op::Close);
        let closes_locally = closes
            && checks.new_sessions != NewSessions::Global
            && record.is_none_or(|record| zxid < record.created);
        let needs_quorum = sent.write.is_some() && !closes || matches!(*sent.op, Op::Sync);
        let is_refused = match sent.write {
            Some(write) => checks.writes.is_refused(write),
            None => checks.shortages.may_refuse_watch(&sent.op, err),
        };
        let (refusal, local_body) =
            is_refused.then(|| crate::guard::refusal_of(&sent.op, err)).unzip();
        // The error of a request that the server answers without a transaction or a read.
        let local_error = match link.read_only && needs_quorum {
            true => Some(ErrorCode::NotReadOnly.code()),
            false => closes_locally.then_some(0).or(refusal),
        };
        let write = sent.write.filter(|_| local_error.is_none());
        if zxid < link.last_zxid || (write.is_some() && zxid == link.last_zxid) {
            let rule = if write.is_some() { Rule::Fifo } else { Rule::MonotonicRead };
            return Err(rule.broken(format!("the session has seen {:#x}", link.last_zxid)));
        }
        if local_error.is_some_and(|right| err != right || body != local_body.unwrap_or_default()) {
            return Err(Rule::Semantics.broken(format!("error {local_error:?} is right")));
        }
        if !checks.history.is_state(zxid) && !self.ledger.deliveries.is_begin(Zxid(zxid)) {
            if !link.read_only {
                return Err(Rule::Agreement.broken("no such state was ever committed"));
            }
            link.unchecked = true;
        }
        if link.unchecked {
            self.summary.count_event("read-only reply at an uncommitted zxid");
            link.last_zxid = zxid;
            if closes {
                self.lose_session(client);
            }
            return Ok(());
        }
        let later =
            link.sent.iter().filter_map(|it| it.write).find(|it| !checks.writes.is_refused(*it));
        let later = later.and_then(|later| checks.writes.committed_at(later));
        if let Some(later) = later.filter(|later| *later <= zxid) {
            return Err(Rule::Fifo
                .broken(format!("a write that was sent later was committed at {later:#x}")));
        }
        let closed = record.and_then(|record| record.closed_by(zxid));
        if closed.is_some() && !(closes && closed == Some(zxid)) {
            return Err(Rule::Sessions.broken(format!("its session has ended at {closed:x?}")));
        }
        link.last_zxid = zxid;
        session.seen = session.seen.max(zxid);
        if let Op::SetWatches { seen, watches } = &*sent.op {
            link.watching.run_steps(&checks.history, &checks.model, *seen, watches);
        }
        link.watching.replied(&checks.history, zxid)?;
        let told = match &*sent.op {
            Op::SetWatches { seen, watches } => {
                link.watching.set_again(&checks.model, zxid, *seen, watches)
            }
            _ => Vec::new(),
        };
        link.watching.caught_up(&told)?;
        if link.purpose == Purpose::Work {
            session.told = zxid;
        }
        if local_error.is_some() {
            if !closes {
                self.summary.count_event(match (is_refused, sent.write) {
                    (false, _) => "request refused in read-only mode",
                    (true, Some(_)) => "refusal of a write received",
                    (true, None) => "watch refused by the guard",
                });
                return Ok(());
            }
        } else if let Some(write) = write {
            self.summary.writes += 1;
            if sent.op.has_keeper_write() {
                let changes = checks.history.between(zxid - 1, zxid).iter();
                let changes = changes.map(|txn| txn.changes.len()).sum();
                self.summary.count_event(keeper_event(&sent.op, err, changes));
            } else if err == ErrorCode::BadArguments.code() && !matches!(*sent.op, Op::Reconfig(_))
            {
                self.summary.count_event("write refused for its size");
            }
            self.summary.failed_writes += u64::from(err != 0);
            // An expiry has xid 0 too. A learner that applies it after the request has arrived
            // answers the close with it, which is right: the session has ended at that zxid.
            let ends_by_expiry = closes && header.xid == 0 && closed == Some(zxid) && err == 0;
            match checks.answered(write, zxid, err, body) {
                Err(_) if ends_by_expiry && body.is_empty() => {}
                checked => checked?,
            }
            checks.acknowledged(self.cluster.now, zxid);
        } else if let Op::CheckWatches { path, kind } | Op::RemoveWatches { path, kind } = &*sent.op
        {
            let bits = bits_of_kind(*kind);
            let there = link.watching.table.has(path, bits);
            let is_known = there || !link.watching.may_have(path, bits);
            if (is_known && (err == 0) != there)
                || !(err == 0 || err == ErrorCode::NoWatcher.code())
            {
                let but = if there { "a watch is there" } else { "no watch is there" };
                return Err(Rule::Watches.broken(but));
            }
            if let Op::RemoveWatches { .. } = &*sent.op {
                link.watching.remove(path, bits);
                session.held.remove(path, bits);
            }
        } else if let Op::ReadFlags = *sent.op {
            return self.flags_read(client, conn, err, body);
        } else {
            self.summary.reads += 1;
            let (model, keeper) = (&checks.model, link.offer != Offer::Nothing);
            let needs_writes = link.needs_writes;
            let reading =
                Reading { model, zxid, session: session.id, ben, node, keeper, needs_writes };
            reading.check(&sent.op, err, body).map_err(|wrong| Rule::Semantics.broken(wrong))?;
            if !link.read_only {
                crate::check::ending::check_read(model, zxid, &sent.op)?;
                let reads_tree = !matches!(
                    *sent.op,
                    Op::Ping | Op::WhoAmI | Op::SetWatches { .. } | Op::AddWatch { .. }
                );
                if reads_tree && !std::mem::replace(&mut link.has_read, true) {
                    checks.writes.read(session.id, conn, zxid)?;
                }
            }
            for (path, watch) in reading.watches(&sent.op) {
                match watch {
                    SetWatch::Certain(bits) => {
                        link.watching.table.add(path, bits);
                        session.held.add(path, bits);
                    }
                    SetWatch::PossibleChild => link.watching.may_watch_children(path),
                }
            }
        }
        self.remember(client, sent, header, body)
    }

    /// Checks the reply to a read of ClickHouse Keeper's feature flags, and notes their offer.
    fn flags_read(
        &mut self,
        client: usize,
        conn: ConnId,
        err: i32,
        body: &[u8],
    ) -> Result<(), Violation> {
        let Some(link) = self.cluster.clients[client].link_of(conn) else { return Ok(()) };
        let (server, earlier, read_only) = (link.server, link.offer, link.read_only);
        let offer = offers::check_flags(&self.cluster, server, earlier, read_only, err, body)?;
        self.summary.count_event(match offer {
            Offer::Nothing => "Keeper flags absent",
            Offer::Reads => "Keeper flags offer only reads",
            Offer::Writes => "Keeper flags offer writes",
        });
        if let Some(link) = self.cluster.clients[client].link_of(conn) {
            link.offer = offer;
        }
        Ok(())
    }

    /// What the client keeps of a reply that is right.
    fn remember(
        &mut self,
        client: usize,
        sent: &Sent,
        header: ReplyHeader,
        body: &[u8],
    ) -> Result<(), Violation> {
        let ReplyHeader { zxid, err, .. } = header;
        let checks = &mut self.ledger.clients;
        let me = &mut self.cluster.clients[client];
        let session = &mut me.session;
        let ok = err == 0;
        match &*sent.op {
            Op::Create(create) if create.path == LAST_OF_SETUP => {
                checks.setup_done |= ok || err == ErrorCode::NodeExists.code();
            }
            Op::Create(create) if ok && create.sequential && create.mode == Mode::Ephemeral => {
                let path = Reader::new(body).string().map_err(unreadable)?;
                session.made.push_back(path.into_owned());
                session.made.truncate(MADE);
            }
            Op::Sync => return self.sync_is_fresh(zxid, sent.at),
            Op::Close => self.lose_session(client),
            _ => {}
        }
        if let Op::GetData { path, .. } | Op::Exists { path, .. } | Op::SetData { path, .. } =
            &*sent.op
            && let Some(node) = self.ledger.clients.model.at(path, zxid)
        {
            let session = &mut self.cluster.clients[client].session;
            session.versions.insert(path.clone(), node.version);
        }
        Ok(())
    }

    /// A sync shows all that was acknowledged before it was sent, even at a leader that was replaced
    /// without noticing.
    fn sync_is_fresh(&self, zxid: i64, sent_at: u64) -> Result<(), Violation> {
        match self.ledger.clients.acked_before(sent_at, zxid) {
            None => Ok(()),
            Some((at, acked)) => Err(Rule::Linearizability.broken(format!(
                "{acked:#x} was acknowledged {} µs before it was sent",
                sent_at - at
            ))),
        }
    }
}
