use super::*;

/// Builds a table from lines whose cells are one space apart.
fn table(header: &str, rows: &[&str]) -> Table {
    let rows = rows.iter().map(|row| row.split(' ').map(str::to_owned).collect());
    Table::new(&header.split(' ').collect::<Vec<_>>(), rows)
}

#[test]
fn headings_and_numbers_are_whole_at_every_width() {
    let header = "ID ADDRESS ZXID >CLIENTS >WATCHES >ZNODES";
    let host = "zookeeper-0.zookeeper-headless.analytics-production-europe.svc.cluster.local:2181";
    let figures = "0x7fffffffffffffff 60000 18446744073709551615 123456789";
    let table = table(header, &[&format!("1 {host} {figures}")]);
    assert!(table.clone().hosts("ADDRESS").render(None).contains(host));
    for width in 28..200 {
        let text = table.clone().render(Some(width));
        assert!(text.lines().all(|line| display_width(line) <= width), "{width}:\n{text}");
        for word in header.replace('>', "").split(' ').chain(figures.split(' ')) {
            assert!(text.split_whitespace().any(|shown| shown == word), "{word}:\n{text}");
        }
    }
}

#[test]
fn each_part_repeats_the_first_column() {
    let text = table("ID ROLE >ZNODES", &["1 leader 15000"]).render(Some(12));
    assert_eq!(text, "ID  ROLE\n1   leader\n\nID  ZNODES\n1    15000\n");
}

#[test]
fn hosts_lose_only_the_domain_that_they_share() {
    let rows = ["zk.east.svc.cluster.local:2181", "zk.west.svc.cluster.local:2182", "10.0.0.1:5"];
    let text = table("ADDRESS", &rows).hosts("ADDRESS").render(Some(25));
    assert_eq!(text, "ADDRESS\nzk.east…:2181\nzk.west…:2182\n10.0.0.1:5\n");
}

#[test]
fn the_least_important_column_is_left_out_and_named() {
    let table = table("ID >READS >WRITES", &["1 15000 7"]).optional(["READS", "WRITES"]);
    assert!(table.render(Some(16)).starts_with("ID  WRITES\n1        7\nNot shown:\nREADS."));
}

#[test]
fn details_follow_all_lines_of_their_row() {
    let table = table(">N PATH", &["2 /clickhouse/tables/log-0000000001", "1 /b"]).wrapped();
    assert_eq!(
        table.details(vec!["first\n".into(), "second\n".into()]).render(Some(30)),
        "N  PATH\n2  /clickhouse/tables/\n   log-0000000001\nfirst\n1  /b\nsecond\n"
    );
}

#[test]
fn a_shortened_name_keeps_both_ends_also_with_wide_characters() {
    let table = table("PATH >N", &[&format!("/{}z 15000", "木".repeat(40_000))]);
    let text = table.shortened("PATH").render(Some(31));
    assert_eq!(text.lines().nth(1), Some("/木木木木木…木木木木木z   15000"));
}
