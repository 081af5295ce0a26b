use oxkeeper_admin::answers::{Metrics, Mode, Summary};
use oxkeeper_admin::ensemble::{Server, Unreachable};
use oxkeeper_client::HostPort;
use oxkeeper_proto::Zxid;
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::*;

fn ensemble() -> Ensemble {
    let text = "server.1=zk-0:2888:3888:participant;2181\nserver.2=zk-1:2888:3888:participant;2181\n\
                server.3=zk-2:2888:3888:participant;2181\nversion=0";
    let server = |id: i64, mode: &str, counter| Server {
        id: Some(id),
        address: Some(HostPort { host: format!("zk-{}", id - 1), port: 2181 }),
        summary: Summary {
            mode: Mode::read(mode),
            zxid: Some(Zxid::new(1, counter)),
            version: Some("3.9.5".to_owned()),
            clients: Some(4),
            outstanding: Some(0),
            sent: None,
            znodes: Some(9),
        },
        metrics: Metrics::of_text("zk_watch_count\t2\nzk_cnt_fsynctime\t9\nzk_max_fsynctime\t11\n"),
        memory: Some(61 << 20),
        ..Server::default()
    };
    Ensemble {
        config: Some(EnsembleConfig::parse(text).unwrap()),
        servers: vec![
            server(1, "leader", 12),
            server(2, "follower", 10),
            server(3, "follower", 13),
        ],
    }
}

#[test]
fn all_members_are_one_table() {
    let status = Overview::of(&ensemble());
    assert_eq!(
        Table(&status).to_string(),
        "\
ID  ADDRESS    ROLE      EPOCH         ZXID  LAG  CLIENTS  WATCHES  ZNODES  FSYNC  MEMORY  VERSION
1   zk-0:2181  leader        1  0x10000000c    -        4        2       9   <=11     61M  3.9.5
2   zk-1:2181  follower      1  0x10000000a    2        4        2       9   <=11     61M  3.9.5
3   zk-2:2181  follower      1  0x10000000d    0        4        2       9   <=11     61M  3.9.5

3 of 3 participants serve: a quorum can spare any one, but the links from servers 1, 2 and 3 are untested.
"
    );
    assert_eq!(exit_code(&status.status), ExitCode::SUCCESS);
}

#[test]
fn what_is_not_told_is_a_dash_and_the_end_says_how_to_see_it() {
    let mut ensemble = ensemble();
    let unreachable = Some(Unreachable::Timeout(Duration::from_secs(2)));
    ensemble.servers[0].metrics = Metrics::default();
    let address = ensemble.servers[1].address.clone();
    ensemble.servers[1] = Server { id: Some(2), address, unreachable, ..Server::default() };
    let status = Overview::of(&ensemble);
    let text = Table(&status).to_string();
    let line = "2   zk-1:2181  no answer      -            -    -        -        -       -      -       -  -\n";
    assert!(text.contains(line), "{text}");
    assert!(text.contains("\n! server 2: could not be asked: no answer within 2s"), "{text}");
    assert!(text.contains("\nTo see WATCHES and FSYNC"), "{text}");
    assert_eq!(exit_code(&status.status), 1.into());
}

#[test]
fn an_ensemble_that_nobody_serves_has_an_exit_code_of_its_own() {
    let mut ensemble = ensemble();
    ensemble.servers.iter_mut().for_each(|server| server.summary = Summary::default());
    let status = Overview::of(&ensemble);
    assert!(
        Table(&status).to_string().contains("0 of 3 participants serve: there is no quorum"),
        "{status:?}"
    );
    assert_eq!(exit_code(&status.status), 3.into());
}

#[test]
fn members_that_cannot_be_found_are_no_fault_of_theirs() {
    let mut ensemble = ensemble();
    ensemble.servers[1] = Server { id: Some(2), ..Server::default() };
    let status = Overview::of(&ensemble);
    let text = Table(&status).to_string();
    assert!(
        text.ends_with(
            "the state of server 2 is unknown.\nThe member list has no client address for \
             server 2. Name all members in --connect.\n"
        ),
        "{text}"
    );
    assert_eq!(exit_code(&status.status), ExitCode::SUCCESS);
}

#[test]
fn the_leader_reveals_a_follower_that_is_down_and_has_no_known_address() {
    let mut ensemble = ensemble();
    ensemble.servers[1] = Server { id: Some(2), ..Server::default() };
    let problems = |ensemble: &mut Ensemble, synced| {
        ensemble.servers[0].metrics = Metrics::of_text(&format!("zk_synced_followers\t{synced}"));
        Status::of(ensemble).problems
    };
    assert!(problems(&mut ensemble, 2).is_empty());
    assert!(problems(&mut ensemble, 1)[0].text().contains("only 1 of 2 followers"));
}

#[test]
fn only_a_default_address_without_an_answer_gets_a_hint() {
    let server = Server { unreachable: Some(Unreachable::Refused), ..Server::default() };
    let down = Ensemble { config: None, servers: vec![server] };
    let has_hint = |ensemble: &Ensemble, is_default_address: bool| {
        Table(&summarize(ensemble, is_default_address)).to_string().contains("admin.env")
    };
    assert!(has_hint(&down, true));
    assert!(!has_hint(&down, false));
    assert!(!has_hint(&ensemble(), true));
}
