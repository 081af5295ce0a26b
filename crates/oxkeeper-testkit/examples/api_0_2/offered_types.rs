//! The exhaustive types of the offered crates, except for one that needs the feature `gssapi`.

exhaustive! {
    in oxkeeper_proto;
    struct Acl = { perms, id }
    enum DecodeError = { Eof { at, needed }, BadLength { at, len }, Null { at }, BadValue { what,
        value, at } }
    struct Epochs = { accepted, current }
    enum ErrorCode = { Ok, RuntimeInconsistency, MarshallingError, Unimplemented, BadArguments,
        UnknownSession, NewConfigNoQuorum, ReconfigInProgress, NoNode, NoAuth, BadVersion,
        NoChildrenForEphemerals, NodeExists, NotEmpty, SessionExpired, InvalidAcl, AuthFailed,
        SessionMoved, NotReadOnly, EphemeralOnLocalSession, NoWatcher, ReconfigDisabled,
        SessionClosedRequireAuth, QuotaExceeded, ThrottledOp }
    enum OpClass = { Read, Write, Leader, Auth, Close, Internal }
    enum OpCode = { Create, Delete, Exists, GetData, SetData, GetAcl, SetAcl, GetChildren, Sync,
        Ping, GetChildren2, Check, Multi, Create2, Reconfig, CheckWatches, RemoveWatches,
        CreateContainer, DeleteContainer, CreateTtl, MultiRead, Auth, SetWatches, Sasl,
        GetEphemerals, GetAllChildrenNumber, SetWatches2, AddWatch, WhoAmI, FilteredList,
        CheckNotExists, CreateIfNotExists, RemoveRecursive, CheckStat, TryRemove, ListWithData,
        ListRecursive, KeeperMulti, Handover, CreateSession, CloseSession, Error }
    struct Stat = { czxid, mzxid, ctime, mtime, version, cversion, aversion, ephemeral_owner,
        data_length, num_children, pzxid }
    struct Zxid = (_)
    struct client::AclEntry = { perms, scheme, id }
    struct client::AuthRequest = { kind, scheme, auth }
    struct client::CheckRequest = { path, version }
    struct client::ConnectRequest = { protocol_version, last_zxid_seen, timeout_ms, session,
        password, read_only }
    struct client::ConnectResponse = { timeout_ms, session, password, read_only }
    struct client::CreateRequest = { path, data, acl, flags }
    struct client::CreateTtlRequest = { path, data, acl, flags, ttl }
    struct client::DeleteContainerRequest = { path }
    struct client::DeleteRequest = { path, version }
    enum client::EventKind = { NodeCreated, NodeDeleted, NodeDataChanged, NodeChildrenChanged }
    struct client::Id = { scheme, id }
    struct client::MultiHeader = { kind, done, err }
    struct client::PathRequest = { path }
    struct client::PersistentWatches = { persistent, recursive }
    struct client::ReadRequest = { path, watch }
    struct client::ReconfigRequest = { joining, leaving, members, version }
    struct client::ReplyHeader = { xid, zxid, err }
    struct client::RequestHeader = { xid, op }
    struct client::SetAclRequest = { path, acl, version }
    struct client::SetDataRequest = { path, data, version }
    struct client::SetWatchesRequest = { relative_zxid, data, exist, child }
    struct client::WatcherEvent = { kind, state, path }
    enum ensemble::ConfigError = { Form(_), PeerType(_), BadPort(_), EqualPorts(_), MultiAddress(_),
        Parameter(_), Number { key, value } }
    struct ensemble::EnsembleConfig = { servers, groups, weights, version }
    struct ensemble::HostPort = { host, port }
    struct ensemble::PeerAddress = { host, quorum_port, election_port }
    enum ensemble::Role = { Participant, Observer }
    struct ensemble::ServerSpec = { addresses, role, client, secure_client }
    struct failover::Heartbeat = { timeout_ms, logs_moves }
    struct identity::EnsembleId = (_)
    struct identity::Identity = { id, standing, founded, recovery, replaces, recovering }
    enum identity::Standing = { Unassigned, Proposed(_), Confirmed, Abandoned }
    enum keeper::ChildFilter = { All, Persistent, Ephemeral }
    enum keeper::Handshake = { Xid64 { compression, len }, Tracing }
    struct keeper::KeeperRead = { op, path, watch, filter, with_stat, with_data, limit }
    enum keeper::KeeperWrite = { CheckNotExists(_), CreateIfNotExists(_), RemoveRecursive { path,
        limit }, CheckStat(_, _), TryRemove(_) }
    struct quorum::InitialMessage = { protocol, server, addresses }
    struct quorum::LearnerInfo = { server, protocol, config_version }
    struct quorum::Notification = { state, leader, zxid, election_epoch, peer_epoch, version,
        config, identity }
    struct quorum::Packet = { kind, zxid, data, auth }
    enum quorum::PacketKind = { Request, Proposal, Ack, Commit, Ping, Revalidate, Sync, Inform,
        CommitAndActivate, NewLeader, FollowerInfo, UpToDate, Diff, Trunc, Snap, ObserverInfo,
        LeaderInfo, AckEpoch, InformAndActivate, Handover, Turned, Identity, Heartbeat }
    struct quorum::Request = { session, cxid, op, body }
    struct quorum::RequestHead = { session, cxid, op }
    struct quorum::RevalidateReply = { session, valid }
    struct quorum::RevalidateRequest = { session, timeout_ms }
    enum quorum::ServerState = { Looking, Following, Leading, Observing }
    struct recording::Recorded = { connection, at_us, op, lengths, body }
    enum snapshot::DigestCheck = { NotCompared, Equal, Unequal }
    enum snapshot::Item = { SessionCount(_), Session(_, _), AclCount(_), Acl(_, _), Node(_), End }
    struct snapshot::NodeRecord = { path, data, acl, stat }
    struct snapshot::SnapshotDigest = { zxid, version, tree }
    struct snapshot::StatPersisted = { czxid, mzxid, ctime, mtime, version, cversion, aversion,
        ephemeral_owner, pzxid }
    enum txn::CreateMode = { Persistent, Ephemeral, Container, Ttl { ttl_ms } }
    struct txn::CreateTxn = { op, path, data, acl, mode, parent_cversion }
    struct txn::Payload = { header, txn, digest }
    enum txn::Txn = { Create(_), Delete { op, path }, SetData { op, path, data, version }, SetAcl {
        path, acl, version }, Check { path, version }, Multi(_), CreateSession { timeout_ms },
        CloseSession { paths }, Error(_) }
    struct txn::TxnDigest = { version, tree }
    struct txn::TxnHeader = { client_id, cxid, zxid, time_ms, kind }
}

