//! `--add` and `--rebuild`: the files of one member of an ensemble that already exists.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use oxkeeper_admin::Level;
use oxkeeper_cli_common::{Failure, errln, output, terminal};
use oxkeeper_common::bounded;
use oxkeeper_security::certificate::Certificate;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::plan::{Member, Plan, SERVER_CERTIFICATE};
use super::present::Present;
use super::{InitArgs, check_draft, check_names, directory, steps, to_json, zoo_cfg};
use crate::certs::authority::{self, ANCHOR};
use crate::certs::revocation::LIST;

/// Writes the files for `host`, and prints the steps and what could not be carried over.
pub fn run(args: &InitArgs, mut plan: Plan, host: &str) -> Result<(), Failure> {
    let (mut missing, mut warnings) = (Vec::new(), Vec::new());
    let present = match &args.from {
        Some(path) => Some(Present::read_copy(path)?),
        None => Present::newest(&plan, host, &mut missing),
    };
    if let Some(present) = &present {
        present.update(&mut plan);
        plan.jaas = present.jaas(&plan, host)?;
    }
    let member = choose_member(args, &mut plan, host)?;
    let new = std::slice::from_ref(&member);
    check_names(&plan, new, &args.san)?;
    let text = match &present {
        Some(present) => present.adapt(&plan, &member, &mut missing)?,
        None => zoo_cfg::render(&plan, &member).into(),
    };
    // A problem is only a warning, because the settings may name files that only the hosts have.
    let findings = check_draft(&plan, &text, member.id)?.into_iter();
    warnings.extend(findings.filter(|it| it.level != Level::Ok).map(|it| it.what));
    if plan.options.tls
        && args.add.is_some()
        && args.san.is_empty()
        && host.parse::<IpAddr>().is_err()
    {
        warnings.push(format!(
            "the members accept {host} only if their /etc/hosts or reverse DNS gives that name for \
             its address. Otherwise, remove its new directory and repeat this command with --san \
             {host}=ADDRESS"
        ));
    }
    missing.extend(unknown(args, &plan));
    missing.extend(earlier_names(&plan, host).filter(|_| args.san.is_empty()));
    missing.extend(present.as_ref().and_then(|present| other_authority(&plan, &present.path)));
    missing.extend(present.as_ref().and_then(|present| other_list(&plan, &present.path)));

    let files = directory::member_files(&plan, &member, text, &args.san)?;
    if args.rebuild.is_some() {
        directory::retire_member(&plan, &member)?;
    }
    directory::write_member(&plan, &member, &files)?;

    warnings.iter().for_each(|warning| errln!("warning: {warning}"));
    let origin = present.map_or(plan.path("init.json"), |it| it.path.display().to_string());
    let summary = summary(&plan, &member, &origin, &missing);
    output::print(&if args.output.is_json() {
        let mut json = to_json(&plan, new, &warnings);
        (json["settings_from"], json["not_carried_over"]) = (origin.into(), missing.into());
        output::json(&json)
    } else if args.rebuild.is_some() {
        steps::for_rebuilt_member(&plan, &member, summary)
    } else {
        steps::for_added_member(&plan, &member, summary)
    });
    Ok(())
}

/// Adds or finds the member on `host`, and leaves only it and the present members in the plan.
fn choose_member(args: &InitArgs, plan: &mut Plan, host: &str) -> Result<Member, Failure> {
    let stored = plan.stored.servers.iter().filter_map(|(id, server)| {
        Some(Member { id: *id, host: server.addresses.first()?.host.to_lowercase() })
    });
    let mut members: Vec<_> = stored.collect();
    if members.is_empty() {
        members.clone_from(&plan.members);
    }
    let member = if args.rebuild.is_some() {
        members.iter().find(|member| member.host == host).cloned().ok_or_else(|| {
            Failure::usage(format!("{host} is not a member")).hint("Add a new member with --add.")
        })?
    } else {
        // A server that has a directory, but has not joined yet, keeps its id too.
        plan.members.extend_from_slice(&members);
        let added = plan.add(host, args.id)?;
        members.push(added.clone());
        added
    };
    plan.members = members;
    Ok(member)
}

/// Lists what the files that were read cannot show.
fn unknown(args: &InitArgs, plan: &Plan) -> Vec<String> {
    let changes = "Changes that were made on the hosts, such as the backup's location, encryption \
                   and retention. For those, remove the new directory, and repeat this command with \
                   --from and a copy of a running member's configuration directory.";
    let members = "The member list in dynamicConfigFile. Compare the server.N lines with the output \
                   of `oxkeeper members`.";
    let flags = "Flags and variables in /etc/default/oxkeeper, and changes to the systemd unit.";
    let all = [
        (args.from.is_none() && !plan.options.local).then_some(changes),
        plan.stored.servers.is_empty().then_some(members),
        (!plan.options.local).then_some(flags),
    ];
    all.into_iter().flatten().map(str::to_owned).collect()
}

/// Reports further names in the certificate that was last issued for `host`.
fn earlier_names(plan: &Plan, host: &str) -> Option<String> {
    let files = [authority::file_name(host).ok()?, format!("{host}/{SERVER_CERTIFICATE}")];
    let der = files.iter().find_map(|file| {
        CertificateDer::from_pem_slice(&bounded::read(plan.path(file)).ok()?).ok()
    })?;
    let names = Certificate::read(&der).ok()?.describe_hosts();
    (names != host).then(|| {
        format!(
            "The names in the earlier certificate: {names}. Pass those that you need with --san."
        )
    })
}

/// Reports a trust store next to `zoo_cfg` that is not the one which the member gets.
fn other_authority(plan: &Plan, zoo_cfg: &Path) -> Option<String> {
    differing_file(plan, zoo_cfg, ANCHOR).map(|theirs| {
        format!(
            "The CAs in {}. If the members trust those, replace the new {ANCHOR} with that file, \
             and make sure that {SERVER_CERTIFICATE} is from one of them.",
            theirs.display()
        )
    })
}

/// Reports a revocation list next to `zoo_cfg` that is not the one which the member gets.
fn other_list(plan: &Plan, zoo_cfg: &Path) -> Option<String> {
    differing_file(plan, zoo_cfg, LIST).map(|theirs| {
        format!(
            "The revocation list {}, which differs from the new {LIST}. Give all members the later \
             one.",
            theirs.display()
        )
    })
}

/// Returns the file `name` next to `zoo_cfg`, if it differs from that in the plan's directory.
fn differing_file(plan: &Plan, zoo_cfg: &Path, name: &str) -> Option<PathBuf> {
    let theirs = zoo_cfg.with_file_name(name);
    let read = |path: &Path| bounded::read_up_to(path, bounded::TABLE).ok();
    (read(&theirs)? != read(Path::new(&plan.path(name)))?).then_some(theirs)
}

fn summary(plan: &Plan, member: &Member, origin: &str, missing: &[String]) -> String {
    let mut text = format!(
        "Wrote the configuration of server {} to {}\nIts settings are those of {origin}\n",
        member.id,
        plan.path(&member.host)
    );
    if !missing.is_empty() {
        text += "\nThe following was not carried over. Review it before you start the server:\n";
    }
    for item in missing {
        text += &format!("- {}\n", terminal::wrap(item, 78).replace('\n', "\n  "));
    }
    text
}
