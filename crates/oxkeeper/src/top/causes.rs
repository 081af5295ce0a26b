//! The tables of `oxkeeper top` for hosts, failing requests and watch herds.

use oxkeeper_admin::activity::{Counts, ErrorRate, HerdRate, HostRate, Rates};
use oxkeeper_cli_common::Table;
use oxkeeper_cli_common::output::or_dash;

use super::{Sort, View, cells, number};

/// The name of the row for the requests whose hosts are not known.
const UNKNOWN: &str = "unknown";

/// Returns the sorted hosts, with a row for the requests that belong to none of them.
pub fn hosts(rates: &Rates, sort: Sort) -> Vec<HostRate> {
    let mut hosts = rates.hosts.clone();
    hosts.extend(rates.unattributed.filter(|_| rates.has_all_clients || !hosts.is_empty()).map(
        |requests| HostRate {
            host: UNKNOWN.to_owned(),
            counts: Counts { requests, ..Counts::default() },
            ..HostRate::default()
        },
    ));
    hosts.sort_by(|one, two| sort.of(&two.counts).total_cmp(&sort.of(&one.counts)));
    hosts
}

impl View {
    /// Returns the table of the first `count` hosts.
    pub(super) fn host_table(&self, count: usize) -> Table {
        let header = [
            "HOST",
            ">SESSIONS",
            ">CONNECTS",
            ">REQUESTS",
            ">READS",
            ">WRITES",
            ">READ",
            ">WRITTEN",
            ">WAITING",
            ">WATCHES",
        ];
        let row = |host: &HostRate| {
            let known = |count: u64| or_dash((host.host != UNKNOWN).then_some(count));
            let first =
                [host.host.clone(), known(host.sessions), or_dash(host.connects.map(number))];
            let last = [known(host.outstanding), or_dash(host.watches)];
            first.into_iter().chain(cells(&host.counts)).chain(last).collect()
        };
        Table::new(&header, self.hosts.iter().take(count).map(row))
            .optional(self.sort.optional_columns())
    }

    /// Returns the table of the first `count` errors.
    pub(super) fn error_table(&self, count: usize) -> Table {
        let row = |it: &ErrorRate| {
            let host =
                it.host.as_ref().map(|host| format!("{host} ({:.0}%)", 100.0 * it.host_share));
            vec![it.error.clone(), number(it.requests), or_dash(host)]
        };
        Table::new(&["ERROR", ">FAILED", "TOP HOST"], self.errors.iter().take(count).map(row))
    }

    /// Returns the table of the first `count` herds.
    pub(super) fn herd_table(&self, count: usize) -> Table {
        let row = |it: &HerdRate| {
            let [from, session, mut path] =
                [&it.from, &it.session, &it.path].map(|it| or_dash(it.as_ref()));
            if it.other_paths > 0 {
                path += &format!(" and {} more", it.other_paths);
            }
            vec![from, session, number(it.notifications), path]
        };
        let rows = self.herds.iter().take(count).map(row);
        Table::new(&["WRITER", "SESSION", ">NOTIFICATIONS", "PATH"], rows)
            .shortened("PATH")
            .optional(["SESSION"])
    }
}