exhaustive! {
    in oxkeeper_files;
    enum Access = { Keep(_), Secret, OwnerOnly, Like(_) }
    enum text::Encoding = { Utf8, Utf8WithMark, Utf16 }
    enum text::Error = { Utf32, BrokenUtf16, Nul { line }, NotUtf8 { line } }
    struct text::Text = { text, encoding, non_utf8_lines }
}

exhaustive! {
    in oxkeeper_client;
    enum AccessError = { Tls(_), Login(_) }
    struct Auth = { scheme, proof }
    struct ConnectString = { servers, chroot }
    enum ConnectStringError = { NoServer(_), BadServer { server, all } }
    enum CreateMode = { Persistent, PersistentSequential, Ephemeral, EphemeralSequential, Container,
        Ttl(_), TtlSequential(_) }
    enum Error = { Refused(_), AuthFailed(_), Unknown(_), Multi { at, code }, ConnectionLoss(_),
        Timeout, BadReply(_) }
    enum Event = { State(_), LoggedIn, Changed { kind, path, zxid } }
    enum Found = { Data(_, _), Children(_) }
    struct Hello = { timeout_ms, session, last_zxid, read_only }
    enum LoginError = { File { path, error }, Jaas { path, error }, NoSection { path, section },
        Settings(_) }
    enum OpenError = { Io(_), Expired, Refused(_) }
    struct Opened = { session, timeout_ms, read_only }
    enum Operation = { Create { path, data, acl, mode }, Delete { path, version }, SetData { path,
        data, version }, Check { path, version } }
    enum Outcome = { Created(_), Deleted, Set(_), Checked }
    enum Read = { Data(_), Children(_) }
    struct Session = { id, password }
    struct Settings = { connect, session_timeout, read_only, access, resume }
    enum State = { Connecting, Connected, ConnectedReadOnly, AuthFailed, Expired, Closed }
    enum Stream = { Plain(_), Tls(_) }
    struct Target = { host, address }
    enum WatchKind = { Data, Exists, Children, Persistent, Recursive }
    struct keeper::Child = { name, stat, data }
    struct keeper::ListOptions = { filter, stats, data, watch }
    enum words::Refusal = { NotWhitelisted, NotServing }
}

