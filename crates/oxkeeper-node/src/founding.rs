//! Decides whether a pod without data may help to found a new ensemble.
//!
//! An empty pod knows only the initial members. If the ensemble has grown since, a quorum of the
//! initial members can be a minority of the current ones. So the pod first asks all other pods.
//! Source: `docs/spec/kubernetes.md` 8.6, 8.7.

/// With reconfig enabled, how long an empty pod waits before it founds an ensemble, in ms. This
/// gives members that the pod cannot find by name time to connect, which they try once a second.
pub const LISTEN_MS: u64 = 3_000;
/// How long a majority of empty pods waits for the pods that do not run, in ms.
pub const GRACE_MS: u64 = 10_000;

/// The state of one pod of the StatefulSet, as an empty pod sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pod {
    /// The pod is connected, and has reported that it has no data.
    Empty,
    /// The pod last voted for a server with data. The pod may have stopped since.
    HasData,
    /// The pod may be running, but sends no vote: it is paused, cut off, loading or standalone.
    Silent,
    /// The pod has no DNS record, or no server listens at its address.
    Down,
}

/// The result of [`decide`]. Only [`Decision::Found`] permits a leader without data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The empty pods may elect one of themselves.
    Found,
    /// Another pod has data, so this pod must get that data from a leader.
    Join,
    /// The members file forbids a new ensemble, so only a member with data can end the wait.
    AwaitRecordedEnsemble,
    /// The pods that have not answered may hold an ensemble's data.
    AwaitAnswers,
    /// A new ensemble would be allowed, but the other pods get more time to appear.
    AwaitLatePods,
}

/// Decides whether an empty pod that has run for `waited_ms` may found a new ensemble.
///
/// `pods` is indexed by ordinal, includes the deciding pod as [`Pod::Empty`], and reaches to the
/// highest pod that is known to exist. The `first` pods are the members of the first start.
/// `dynamic` says whether reconfiguration is enabled. `is_recorded` says whether a members file
/// records an ensemble that the pod may not replace, or cannot be read.
pub fn decide(
    pods: &[Pod],
    first: usize,
    dynamic: bool,
    is_recorded: bool,
    waited_ms: u64,
) -> Decision {
    if is_recorded {
        return Decision::AwaitRecordedEnsemble;
    }
    if pods.contains(&Pod::HasData) {
        return Decision::Join;
    }
    let empty_among = |size| pods.iter().take(size).filter(|pod| **pod == Pod::Empty).count();
    let all = pods.len().max(first);
    let is_majority = [first, all].into_iter().all(|size| size < 2 * empty_among(size));
    // The last pods may not be members yet, so check every ensemble size from `first` to `all`.
    let may_be_minority = (first..all).any(|size| 2 * empty_among(size) < size);
    if pods.contains(&Pod::Silent) || !is_majority || may_be_minority {
        return Decision::AwaitAnswers;
    }
    let is_early =
        (dynamic && waited_ms < LISTEN_MS) || (empty_among(all) < all && waited_ms < GRACE_MS);
    if is_early { Decision::AwaitLatePods } else { Decision::Found }
}

#[cfg(test)]
mod tests {
    use super::Pod::{Down, Empty, HasData, Silent};
    use super::*;

    /// Every combination of states of one to seven pods, with every number of initial members.
    fn views() -> impl Iterator<Item = (Vec<Pod>, usize)> {
        (1..=7).flat_map(|count| {
            (0..1_usize << (2 * count)).flat_map(move |bits| {
                let pod = move |at| [Empty, HasData, Silent, Down][(bits >> (2 * at)) & 3_usize];
                (1..=count).map(move |first| ((0..count).map(pod).collect(), first))
            })
        })
    }

    fn ever_founds(pods: &[Pod], first: usize) -> bool {
        [false, true].iter().any(|it| decide(pods, first, *it, false, u64::MAX) == Decision::Found)
    }

    #[test]
    fn an_emptied_minority_never_founds_an_ensemble() {
        for (pods, first) in views().filter(|(pods, first)| ever_founds(pods, *first)) {
            for size in first..=pods.len() {
                let (emptied, intact): (Vec<Pod>, Vec<Pod>) =
                    pods[..size].iter().partition(|pod| **pod == Empty);
                assert!(intact.len() <= emptied.len(), "{pods:?}, grown from {first} to {size}");
            }
        }
    }

    #[test]
    fn one_pod_that_has_data_or_is_silent_stops_any_majority() {
        for (pods, _) in views().filter(|(pods, first)| ever_founds(pods, *first)) {
            assert!(pods.iter().all(|pod| matches!(pod, Empty | Down)), "{pods:?}");
        }
    }

    #[test]
    fn a_recorded_ensemble_is_never_founded_again() {
        for (pods, first) in views() {
            for dynamic in [false, true] {
                assert_ne!(decide(&pods, first, dynamic, true, u64::MAX), Decision::Found);
            }
        }
    }

    #[test]
    fn a_first_start_needs_only_a_majority_of_the_pods() {
        for (pods, first) in views().filter(|(pods, first)| pods.len() == *first) {
            let count = |kind| pods.iter().filter(|pod| **pod == kind).count();
            if count(Empty) + count(Down) == first {
                assert_eq!(ever_founds(&pods, first), count(Down) < count(Empty), "{pods:?}");
            }
        }
        assert!(ever_founds(&[Empty, Down, Empty], 1));
        assert!(!ever_founds(&[Empty, Down], 1));
    }

    #[test]
    fn only_a_complete_fixed_list_founds_at_once() {
        assert_eq!(decide(&[Empty; 3], 3, false, false, 0), Decision::Found);
        for (last, dynamic, ms) in [(Empty, true, LISTEN_MS), (Down, false, GRACE_MS)] {
            let pods = [Empty, Empty, last];
            assert_eq!(decide(&pods, 3, dynamic, false, ms - 1), Decision::AwaitLatePods);
            assert_eq!(decide(&pods, 3, dynamic, false, ms), Decision::Found);
        }
    }
}
