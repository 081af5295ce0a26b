//! Remembers where election connections came from, for peers whose names are unknown or stale.
//!
//! The source of a connection is only a hint, because it may be a proxy or a NAT gateway.

use std::collections::BTreeMap;
use std::net::IpAddr;

use oxkeeper_proto::ServerId;
use oxkeeper_zab::Membership;

use super::election_addresses;

/// The facts that a member's election connections have shown about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contact {
    /// The address at the other end, unless it is known not to be the member's own.
    pub address: Option<IpAddr>,
    /// Whether its last vote had no ensemble identity, like those of Apache ZooKeeper.
    pub may_be_apache: bool,
}

/// The members that have had an election connection.
#[derive(Default)]
pub(super) struct Contacts {
    contacts: BTreeMap<ServerId, Contact>,
    /// The address at the other end of each member's last connection.
    remotes: BTreeMap<ServerId, IpAddr>,
}

/// The two ends of an election connection.
#[derive(Clone, Copy)]
pub(super) struct Ends {
    pub(super) me: ServerId,
    pub(super) local: IpAddr,
    pub(super) peer: ServerId,
    pub(super) remote: IpAddr,
}

impl Contacts {
    pub(super) fn get(&self, peer: ServerId) -> Option<Contact> {
        self.contacts.get(&peer).copied()
    }

    pub(super) fn note_vote(&mut self, peer: ServerId, has_identity: bool) {
        if let Some(contact) = self.contacts.get_mut(&peer) {
            contact.may_be_apache = !has_identity;
        }
    }

    /// Records a connection, and returns its remote address if the peer may be dialed there.
    ///
    /// Two servers cannot have the same port at one address. An address that seems to have both,
    /// such as that of a sidecar on this machine, is therefore not used for either.
    pub(super) fn note_connection(&mut self, members: &Membership, ends: Ends) -> Option<IpAddr> {
        let Ends { me, local, peer, remote } = ends;
        let theirs = election_addresses(members, peer);
        let shares_port = |id| {
            let others = election_addresses(members, id);
            // The port of a server outside the configuration may be any.
            theirs.is_empty() || others.iter().any(|a| theirs.iter().any(|b| a.port == b.port))
        };
        let mut is_shared = (remote.is_loopback() || remote == local) && shares_port(me);
        if !members.contains(peer) {
            return (!is_shared).then_some(remote);
        }
        self.remotes.insert(peer, remote);
        for (id, contact) in &mut self.contacts {
            if *id != peer && self.remotes.get(id) == Some(&remote) && shares_port(*id) {
                (contact.address, is_shared) = (None, true);
            }
        }
        let address = (!is_shared).then_some(remote);
        self.contacts.entry(peer).or_default().address = address;
        address
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::ensemble::EnsembleConfig;

    use super::*;

    fn is_used(contacts: &mut Contacts, peer: ServerId, remote: [u8; 4]) -> bool {
        let text = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=a:3:4";
        let members = Membership::fixed(EnsembleConfig::parse(text).unwrap());
        let ends = Ends { me: 1, local: [10, 0, 0, 1].into(), peer, remote: remote.into() };
        contacts.note_connection(&members, ends).is_some()
    }

    #[test]
    fn the_address_of_a_sidecar_is_not_dialed() {
        for sidecar in [[127, 0, 0, 6], [10, 0, 0, 1]] {
            assert!(!is_used(&mut Contacts::default(), 2, sidecar));
            assert!(is_used(&mut Contacts::default(), 4, sidecar), "4 can run on this machine");
        }
    }

    #[test]
    fn the_address_of_a_gateway_for_two_members_is_dialed_for_neither() {
        let mut contacts = Contacts::default();
        assert!(is_used(&mut contacts, 2, [10, 0, 0, 9]));
        assert!(!is_used(&mut contacts, 3, [10, 0, 0, 9]));
        assert_eq!(contacts.get(2).unwrap().address, None);
        assert!(is_used(&mut contacts, 2, [10, 0, 0, 2]));
    }
}