exhaustive! {
    in oxkeeper_security;
    enum certificate::ClientId = { Subject, AlternativeName { kind, chosen, extracted, group } }
    enum jaas::Flag = { Required, Requisite, Sufficient, Optional }
    struct jaas::JaasError = { line, column, problem }
    struct jaas::JaasFile = { sections }
    struct jaas::Module = { class, flag, options }
    enum jaas::OptionValue = { Plain(_), Secret(_) }
    enum jaas::Problem = { Unexpected { expected, found }, NeedsQuotes(_), NotUtf8, Typographic(_),
        UnknownFlag, SecondSection(_), UnknownProperty(_), EmptyValue(_) }
    struct jaas::Section = { name, modules }
    struct kerberos::KerberosName = { service, host, realm }
    struct kerberos::MalformedName = (_)
    struct kerberos::Naming = { rules, remove_host, remove_realm }
    struct kerberos::Profile = { default_realm, warnings }
    enum kerberos::RuleError = { Syntax(_), Parameter { text, max }, Pattern { pattern, reason } }
    struct sasl::AuthorizedId = (_)
    enum sasl::Md5 = { Allowed, ForbiddenByFipsMode }
    enum sasl::Port = { Client(_), Quorum { hosts } }
    enum sasl::SaslError = { DigestMd5(_), Gssapi(_), Name(_), ActsAsAnother { user, wanted },
        NoMember(_), Hangs(_), Over }
    enum sasl::SettingsError = { UnknownModule { section, class }, Option { section, problem },
        FipsMode(_) }
    struct sasl::Step = { reply, done }
    enum sasl::digest_md5::DigestError = { TooLong { len, max }, Malformed { at }, Missing(_),
        Repeated(_), Unexpected { directive, found, expected }, ForeignNonce, UnknownUser(_),
        WrongPassword(_), UnprovenServer }
    struct sasl::digest_md5::Proven = { user, authorization_id, reply }
    struct sasl::digest_md5::Service = { protocol, server }
    struct sasl::quorum::AuthPacket = { status, token }
    enum sasl::quorum::AuthPacketError = { NotSasl, Status(_), TokenLength(_) }
    enum sasl::quorum::Status = { InProgress, Success, Error }
    struct store::Identity = { chain, key }
    enum store::StoreError = { UnknownName, UnknownKind(_), Bcfks, Jceks, Empty, Cut, Damaged(_),
        Password, PasswordFile(_), PasswordNeeded, KeyPassword(_), OldEncryption, Cipher, NoKey,
        SeveralKeys(_), NoCertificate, KeyKind, PssWithoutTls13, Mismatch(_), NoAnchor }
    enum store::StoreKind = { Jks, Pkcs12, Pem }
    enum tls::ClientAuth = { None, Want, Need }
    enum tls::ClientNames = { Any, Checked, Refused }
    enum tls::Password = { Text(_), File(_) }
    enum tls::Reload = { Unchanged, Changed }
    enum tls::Scope = { Client, Quorum }
    struct tls::StoreFile = { key, path, kind, password, private_key }
    enum tls::TlsError = { Value { key, value, problem }, Ocsp { key, way_out }, Store { key, path,
        error }, File { path, error }, NoKeyStore(_), NoTrust(_), Crl { from, problem }, Setup(_) }
    struct tls::TlsSettings = { scope, key_store, trust_store, protocols, cipher_suites,
        client_auth, check_server_name, client_names, reverse_lookup, check_revocation, crl_files,
        detection_timeout_ms, warnings }
}

exhaustive! {
    in oxkeeper_server;
    struct BindError = { purpose, address, at, source, owner }
    enum ElectionError = { NotAMember(_), Bind(_) }
    enum HttpError = { Admin(_), Metrics(_), System(_) }
    enum Mode = { Standalone, Leader, Follower, Observer, ReadOnly }
    enum SecurityError = { Tls(_), Login(_, _), System(_) }
    enum mailbox::slot::Then = { Leave, Wake, StandIn }
    struct metrics::Family = { name, help, kind, samples }
    struct metrics::Metric = { name, label, value, help }
    enum metrics::MetricValue = { Integer(_), Real(_), Counter(_), Basic(_), Advanced(_), Times(_) }
    enum metrics::Number = { Integer(_), Short(_), Double(_) }
    struct metrics::Sample = { name, labels, value }
    struct metrics::Scrape = { families }
}

exhaustive! {
    in oxkeeper_server::config;
    struct AdminConfig = { address, url, idle, snapshot, restore, record, interval, trusts_proxies }
    struct AdminTls = { settings, either }
    struct AuditConfig = { file, format }
    struct BackupConfig = { store, interval, snapshot_interval, retention, verify_interval,
        max_pending_bytes }
    enum BackupLocation = { Folder(_), Bucket { cloud, bucket, prefix } }
    struct BackupStoreConfig = { url, endpoint, region, credentials_file, instance_credentials,
        ca_file, conditional_put, age_recipients, age_identity_file }
    struct ClientConfig = { max_per_address, max_total, keepalive, sessionless_timeout_ms,
        extra_size, limits, connection_weight_global, connection_weight_renew }
    enum Cloud = { S3, Gcs, Azure }
    struct Compat = { name, version, never_used_ms, versions_skip_any, fips_mode, logins_obey_fips,
        counters_end_in_total, memory_is_of_jvm }
    struct DataConfig = { data_dir, log_dir, create, create_database }
    enum Enabled = { Off, Guarded, Asked }
    enum Form = { File(_), Standalone(_) }
    struct Invocation = { properties, form }
    enum Level = { Info, Warn, Error }
    enum LoadError = { Usage(_), Unreadable { path, source }, Setting { place, message, hint },
        MissingMyId { path }, Security(_), NotAMember { me, file, members, myid }, DataDir { path,
        reason, hint } }
    enum LogFormat = { Pattern, Json }
    struct ObserverConfig = { master_port, queue_limit, sync_enabled, reconnect_delay_ms,
        election_delay_ms }
    struct PeerLogins = { accepts, demanded, proves, service_principal }
    enum Place = { Line(_, _), File(_), Property(_), Argument(_) }
    struct PrometheusConfig = { address, secure_address, process }
    struct QuorumConfig = { me, role, members, members_in_file, standalone_enabled, init_limit,
        sync_limit, connect_limit, listen_on_all, multi_address, leader_serves, observers,
        force_snapshot_sync, election_connect_ms, election_handshake_ms, election_bind_retries,
        election_keepalive, failover, last_zxid_counter }
    struct RuleConfig = { enforce_quota, reconfig, local_sessions, upgraded_sessions,
        read_only_mode, extended_types, emulate_353_ttl, container_check_ms,
        container_max_per_minute, container_never_used_ms, close_session_lists_paths }
    struct SecurityConfig = { auth, clients, clients_either, client_id, logins, super_logins,
        krb5_conf, peers, calls_tls, peers_either, peer_logins, admin, admin_identities, metrics }
    struct ServerConfig = { file, text, properties, compat, activity, keeper, data, client,
        secure_client, client_backlog, tick_ms, min_session_timeout_ms, max_session_timeout_ms,
        quorum, storage, backup, clients, rules, security, audit, words, admin, prometheus }
    struct StorageConfig = { preallocate_kib, force_sync, fsync_warning_ms, snap_count,
        snap_size_limit_kib, log_size_limit_kib, commit_log_count, snapshot_size_factor,
        compression, last_zxid_section, trust_empty_snapshot, skip_lone_checks, accept_lost_tail,
        digests, purge_retain, purge_interval }
    struct Warning = { level, text, kind }
    struct catalog::Key = { name, place, kind, default, unit, state, help }
    enum catalog::Kind = { Path, Host, Port, Number, Switch, Word, List, Secret, Class }
    enum catalog::Place = { File, Property, Process }
    enum catalog::State = { Used, Idle, Missing, OfClients, OfGuides }
    struct properties::MalformedEscape = { line }
    enum properties::ParseError = { Escape(_), Encoding(_) }
    struct properties::Property = { key, value, line }
    struct report::BackupReport = { uploading, failing, timeline, zxid, upload_age_ms,
        snapshot_age_ms, verification_age_ms, gap_age_ms, damaged_chains, stored_bytes, uptime_ms,
        interval_ms, verify_interval_ms }
    struct report::DigestMismatches = { count, first_zxid, last_zxid }
    struct report::ForeignMember = { server_id, ensemble_id }
    struct report::HexZxid = (_)
    struct report::Report = { server_id, mode, in_quorum, phase, zxid, znodes, ensemble_id,
        foreign_members, recovering, refused_without_id, overruled, lost_tail, digest_mismatches,
        set_aside, backup }
    struct report::SetAside = { number, needs_attention, reason, zxid, bytes }
    enum voters::VotersError = { Unreadable(_), NotAnId(_) }
}

exhaustive! {
    in oxkeeper_server;
    struct control_group::GroupMemory = { limit, used, directory }
    struct port_owner::PortOwner = { pid, program }
}
